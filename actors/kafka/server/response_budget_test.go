package server

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// newFetchResponse returns a fetch response with n bytes of records.
func newFetchResponse(n int) kmsg.Response {
	r := &protocol.FetchResponse{FetchResponse: kmsg.NewPtrFetchResponse()}
	r.AddPartition(r.AddTopic(kmsg.NewFetchResponseTopic()), kmsg.NewFetchResponseTopicPartition(),
		protocol.RecordChunks{make([]byte, n/2), make([]byte, n-n/2)})
	return r
}

// budgetedFetchHandler waits for a grant of up to want bytes and responds with that many.
func budgetedFetchHandler(want int) func(*Request, *Pending) {
	return func(r *Request, p *Pending) {
		go func() {
			n, retry := p.ReserveResponse(want)
			for ; n == 0; n, retry = p.ReserveResponse(want) {
				select {
				case <-retry:
				case <-r.Connection.Closed:
					p.Resolve(nil)
					return
				}
			}
			p.SetResponseSize(n)
			response := newFetchResponse(n)
			response.SetVersion(r.Body.GetVersion())
			p.Resolve(response)
		}()
	}
}

// Clients that do not read stay within the response budget and time out early. A reading client is
// still served.
func TestResponseBudgetBoundsUnreadResponses(t *testing.T) {
	const mib = 1 << 20
	s, address, _ := startServer(t, Options{
		ResponseBytes: 16 * mib, PressureTimeout: 2 * time.Second, StallTimeout: time.Hour,
	}, budgetedFetchHandler(4*mib))
	fetch := encode(kmsg.NewPtrFetchRequest(), 11, 1)
	for range 40 {
		stalled := dial(t, address)
		stalled.Conn.(*net.TCPConn).SetReadBuffer(16 << 10)
		for range 16 {
			stalled.send(fetch)
		}
	}
	polltest.Until(t, "response budget under pressure", s.responseBudget.isUnderPressure)
	reads := dial(t, address)
	for range 10 {
		reads.send(fetch)
		if _, response := reads.receive(); len(response) < minResponseBytes {
			t.Fatalf("got a response of %d bytes, want at least minResponseBytes", len(response))
		}
		if used := s.responseBudget.used.Load(); used > 16*mib {
			t.Errorf("got %d bytes in use, want at most 16 MiB", used)
		}
	}
	for _, c := range s.openConns() {
		c.close()
	}
	polltest.Until(t, "all memory released", func() bool { return s.responseBudget.used.Load() == 0 })
}

// The slow readers are just fast enough to avoid the write timeout.
func TestSlowReadersDoNotStarveFastReader(t *testing.T) {
	const mib = 1 << 20
	s, address, _ := startServer(t, Options{ResponseBytes: 16 * mib}, budgetedFetchHandler(4*mib))
	fetch := encode(kmsg.NewPtrFetchRequest(), 11, 1)
	for range 20 {
		slow := dial(t, address)
		slow.Conn.(*net.TCPConn).SetReadBuffer(16 << 10)
		for range 16 {
			slow.send(fetch)
		}
		go func() { // 160 KiB/s; the minimum is 51 KiB/s
			tick := time.NewTicker(50 * time.Millisecond)
			defer tick.Stop()
			for piece := make([]byte, 8<<10); ; <-tick.C {
				if _, err := io.ReadFull(slow, piece); err != nil {
					return
				}
			}
		}()
	}
	polltest.Until(t, "half of the writers blocked", func() bool {
		n := 0
		for _, c := range s.openConns() {
			if c.blocked.Load() {
				n++
			}
		}
		return n >= 10
	})
	quick := dial(t, address)
	for i := range 10 {
		quick.SetDeadline(time.Now().Add(polltest.LatencyBound(time.Second)))
		quick.send(fetch)
		if _, response := quick.receive(); len(response) < minResponseBytes {
			t.Fatalf("response %d: got %d bytes, want at least minResponseBytes", i, len(response))
		}
	}
}

// Under memory pressure, a pipelining client that does not read holds only one response.
func TestResponseNotBuiltAheadUnderPressure(t *testing.T) {
	const mib = 1 << 20
	s, address, _ := startServer(t, Options{ResponseBytes: 512 * mib}, func(r *Request, p *Pending) {
		if n, _ := p.ReserveResponse(mib); n > 0 && p.responseGrant.index == 0 {
			p.SetResponseSize(32 * mib) // exceeds the socket buffers
			p.Resolve(newFetchResponse(32 * mib))
			return
		}
		go func() {
			defer p.Resolve(nil)
			<-r.Connection.Closed
		}()
	})
	others := responseGrant{budget: s.responseBudget, sequence: &responseSequence{}}
	others.setUsed(64 * mib)
	defer others.release()
	stalled := dial(t, address)
	stalled.send(bytes.Repeat(encode(kmsg.NewPtrFetchRequest(), 11, 1), 2))
	polltest.Until(t, "first write blocked", func() bool {
		return len(s.openConns()) == 1 && s.openConns()[0].blocked.Load()
	})
	written := &s.openConns()[0].sequence.written
	if written.Load() != 0 {
		t.Fatal("sequence advanced before the first response was read")
	}
	stalled.receive()
	polltest.Until(t, "sequence advanced", func() bool { return written.Load() == 1 })
}

// Under memory pressure, grants grow for a fast reader and shrink for a slow reader.
func TestResponseSizeFollowsReadRate(t *testing.T) {
	const mib = 1 << 20
	a := &responseBudget{limit: 512 * mib}
	(&responseGrant{budget: a}).add(a.limit / 4)
	sequence := &responseSequence{}
	granted := func() int {
		r := responseGrant{budget: a, sequence: sequence, index: sequence.written.Load()}
		defer r.release()
		n, _ := r.reserve(32 * mib)
		return n
	}
	for _, want := range []int{1, 2, 4, 8, 16, 32, 32} {
		n := granted()
		if n != want*mib {
			t.Errorf("got a grant of %d bytes, want %d MiB", n, want)
		}
		sequence.pacer.beginWrite(n)
		sequence.pacer.endWrite(n)
		sequence.pacer.onNextRequest()
	}
	sequence.pacer.beginWrite(32 * mib)
	sequence.pacer.since.Add(-int64(16 * time.Second))
	sequence.pacer.endWrite(32 * mib)
	sequence.pacer.onNextRequest()
	if n := granted(); n > 2*mib || n < mib {
		t.Errorf("after a 16 s write: got a grant of %d bytes, want 1-2 MiB", n)
	}
	sequence.pacer.beginWrite(mib)
	sequence.pacer.since.Add(-int64(20 * time.Second))
	sequence.pacer.endWrite(mib)
	sequence.pacer.onNextRequest()
	n := granted()
	for range 20 {
		n -= n % 16300 // whole batches
		sequence.pacer.beginWrite(n + 100)
		sequence.pacer.endWrite(n + 100)
		sequence.pacer.onNextRequest()
		n = granted()
	}
	if n != 32*mib {
		t.Errorf("after recovery from a stall: got a grant of %d bytes, want 32 MiB", n)
	}
}

// A first response below its grant is no evidence of a slow reader.
func TestPacerIgnoresSmallFirstResponse(t *testing.T) {
	var p responsePacer
	p.beginWrite(70 << 10)
	p.endWrite(70 << 10)
	p.onNextRequest()
	if n := p.maxResponseBytes(1 << 30); n < initialResponseBytes {
		t.Errorf("got a limit of %d bytes, want at least %d", n, initialResponseBytes)
	}
}

// Pipelined requests receive their grants sequentially.
func TestResponsesBuiltInRequestOrder(t *testing.T) {
	a := &responseBudget{limit: 800 << 20}
	sequence := &responseSequence{}
	first, second :=
		responseGrant{budget: a, sequence: sequence}, responseGrant{budget: a, sequence: sequence, index: 1}
	if n, _ := first.reserve(1 << 30); n != 100<<20 {
		t.Errorf("got a first grant of %d bytes, want an eighth of the budget (a quarter for two copies)", n)
	}
	n, retry := second.reserve(1 << 20)
	if n != 0 {
		t.Errorf("got a second grant of %d bytes, want 0", n)
	}
	other := responseGrant{budget: a, sequence: &responseSequence{}}
	if n, _ := other.reserve(1 << 20); n != 1<<20 {
		t.Errorf("other connection: got %d bytes, want 1 MiB", n)
	}
	first.advanceSequence()
	select {
	case <-retry:
	default:
		t.Error("waiter not notified when the sequence advanced")
	}
	if n, _ := second.reserve(1 << 20); n != 1<<20 {
		t.Errorf("retry: got %d bytes, want 1 MiB", n)
	}
}

// Even the smallest budget admits one response at a time.
func TestResponseBudgetAlwaysAdmitsOneResponse(t *testing.T) {
	a := &responseBudget{limit: 1}
	one, other :=
		responseGrant{budget: a, sequence: &responseSequence{}}, responseGrant{budget: a, sequence: &responseSequence{}}
	if n, _ := one.reserve(1 << 20); n == 0 {
		t.Error("got no grant from an unused budget")
	}
	one.setUsed(1 << 20) // one batch
	n, retry := other.reserve(1 << 20)
	if n != 0 {
		t.Errorf("got a second grant of %d bytes, want 0", n)
	}
	one.release()
	select {
	case <-retry:
	default:
		t.Error("waiter not notified of released memory")
	}
	if n, _ := other.reserve(1 << 20); n == 0 || a.used.Load() != int64(n)*responseCopies {
		t.Errorf("retry: got a grant of %d bytes with %d in use, want a nonzero grant and matching usage",
			n, a.used.Load())
	}
}

// Requests stay in the socket while the client does not read its response.
func TestReaderPausesWhileWriteBlocked(t *testing.T) {
	calls := make(chan *Pending, 100)
	s, address, _ := startServer(t, Options{}, func(_ *Request, p *Pending) { calls <- p })
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	large := newFetchResponse(24 << 20) // exceeds the socket buffers
	large.SetVersion(11)
	(<-calls).Resolve(large)
	polltest.Until(t, "write blocked", func() bool { return s.openConns()[0].blocked.Load() })
	const more = 10
	for range more {
		c.send(encode(kmsg.NewPtrFetchRequest(), 11, 2))
	}
	time.Sleep(100 * time.Millisecond) //nolint:forbidigo // allows time for an unwanted read
	// The reader may already have been waiting for a request when the write began.
	if n := len(calls); n > 1 {
		t.Errorf("got %d requests, want at most 1", n)
	}
	c.receive()
	for range more {
		small := newFetchResponse(1)
		small.SetVersion(11)
		(<-calls).Resolve(small)
		c.receive()
	}
}

// newPooledResponse returns a response whose records are zeroed on release.
func newPooledResponse(n int, released *atomic.Int32) kmsg.Response {
	r := newFetchResponse(n).(*protocol.FetchResponse)
	for _, piece := range r.Records[0][0] {
		copy(piece, bytes.Repeat([]byte{1}, len(piece)))
	}
	r.Release = func() {
		released.Add(1)
		for _, piece := range r.Records[0][0] {
			clear(piece)
		}
	}
	r.SetVersion(11)
	return r
}

// Record buffers must not be reused during the write.
func TestRecordBuffersReleasedAfterWrite(t *testing.T) {
	const size, responses = 3 << 20, 10 // exceeds the socket buffers
	var released atomic.Int32
	_, address, _ := startServer(t, Options{}, func(_ *Request, p *Pending) {
		p.Resolve(newPooledResponse(size, &released))
	})
	c := dial(t, address)
	for range responses {
		c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	}
	for range responses {
		if _, got := c.receive(); bytes.Count(got, []byte{1}) < size {
			t.Fatal("the records were overwritten before they were sent")
		}
	}
	polltest.Until(t, "all buffers released", func() bool { return released.Load() == responses })
}

// A disconnect during a write releases the buffers of all queued responses exactly once.
func TestRecordBuffersReleasedOnDisconnect(t *testing.T) {
	var released, made atomic.Int32
	s, address, _ := startServer(t, Options{}, func(_ *Request, p *Pending) {
		made.Add(1)
		p.Resolve(newPooledResponse(24<<20, &released))
	})
	c := dial(t, address)
	for range 3 {
		c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	}
	polltest.Until(t, "write blocked", func() bool { return len(s.openConns()) > 0 && s.openConns()[0].blocked.Load() })
	c.Close()
	polltest.Until(t, "connection closed", func() bool { return s.Connections() == 0 })
	polltest.Until(t, "all buffers released", func() bool { return released.Load() == made.Load() })
}

// A fast reader does not have to wait for stalled pipelining clients to time out.
func TestStalledReadersDoNotStarveFastReader(t *testing.T) {
	const mib, stalled = 1 << 20, 16
	s, address, _ := startServer(t, Options{
		ResponseBytes: 16 * mib, PressureTimeout: time.Hour, StallTimeout: time.Hour,
	}, budgetedFetchHandler(4*mib))
	fetch := encode(kmsg.NewPtrFetchRequest(), 11, 1)
	for range stalled {
		c := dial(t, address)
		c.Conn.(*net.TCPConn).SetReadBuffer(16 << 10)
		c.send(bytes.Repeat(fetch, 200))
	}
	polltest.Until(t, "all writers blocked", func() bool {
		open := s.openConns()
		return len(open) == stalled && !slices.ContainsFunc(open, func(c *conn) bool { return !c.blocked.Load() })
	})
	quick := dial(t, address)
	for i := range 10 {
		quick.send(fetch)
		if _, response := quick.receive(); len(response) < minResponseBytes {
			t.Fatalf("response %d: got %d bytes, want at least minResponseBytes", i, len(response))
		}
	}
}
