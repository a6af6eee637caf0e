package groupcommit

import (
	"github.com/troupe-mq/troupe/actors/internal/drr"
	"github.com/troupe-mq/troupe/storage"
)

const (
	// writeOverheadBytes is the scheduling cost of a write in addition to its entry data.
	writeOverheadBytes = 128
	// bulkBytes is the backlog at which sparse writes get their own transaction. Below it, writing
	// the backlog is assumed to cost less than another sync.
	bulkBytes = 1 << 20
)

// Queue selects the writes of each group commit by deficit round robin among Raft groups (ADR 3).
// The writes of one Raft group stay in order. A fence, which is a barrier or a write added by
// PushOrdered, is not reordered with any other write.
//
// The zero value is empty. A Queue is deterministic and not safe for concurrent use.
type Queue struct {
	fair       drr.Queue[Write] // writes before the first fence
	held       []Write          // the first fence and all later writes
	sparseOnly bool             // the previous group excluded the backlog
}

// Len returns the number of queued writes.
func (q *Queue) Len() int { return q.fair.Len() + len(q.held) }

// Push adds a write.
func (q *Queue) Push(w Write) {
	if w.isFence() || len(q.held) > 0 {
		q.held = append(q.held, w)
	} else {
		q.pushFair(w)
	}
}

// PushOrdered adds a write that follows all earlier writes and precedes all later writes.
func (q *Queue) PushOrdered(w Write) {
	w.ordered = true
	q.Push(w)
}

func (q *Queue) pushFair(w Write) {
	q.fair.Push(w.Append.State.RaftGroup, w, writeOverheadBytes+w.Append.DataBytes())
}

// NextGroup removes and returns writes that fit in one transaction and in maxBytes of entry data.
// The first write is always included.
//
// All writes of a transaction complete together, so being first in a large group has no benefit.
// Sparse writes therefore form a separate group if bulk data is waiting, but never twice in a row.
func (q *Queue) NextGroup(maxBytes int64) (group []Write) {
	var bytes int64
	var cost storage.Cost
	maySeparate := !q.sparseOnly
	for q.sparseOnly = false; q.Len() > 0; {
		w, sparse := q.peek()
		if maySeparate && !sparse && bytes > 0 && bytes < bulkBytes && q.fair.Bytes() >= bulkBytes {
			q.sparseOnly = true
			break
		}
		maySeparate = maySeparate && sparse
		bytes, cost = bytes+w.Append.DataBytes(), cost.Plus(w.Append.Cost())
		if len(group) > 0 && (bytes > maxBytes || !cost.Fits()) {
			break
		}
		group = append(group, q.pop())
	}
	return group
}

func (q *Queue) peek() (w Write, sparse bool) {
	if q.fair.Len() > 0 {
		return q.fair.Peek()
	}
	return q.held[0], false
}

func (q *Queue) pop() Write {
	if q.fair.Len() > 0 {
		return q.fair.Pop()
	}
	fence, n := q.held[0], 1
	for ; n < len(q.held) && !q.held[n].isFence(); n++ {
		q.pushFair(q.held[n])
	}
	clear(q.held[:n]) // allow written entries to be garbage collected
	q.held = q.held[n:]
	if len(q.held) == 0 {
		q.held = nil
	}
	return fence
}
