package server

import (
	"errors"
	"math/bits"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/internal/bufpool"
	"github.com/troupe-mq/troupe/actors/internal/stall"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/protocol"
)

// flushBytes is the buffered size that triggers a flush, and maxWriteBytes limits a single socket
// write. maxRetainedBufferBytes limits the buffer that a connection retains between responses,
// since most connections are idle.
const (
	flushBytes             = 256 << 10
	maxWriteBytes          = 256 << 10
	maxRetainedBufferBytes = 4 << 10
)

// maxSharedBufferBytes is the largest buffer in bufferPool. Buffers of maxPooledBufferBytes or more
// are left to the garbage collector.
const (
	maxSharedBufferBytes = 1 << 20
	maxPooledBufferBytes = 16 << 20
)

// bufferPool holds buffers for any response. largeBufferPools holds larger buffers, indexed by log2
// of their size in MiB. Responses are charged by length, so a stalled client must not hold a large
// buffer of more than twice that size.
var (
	bufferPool       = sync.Pool{New: func() any { return new([]byte) }}
	largeBufferPools [4]sync.Pool
)

// largePoolIndex returns the largeBufferPools index for a size strictly between
// maxSharedBufferBytes and maxPooledBufferBytes.
func largePoolIndex(bytes int) int { return bits.Len(uint(bytes/maxSharedBufferBytes)) - 1 }

// getBuffer returns an empty, possibly nil buffer for a response of about the given size.
func getBuffer(bytes int) []byte {
	if bytes <= maxSharedBufferBytes {
		return (*bufferPool.Get().(*[]byte))[:0]
	}
	if bytes < maxPooledBufferBytes {
		if b, ok := largeBufferPools[largePoolIndex(bytes)].Get().(*[]byte); ok {
			return (*b)[:0]
		}
	}
	return nil
}

// putBuffer returns b to its pool unless it is too large to retain.
func putBuffer(b []byte) {
	bufpool.Poison(b[:cap(b)])
	switch n := cap(b); {
	case n <= maxSharedBufferBytes:
		bufferPool.Put(&b)
	case n < maxPooledBufferBytes:
		largeBufferPools[largePoolIndex(n)].Put(&b)
	}
}

// writeLoop runs the connection's writer goroutine.
func (c *conn) writeLoop() {
	w := &writer{c: c}
	if w.writeResponses() == nil {
		w.flush()
	}
	w.releaseBuffer()

	// After a close_notify alert, the client would see an EOF instead of the reset that makes it
	// retry. See setResetOnClose.
	if !c.shouldReset() {
		c.sendCloseNotify()
	}
	c.close()

	for _, p := range w.sent {
		c.release(p)
	}
	c.server.startGoroutine(&c.server.orphans, c.releaseAbandoned)
}

// releaseAbandoned releases the queued requests of a closed connection. Each holds its memory until
// it is resolved, independently of the rest.
func (c *conn) releaseAbandoned() {
	for p := range c.queue {
		select {
		case <-p.ready:
			c.release(p)
		default:
			c.server.startGoroutine(&c.server.orphans, func() { <-p.ready; c.release(p) })
		}
	}
}

// writer batches ready responses into socket writes.
type writer struct {
	c           *conn
	out         protocol.ResponseBuffer
	bufferInUse bool // the buffer is counted in inflight.Buffers
	// buffers and chunk are scratch slices reused by send.
	buffers, chunk net.Buffers
	sent           []*Pending // requests whose responses are in out
}

// writeResponses writes responses in order until the queue ends or the connection closes.
func (w *writer) writeResponses() error {
	for {
		p, err := w.next()
		if p == nil || err != nil {
			return err
		}

		err = w.await(p)
		if err == nil {
			err = w.awaitSendTime(p)
		}
		if err != nil {
			// p has left the queue, so releaseAbandoned will not find it.
			w.c.server.startGoroutine(&w.c.server.orphans, func() { <-p.ready; w.c.release(p) })
			return err
		}

		w.sent = append(w.sent, p)

		if p.rejectErr != nil {
			w.reportRejection(p.rejectErr)
			return nil
		}
		if p.longPoll { // The response can contain records that were written after the revocation.
			if err := w.c.state.Session.CheckRevoked(); err != nil {
				w.c.logRevocation(err)
				return nil
			}
		}

		if p.response != nil {
			if err := w.encode(p); err != nil {
				w.reportRejection(err)
				return nil
			}
		}
		if p.last {
			return nil
		}

		if w.out.Len() >= flushBytes {
			if err := w.flush(); err != nil {
				return err
			}
		}
	}
}

// reportRejection records why the connection closes without a response.
func (w *writer) reportRejection(err error) {
	w.c.unavailable.Store(errors.Is(err, ErrUnavailable))
	w.c.server.metrics.closedOnError.Add(1)
	w.c.server.log.warn("closed client connection: request rejected without a response",
		"client", w.c.nc.RemoteAddr(), "listener", w.c.listener, "error", err)
}

// encode appends p's response to the output buffer and drops the unencoded form.
func (w *writer) encode(p *Pending) error {
	if w.out.Buf == nil {
		w.out.Buf = getBuffer(w.out.EstimateSize(p.response))
	}
	if p.response.Key() != kmsg.ApiVersions.Int16() {
		w.c.setResetOnClose(false)
	}

	w.setBufferInUse(true)
	if err := w.out.Append(p.correlationID, p.response); err != nil {
		return err
	}
	if p.requestGrant.estimated {
		p.replaceEstimate(int64(cap(w.out.Buf))) // a description does not share the buffer
	}

	p.code = firstErrorCode(p.response)
	p.encoded = true
	p.response = nil
	return nil
}

// next dequeues the next request, flushing before it blocks. It returns nil at the end of the
// queue.
func (w *writer) next() (*Pending, error) {
	for {
		select {
		case p := <-w.c.queue:
			return p, nil
		default:
		}

		if err := w.flush(); err != nil {
			return nil, err
		}

		// A receive from the queue would wake the writer for each request, only to wait again.
		select {
		case <-w.c.writerWakeup:
		case <-w.c.closed:
			return nil, net.ErrClosed
		}
	}
}

// await waits until p is resolved, flushing before it blocks.
func (w *writer) await(p *Pending) error {
	select {
	case <-p.ready:
		return nil
	default:
	}

	if err := w.flush(); err != nil {
		return err
	}

	select {
	case <-p.ready:
		return nil
	case <-w.c.closed:
		return net.ErrClosed
	}
}

// flush writes the buffered responses and releases their requests.
func (w *writer) flush() error {
	n := w.out.Len()
	w.c.pacer.beginWrite(n)
	err := w.send()
	w.c.pacer.endWrite(n)

	w.resetBuffer()
	if err == nil {
		w.c.server.recordSent(w.sent)
	}

	// The release must follow the write, because a Fetch response is sent directly from the record
	// buffers that it returns to their pool.
	for _, p := range w.sent {
		w.c.release(p)
	}
	clear(w.sent)
	w.sent = w.sent[:0]
	return err
}

// send writes the buffered responses in chunks that take one timeout at the minimum rate. Each
// chunk therefore clears the stall.Lag, which needs no state here.
func (w *writer) send() error {
	server := w.c.server
	w.buffers = w.out.AppendBuffers(w.buffers[:0])
	defer func() { clear(w.buffers[:cap(w.buffers)]) }()

	for rest := w.buffers; len(rest) > 0; {
		rate, timeout := stall.MinBytesPerSecond, server.options.StallTimeout
		if server.responseBudget.isUnderPressure() {
			rate, timeout = stall.ContendedBytesPerSecond, server.options.PressureTimeout
		}
		seconds := int(max(timeout/time.Second, 1))
		w.chunk, rest = splitBuffers(w.chunk[:0], rest, min(seconds*rate, maxWriteBytes))
		w.c.nc.SetWriteDeadline(time.Now().Add(timeout))

		n, err := w.c.write(w.chunk)
		server.metrics.out.Add(uint64(n))
		if err != nil {
			return err
		}
	}
	return nil
}

// write sends all of chunk, and may modify its elements.
func (c *conn) write(chunk net.Buffers) (int64, error) {
	if c.corkedConn != nil {
		return writeTLS(c.nc, c.corkedConn, chunk)
	}
	return chunk.WriteTo(c.nc)
}

// splitBuffers moves up to n bytes from the front of rest to chunk and returns both.
func splitBuffers(chunk, rest net.Buffers, n int) (front, back net.Buffers) {
	for len(rest) > 0 && n > 0 {
		piece := rest[0]
		if len(piece) > n {
			rest[0] = piece[n:]
			piece = piece[:n]
		} else {
			rest = rest[1:]
		}
		chunk = append(chunk, piece)
		n -= len(piece)
	}
	return chunk, rest
}

// resetBuffer empties the output buffer and returns it to the pool if it is large.
func (w *writer) resetBuffer() {
	w.setBufferInUse(false)
	w.out.Reset()
	if cap(w.out.Buf) > maxRetainedBufferBytes {
		w.releaseBuffer()
	}
}

// releaseBuffer discards the output buffer's contents and returns it to the pool.
func (w *writer) releaseBuffer() {
	if w.out.Buf == nil {
		return
	}
	w.setBufferInUse(false)
	w.out.Reset()
	putBuffer(w.out.Buf)
	w.out.Buf = nil
}

// setBufferInUse updates the in-flight buffer count. An empty retained buffer does not count.
func (w *writer) setBufferInUse(inUse bool) {
	if inUse == w.bufferInUse {
		return
	}

	w.bufferInUse = inUse
	if inUse {
		w.c.server.options.Counters.Acquire(inflight.Buffers, 1)
	} else {
		w.c.server.options.Counters.Release(inflight.Buffers, 1)
	}
}
