package supervisor

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// The planner repeatedly searches for the first partition that can move between two nodes, and
// changes one partition between searches. To avoid quadratic time, each search resumes at its
// previous position and revisits only changed partitions.

// searchKey identifies an incremental search by move kind, source and destination.
type searchKey struct {
	kind     int // index into movePredicates
	from, to *planNode
}

// Move kinds. Each selects partitions by their currently planned targets.
const (
	moveUserFollower       = iota // a user topic follower can move
	moveInternalFollower          // an internal topic follower can move
	moveUserLeader                // a user topic leader replica can move
	moveInternalLeader            // an internal topic leader replica can move
	retargetNew                   // a planned replica can use the destination instead
	hasNewTarget                  // the source has a planned replica
	transferAnyLeader             // leadership can move to an existing replica
	transferUserLeader            // as transferAnyLeader, for user topics
	transferInternalLeader        // as transferAnyLeader, for internal topics
)

var movePredicates = [...]func(*planState, *planPartition, *planNode, *planNode) bool{
	moveUserFollower: func(s *planState, p *planPartition, from, to *planNode) bool {
		return !p.internal && s.canMoveFollower(p, from, to)
	},
	moveInternalFollower: func(s *planState, p *planPartition, from, to *planNode) bool {
		return p.internal && s.canMoveFollower(p, from, to)
	},
	moveUserLeader: func(s *planState, p *planPartition, from, to *planNode) bool {
		return !p.internal && s.canMoveLeader(p, from, to)
	},
	moveInternalLeader: func(s *planState, p *planPartition, from, to *planNode) bool {
		return p.internal && s.canMoveLeader(p, from, to)
	},
	retargetNew: func(s *planState, p *planPartition, from, to *planNode) bool {
		return p.hasNewTargetOn(from) && s.canPlaceTarget(p, p.targetIndex(from.id), from, to)
	},
	hasNewTarget: func(_ *planState, p *planPartition, from, _ *planNode) bool { return p.hasNewTargetOn(from) },
	transferAnyLeader: func(_ *planState, p *planPartition, from, to *planNode) bool {
		return p.canTransferLeader(from, to)
	},
	transferUserLeader: func(_ *planState, p *planPartition, from, to *planNode) bool {
		return !p.internal && p.canTransferLeader(from, to)
	},
	transferInternalLeader: func(_ *planState, p *planPartition, from, to *planNode) bool {
		return p.internal && p.canTransferLeader(from, to)
	},
}

func (p *planPartition) canTransferLeader(from, to *planNode) bool {
	return p.hasMovableLeaderOn(from.id) && p.canLeadOn(to)
}

func (s *planState) canMoveFollower(p *planPartition, from, to *planNode) bool {
	return p.targetIndex(from.id) > 0 && s.canMoveReplica(p, from, to)
}

func (s *planState) canMoveLeader(p *planPartition, from, to *planNode) bool {
	return p.targetIndex(from.id) == 0 && s.canMoveReplica(p, from, to)
}

func (s *planState) canMoveReplica(p *planPartition, from, to *planNode) bool {
	return p.allowsOptionalMoves() && s.canPlaceTarget(p, p.targetIndex(from.id), from, to)
}

// hasNewTargetOn reports whether the plan adds a replica of p to the node.
func (p *planPartition) hasNewTargetOn(to *planNode) bool {
	i := p.targetIndex(to.id)
	return i >= 0 && p.isNewTarget(i)
}

// canLeadOn reports whether h has a voting follower of p that can lead without copying data.
func (p *planPartition) canLeadOn(h *planNode) bool {
	i := p.targetIndex(h.id)
	return i > 0 && p.targets[i].Role == metadata.Voter && !p.isNewTarget(i)
}

// searchCursor is the position of an incremental search.
type searchCursor struct {
	next       int              // index into from.partitions; earlier elements did not match
	changed    int              // index into from.changed
	candidates []*planPartition // changed partitions that matched when visited, sorted
}

// resetSearches discards all cursors and rebuilds the per-node partition lists.
func (s *planState) resetSearches() {
	s.searches = make(map[searchKey]*searchCursor)
	for _, h := range s.nodes {
		h.partitions, h.changed = nil, nil
	}
	for _, p := range s.partitions {
		for _, t := range p.targets {
			if h := s.byID[t.Node]; h != nil {
				h.partitions = append(h.partitions, p)
			}
		}
	}
}

// requeueMoveCandidate makes the balancer reconsider p for replica and leader moves after its
// planned placement changes.
func (s *planState) requeueMoveCandidate(p *planPartition) {
	for _, t := range p.targets {
		if h := s.byID[t.Node]; h != nil {
			h.changed = append(h.changed, p)
		}
	}
}

// findPartition returns the matching partition with the lowest Raft group ID, or nil.
func (s *planState) findPartition(w searchKey) *planPartition {
	cursor, fits := s.searches[w], func(p *planPartition) bool { return movePredicates[w.kind](s, p, w.from, w.to) }
	if cursor == nil {
		cursor = new(searchCursor)
		s.searches[w] = cursor
	}
	for ; cursor.changed < len(w.from.changed); cursor.changed++ {
		if p := w.from.changed[cursor.changed]; fits(p) {
			cursor.addCandidate(p)
		}
	}
	for len(cursor.candidates) > 0 && !fits(cursor.candidates[0]) {
		cursor.candidates = cursor.candidates[1:]
	}
	for cursor.next < len(w.from.partitions) && !fits(w.from.partitions[cursor.next]) {
		cursor.next++
	}
	return cursor.firstCandidate(w.from)
}

func (c *searchCursor) addCandidate(p *planPartition) {
	if at, exists := slices.BinarySearchFunc(c.candidates, p, byRaftGroup); !exists {
		c.candidates = slices.Insert(c.candidates, at, p)
	}
}

func (c *searchCursor) firstCandidate(from *planNode) (best *planPartition) {
	if len(c.candidates) > 0 {
		best = c.candidates[0]
	}
	if c.next < len(from.partitions) && (best == nil || byRaftGroup(from.partitions[c.next], best) < 0) {
		best = from.partitions[c.next]
	}
	return best
}

func byRaftGroup(a, b *planPartition) int {
	return cmp.Compare(a.current.RaftGroup, b.current.RaftGroup)
}

// moveEdge is a possible move of a replica or leadership to a node.
type moveEdge struct {
	p  *planPartition
	to *planNode
}

// edgesFrom returns one possible move to each usable destination not excluded by skip, in the order
// of a linear partition scan.
func (s *planState) edgesFrom(kind int, from *planNode, skip func(*planNode) bool) (all []moveEdge) {
	for _, to := range s.nodes {
		if !to.usable || to == from || skip(to) {
			continue
		}
		if p := s.findPartition(searchKey{kind, from, to}); p != nil {
			all = append(all, moveEdge{p, to})
		}
	}
	slices.SortStableFunc(all, func(a, b moveEdge) int {
		return cmp.Or(byRaftGroup(a.p, b.p), cmp.Compare(a.p.targetIndex(a.to.id), b.p.targetIndex(b.to.id)))
	})
	return all
}
