package txnmgr

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// leaderFunc implements LeaderTracker with a function.
type leaderFunc func(storage.RaftGroupID) clusterinfo.LeaderAndISR

func (f leaderFunc) LeaderOf(s storage.RaftGroupID) clusterinfo.LeaderAndISR { return f(s) }
func (f leaderFunc) Updates() *nodectx.Signal                                { return nil }

// testSender wraps a markerSender and records its writes and completions.
type testSender struct {
	*markerSender
	mu        sync.Mutex
	got       map[string]int // markers committed, by partition and producer
	writing   map[string]bool
	completed chan *pendingTxn
}

// newTestSender returns a sender for a topic with the given partition count. result determines the
// outcome of each marker write.
func newTestSender(
	t *testing.T, partitions int, leaders leaderFunc, result func(marker string) (int16, error),
) *testSender {
	nodeCtx := nodectx.New(nodectx.Options{
		ID:      1,
		Runtime: actors.Goroutines{},
		Log:     slog.New(slog.DiscardHandler),
		Fatal:   func(err error) { t.Error(err) },
	})
	t.Cleanup(func() { nodeCtx.Stop(); nodeCtx.WaitForTasks() })
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"t": {Name: "t"}}}
	for i := range partitions {
		image.Topics["t"].Partitions = append(image.Topics["t"].Partitions,
			&metadata.Partition{Topic: "t", Index: int32(i), RaftGroup: storage.RaftGroupID(i + 1)})
	}
	nodeCtx.SetImage(image)
	w := &testSender{got: map[string]int{}, writing: map[string]bool{}, completed: make(chan *pendingTxn, 10_000)}
	w.markerSender = &markerSender{
		nodeCtx: nodeCtx, leaders: leaders, queues: map[queueKey]*markerQueue{}, inFlight: map[string]*pendingTxn{},
		txnRPCs:       map[metadata.NodeID]int{},
		isCoordinator: func(*pendingTxn) bool { return true }, onComplete: func(e *pendingTxn) { w.completed <- e },
		refresh: func(context.Context) error { return nil },
	}
	w.write = func(_ context.Context, _ metadata.NodeID,
		requests []txnmarker.Request) (failures []txnmarker.Failure, err error) {
		for i, e := range requests {
			for _, topic := range e.Topics {
				for _, p := range topic.Partitions {
					name := fmt.Sprintf("%d/%d of %d", p, e.ProducerEpoch, e.ProducerID)
					w.beginWrite(t, name)
					code, lost := result(name)
					if lost != nil {
						err = lost
					}
					w.endWrite(name, code)
					if code != 0 {
						failures = append(failures, txnmarker.Failure{
							RequestIndex: i, Topic: topic.Name, Partition: p, Code: code,
						})
					}
				}
			}
		}
		return failures, err
	}
	return w
}

func (s *testSender) beginWrite(t *testing.T, name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writing[name] {
		t.Errorf("marker %s sent concurrently", name)
	}
	s.writing[name] = true
}

func (s *testSender) endWrite(name string, code int16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writing[name] = false
	if code == 0 {
		s.got[name]++
	}
}

func newPendingTxn(producer int64, partitions ...int32) *pendingTxn {
	return &pendingTxn{
		PendingMarkers: &txn.PendingMarkers{
			TransactionalID: fmt.Sprint(producer),
			ProducerID:      producer,
			Version:         2,
			Topics:          []txn.Topic{{Name: "t", Partitions: partitions}},
		},
	}
}

func (s *testSender) await(t *testing.T) *pendingTxn {
	t.Helper()
	select {
	case e := <-s.completed:
		return e
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for a transaction to complete")
		return nil
	}
}

// Despite leader changes, lost responses and rejections, a transaction completes exactly when all
// its markers are committed.
func TestMarkersDeliveredDespiteFailures(t *testing.T) {
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	randomInt := func(n int) int {
		mu.Lock()
		defer mu.Unlock()
		return random.IntN(n)
	}

	synctest.Test(t, func(t *testing.T) {
		leaders := leaderFunc(func(storage.RaftGroupID) clusterinfo.LeaderAndISR {
			return clusterinfo.LeaderAndISR{Known: randomInt(4) > 0, Node: metadata.NodeID(1 + randomInt(3))}
		})
		w := newTestSender(t, 20, leaders, func(string) (int16, error) {
			switch randomInt(20) {
			case 0:
				return 0, errors.New("response lost")
			case 1, 2, 3:
				return kerr.NotLeaderForPartition.Code, nil
			}
			return 0, nil
		})
		const transactions = 200
		for i := range int64(transactions) {
			w.sendMarkers(newPendingTxn(i, int32(i%20), int32((i+1)%20), int32((i+7)%20)))
		}
		for range transactions {
			e := w.await(t)
			w.mu.Lock()
			for _, p := range e.Topics[0].Partitions {
				if w.got[fmt.Sprintf("%d/0 of %d", p, e.ProducerID)] == 0 {
					t.Errorf("partition %d has no marker for producer %d", p, e.ProducerID)
				}
			}
			w.mu.Unlock()
		}
		w.markerSender.mu.Lock()
		defer w.markerSender.mu.Unlock()
		if w.unsent != 0 || len(w.completed) != 0 {
			t.Errorf("got %d unsent markers and %d duplicate completions, want 0", w.unsent, len(w.completed))
		}
	})
}

func leaderOnNode2(storage.RaftGroupID) clusterinfo.LeaderAndISR {
	return clusterinfo.LeaderAndISR{Known: true, Node: 2}
}

// A deleted partition needs no marker, but only a refreshed image can confirm the deletion.
func TestDeletedPartitionsNeedNoMarker(t *testing.T) {
	w := newTestSender(t, 1, leaderOnNode2, func(string) (int16, error) { return 0, nil })
	var calls atomic.Int32
	w.refresh = func(context.Context) error {
		switch calls.Add(1) {
		case 1:
			return errors.New("the metadata has no leader")
		case 2: // the partition exists, but the image was stale
			next := *w.nodeCtx.Image()
			next.Topics = map[string]*metadata.Topic{
				"t": {
					Name: "t",
					Partitions: append(next.Topics["t"].Partitions,
						&metadata.Partition{Topic: "t", Index: 1, RaftGroup: 2}),
				},
			}
			w.nodeCtx.SetImage(&next)
		}
		return nil
	}
	w.sendMarkers(newPendingTxn(7, 0, 1))
	w.await(t)
	w.sendMarkers(newPendingTxn(8, 0, 5))
	w.await(t)
	if w.got["1/0 of 7"] != 1 || w.got["5/0 of 8"] != 0 || calls.Load() != 3 {
		t.Errorf("got markers %v after %d refreshes, want 3 refreshes and a marker in partition 1 but not 5",
			w.got, calls.Load())
	}
}

// A partition with a newer producer epoch no longer has the transaction open.
func TestFencedMarkerNotRetried(t *testing.T) {
	w := newTestSender(t, 2, leaderOnNode2, func(string) (int16, error) { return kerr.InvalidProducerEpoch.Code, nil })
	w.sendMarkers(newPendingTxn(7, 0, 1))
	w.await(t)
}

// A former coordinator neither sends markers nor completes the transaction.
func TestFormerCoordinatorSendsNoMarkers(t *testing.T) {
	w := newTestSender(t, 2, leaderOnNode2, func(string) (int16, error) { return 0, nil })
	w.isCoordinator = func(e *pendingTxn) bool { return e.ProducerID == 8 }
	w.sendMarkers(newPendingTxn(7, 0, 1))
	w.sendMarkers(newPendingTxn(8, 0, 1))
	if e := w.await(t); e.ProducerID != 8 || len(w.completed) != 0 || w.got["0/0 of 7"] != 0 || w.unsent != 0 {
		t.Errorf("%v, %d unsent", w.got, w.unsent)
	}
}

// A coordinator reloaded in the same epoch reissues decisions whose markers are in flight. In
// protocol V1, a duplicate could end the next transaction.
func TestReloadedCoordinatorDoesNotDuplicateMarkers(t *testing.T) {
	written, calls := make(chan bool), make(chan bool, 10)
	w := newTestSender(t, 2, leaderOnNode2, func(string) (int16, error) {
		calls <- true
		<-written
		return 0, nil
	})
	w.sendMarkers(newPendingTxn(7, 0))
	<-calls
	again := newPendingTxn(7, 0)
	w.sendMarkers(again)
	other := newPendingTxn(7, 1)
	other.epoch++ // next leader epoch
	written <- true
	if e := w.await(t); e.PendingMarkers != again.PendingMarkers {
		t.Error("completion was not reported to the reloaded coordinator")
	}
	close(written)
	w.sendMarkers(other)
	if e := w.await(t); e.PendingMarkers != other.PendingMarkers || len(calls) != 1 || w.got["0/0 of 7"] != 1 ||
		len(w.inFlight) != 0 {
		t.Errorf("got %d further RPCs, markers %v, %d in flight; want 1 RPC, no duplicates, 0 in flight",
			len(calls), w.got, len(w.inFlight))
	}
}

// slowLeader commits each marker after its partition's latency, using the production Writer.
type slowLeader struct {
	latencies      []time.Duration // by partition
	rpcs, inFlight atomic.Int32
}

// newSender returns a sender that writes to l. It must be called in a synctest bubble.
func (l *slowLeader) newSender(t *testing.T) *testSender {
	s := newTestSender(t, len(l.latencies), leaderOnNode2, nil)
	topics := s.nodeCtx.Image().Topics
	topics[metadata.ConsumerOffsets] = topics["t"]

	writer := txnmarker.Writer{
		Image:          s.nodeCtx.Image,
		HasOtherLeader: func(storage.RaftGroupID) bool { return false },
		After:          s.nodeCtx.After,
		WriteOffsetsMarker: func(partition int32, _ batch.Marker, _ int8, done func(*protocol.Error)) {
			time.AfterFunc(l.latencies[partition], func() { done(nil) })
		},
	}
	s.write = func(ctx context.Context, _ metadata.NodeID, all []txnmarker.Request) ([]txnmarker.Failure, error) {
		l.rpcs.Add(1)
		l.inFlight.Add(1)
		defer l.inFlight.Add(-1)

		response := make(chan []txnmarker.Failure, 1)
		writer.WriteCoordinatorMarkers(all, func(failures []txnmarker.Failure) { response <- failures })
		select {
		case failures := <-response:
			return failures, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	s.isCoordinator = func(*pendingTxn) bool { return !s.nodeCtx.Stopped() }
	return s
}

func newOffsetsTxn(producer int64, partitions ...int32) *pendingTxn {
	e := newPendingTxn(producer, partitions...)
	e.Topics[0].Name = metadata.ConsumerOffsets
	return e
}

func TestSlowMarkersNeedOneRPC(t *testing.T) {
	for _, latency := range []time.Duration{70 * time.Millisecond, 900 * time.Millisecond, 15 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			leader := &slowLeader{latencies: []time.Duration{latency, latency}}
			s := leader.newSender(t)
			start := time.Now()

			s.sendMarkers(newOffsetsTxn(1, 0, 1))
			s.await(t)

			if elapsed := time.Since(start); elapsed != latency {
				t.Errorf("the transaction completed after %v, want %v", elapsed, latency)
			}
			if got := leader.rpcs.Load(); got != 1 {
				t.Errorf("latency %v: got %d RPCs, want 1", latency, got)
			}
		})
	}
}

func TestStuckPartitionDoesNotDelayOtherTransactions(t *testing.T) {
	const stuck, healthy, latency = 0, 1, 70 * time.Millisecond
	for _, stuckTxns := range []int64{1, 10 * maxTxnRPCs} {
		synctest.Test(t, func(t *testing.T) {
			leader := &slowLeader{latencies: []time.Duration{stuck: 24 * time.Hour, healthy: latency}}
			s := leader.newSender(t)
			for producer := range stuckTxns {
				s.sendMarkers(newOffsetsTxn(producer, stuck))
			}

			// The stuck markers are in their first attempt, and then in a retry.
			for range 2 {
				start := time.Now()
				s.sendMarkers(newOffsetsTxn(stuckTxns, healthy))
				s.await(t)

				if elapsed := time.Since(start); elapsed != latency {
					t.Errorf("beside %d stuck transactions: completed after %v, want %v", stuckTxns, elapsed, latency)
				}
				if got := leader.inFlight.Load(); got > maxTxnRPCs+1 {
					t.Errorf("got %d RPCs in flight, want at most %d", got, maxTxnRPCs+1)
				}
				s.nodeCtx.Sleep(txnmarker.MaxWait + time.Second)
			}
		})
	}
}

// A stale image may contain a deleted topic with the same name.
func TestMarkersWaitForAnImageWithTheirTopics(t *testing.T) {
	var calls, checks atomic.Int32
	w := newTestSender(t, 1, func(storage.RaftGroupID) clusterinfo.LeaderAndISR {
		return clusterinfo.LeaderAndISR{Known: true, Node: 1}
	},
		func(string) (int16, error) { calls.Add(1); return 0, nil })
	w.isCoordinator = func(*pendingTxn) bool {
		if checks.Add(1) == 3 {
			if calls.Load() > 0 {
				t.Error("marker was sent using the stale image")
			}
			newer := *w.nodeCtx.Image()
			newer.NextRaftGroup = 8
			w.nodeCtx.SetImage(&newer)
		}
		return true
	}
	e := newPendingTxn(1, 0)
	e.RaftGroup = 7
	w.sendMarkers(e)
	if w.await(t); checks.Load() < 3 || calls.Load() != 1 {
		t.Errorf("sent %d times after %d checks, want once after at least 3", calls.Load(), checks.Load())
	}
}

func TestUnmarkedTopicsExcludesCommittedMarkers(t *testing.T) {
	s := newTestSender(t, 0, nil, nil)
	e := &pendingTxn{PendingMarkers: &txn.PendingMarkers{TransactionalID: "a", Topics: []txn.Topic{
		{Name: "offline", Partitions: []int32{0, 1}}, {Name: "healthy", Partitions: []int32{0}},
	}}}
	want := func(e *txn.PendingMarkers, topics string) {
		t.Helper()
		if got := fmt.Sprint(s.unmarkedTopics(e)); got != topics {
			t.Errorf("got unmarked topics %s, want %s", got, topics)
		}
	}
	want(e.PendingMarkers, "[offline healthy]")
	s.trackTxn(e, make([]marker, 3))
	s.markCommitted(markerTarget{e, "healthy", 0})
	s.markCommitted(markerTarget{e, "offline", 1})
	want(e.PendingMarkers, "[offline]")
	want(new(*e.PendingMarkers), "[offline healthy]") // another decision of the same producer
}
