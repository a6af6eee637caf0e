package server

import "github.com/troupe-mq/troupe/protocol"

// Most responses echo the topics and partitions of their request, so a client controls their size,
// and also how long it takes to read them. The grant of a decoded request includes this echo, and
// retains it until the response is sent. Meanwhile, the request counts as a transfer again: smaller
// size classes overtake it, and its connection is closed if it blocks other requests for too long.
//
// The grant never grows for a response that describes more than the request names, such as the
// metadata of its topics. That memory is already allocated, so the charge would limit nothing, but
// a few healthy clients on slow links would block all requests of their principal.

// maxUnchargedBytes is the size from which the finished responses of a connection retain request
// memory and pause its reader. Below it, they count among the buffers of the connection.
const maxUnchargedBytes = 64 << 10

// chargeResponse accounts for a resolved response, and releases the rest of the request's memory.
// The client would otherwise decide how long that memory is held.
func (p *Pending) chargeResponse() {
	if p.conn == nil || p.requestGrant.estimated { // see replaceEstimate
		return
	}

	// A tiny request holds too little memory to matter, and so does its echo, unless a pipeline
	// accumulates them.
	isTiny := p.bytes <= maxUnaccountedBodyBytes
	if isTiny && p.conn.waiting.Load() <= 1 {
		return
	}

	p.unsentBytes = max(p.unchargedResponseBytes(), 0)
	if p.conn.unsentBytes.Add(p.unsentBytes) >= maxUnchargedBytes {
		p.retainUntilSent(p.unsentBytes)
	}

	p.charged.Store(true) // store before loading activeHolds; releaseHold uses the opposite order
	p.releaseRequestMemory()
}

// retainUntilSent keeps up to n bytes of the request's memory for its response.
func (p *Pending) retainUntilSent(n int64) {
	p.sending = true
	p.requestGrant.beginSend(n)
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

// endSend records that the response is sent or discarded. It does not release memory.
func (g *requestGrant) endSend() {
	b := g.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	g.unsentBytes = 0
	b.endTransferLocked(g)
}
