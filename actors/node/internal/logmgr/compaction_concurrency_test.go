package logmgr

import (
	"bytes"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/storage"
)

// newDirtyLogs returns leaders whose logs have the given number of distinct records of about 1 MiB.
func newDirtyLogs(t *testing.T, count, records int) (logs testReplicas) {
	for i := range count {
		leader := newTestLeader(t, storage.RaftGroupID(256+i))
		leader.produce(records, records, mib-1000)
		logs = append(logs, leader)
	}
	return logs
}

// newConcurrentWorker is like newWorker, with the given concurrency and a compacted topic per log.
func (t testReplicas) newConcurrentWorker(concurrency int, free int64) *compactionWorker {
	mgr := t.newWorker(free).Manager
	mgr.MaxUserCompactions = concurrency
	mgr.nodeCtx.SetImage(t.image(slices.Repeat([]string{"compact"}, len(t))...))
	return mgr.newCompactionWorker(false, nil)
}

// messageGate blocks the replicas before each message of type M, until it receives from proceed.
type messageGate[M any] struct {
	proceed  chan struct{}
	arrivals []atomic.Int64 // by log
}

func newMessageGate[M any](logs testReplicas) *messageGate[M] {
	g := &messageGate[M]{proceed: make(chan struct{}), arrivals: make([]atomic.Int64, len(logs))}
	for i, leader := range logs {
		leader.onSend = func(m any) {
			if _, ok := m.(M); ok {
				g.arrivals[i].Add(1)
				<-g.proceed
			}
		}
	}
	return g
}

// settledArrivals waits until all goroutines are blocked, and returns the total number of messages.
func (g *messageGate[M]) settledArrivals() (total int64) {
	synctest.Wait()
	for i := range g.arrivals {
		total += g.arrivals[i].Load()
	}
	return total
}

func TestCompactionConcurrencyIsUsedAndBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const concurrency = 3
		logs := newDirtyLogs(t, 2*concurrency, 1)
		gate := newMessageGate[*replica.Maintain](logs)

		go logs.newConcurrentWorker(concurrency, 1<<30).compactAll(1)
		if got := gate.settledArrivals(); got != concurrency {
			t.Errorf("got %d concurrent compactions, want %d", got, concurrency)
		}

		// The next log does not wait for the other running compactions.
		gate.proceed <- struct{}{}
		if got, want := gate.settledArrivals(), int64(concurrency+1); got != want {
			t.Errorf("after one compaction finished: got %d started, want %d", got, want)
		}

		close(gate.proceed)
		synctest.Wait()
		for i := range logs {
			if got := gate.arrivals[i].Load(); got != 1 {
				t.Errorf("log %d: got %d compactions in one pass, want 1", i, got)
			}
		}
	})
}

// More compactions must not queue more data on a slow disk or link.
func TestConcurrentCompactionsHaveOneEntryInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := newDirtyLogs(t, 3, 2)
		gate := newMessageGate[*replica.AppendCompacted](logs)

		go logs.newConcurrentWorker(len(logs), 1<<30).compactAll(1)
		if got := gate.settledArrivals(); got != 1 {
			t.Errorf("got %d entries in flight, want 1", got)
		}

		close(gate.proceed)
		synctest.Wait()
		for i := range logs {
			if gate.arrivals[i].Load() == 0 {
				t.Errorf("log %d was not compacted", i)
			}
		}
	})
}

// If the disk has space for either of two logs but not for both, they are compacted in sequence.
func TestConcurrentCompactionsShareDiskSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const free = 6 * mib
		logs := newDirtyLogs(t, 2, 4)
		gate := newMessageGate[*replica.AppendCompacted](logs)
		worker := logs.newConcurrentWorker(len(logs), free)

		go worker.compactAll(1)
		worker.nodeCtx.Sleep(4 * reservationTimeout)
		if got := worker.Space.reservations.localBytes(); got == 0 || got > free {
			t.Errorf("got %d reserved bytes, want between 1 and %d", got, free)
		}

		close(gate.proceed)
		synctest.Wait()
		for i := range logs {
			if gate.arrivals[i].Load() == 0 {
				t.Errorf("log %d was not compacted in this pass", i)
			}
		}
		expectSuspended(t, worker.Manager)
	})
}

// A log that only loses its space to a concurrent compaction needs no action from the operator.
func TestCompactionWarnsOnlyOfPersistentLackOfSpace(t *testing.T) {
	for name, test := range map[string]struct {
		free         int64
		wantWarnings int
	}{
		"either log fits":  {free: 6 * mib, wantWarnings: 0},
		"neither log fits": {free: 2 * mib, wantWarnings: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				logs := newDirtyLogs(t, 2, 4)
				gate := newMessageGate[*replica.AppendCompacted](logs)
				worker := logs.newConcurrentWorker(len(logs), test.free)
				var output bytes.Buffer
				worker.nodeCtx.Log = slog.New(slog.NewTextHandler(&output, nil))
				countWarnings := func() int { return strings.Count(output.String(), "insufficient disk space") }

				// The first compaction holds its space until the second has failed.
				go worker.compactAll(1)
				worker.nodeCtx.Sleep(4 * reservationTimeout)
				close(gate.proceed)
				synctest.Wait()

				// The store may be about to free the input of other compactions.
				if got := countWarnings(); got != 0 {
					t.Errorf("after the first pass: got %d warnings, want 0:\n%s", got, &output)
				}

				// The second of these passes does not repeat the warnings.
				worker.nodeCtx.Sleep(spaceWarningDelay)
				worker.compactAll(1)
				worker.compactAll(1)
				if got := countWarnings(); got != test.wantWarnings {
					t.Errorf("after the delay: got %d warnings, want %d:\n%s", got, test.wantWarnings, &output)
				}
			})
		})
	}
}

func TestScratchFilesShareDiskSpace(t *testing.T) {
	logs := newDirtyLogs(t, 2, 0)
	worker := logs.newWorker(15 * mib)

	if !worker.newScratchReserver(logs[0].ref)(10 * mib) {
		t.Error("the first scratch file of 10 MiB was rejected with 15 MiB free")
	}
	if worker.newScratchReserver(logs[1].ref)(10 * mib) {
		t.Error("a second scratch file of 10 MiB was accepted with 15 MiB free")
	}
}
