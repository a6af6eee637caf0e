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
)

// records is the answer of a fetch with so many bytes in it.
func records(n int) kmsg.Response {
	r := &protocol.FetchResponse{FetchResponse: kmsg.NewPtrFetchResponse()}
	r.AddPartition(r.AddTopic(kmsg.NewFetchResponseTopic()), kmsg.NewFetchResponseTopicPartition(), protocol.RecordChunks{make([]byte, n/2), make([]byte, n-n/2)})
	return r
}

// fetched answers a request with as much as there is room for, up to want bytes, and waits for room
// if there is none.
func fetched(want int) func(*Request, *Pending) {
	return func(r *Request, p *Pending) {
		go func() {
			n, later := p.ReserveResponse(want)
			for ; n == 0; n, later = p.ReserveResponse(want) {
				select {
				case <-later:
				case <-r.Connection.Closed:
					p.Resolve(nil)
					return
				}
			}
			p.SetResponseSize(n)
			response := records(n)
			response.SetVersion(r.Body.GetVersion())
			p.Resolve(response)
		}()
	}
}

// Clients that ask and do not read hold no more than the memory for answers. They are given up,
// sooner than at other times, and one that reads gets all its answers meanwhile.
func TestAnswersThatNobodyTakesAreBounded(t *testing.T) {
	const mib = 1 << 20
	s, address, _ := serve(t, Options{ResponseBytes: 16 * mib, PressureTimeout: 2 * time.Second, StallTimeout: time.Hour}, fetched(4*mib))
	fetch := encode(kmsg.NewPtrFetchRequest(), 11, 1)
	for range 40 {
		deaf := dial(t, address)
		deaf.Conn.(*net.TCPConn).SetReadBuffer(16 << 10)
		for range 16 {
			deaf.send(fetch)
		}
	}
	eventually(t, "most of the memory is taken", s.responseBudget.isUnderPressure)
	reads := dial(t, address)
	reads.SetDeadline(time.Now().Add(time.Minute))
	for range 10 {
		reads.send(fetch)
		if _, answer := reads.receive(); len(answer) < minResponseBytes {
			t.Fatalf("an answer has %d bytes", len(answer))
		}
		if used := s.responseBudget.used.Load(); used > 16*mib {
			t.Errorf("%d bytes are taken", used)
		}
	}
	for _, c := range s.openConns() {
		c.close()
	}
	eventually(t, "all is given back", func() bool { return s.responseBudget.used.Load() == 0 })
}

// Clients that read slowly, though not so slowly that they are given up, leave room to one that is
// quick.
func TestSlowReadersLeaveRoomToAQuickOne(t *testing.T) {
	const mib = 1 << 20
	s, address, _ := serve(t, Options{ResponseBytes: 16 * mib}, fetched(4*mib))
	fetch := encode(kmsg.NewPtrFetchRequest(), 11, 1)
	for range 20 {
		slow := dial(t, address)
		slow.Conn.(*net.TCPConn).SetReadBuffer(16 << 10)
		for range 16 {
			slow.send(fetch)
		}
		go func() { // 160 KiB a second; 51 are the least
			tick := time.NewTicker(50 * time.Millisecond)
			defer tick.Stop()
			for piece := make([]byte, 8<<10); ; <-tick.C {
				if _, err := io.ReadFull(slow, piece); err != nil {
					return
				}
			}
		}()
	}
	eventually(t, "most of them have an answer that they have not taken", func() bool {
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
		quick.SetDeadline(time.Now().Add(time.Second))
		quick.send(fetch)
		if _, answer := quick.receive(); len(answer) < minResponseBytes {
			t.Fatalf("answer %d has %d bytes", i, len(answer))
		}
	}
}

// While others hold memory, a client that asks ahead and takes nothing holds one answer, not two.
func TestNoAnswerIsMadeAheadWhileOthersHoldMemory(t *testing.T) {
	const mib = 1 << 20
	s, address, _ := serve(t, Options{ResponseBytes: 512 * mib}, func(r *Request, p *Pending) {
		if n, _ := p.ReserveResponse(mib); n > 0 && p.responseGrant.index == 0 {
			p.SetResponseSize(32 * mib) // a batch that no socket holds
			p.Resolve(records(32 * mib))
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
	deaf := dial(t, address)
	deaf.send(bytes.Repeat(encode(kmsg.NewPtrFetchRequest(), 11, 1), 2))
	eventually(t, "the first answer is being written", func() bool {
		return len(s.openConns()) == 1 && s.openConns()[0].blocked.Load()
	})
	turn := &s.openConns()[0].sequence.written
	if turn.Load() != 0 {
		t.Fatal("it is the second answer's turn, and the first was not taken")
	}
	deaf.receive()
	eventually(t, "it is the second answer's turn", func() bool { return turn.Load() == 1 })
}

// Who takes its answers soon gets large ones again while others hold memory, and who does not gets
// what it takes.
func TestAnswersAreAsLargeAsTheirClientTakesThem(t *testing.T) {
	const mib = 1 << 20
	a := &responseBudget{limit: 512 * mib}
	a.used.Store(a.limit / 4)
	mine := &responseSequence{}
	granted := func() int {
		r := responseGrant{budget: a, sequence: mine, index: mine.written.Load()}
		defer r.release()
		n, _ := r.reserve(32 * mib)
		return n
	}
	for _, want := range []int{1, 2, 4, 8, 16, 32, 32} {
		n := granted()
		if n != want*mib {
			t.Errorf("the next answer may have %d bytes, want %d MiB", n, want)
		}
		mine.pacer.beginWrite(n)
		mine.pacer.endWrite(n)
		mine.pacer.onNextRequest()
	}
	mine.pacer.beginWrite(32 * mib)
	mine.pacer.since.Add(-int64(16 * time.Second))
	mine.pacer.endWrite(32 * mib)
	mine.pacer.onNextRequest()
	if n := granted(); n > 2*mib || n < mib {
		t.Errorf("after one that took 16 s the next may have %d bytes", n)
	}
	mine.pacer.beginWrite(mib)
	mine.pacer.since.Add(-int64(20 * time.Second))
	mine.pacer.endWrite(mib)
	mine.pacer.onNextRequest()
	n := granted()
	for range 20 {
		n -= n % 16300 // whole batches
		mine.pacer.beginWrite(n + 100)
		mine.pacer.endWrite(n + 100)
		mine.pacer.onNextRequest()
		n = granted()
	}
	if n != 32*mib {
		t.Errorf("a client that stalled once may have %d bytes at most from then on", n)
	}
}

// A first answer that is smaller than what its client might have had shows nothing bad of it.
func TestASmallFirstAnswerIsNoReasonForAnother(t *testing.T) {
	var p responsePacer
	p.beginWrite(70 << 10)
	p.endWrite(70 << 10)
	p.onNextRequest()
	if n := p.maxResponseBytes(1 << 30); n < initialResponseBytes {
		t.Errorf("the next answer may have %d bytes, the first one %d", n, initialResponseBytes)
	}
}

// The answers of one connection are made one after the other, however many requests it sends ahead.
func TestTheAnswersOfAConnectionAreMadeInTurn(t *testing.T) {
	a := &responseBudget{limit: 800 << 20}
	mine := &responseSequence{}
	first, second := responseGrant{budget: a, sequence: mine}, responseGrant{budget: a, sequence: mine, index: 1}
	if n, _ := first.reserve(1 << 30); n != 100<<20 {
		t.Errorf("a first answer may have %d bytes, want an eighth of the memory: a quarter, and it is there twice", n)
	}
	n, later := second.reserve(1 << 20)
	if n != 0 {
		t.Errorf("a second answer of the connection may have %d bytes", n)
	}
	other := responseGrant{budget: a, sequence: &responseSequence{}}
	if n, _ := other.reserve(1 << 20); n != 1<<20 {
		t.Errorf("an answer of another connection may have %d bytes", n)
	}
	first.advanceSequence()
	select {
	case <-later:
	default:
		t.Error("who waits is not told that the answer before is being written")
	}
	if n, _ := second.reserve(1 << 20); n != 1<<20 {
		t.Errorf("then it may have %d bytes", n)
	}
}

// However little memory there is, one answer is made at a time.
func TestSomeAnswerAlwaysGoes(t *testing.T) {
	a := &responseBudget{limit: 1}
	one, other := responseGrant{budget: a, sequence: &responseSequence{}}, responseGrant{budget: a, sequence: &responseSequence{}}
	if n, _ := one.reserve(1 << 20); n == 0 {
		t.Error("no answer may be made")
	}
	one.setUsed(1 << 20) // one batch
	n, later := other.reserve(1 << 20)
	if n != 0 {
		t.Errorf("another one may have %d bytes", n)
	}
	one.release()
	select {
	case <-later:
	default:
		t.Error("who waits is not told that memory came back")
	}
	if n, _ := other.reserve(1 << 20); n == 0 || a.used.Load() != int64(n)*responseCopies {
		t.Errorf("then it may have %d bytes, %d are taken", n, a.used.Load())
	}
}

// While a client does not take what is being written to it, its requests wait where they are.
func TestNoRequestsAreReadFromAClientThatDoesNotTakeItsAnswer(t *testing.T) {
	calls := make(chan *Pending, 100)
	s, address, _ := serve(t, Options{}, func(_ *Request, p *Pending) { calls <- p })
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	large := records(24 << 20) // more than any socket holds
	large.SetVersion(11)
	(<-calls).Resolve(large)
	eventually(t, "the answer is being written", func() bool { return s.openConns()[0].blocked.Load() })
	const more = 10
	for range more {
		c.send(encode(kmsg.NewPtrFetchRequest(), 11, 2))
	}
	<-time.After(100 * time.Millisecond)
	// the reader may have been waiting for one when the other answer was made
	if n := len(calls); n > 1 {
		t.Errorf("%d requests were read", n)
	}
	c.receive()
	for range more {
		small := records(1)
		small.SetVersion(11)
		(<-calls).Resolve(small)
		c.receive()
	}
}

// owned is an answer whose records are overwritten as soon as they are given back.
func owned(n int, back *atomic.Int32) kmsg.Response {
	r := records(n).(*protocol.FetchResponse)
	for _, piece := range r.Records[0][0] {
		copy(piece, bytes.Repeat([]byte{1}, len(piece)))
	}
	r.Release = func() {
		back.Add(1)
		for _, piece := range r.Records[0][0] {
			clear(piece)
		}
	}
	r.SetVersion(11)
	return r
}

// What records lie in is not used again while they are written.
func TestRecordsAreGivenBackOnceTheyAreWritten(t *testing.T) {
	const size, answers = 3 << 20, 10 // more than a socket holds
	var back atomic.Int32
	_, address, _ := serve(t, Options{}, func(_ *Request, p *Pending) { p.Resolve(owned(size, &back)) })
	c := dial(t, address)
	for range answers {
		c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	}
	for range answers {
		if _, got := c.receive(); bytes.Count(got, []byte{1}) < size {
			t.Fatal("the records were overwritten before they were sent")
		}
	}
	eventually(t, "all of it is given back", func() bool { return back.Load() == answers })
}

// A connection that dies amid an answer gives back what that and those behind it lie in, once.
func TestRecordsAreGivenBackByAConnectionThatDies(t *testing.T) {
	var back, made atomic.Int32
	s, address, _ := serve(t, Options{}, func(_ *Request, p *Pending) { made.Add(1); p.Resolve(owned(24<<20, &back)) })
	c := dial(t, address)
	for range 3 {
		c.send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	}
	eventually(t, "an answer is being written", func() bool { return len(s.openConns()) > 0 && s.openConns()[0].blocked.Load() })
	c.Close()
	eventually(t, "the connection is gone", func() bool { return s.Connections() == 0 })
	eventually(t, "all of it is given back", func() bool { return back.Load() == made.Load() })
}

// Neither do a few that ask ahead and read nothing keep it waiting until they are given up.
func TestDeafReadersLeaveRoomToAQuickOne(t *testing.T) {
	const mib, deaf = 1 << 20, 16
	s, address, _ := serve(t, Options{ResponseBytes: 16 * mib, PressureTimeout: time.Hour, StallTimeout: time.Hour}, fetched(4*mib))
	fetch := encode(kmsg.NewPtrFetchRequest(), 11, 1)
	for range deaf {
		c := dial(t, address)
		c.Conn.(*net.TCPConn).SetReadBuffer(16 << 10)
		c.send(bytes.Repeat(fetch, 200))
	}
	eventually(t, "all have an answer that they have not taken", func() bool {
		open := s.openConns()
		return len(open) == deaf && !slices.ContainsFunc(open, func(c *conn) bool { return !c.blocked.Load() })
	})
	quick := dial(t, address)
	for i := range 10 {
		quick.SetDeadline(time.Now().Add(10 * time.Second))
		quick.send(fetch)
		if _, answer := quick.receive(); len(answer) < minResponseBytes {
			t.Fatalf("answer %d has %d bytes", i, len(answer))
		}
	}
}
