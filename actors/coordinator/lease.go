package coordinator

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// leaseDuration is the period after a leadership confirmation during which a coordinator responds
// from local state.
//
// A leader that is paused or cut off regards itself as the leader for a while after its successor
// is elected. If it kept answering heartbeats, members would believe that their sessions were
// renewed while the successor expired them and reassigned their partitions. A response that waits
// for a write is safe, because the write needs a quorum. Any other response needs a quorum's
// confirmation from within the last leaseDuration. Committed writes count as confirmations, so a
// busy coordinator rarely has to ask.
//
// The successor delays the start of loaded sessions by the same period, so every response remains
// valid for a full session timeout (ADR 18).
const leaseDuration = time.Second

// renewLease records that a quorum confirmed leadership as of the given time.
//
// Callers pass the time at which they sent the write or check. The time of the result would be
// unsafe, because the process may have been paused and deposed in between.
func (c *coordinator[C]) renewLease(at time.Time) {
	if at.After(c.leaseStart) {
		c.leaseStart = at
	}
}

// updateConfirmMode lets the state machine respond immediately while the lease is valid, and
// requires a leadership check otherwise.
func (c *coordinator[C]) updateConfirmMode() {
	if c.options.Runtime.Now().Sub(c.leaseStart) <= leaseDuration {
		c.machine.SetLeadershipCheck(nil)
	} else {
		c.machine.SetLeadershipCheck(c.confirmLeadership)
	}
}

// confirmLeadership calls done with the result of a quorum leadership check.
func (c *coordinator[C]) confirmLeadership(done func(*kerr.Error)) {
	c.runAfterConfirmation(&request[C]{
		run:    func(int64, C) { done(nil) },
		reject: func(err *protocol.Error) { done(coordination.TranslateAppendError(err)) },
	})
}

// runAfterConfirmation queues m until a quorum confirms leadership.
func (c *coordinator[C]) runAfterConfirmation(m *request[C]) {
	now := c.options.Runtime.Now()
	c.awaitingConfirmation = append(c.awaitingConfirmation, m)
	c.ref.Send(&replica.ConfirmLeadership{Epoch: c.epoch, Done: func(err *protocol.Error) {
		c.send(&confirmResult[C]{request: m, sentAt: now, err: err})
	}})
}

// onConfirmResult runs or rejects a request after its leadership check. On success, the state
// includes all writes acknowledged before the request arrived. Results for an abandoned state
// machine are ignored.
func (c *coordinator[C]) onConfirmResult(m *confirmResult[C]) {
	at := slices.Index(c.awaitingConfirmation, m.request)
	if at < 0 {
		return
	}
	c.awaitingConfirmation = slices.Delete(c.awaitingConfirmation, at, at+1)

	if m.err != nil {
		m.request.reject(errNotCoordinator)
		return
	}

	c.renewLease(m.sentAt)
	c.machine.SetLeadershipCheck(nil) // leadership was just confirmed
	m.request.run(c.now(), c.machine)
}
