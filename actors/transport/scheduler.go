package transport

import (
	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/drr"
	"github.com/troupe-mq/troupe/actors/transport/snapshotpb"
	"github.com/troupe-mq/troupe/storage"
)

// bulkScheduler wraps a peer's bulk outbound actor. It forwards messages by deficit round robin among
// Raft groups (ADR 3). Sending blocks on a saturated connection, so it returns to the mailbox after
// each frameTarget bytes to admit new messages. The send window bounds its queue.
type bulkScheduler struct {
	actors.Actor
	sendToSelf func(any)
	queue      drr.Queue[any]
	batch      []any // empty slice reused between frames
}

// resumeSending reactivates a bulkScheduler that has queued messages.
type resumeSending struct{}

// HandleBatch implements actors.Actor.
func (s *bulkScheduler) HandleBatch(messages []any) {
	for _, m := range messages {
		if _, resume := m.(resumeSending); !resume {
			group, bytes := classifyBulk(m)
			s.queue.Push(group, m, int64(bytes))
		}
	}

	bytesBefore := s.queue.Bytes()
	for s.queue.Len() > 0 && bytesBefore-s.queue.Bytes() < frameTarget {
		s.batch = append(s.batch, s.queue.Pop())
	}

	s.Actor.HandleBatch(s.batch)
	clear(s.batch)
	s.batch = s.batch[:0]

	if s.queue.Len() > 0 {
		s.sendToSelf(resumeSending{})
	}
}

// classifyBulk returns the flow and size of a bulk message.
func classifyBulk(m any) (storage.RaftGroupID, int) {
	switch m := m.(type) {
	case RaftMessage:
		return m.RaftGroup, m.windowBytes()
	case *snapshotpb.Offer:
		return storage.RaftGroupID(m.Group), snapshotWeight(m)
	case *snapshotpb.Chunk:
		return storage.RaftGroupID(m.Group), snapshotWeight(m)
	}
	return 0, estimateMessageBytes(nil)
}
