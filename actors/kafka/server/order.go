package server

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka's protocol guarantees that a connection's requests take effect in the order sent. A request
// therefore stays in the socket until all earlier responses are written.
//
// The exception is a pipeline: consecutive requests of one API, whose handler passes each to its
// actor before the next is read. They take effect in order without waiting for each other's
// commits.

// isPipelined reports whether consecutive requests with this API key form a pipeline. Producers
// depend on that for their throughput, and so do consumers that commit asynchronously.
func isPipelined(key kmsg.Key) bool { return key == kmsg.Produce || key == kmsg.OffsetCommit }

// pollSuccessionDelay is the time for which a long poll can delay the next long poll of its
// connection. Without any delay, two consumers that share a connection would spin.
const pollSuccessionDelay = 100 * time.Millisecond

// awaitTurn blocks until the connection's next request, which has begun to arrive, may be read.
func (c *conn) awaitTurn() error {
	var (
		joinsPipeline bool
		pollTimeout   <-chan time.Time
	)
	switch {
	case isPipelined(c.lastKey) && c.waiting.Load() > 0:
		key, err := c.peekKey()
		if err != nil {
			return err
		}
		joinsPipeline = key == c.lastKey

	case c.polling.Load():
		// The client chooses the timeout of a long poll, up to 24 days for a fetch. Meanwhile, the
		// paused reader would neither serve the next request nor detect a disconnect.
		key, err := c.peekKey()
		if err != nil {
			return err
		}
		var delay time.Duration
		if c.server.options.Handler.IsLongPoll(key.Int16()) {
			delay = pollSuccessionDelay
		}
		pollTimeout = time.After(delay)
	}

	for c.isPipelineFull() || !joinsPipeline && c.waiting.Load() > 0 {
		select {
		case <-c.readerWakeup:
		case <-pollTimeout:
			close(c.pollDue)
		case <-c.closed:
			return errStopped
		case <-c.server.stopping:
			return errStopped
		}
	}
	return nil
}

// peekKey returns the API key of the next request without consuming it.
func (c *conn) peekKey() (kmsg.Key, error) {
	const headBytes = sizePrefixBytes + apiKeyBytes
	if c.in.Buffered() < headBytes {
		if err := c.setReadTimeout(c.server.options.StallTimeout); err != nil {
			return 0, err
		}
	}

	head, err := c.in.Peek(headBytes)
	if err != nil {
		return 0, wrapIncomplete(err)
	}
	return kmsg.Key(binary.BigEndian.Uint16(head[sizePrefixBytes:])), nil
}

// saturatedConnectionBytes replaces Options.ConnectionBytes while the disk is saturated.
const saturatedConnectionBytes = 512 << 10

// isPipelineFull reports whether one of the connection's requests must complete before the next
// request is read.
func (c *conn) isPipelineFull() bool {
	o := &c.server.options
	requests := c.waiting.Load()
	bytes := c.inFlightBytes.Load()
	if requests >= int64(o.MaxPending) || bytes >= o.ConnectionBytes {
		return true
	}
	if c.pacedBytes.Load() >= maxPacedBytes || c.unsentBytes.Load() >= maxUnchargedBytes {
		return true
	}

	// More records would only wait for the disk, in the memory of every replica. The limit is per
	// connection, so it neither delays low-rate clients nor starves any producer. It requires a
	// pending response, because the end of the saturation does not wake the reader.
	awaitsBulkWrite := requests > 0 && bytes >= saturatedConnectionBytes
	return awaitsBulkWrite && o.DiskSaturated != nil && o.DiskSaturated()
}

// Due returns a channel that is closed when the handler should respond with the available data
// before the request's timeout, because the connection's next request is waiting. It returns nil
// unless the request is a long poll.
func (p *Pending) Due() <-chan struct{} { return p.due }
