package server

import "github.com/troupe-mq/troupe/protocol"

// Most responses list the topics and partitions of their request, so a client controls their size,
// and also how long it takes to read them. Until it is sent, such a response replaces its request in
// the request budget. It then counts as a transfer, like a partially received request: smaller
// requests overtake it, and its connection is closed if it blocks other requests for too long.

// minUnsentBytes is the size from which a response is charged to the request budget. A smaller
// response counts among the buffers of its connection.
const minUnsentBytes = 64 << 10

// chargeResponse charges a resolved response to the budget that covers its wait, and releases the
// memory of the request. The client would otherwise decide how long that memory is held.
func (p *Pending) chargeResponse() {
	if p.conn == nil {
		return
	}

	if queued := p.responseGrant.index != p.conn.sequence.written.Load(); queued {
		p.addToBacklog()
		p.responseGrant.release() // memory from GrowResponse is now charged to the backlog
		p.releaseRequestMemory()
		return
	}

	if n := p.unreserve(); n != 0 {
		p.conn.server.backlogBudget.add(p.requestGrant.tenant, -n)
	}

	// A tiny request holds too little memory to matter, and so does its echo.
	if p.bytes <= maxUnaccountedBodyBytes {
		return
	}

	if n := p.unchargedResponseBytes(); n >= minUnsentBytes {
		p.sending = true
		p.requestGrant.beginSend(n)
	}
	p.releaseRequestMemory()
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

// beginSend makes the grant cover a response of n bytes until endSend is called. It does not block,
// because the response is already allocated. n must be positive.
func (g *requestGrant) beginSend(n int64) {
	b := g.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	g.unsentBytes = n
	g.addLocked(max(n-g.bytes, 0))
	b.beginTransferLocked(g)
	b.wakeWaiters() // smaller requests can overtake g now
}

// endSend records that the response is sent or discarded. It does not release memory.
func (g *requestGrant) endSend() {
	b := g.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	g.unsentBytes = 0
	b.endTransferLocked(g)
}
