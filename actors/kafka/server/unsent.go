package server

import "github.com/troupe-mq/troupe/protocol"

// Most responses echo the topics and partitions of their request, so a client controls their size,
// and also how long it takes to read them. The grant of a decoded request includes this echo, and
// retains it until the response is sent. Meanwhile, the request counts as a transfer again: smaller
// size classes overtake it, and its connection is closed if it blocks other requests for too long.
//
// The grant never grows for a response that describes more than the request names, such as the
// configurations of its topics. That memory is already allocated, so the charge would limit nothing,
// but a few healthy clients on slow links would block all requests of their principal.

// minUnsentBytes is the size from which a response retains request memory. A smaller response counts
// among the buffers of its connection.
const minUnsentBytes = 64 << 10

// chargeResponse charges a resolved response to the budget that covers its wait, and releases the
// memory of the request. The client would otherwise decide how long that memory is held.
func (p *Pending) chargeResponse() {
	if p.conn == nil {
		return
	}

	// A tiny request holds too little memory to matter, and so does its echo.
	isTiny := p.bytes <= maxUnaccountedBodyBytes
	isQueued := p.responseGrant.index != p.conn.sequence.written.Load()
	switch {
	case isQueued:
		p.addToBacklog()
		p.responseGrant.release() // memory from GrowResponse is now charged to the backlog
	case !isTiny:
		if n := p.unchargedResponseBytes(); n >= minUnsentBytes {
			p.sending = true
			p.requestGrant.beginSend(n)
		}
	}

	if n := p.unreserve(); n != 0 {
		p.conn.server.backlogBudget.add(p.requestGrant.tenant, -n)
	}

	p.charged.Store(true) // store before loading activeHolds; releaseHold uses the opposite order
	if isQueued || !isTiny {
		p.releaseRequestMemory()
	}
}

// unchargedResponseBytes estimates the memory of p's response that the response budget does not
// cover. The result can be negative.
func (p *Pending) unchargedResponseBytes() int64 {
	var bytes int
	switch response := p.response.(type) {
	case nil:
	case *protocol.FetchResponse:
		bytes = new(protocol.ResponseBuffer).EstimateSize(response) // far cheaper than reflection
	default:
		bytes = protocol.ResponseMemoryBytes(response)
	}
	return int64(bytes) - p.responseGrant.bytes
}

// beginSend retains up to n bytes of the grant for its response, until endSend is called.
func (g *requestGrant) beginSend(n int64) {
	b := g.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	g.unsentBytes = min(n, g.bytes)
	if g.unsentBytes > 0 {
		b.beginTransferLocked(g)
		b.wakeWaiters() // smaller requests can overtake g now
	}
}

// heldBytes returns the current size of the grant.
func (g *requestGrant) heldBytes() int64 {
	g.budget.mu.Lock()
	defer g.budget.mu.Unlock()
	return g.bytes
}

// endSend records that the response is sent or discarded. It does not release memory.
func (g *requestGrant) endSend() {
	b := g.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	g.unsentBytes = 0
	b.endTransferLocked(g)
}
