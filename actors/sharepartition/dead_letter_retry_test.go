package sharepartition

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

var errDeadLetterDenied = errors.New("denied")

// newHostWithFailedDeadLetter returns a host whose member "a" holds offsets 1 and 2, and has
// rejected offset 0. The first write of that dead letter has failed.
func newHostWithFailedDeadLetter(t *testing.T) *testHost {
	d := newTestHost(t)
	d.produce(3)
	d.join("a")
	d.checkBatches("a fetches", d.fetch("a", 100), acquired(0, 2, 1))
	if err := d.ackRange("a", sharedelivery.Reject, 0, 0); err != nil {
		t.Fatal(err)
	}

	d.finishDeadLetterWrite(deadletter.Result{Err: errDeadLetterDenied})
	want := []DeadLetterFailure{{RaftGroup: d.target.Replica.RaftGroup, Group: "g", Err: errDeadLetterDenied}}
	polltest.Until(t, "the failure is reported", func() bool { return slices.Equal(d.DeadLetterFailures(), want) })
	return d
}

// finishDeadLetterWrite waits for a write of offset 0, and completes it.
func (h *testHost) finishDeadLetterWrite(result deadletter.Result) {
	h.Helper()
	request := polltest.Receive(h.T, "a dead-letter request", h.deadLetterRequests)
	if r := request.Ranges; len(r) != 1 || r[0].First != 0 || r[0].Last != 0 {
		h.Fatalf("got ranges %+v, want only offset 0", r)
	}
	polltest.Receive(h.T, "the request's callback", h.deadLetterCallbacks)(result)
}

// execute runs a command on the share coordinator and returns the resulting state.
func (h *testHost) execute(op sharestate.Op) sharestate.State {
	state := make(chan sharestate.State, 1)
	h.executeStateCommand(sharestate.Command{Op: op, Key: h.target.Key},
		func(s sharestate.State, _ *kerr.Error) { state <- s })
	return <-state
}

func (h *testHost) awaitNoActors() {
	h.Helper()
	polltest.Until(h.T, "all actors stop", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		return len(h.running) == 0
	})
}

func TestDeadLetterIsRetriedAfterMembersLeave(t *testing.T) {
	t.Parallel()
	d := newHostWithFailedDeadLetter(t)

	// Other records complete and are delivered, but the start offset stays at the rejected record.
	if err := d.accept("a", 1, 2); err != nil {
		t.Fatal(err)
	}
	d.produce(1)
	d.checkBatches("a fetches a later record", d.fetch("a", 100), acquired(3, 3, 1))
	if start := d.execute(sharestate.Describe).Start; start != 0 {
		t.Errorf("got start offset %d before the dead letter is written, want 0", start)
	}

	d.RemoveMember("g", "a")
	d.finishDeadLetterWrite(deadletter.Result{Upto: 1})
	d.awaitNoActors()
	if start := d.execute(sharestate.Describe).Start; start != 3 {
		t.Errorf("got start offset %d after the dead letter is written, want 3", start)
	}
}

func TestDeadLettersResumeWithoutMember(t *testing.T) {
	t.Parallel()
	d := newTestHost(t)
	d.produce(1)
	state := d.execute(sharestate.Read)
	state.Snapshot = sharedelivery.Snapshot{Batches: []sharedelivery.Batch{{State: sharedelivery.Archiving, Count: 1}}}
	written := make(chan *kerr.Error, 1)
	d.executeStateCommand(sharestate.Command{Op: sharestate.Write, Key: d.target.Key, State: state},
		func(_ sharestate.State, err *kerr.Error) { written <- err })
	if err := <-written; err != nil {
		t.Fatal(err)
	}

	// The second call must not start another actor, which would fence the first.
	for range 2 {
		d.ResumeDeadLetters([]Target{d.target}, func(string) Settings { return d.settings() })
	}
	d.finishDeadLetterWrite(deadletter.Result{Upto: 1})
	d.awaitNoActors()
	if start := d.execute(sharestate.Describe).Start; start != 1 || d.started != 1 {
		t.Errorf("got start offset %d after %d actors, want 1 after 1", start, d.started)
	}
}

func TestDeadLetterRetriesEndWithTheirState(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testHost){
		"group deleted": func(d *testHost) { d.execute(sharestate.Delete) },
		"offsets reset": func(d *testHost) { d.execute(sharestate.Set) },
		"topic deleted": func(d *testHost) { d.RemoveRaftGroup(d.target.Replica.RaftGroup) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := newHostWithFailedDeadLetter(t)

			// With no records left to release, only the retry can discover the change.
			if err := d.accept("a", 1, 2); err != nil {
				t.Fatal(err)
			}
			d.RemoveMember("g", "a")
			end(d)

			polltest.Until(t, "the failure is no longer reported", func() bool {
				select {
				case done := <-d.deadLetterCallbacks: // A retry may have started before the change.
					done(deadletter.Result{Err: errDeadLetterDenied})
				default:
				}
				return len(d.DeadLetterFailures()) == 0
			})
			d.awaitNoActors()
		})
	}
}

func TestDeadLetterBackoffIsBounded(t *testing.T) {
	var retry deadLetterRetry
	for _, limit := range []int64{1000, 2000, 4000, 8000, 16_000, 30_000, 30_000} {
		retry.schedule(0, errDeadLetterDenied)
		if retry.dueAt < limit*4/5 || retry.dueAt > limit {
			t.Errorf("got a delay of %d ms, want 80%% to 100%% of %d", retry.dueAt, limit)
		}
	}
}
