package transport

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/drr"
	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/storage"
)

// BulkMessage is a message that has been charged to the Window of a bulk connection.
type BulkMessage struct {
	RaftGroup storage.RaftGroupID
	Bytes     int  // as charged
	Backlog   bool // sent under a Permit
	Body      any  // a RaftMessage or a snapshotpb.Message

	session uint64 // to which it was charged
}

// NewBulkMessage wraps an append or a snapshot offer.
func NewBulkMessage(m RaftMessage) BulkMessage {
	bulk := BulkMessage{RaftGroup: m.RaftGroup, Bytes: m.windowBytes(), Backlog: m.Backlog, Body: m}
	if m.Message.GetType() == raftpb.MsgSnap {
		bulk.Body = snapshotpb.NewOffer(m.RaftGroup, m.Message)
	}
	return bulk
}

// NewBulkChunk wraps a chunk. Its entries are always part of a backlog.
func NewBulkChunk(c *raft.Chunk) BulkMessage {
	body := snapshotpb.NewChunk(c)
	return BulkMessage{RaftGroup: c.RaftGroup, Bytes: snapshotWeight(body), Backlog: len(c.Entries) > 0, Body: body}
}

// hasData reports whether m carries entries or a snapshot.
func (m BulkMessage) hasData() bool { return m.Bytes > estimateMessageBytes(nil) }

// BulkQueue orders the messages that wait for a bulk connection by deficit round robin among Raft
// groups (ADR 3). The messages of one group stay in order. The Window bounds its size. It is
// deterministic and not safe for concurrent use.
type BulkQueue struct {
	Window *Window
	queue  drr.Queue[BulkMessage]
}

// Len returns the number of queued messages.
func (q *BulkQueue) Len() int { return q.queue.Len() }

// Push adds a message that Window.Charge has accepted.
func (q *BulkQueue) Push(m BulkMessage) {
	// The small backlogs of a thousand partitions must not all rank as high as a quiet topic's
	// write.
	if m.Backlog {
		q.queue.PushBacklogged(m.RaftGroup, m, int64(m.Bytes))
	} else {
		q.queue.Push(m.RaftGroup, m, int64(m.Bytes))
	}
}

// Pop removes and returns the next message, which may grant permits. The queue must not be empty.
//
// If isCurrent is false, the message predates a lost connection and must be discarded. Its sender
// repeats it anyway, and the window no longer accounts for it.
func (q *BulkQueue) Pop() (m BulkMessage, isCurrent bool) {
	m = q.queue.Pop()
	return m, q.Window.onDequeued(m)
}

// bulkScheduler wraps a peer's bulk outbound actor, and feeds it from a BulkQueue. Sending blocks
// on a saturated connection, so it returns to the mailbox after each frameTarget bytes to admit new
// messages.
type bulkScheduler struct {
	actors.Actor
	awaitConnection func() // see outbound.awaitConnection
	sendToSelf      func(any)
	queue           BulkQueue
	batch           []any // empty slice reused between frames
}

// resumeSending reactivates a bulkScheduler that has queued messages.
type resumeSending struct{}

// HandleBatch implements actors.Actor.
func (s *bulkScheduler) HandleBatch(messages []any) {
	for _, m := range messages {
		if m, ok := m.(BulkMessage); ok {
			s.queue.Push(m)
		}
	}

	if s.queue.Len() == 0 {
		return
	}
	s.awaitConnection()

	isCopying := false
	for bytes := 0; s.queue.Len() > 0 && bytes < frameTarget; {
		m, isCurrent := s.queue.Pop()
		if !isCurrent {
			continue
		}

		bytes += m.Bytes
		isCopying = isCopying || m.Backlog
		s.batch = append(s.batch, m.Body)
	}

	// The next message is chosen as late as possible, so that a new one can still overtake it.
	hasMore := s.queue.Len() > 0
	if hasMore || isCopying {
		s.batch = append(s.batch, awaitSocket{})
	}

	s.Actor.HandleBatch(s.batch)
	clear(s.batch)
	s.batch = s.batch[:0]

	if hasMore {
		s.sendToSelf(resumeSending{})
	}
}
