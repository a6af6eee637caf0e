package server

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startThrottled sends two requests to a server that throttles the first. handled receives their
// dispatch times.
func startThrottled(
	t *testing.T, hold, mute time.Duration,
) (s *Server, c client, handled chan time.Time, counters *inflight.Counters) {
	t.Helper()
	counters, handled = &inflight.Counters{}, make(chan time.Time, 2)
	first := true // accessed only by the reader goroutine
	s, address, _ := startServer(t, Options{Counters: counters}, func(r *Request, p *Pending) {
		handled <- time.Now()
		if first {
			first = false
			p.Throttle(hold, mute)
		}
		p.Resolve(r.Body.ResponseKind())
	})
	c = dial(t, address)
	for i := range int32(2) {
		c.send(encode(kmsg.NewPtrMetadataRequest(), 12, i))
	}
	return s, c, handled, counters
}

// awaitWaitCount polls until the inflight.Waits counter equals waits.
func awaitWaitCount(t *testing.T, counters *inflight.Counters, waits int64) {
	t.Helper()
	polltest.Until(t, "wait count", func() bool { return counters.Read()[inflight.Waits.String()] == waits })
}

func TestThrottleDelaysNextRequest(t *testing.T) {
	const mute = 50 * time.Millisecond
	_, c, handled, counters := startThrottled(t, 0, mute)
	c.receive()
	c.receive()
	if first, second := <-handled, <-handled; second.Sub(first) < mute {
		t.Errorf("second request handled after %s, want at least %s", second.Sub(first), mute)
	}
	awaitWaitCount(t, counters, 0)
}

func TestThrottleDelaysResponse(t *testing.T) {
	const hold = 50 * time.Millisecond
	_, c, handled, counters := startThrottled(t, hold, 0)
	c.receive()
	if took := time.Since(<-handled); took < hold {
		t.Errorf("response sent after %s, want at least %s", took, hold)
	}
	awaitWaitCount(t, counters, 0)
}

// Closing the connection releases the throttle's timer.
func TestThrottleEndsOnClose(t *testing.T) {
	for name, hold := range map[string]time.Duration{"muted": 0, "held": time.Hour} {
		t.Run(name, func(t *testing.T) {
			s, c, handled, counters := startThrottled(t, hold, time.Hour-hold)
			<-handled
			awaitWaitCount(t, counters, 1)
			if hold == 0 {
				c.receive() // muting does not delay the response
			}
			if len(handled) > 0 && hold == 0 {
				t.Error("request dispatched on a muted connection")
			}

			// The throttle would also end by itself after maxThrottleTime.
			bound, start := polltest.LatencyBound(maxThrottleTime/2), time.Now()
			s.Close()
			awaitWaitCount(t, counters, 0)
			if took := time.Since(start); took > bound {
				t.Errorf("the throttle ended after %s, want at most %s", took, bound)
			}
		})
	}
}

// A Produce request mutes its connection twice: when it is read and when it completes.
func TestMuteNeverShortensThrottle(t *testing.T) {
	var c conn
	for _, step := range []struct{ until, want int64 }{{10, 10}, {9, 10}, {11, 11}} {
		c.mute(time.Unix(step.until, 0))
		if got := c.mutedUntil.Load().Unix(); got != step.want {
			t.Errorf("after mute(%d): muted until %d, want %d", step.until, got, step.want)
		}
	}
}
