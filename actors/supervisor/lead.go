package supervisor

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// lead makes the nodes lead as many partitions as one another, give or take one, by changing the
// order of replicas. Where a node has too many, the shortest way is found on which leaderships can
// be passed from node to node until one has too few: a partition is passed to a node that has a
// replica of it. When no such way is left, no choice of leaders is more even.
//
// The leader of a partition of the cluster's own topics is a coordinator, and one that moves costs
// its groups a rebalance that is under way. So those are passed only to a node that has clearly
// fewer of them, or if no other partition would do. That is not known while replicas are on their
// way: they can lead once they have come.
func (s *state) lead() {
	s.index()
	known := !slices.ContainsFunc(s.parts, s.arrives)
	for s.unburden(s.share) || s.unburden(s.by(passedOrdinary)) || known && s.unburden(s.by(passed)) {
	}
}

// arrives reports whether a replica of a partition is on its way to a node that is usable, or is
// planned to be.
func (s *state) arrives(p *part) bool {
	for i, t := range p.targets {
		pending := func(r metadata.Replica) bool { return r.Node == t.Node && r.Pending }
		if h := s.byID[t.Node]; h != nil && h.usable && (p.newcomer(i) || slices.ContainsFunc(p.is.Replicas, pending)) {
			return true
		}
	}
	return false
}

// unburden takes one leadership off the fullest node that it can be taken off; false if none is.
func (s *state) unburden(take func(from *home) bool) bool {
	full := slices.Clone(s.homes)
	slices.SortStableFunc(full, func(a, b *home) int { return cmp.Compare(b.leaders, a.leaders) })
	return slices.ContainsFunc(full, func(h *home) bool { return h.usable && take(h) })
}

// share passes a coordinator to a node that needs one; false if there is none.
func (s *state) share(from *home) bool {
	for _, to := range s.homes {
		if !to.needs(from) {
			continue
		}
		if p := s.first(way{passedInternal, from, to}); p != nil {
			s.passOn(from, to, map[*home]pass{to: {p, p.at(to.id)}})
			return true
		}
	}
	return false
}

// needs reports whether a node has fewer leaders than another, and clearly fewer coordinators: by
// more than placing the cluster's own topics among others leaves, which is a few.
func (h *home) needs(from *home) bool {
	return h.usable && h.leaders+2 <= from.leaders && h.coordinators+h.coordinators/4+2 <= from.coordinators
}

// by relieves nodes by the passes of one condition.
func (s *state) by(what int) func(*home) bool {
	return func(from *home) bool { return s.relieve(from, what) }
}

// pass is one partition's leadership going from one node to another.
type pass struct {
	p  *part
	to int // which of its targets
}

// relieve takes one leadership off a node; false if no node with two fewer can be reached from it.
func (s *state) relieve(from *home, what int) bool {
	came := map[*home]pass{} // by which pass a node was reached
	queue := []*home{from}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		if at != from && at.leaders+2 <= from.leaders {
			s.passOn(from, at, came)
			return true
		}
		for _, next := range s.steps(what, at, func(h *home) bool { _, seen := came[h]; return seen || h == from }) {
			came[next.to] = pass{next.p, next.p.at(next.to.id)}
			queue = append(queue, next.to)
		}
	}
	return false
}

// leads reports whether a partition prefers a node, and may prefer another.
func (p *part) leads(n metadata.NodeID) bool {
	return (p.settled || p.changed) && len(p.targets) > 0 && p.targets[0].Node == n
}

// passOn follows a way back from its end.
func (s *state) passOn(from, end *home, came map[*home]pass) {
	for at := end; at != from; {
		way := came[at]
		before := s.byID[way.p.targets[0].Node]
		way.p.targets[0], way.p.targets[way.to] = way.p.targets[way.to], way.p.targets[0]
		way.p.change(Lead)
		s.touch(way.p)
		before.count(way.p, -1)
		at.count(way.p, 1)
		at = before
	}
}
