package server

import (
	"math/bits"
	"net"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/internal/bufpool"
	"github.com/troupe-mq/troupe/protocol"
)

// flushBytes is from how many bytes on answers are written without looking for more, pieceBytes how
// many are written at a time, and keepBuffer the largest buffer that a connection keeps for the
// next answers: most are idle at any moment.
const (
	flushBytes = 256 << 10
	pieceBytes = 256 << 10
	keepBuffer = 4 << 10
)

// commonSpare is the largest buffer that any answer may get, mostSpare the bound of those that are
// not left to the garbage collector.
const (
	commonSpare = 1 << 20
	mostSpare   = 16 << 20
)

// spares are larger buffers, for whichever connection answers next; largeSpares those that only a
// large answer gets, by the power of two of their size in MiB. An answer is counted by its bytes,
// so a client that takes nothing must not hold a buffer of more than twice as many.
var (
	spares      = sync.Pool{New: func() any { return new([]byte) }}
	largeSpares [4]sync.Pool
)

// largeClass is which of largeSpares a size belongs to that is more than commonSpare and less than
// mostSpare.
func largeClass(bytes int) int { return bits.Len(uint(bytes/commonSpare)) - 1 }

// spare returns an empty buffer for an answer of about so many bytes.
func spare(bytes int) []byte {
	if bytes <= commonSpare {
		return (*spares.Get().(*[]byte))[:0]
	}
	if bytes < mostSpare {
		if b, ok := largeSpares[largeClass(bytes)].Get().(*[]byte); ok {
			return (*b)[:0]
		}
	}
	return nil
}

// giveBack leaves a buffer to the next answers, if it is not so large that it had better be
// collected.
func giveBack(b []byte) {
	bufpool.Poison(b[:cap(b)])
	switch n := cap(b); {
	case n <= commonSpare:
		spares.Put(&b)
	case n < mostSpare:
		largeSpares[largeClass(n)].Put(&b)
	}
}

// write is the connection's writer goroutine.
func (c *conn) write() {
	// TLS would make a record of every small piece, and copies all of it in any case
	w := &writer{c: c, out: protocol.ResponseBuffer{CopyRecords: c.nc != c.raw}}
	if w.answerAll() == nil {
		w.flush()
	}
	w.giveOut()
	c.sendCloseNotify()
	c.close()
	for _, p := range w.sent {
		c.release(p)
	}
	c.server.orphans.Go(c.abandon)
}

// abandon waits for the requests that nobody waits for any more: what they hold is under way until
// they are resolved, and what others hold does not wait for that.
func (c *conn) abandon() {
	for p := range c.queue {
		select {
		case <-p.ready:
			c.release(p)
		default:
			c.server.orphans.Go(func() { <-p.ready; c.release(p) })
		}
	}
}

// writer gathers answers that are ready and writes them together.
type writer struct {
	c    *conn
	out  protocol.ResponseBuffer
	lent bool // its buffer is counted as lent
	// what is being sent, to be used again
	pieces, now net.Buffers
	sent        []*Pending     // whose answers are in out
	alone       *responseGrant // of the last of them, if the next answer is made when that is written
}

// answerAll gathers and writes answers until there are no more requests, or the connection ends.
func (w *writer) answerAll() error {
	for {
		p, err := w.next()
		if p == nil || err != nil {
			return err
		}
		err = w.await(p)
		if err == nil {
			err = w.hold(p)
		}
		if err != nil {
			w.c.server.orphans.Go(func() { <-p.ready; w.c.release(p) })
			return err
		}
		if p.responseGrant.mustWriteBeforeNext() {
			w.alone = &p.responseGrant
		} else {
			p.responseGrant.advanceSequence()
		}
		w.sent = append(w.sent, p)
		if p.rejectErr != nil {
			w.c.server.metrics.closedOnError.Add(1)
			w.c.server.log.warn("a client connection was closed over a request without an answer", "client", w.c.nc.RemoteAddr(), "listener", w.c.listener, "error", p.rejectErr)
			return nil
		}
		if p.response != nil {
			w.encode(p)
		}
		if w.out.Len() >= flushBytes || w.alone != nil {
			if err := w.flush(); err != nil {
				return err
			}
		}
	}
}

// encode adds an answer to those to be written, and lets go of what it was made of.
func (w *writer) encode(p *Pending) {
	if w.out.Buf == nil {
		w.out.Buf = spare(w.out.EstimateSize(p.response))
	}
	w.lend(true)
	w.out.Append(p.correlationID, p.response)
	p.code, p.encoded, p.response = firstErrorCode(p.response), true, nil
}

// next takes the next request, writing what is gathered before it waits for one; nil after the
// last.
func (w *writer) next() (*Pending, error) {
	select {
	case p := <-w.c.queue:
		return p, nil
	default:
	}
	if err := w.flush(); err != nil {
		return nil, err
	}
	select {
	case p := <-w.c.queue:
		return p, nil
	case <-w.c.closed:
		return nil, net.ErrClosed
	}
}

// await waits for an answer, writing what is gathered before it.
func (w *writer) await(p *Pending) error {
	select {
	case <-p.ready:
		return nil
	default:
	}
	if err := w.flush(); err != nil {
		return err
	}
	w.c.setHead(p)
	defer w.c.head.Store(nil)
	select {
	case <-p.ready:
		return nil
	case <-w.c.closed:
		return net.ErrClosed
	}
}

// flush writes what is gathered and gives back what its requests held.
func (w *writer) flush() error {
	n := w.out.Len()
	w.c.blocked.Store(n > 0)
	w.c.sequence.pacer.beginWrite(n)
	err := w.send()
	w.c.sequence.pacer.endWrite(n)
	if w.alone != nil { // before the next request is read, which would count as asked ahead
		w.alone.advanceSequence()
		w.alone = nil
	}
	w.c.blocked.Store(false)
	w.letGo()
	if err == nil {
		w.c.server.recordSent(w.sent)
	}
	for _, p := range w.sent {
		w.c.release(p)
	}
	clear(w.sent)
	w.sent = w.sent[:0]
	return err
}

// send writes what is gathered, some at a time, so that the deadline is one for progress and not
// for the whole.
func (w *writer) send() error {
	w.pieces = w.out.AppendBuffers(w.pieces[:0])
	defer func() { clear(w.pieces[:cap(w.pieces)]) }()
	for rest := w.pieces; len(rest) > 0; {
		w.now, rest = cut(w.now[:0], rest, pieceBytes)
		w.c.nc.SetWriteDeadline(time.Now().Add(w.c.patience()))
		now := w.now // writing takes it apart
		n, err := now.WriteTo(w.c.nc)
		w.c.server.metrics.out.Add(uint64(n))
		if err != nil {
			return err
		}
	}
	return nil
}

// cut moves up to n bytes from the front of what is to be sent to now.
func cut(now, rest net.Buffers, n int) (front, back net.Buffers) {
	for len(rest) > 0 && n > 0 {
		piece := rest[0]
		if len(piece) > n {
			rest[0], piece = piece[n:], piece[:n]
		} else {
			rest = rest[1:]
		}
		now = append(now, piece)
		n -= len(piece)
	}
	return now, rest
}

// letGo gives a large buffer to others.
func (w *writer) letGo() {
	w.lend(false)
	if w.out.Reset(); cap(w.out.Buf) > keepBuffer {
		w.giveOut()
	}
}

// giveOut gives the buffer to others, whatever is in it.
func (w *writer) giveOut() {
	if w.out.Buf == nil {
		return
	}
	w.lend(false)
	w.out.Reset()
	giveBack(w.out.Buf)
	w.out.Buf = nil
}

// lend counts a buffer with answers in it as lent; an empty one that the connection keeps is its
// own.
func (w *writer) lend(lent bool) {
	if lent == w.lent {
		return
	}
	if w.lent = lent; lent {
		w.c.server.options.Counters.Acquire(inflight.Buffers, 1)
	} else {
		w.c.server.options.Counters.Release(inflight.Buffers, 1)
	}
}

// patience is how long a client may take no bytes of its answer.
func (c *conn) patience() time.Duration {
	if s := c.server; s.responseBudget.isUnderPressure() || s.backlogBudget.scarce() && c.backlog.bytes.Load() > 0 {
		return s.options.PressureTimeout
	}
	return c.server.options.StallTimeout
}
