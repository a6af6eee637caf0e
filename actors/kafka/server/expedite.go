package server

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

// The client chooses a request's timeout, up to 24 days for a fetch, and the responses queued after
// it hold memory meanwhile. The server also cannot detect a disconnect while it has stopped
// reading, until it writes.
//
// A response that blocks later responses can therefore become due: its handler is notified and
// responds with the available data. This happens on the connections with the largest backlogs while
// the backlog budget is full, and after StallTimeout on a connection whose reader is paused. If a
// due response still does not complete, such as a JoinGroup that depends on other clients, its
// connection is closed to free the budget. Reserved memory counts like completed responses, because
// requests such as CreateTopics can also wait indefinitely.

// backlogCheckInterval is the minimum interval between scans while the backlog budget is full.
const backlogCheckInterval = 2 * backlogRetryInterval

// backlogFullResetTime is the gap between scans after which the backlog budget no longer counts as
// continuously full.
const backlogFullResetTime = 10 * backlogCheckInterval

// dueSignal notifies a handler that it should respond early.
type dueSignal struct {
	ch    chan struct{} // closed when the response becomes due; nil except for long polls
	since atomic.Int64  // latency.Timestamp at which it became due, or 0
}

// Due returns a channel that is closed when the handler should respond with the available data
// before the request's timeout, because the response is blocking other requests. It returns nil
// unless the request is a long poll.
func (p *Pending) Due() <-chan struct{} { return p.due.ch }

// markDue marks the response as due and returns the time since it was first marked.
func (d *dueSignal) markDue() time.Duration {
	now := latency.Now()
	if d.since.CompareAndSwap(0, int64(now)) && d.ch != nil {
		close(d.ch)
	}
	return time.Duration(latency.Timestamp(d.since.Load()).NanosUntil(now))
}

// expedite marks the response at the head of the queue as due, and its successors while the
// connection has a backlog. It returns the time since the head became due.
func (c *conn) expedite() time.Duration {
	c.expedited.Store(true)
	if p := c.head.Load(); p != nil {
		return p.due.markDue()
	}
	return 0
}

// setHead records p as the response that the writer is waiting for. It releases p's backlog
// reservation, since no response precedes p.
func (c *conn) setHead(p *Pending) {
	if n := p.unreserve(); n != 0 {
		c.server.backlogBudget.add(p.requestGrant.tenant, -n)
	}

	c.head.Store(p) // store before loading expedited; expedite uses the opposite order
	if !c.expedited.Load() {
		return
	}

	if c.backlog.totalBytes() > 0 {
		p.due.markDue()
	} else {
		c.expedited.Store(false)
	}
}

// minReservedRate is the rate, in bytes per second, at which a request must arrive to retain its
// reservation in a full backlog budget. A slower client can still send the request, because one
// that is not pipelined needs no reservation.
const minReservedRate = 128 << 10

// growGrant acquires memory for the next n bytes of a request. If the request also has a backlog
// reservation, it sets a deadline for those bytes, which reclaimBacklog enforces.
func (c *conn) growGrant(grant *requestGrant, n int) error {
	c.receiveDeadline.Store(0) // no deadline applies while waiting for memory
	err := c.acquireMemory(grant, n)
	if err == nil && grant.reserved > 0 {
		transferTime := time.Duration(n) * time.Second / minReservedRate
		timeout := c.server.options.SlowCheckInterval + transferTime
		c.receiveDeadline.Store(int64(latency.Now()) + int64(timeout))
	}
	return err
}

// reclaimBacklog is called when the backlog budget is full. It expedites the connections with the
// largest backlogs, and closes slow senders and connections stalled beyond StallTimeout.
func (s *Server) reclaimBacklog() {
	budget := &s.backlogBudget
	now := latency.Now()
	lastCheck := budget.lastCheck.Load()
	sinceLastCheck := time.Duration(latency.Timestamp(lastCheck).NanosUntil(now))
	if sinceLastCheck < backlogCheckInterval {
		return // another waiter has just checked
	}
	if !budget.lastCheck.CompareAndSwap(lastCheck, int64(now)) {
		return // another waiter is checking
	}

	if sinceLastCheck > backlogFullResetTime {
		budget.fullSince.Store(int64(now))
	}
	fullFor := time.Duration(latency.Timestamp(budget.fullSince.Load()).NanosUntil(now))

	largest, slow := s.largestBacklogs(now)
	for _, c := range slow {
		c.closeSlow()
	}

	for _, c := range largest {
		dueFor := c.expedite()

		// A response remains due after the shortage ends. Also requiring a continuously full budget
		// keeps separate, brief shortages from closing a connection that waits in JoinGroup.
		if min(dueFor, fullFor) > s.options.StallTimeout {
			s.metrics.closedOnError.Add(1)
			s.log.warn("closed client connection: responses queued after a stalled request hold memory "+
				"needed by other clients",
				"client", c.nc.RemoteAddr(), "listener", c.listener)
			c.close()
		}
	}
}

// largestBacklogs returns the connections whose backlog exceeds half of the largest backlog and a
// minimum that decreases with the connection count. It also returns, as slow, the connections that
// hold a reservation and have missed their receive deadline. It ignores the backlogs of tenants with
// below-average usage.
func (s *Server) largestBacklogs(now latency.Timestamp) (all, slow []*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlogBudget.mu.Lock()
	defer s.backlogBudget.mu.Unlock()

	peak := max(1, s.backlogBudget.limit/int64(max(50, len(s.conns))))
	for c := range s.conns {
		if deadline := c.receiveDeadline.Load(); deadline != 0 && deadline < int64(now) {
			slow = append(slow, c)
		}
		if n := c.backlog.totalBytes(); n > peak/2 && !s.backlogBudget.usage.IsBelowAverage(c.tenant) {
			all = append(all, c)
			peak = max(peak, n)
		}
	}

	// The peak may have risen after a connection was selected.
	return slices.DeleteFunc(all, func(c *conn) bool { return c.backlog.totalBytes() <= peak/2 }), slow
}
