package coordinator

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol"
)

// still is a runtime whose clock goes on only when it is told to.
type still struct {
	actors.Goroutines
	began  time.Time
	passed atomic.Int64
}

func (s *still) Now() time.Time { return s.began.Add(time.Duration(s.passed.Load())) }

// asked has a core answer what needs no write, and returns the error that the client is told.
func asked(t *testing.T, h *Host[*counters]) *kerr.Error {
	t.Helper()
	told := make(chan *kerr.Error, 1)
	h.Do("a", func(_ int64, c *counters) { c.When("a", func(err *kerr.Error) { told <- err }) }, func(err *protocol.Error) { told <- err.Kafka })
	select {
	case err := <-told:
		return err
	case <-time.After(answeredWithin):
		t.Fatal("nobody answers")
		return nil
	}
}

// A coordinator that stood still, or was cut off, may have a successor that it has not heard of. It
// tells nobody what was true once.
func TestADeposedCoordinatorIsNotBelieved(t *testing.T) {
	l := newLed(t)
	h, clock := hostCounters(l, l.lead(toyTopic, toyRaftGroup, toyReplica), 0), &still{began: time.Now()}
	h.options.Runtime = clock
	add(t, h, "a", 1)
	l.deposed.Store(true)
	if err := asked(t, h); err != nil {
		t.Errorf("soon after a write it asks before it answers: %v", err)
	}
	clock.passed.Add(int64(trustedFor + 1))
	if err := asked(t, h); err != kerr.NotCoordinator {
		t.Errorf("after a while it answers %v", err)
	}
	l.deposed.Store(false)
	if err := asked(t, h); err != nil {
		t.Errorf("when it leads it answers %v", err)
	}
}

// Who was answered by the coordinator before this one, when that was deposed already, has a whole
// session from then on.
func TestSessionsBeginWhenTheOneBeforeIsSilent(t *testing.T) {
	l := newLed(t)
	h, clock := hostCounters(l, l.lead(toyTopic, toyRaftGroup, toyReplica), 0), &still{began: time.Now()}
	h.options.Runtime = clock
	loaded := make(chan int64, 1)
	h.Do("a", func(_ int64, c *counters) { loaded <- c.loaded }, func(err *protocol.Error) { t.Error(err); loaded <- 0 })
	if at := <-loaded; at < clock.Now().Add(trustedFor).UnixMilli() {
		t.Errorf("sessions begin %d ms after the load", at-clock.Now().UnixMilli())
	}
}
