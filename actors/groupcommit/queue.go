package groupcommit

import (
	"cmp"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/drr"
	"github.com/troupe-mq/troupe/storage"
)

// Lane is a sequence of group commits. The lanes run concurrently and complete in any order.
type Lane int

const (
	// SmallLane commits fences, and the Raft groups that have little data waiting; see laneFor.
	SmallLane Lane = iota
	// BulkLane commits all other Raft groups.
	BulkLane
	// Lanes is the number of lanes.
	Lanes
)

const (
	// writeOverheadBytes is the scheduling cost of a write in addition to its data.
	writeOverheadBytes = 128
	// separationBytes is the backlog of the small lane at which sparse writes get their own transaction.
	// Below it, writing the backlog is assumed to cost less than another sync.
	separationBytes = 1 << 20
	// burstFactor is the backlog, as a multiple of Queue.BulkBytes, up to which the small lane
	// accepts bursts of small writes.
	burstFactor = 4
)

// Queue selects the writes of each group commit by deficit round robin among Raft groups (ADR 3).
// The writes of one Raft group stay in order, because it changes lanes only while none is in flight.
// A fence, which is a barrier or a write added by PushOrdered, is not reordered with any other write.
//
// All Raft groups share the disk, so in FIFO order a quiet partition or a coordinator would wait
// for the backlog of a saturating producer. Reordering alone would still leave a small write in or
// behind a large transaction, and a smaller transaction limit would cost syncs even without quiet
// traffic. Raft groups with a backlog therefore commit in a separate lane.
//
// The zero value is empty. A Queue is deterministic and not safe for concurrent use.
type Queue struct {
	// BulkBytes is the backlog at which a Raft group can use the bulk lane, by default drr.Quantum.
	BulkBytes int64

	fair       [Lanes]drr.Queue[Write] // writes before the first fence
	held       []Write                 // the first fence and all later writes
	flows      map[storage.RaftGroupID]flow
	inFlight   [Lanes][]Write
	fenced     bool // a fence is in flight
	sparseOnly bool // the previous group of the small lane excluded the backlog
	dataBytes  int64
	limiter    bulkLimiter
}

// flow is the state of a Raft group that has writes in a lane.
type flow struct {
	lane        Lane
	backlog     int64 // scheduling cost of the waiting writes
	largeWrites int   // waiting writes that cost at least Queue.BulkBytes
	inFlight    bool
}

func (w *Write) schedulingCost() int64 {
	cost := writeOverheadBytes + w.Append.DataBytes()
	if c := w.Append.Checkpoint; c != nil {
		cost += int64(len(c.Machine))
	}
	return cost
}

// Len returns the number of writes that wait for a group commit.
func (q *Queue) Len() int { return q.fair[SmallLane].Len() + q.fair[BulkLane].Len() + len(q.held) }

// isIdle reports whether no write is waiting or in flight.
func (q *Queue) isIdle() bool { return len(q.flows) == 0 && len(q.held) == 0 && !q.fenced }

// Push adds a write.
func (q *Queue) Push(w Write) {
	q.dataBytes += w.Append.DataBytes()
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
	if q.flows == nil {
		q.flows = make(map[storage.RaftGroupID]flow)
	}

	id := w.Append.State.RaftGroup
	cost := w.schedulingCost()

	f := q.flows[id]
	f.backlog += cost
	if cost >= q.bulkBytes() {
		f.largeWrites++
	}

	q.fair[q.assignLane(id, f)].Push(id, w, cost)
}

func (q *Queue) bulkBytes() int64 { return cmp.Or(q.BulkBytes, drr.Quantum) }

// laneFor returns the lane for the waiting writes of f.
func (q *Queue) laneFor(f flow) Lane {
	if f.backlog < q.bulkBytes() {
		return SmallLane
	}
	if f.largeWrites > 0 {
		return BulkLane
	}

	// One slow sync gives even a quiet Raft group a backlog, and the delay of the bulk lane would
	// sustain it. All groups share the allowance, so saturating producers cannot fill the lane.
	laneBacklog := q.fair[SmallLane].Bytes()
	if f.lane == BulkLane {
		laneBacklog += f.backlog
	}
	if laneBacklog < burstFactor*q.bulkBytes() {
		return SmallLane
	}
	return BulkLane
}

// assignLane stores f and returns its lane. If possible, it first moves f to the lane for its backlog.
func (q *Queue) assignLane(id storage.RaftGroupID, f flow) Lane {
	lane := q.laneFor(f)
	if lane != f.lane && !f.inFlight {
		q.fair[f.lane].Move(id, &q.fair[lane])
		f.lane = lane
	}
	q.flows[id] = f
	return f.lane
}

// IsReady reports whether NextGroup would return writes for l.
func (q *Queue) IsReady(l Lane) bool { return q.inFlight[l] == nil && q.hasNext(l) }

func (q *Queue) hasNext(l Lane) bool {
	if l == BulkLane {
		return q.fair[l].Len() > 0 && !q.fenced
	}

	// A fence commits in the small lane, but only after all earlier writes of the bulk lane.
	isBulkLaneEmpty := q.fair[BulkLane].Len() == 0 && q.inFlight[BulkLane] == nil
	isFenceReady := len(q.held) > 0 && isBulkLaneEmpty
	return q.fair[l].Len() > 0 || isFenceReady
}

// NextGroup removes and returns writes that fit in one transaction and in maxBytes of entry data.
// The first write is always included. It returns nil if l is not ready. The caller must not modify
// the group, and must call Complete after its callbacks.
//
// All writes of a transaction complete together, so being first in a large group has no benefit.
// Sparse writes therefore form a separate group if the small lane has a backlog, but never twice in a
// row.
func (q *Queue) NextGroup(l Lane, maxBytes int64) (group []Write) {
	if !q.IsReady(l) {
		return nil
	}
	if l == BulkLane {
		maxBytes = q.limiter.limit(minLimitFactor*q.bulkBytes(), maxBytes)
	}

	var bytes int64
	var cost storage.Cost

	// If the previous group left the backlog waiting, this one must include it. A steady stream of
	// sparse writes could otherwise starve it.
	maySeparate := l == SmallLane && !q.sparseOnly
	if l == SmallLane {
		q.sparseOnly = false
	}

	for q.hasNext(l) {
		w, sparse := q.peek(l)
		endsSparseWrites := maySeparate && !sparse && bytes > 0
		if endsSparseWrites && bytes < separationBytes && q.fair[l].Bytes() >= separationBytes {
			q.sparseOnly = true
			break
		}

		maySeparate = maySeparate && sparse

		bytes += w.Append.DataBytes()
		cost = cost.Plus(w.Append.Cost())
		exceedsLimits := bytes > maxBytes || !cost.Fits()
		if len(group) > 0 && exceedsLimits {
			break
		}
		group = append(group, q.pop(l))
	}

	q.dataBytes -= dataBytes(group)
	q.inFlight[l] = group
	return group
}

// Complete ends the group commit of l, which took the given time. Either lane can become ready.
func (q *Queue) Complete(l Lane, took time.Duration) {
	q.limiter.recordCommit(l, dataBytes(q.inFlight[l]), took)

	for i := range q.inFlight[l] {
		w := &q.inFlight[l][i]
		id := w.Append.State.RaftGroup
		switch f := q.flows[id]; {
		case w.isFence():
			q.fenced = false
		case f.backlog == 0:
			delete(q.flows, id)
		default:
			f.inFlight = false
			q.assignLane(id, f)
		}
	}
	q.inFlight[l] = nil
}

func (q *Queue) peek(l Lane) (w Write, sparse bool) {
	if q.fair[l].Len() > 0 {
		return q.fair[l].Peek()
	}
	return q.held[0], false
}

func (q *Queue) pop(l Lane) Write {
	if q.fair[l].Len() > 0 {
		w := q.fair[l].Pop()
		id := w.Append.State.RaftGroup
		cost := w.schedulingCost()

		f := q.flows[id]
		f.inFlight = true
		f.backlog -= cost
		if cost >= q.bulkBytes() {
			f.largeWrites--
		}
		q.flows[id] = f
		return w
	}

	q.fenced = true
	fence := q.held[0]

	// Release the writes up to the next fence. The bulk lane waits while fenced is set, so they
	// cannot overtake this fence.
	n := 1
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
