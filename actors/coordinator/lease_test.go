package coordinator

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// manualClock is a runtime whose time is advanced by the test.
type manualClock struct {
	actors.Goroutines
	began   time.Time
	elapsed atomic.Int64
}

func (c *manualClock) Now() time.Time { return c.began.Add(time.Duration(c.elapsed.Load())) }

// readWithoutWrite runs a read-only request and returns its error.
func readWithoutWrite(t *testing.T, h *Host[*counters]) *kerr.Error {
	t.Helper()
	results := make(chan *kerr.Error, 1)
	h.Do("a", func(_ int64, c *counters) { c.AfterCommit("a", func(err *kerr.Error) { results <- err }) },
		func(err *protocol.Error) { results <- err.Kafka })
	select {
	case err := <-results:
		return err
	case <-time.After(polltest.HangTimeout):
		t.Fatal("timed out waiting for the response")
		return nil
	}
}

// A paused or partitioned coordinator must not serve stale state after its lease expires.
func TestDeposedCoordinatorRejectsAfterLease(t *testing.T) {
	l := newTestNode(t)
	h, clock := hostCounters(l, l.openLeader(toyTopic, toyRaftGroup, toyReplica), 0), &manualClock{began: time.Now()}
	h.options.Runtime = clock
	incrementCounter(t, h, "a", 1)
	l.deposed.Store(true)
	if err := readWithoutWrite(t, h); err != nil {
		t.Errorf("within the lease: got %v, want success", err)
	}
	clock.elapsed.Add(int64(leaseDuration + 1))
	if err := readWithoutWrite(t, h); err != kerr.NotCoordinator {
		t.Errorf("after the lease: got %v, want NOT_COORDINATOR", err)
	}
	l.deposed.Store(false)
	if err := readWithoutWrite(t, h); err != nil {
		t.Errorf("as leader: got %v, want success", err)
	}
}

// A member gets a full session after the last possible response from the previous coordinator.
func TestSessionsStartAfterPreviousLease(t *testing.T) {
	l := newTestNode(t)
	h, clock := hostCounters(l, l.openLeader(toyTopic, toyRaftGroup, toyReplica), 0), &manualClock{began: time.Now()}
	h.options.Runtime = clock
	loaded := make(chan int64, 1)
	h.Do("a", func(_ int64, c *counters) { loaded <- c.loaded }, func(err *protocol.Error) {
		t.Error(err)
		loaded <- 0
	})
	if at := <-loaded; at < clock.Now().Add(leaseDuration).UnixMilli() {
		t.Errorf("sessions start %d ms after the load, want at least the lease duration", at-clock.Now().UnixMilli())
	}
}
