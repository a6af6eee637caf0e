package server

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
)

// A request may wait for as long as its client likes, a fetch for 24 days, and the answers behind
// it take memory meanwhile. Nor does anybody see that the client is gone where no more requests of
// it are taken: who reads nothing does not see the end, and what is written shows it.
//
// So an answer that others wait for can be due: who makes it is told, and makes it of what there
// is. It is due while somebody finds the storeroom full, on the connections that have most in it;
// and after StallTimeout where no more requests are taken behind it. One that is due and does not
// come, as that of a JoinGroup, which other clients decide, costs the connection for whose answers
// others have no room. What is reserved counts as what is made: a CreateTopics, too, may wait for
// as long as its client likes.

// dueEach is how often it is looked who has most in the storeroom, while it is full for somebody.
const dueEach = 2 * stowedRetry

// fullPause is how long nobody finds the storeroom full when it has not been full all the time.
const fullPause = 10 * dueEach

// due is when an answer became so.
type due struct {
	told  chan struct{} // closed then; nil if nobody would be told
	since atomic.Int64  // a latency.Moment; 0 before
}

// Due is closed when the answer had better be made of what there is, though the time that its
// client gave is not up: others wait for it. nil for requests that wait for nothing by design.
func (p *Pending) Due() <-chan struct{} { return p.due.told }

// begin makes the answer due if it is not yet, and returns for how long it has been.
func (d *due) begin() time.Duration {
	now := latency.Now()
	if d.since.CompareAndSwap(0, int64(now)) && d.told != nil {
		close(d.told)
	}
	return time.Duration(latency.Timestamp(d.since.Load()).NanosUntil(now))
}

// hurry makes the answer due that all others of the connection wait for, and those after it as long
// as others take room behind them. It returns for how long the first has been due.
func (c *conn) hurry() time.Duration {
	c.hurried.Store(true)
	if p := c.head.Load(); p != nil {
		return p.due.begin()
	}
	return 0
}

// expects notes the answer that the writer waits for. That one waits for no other, and needs no
// room for it.
func (c *conn) expects(p *Pending) {
	if n := p.unreserve(); n != 0 {
		c.server.storeroom.bytes.Add(-n)
	}
	c.head.Store(p) // before it looks, as hurry does it the other way round
	if !c.hurried.Load() {
		return
	}
	if c.stowed.taken() > 0 {
		p.due.begin()
	} else {
		c.hurried.Store(false)
	}
}

// grow takes memory for n bytes more of a request that arrives. If some is reserved for its answer
// as well they have to come in time, or it is closed for others who find no room.
func (c *conn) grow(held *claim, n int) error {
	c.owes.Store(0) // its client need not hurry while there is no memory for more
	err := c.take(held, n)
	if err == nil && held.reserved > 0 {
		most := c.server.options.HurryTimeout + time.Duration(n)*time.Second/leastRate
		c.owes.Store(int64(latency.Now()) + int64(most))
	}
	return err
}

// clearStoreroom has those answered who have most in it, for one who finds it full.
func (s *Server) clearStoreroom() {
	now, looked := latency.Now(), s.storeroom.looked.Load()
	if time.Duration(latency.Timestamp(looked).NanosUntil(now)) < dueEach || !s.storeroom.looked.CompareAndSwap(looked, int64(now)) {
		return // somebody else has just looked
	}
	if time.Duration(latency.Timestamp(looked).NanosUntil(now)) > fullPause {
		s.storeroom.since.Store(int64(now))
	}
	full := time.Duration(latency.Timestamp(s.storeroom.since.Load()).NanosUntil(now))
	most, slow := s.hoarders(now)
	for _, c := range slow {
		c.closeSlow()
	}
	for _, c := range most {
		if min(c.hurry(), full) > s.options.StallTimeout {
			s.meters.refused.Add(1)
			s.log.warn("a client connection was closed because others waited for the memory of answers behind one that does not come",
				"client", c.nc.RemoteAddr(), "listener", c.listener)
			c.close()
		}
	}
}

// hoarders are the connections with most of the storeroom: those that have half as much as the
// first of them, or more, and enough for others to notice, which among many is little. Slow are
// those that have memory reserved for the answer to a request that does not arrive.
func (s *Server) hoarders(now latency.Timestamp) (all, slow []*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	most := max(1, s.storeroom.limit/int64(max(50, len(s.conns))))
	for c := range s.conns {
		if by := c.owes.Load(); by != 0 && by < int64(now) {
			slow = append(slow, c)
		}
		if n := c.stowed.taken(); n > most/2 {
			all, most = append(all, c), max(most, n)
		}
	}
	return slices.DeleteFunc(all, func(c *conn) bool { return c.stowed.taken() <= most/2 }), slow
}
