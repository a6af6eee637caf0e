package server

import (
	"encoding/binary"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// A request of some bytes can have an answer of megabytes: all topics, all offsets of a group.
// Answers leave in the order of the requests, so behind one that takes long (a fetch that waits) a
// client could have hundreds of them made that nobody counts. Kafka reads no request of a
// connection before the one before is answered. Here a connection has requests under way together,
// but no more are read while it has mostStowed bytes of answers that wait for others, or
// mostLengthy requests whose answers may be large.
//
// All connections together have stowedShare of the memory for answers. Where that is taken, a
// request waits as in Kafka until none before it is under way, or until others' answers have left,
// which those are then told to do who have most there (see due).
const (
	mostStowed  = 1 << 20
	mostLengthy = 4
	stowedShare = 4
	// stowedRetry is how often one who waits looks whether others' answers have left.
	stowedRetry = 50 * time.Millisecond
)

// storeroom is what the answers take that wait for others, on all connections.
type storeroom struct {
	limit  int64
	bytes  atomic.Int64
	looked atomic.Int64 // the stages.Moment when it was looked who has most in it
	since  atomic.Int64 // the one since when somebody finds it full, without a pause
}

// scarce reports whether most of it is taken.
func (s *storeroom) scarce() bool { return s.bytes.Load() > s.limit/2 }

// reserve takes n bytes if there is room for them.
func (s *storeroom) reserve(n int64) bool {
	if n == 0 {
		return s.bytes.Load() < s.limit
	}
	if s.bytes.Add(n) <= s.limit {
		return true
	}
	s.bytes.Add(-n)
	return false
}

// stowed is what a connection has of answers that are made, or will be, and not on their way out.
type stowed struct {
	bytes atomic.Int64 // of answers that were made before it was their turn
	// of the storeroom, for answers that are not made yet
	reserved atomic.Int64
	// requests under way whose answers may be large and are made elsewhere, some time
	lengthy atomic.Int64
}

// full reports whether no more requests are to be read for now.
func (s *stowed) full() bool { return s.bytes.Load() >= mostStowed || s.lengthy.Load() >= mostLengthy }

// taken is what the connection has of the storeroom.
func (s *stowed) taken() int64 { return s.bytes.Load() + s.reserved.Load() }

// lengthy tells, by key, whose answers may be made elsewhere and be much larger than the request:
// those of whatever describes or lists something, but offsets, of which there are as many as were
// asked for.
var lengthy = func() (all [kmsg.MaxKey + 1]bool) {
	for key := range all {
		name := kmsg.NameForKey(int16(key))
		all[key] = strings.Contains(name, "Describe") || strings.HasPrefix(name, "List")
	}
	all[kmsg.ListOffsets] = false
	all[kmsg.Metadata], all[kmsg.OffsetFetch], all[kmsg.CreateTopics] = true, true, true
	return all
}()

// awaitStowable waits until a request may be read whose answer may have to wait for others. An
// answer that may be large has mostStowed reserved until it is made or none is before it, or as
// many could be begun at once as there are connections.
func (c *conn) awaitStowable(grant *requestGrant) error {
	if c.waiting.Load() == 0 {
		return nil
	}
	head, err := c.in.Peek(4 + 2)
	if err != nil {
		return wrapIncomplete(err)
	}
	upperBound := int64(0)
	if key := binary.BigEndian.Uint16(head[4:]); int(key) < len(lengthy) && lengthy[key] {
		upperBound = mostStowed
	}
	for c.waiting.Load() > 0 {
		if c.server.backlogBudget.reserve(upperBound) {
			grant.reserved = upperBound
			return nil
		}
		select {
		case <-c.readerWakeup:
		case <-time.After(stowedRetry):
			c.server.reclaimBacklog()
		case <-c.closed:
			return errStopped
		case <-c.server.stopping:
			return errStopped
		}
	}
	return nil
}

// expect counts a request before it is handled.
func (s *stowed) expect(p *Pending, key int16) {
	if p.mayBeLarge = lengthy[key]; p.mayBeLarge {
		s.lengthy.Add(1)
	}
	if n := p.requestGrant.reserved; n != 0 {
		p.requestGrant.reserved = 0
		p.reserved.Store(n)
		s.reserved.Add(n)
	}
}

// unreserve takes from a request what is reserved for its answer, and returns it: the caller gives
// it back to the storeroom. Of the writer and whoever answers only the first gets it.
func (p *Pending) unreserve() int64 {
	n := p.reserved.Swap(0)
	if n != 0 {
		p.conn.backlog.reserved.Add(-n)
	}
	return n
}

// stow counts an answer that was just made, if others of its connection come first. It is what is
// left of its request then: that would take the memory of others for as long as it has to wait. No
// records are in it, as they are read in turn (see answers).
func (p *Pending) stow(response kmsg.Response) {
	if p.conn == nil {
		return
	}
	behind := p.responseGrant.index != p.conn.sequence.written.Load()
	if behind && response != nil {
		p.backlogBytes = int64(protocol.ResponseMemoryBytes(response))
		p.conn.backlog.bytes.Add(p.backlogBytes)
	}
	if n := p.backlogBytes - p.unreserve(); n != 0 {
		p.conn.server.backlogBudget.bytes.Add(n)
	}
	if behind {
		p.responseGrant.release() // what it was gathered in (see Grow) is the storeroom's from now on
		p.releaseRequestMemory()
	}
}

// unstow gives back what a request whose answer has left, or never will, counted for.
func (c *conn) unstow(p *Pending) {
	if p.backlogBytes != 0 {
		c.backlog.bytes.Add(-p.backlogBytes)
		c.server.backlogBudget.bytes.Add(-p.backlogBytes)
	}
	if p.mayBeLarge {
		c.backlog.lengthy.Add(-1)
	}
}
