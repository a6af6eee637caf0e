package supervisor

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// balance moves replicas from the fullest nodes to the emptiest until no pair is more than one
// apart between which a replica can be moved.
func (s *state) balance() {
	var nodes []*home
	for _, h := range s.homes {
		if h.usable {
			nodes = append(nodes, h)
		}
	}
	s.index()
	for s.shift(nodes) {
	}
}

// shift makes a node have one replica fewer and another one more; false if that would make nothing
// more even. What costs nothing comes first: replicas that are placed anew anyhow go elsewhere.
func (s *state) shift(nodes []*home) bool {
	full := slices.Clone(nodes)
	slices.SortStableFunc(full, func(a, b *home) int { return cmp.Compare(b.replicas, a.replicas) })
	if slices.ContainsFunc(full, s.divert) {
		return true
	}
	for _, from := range full {
		for _, to := range slices.Backward(full) {
			if from.replicas < to.replicas+2 {
				break
			}
			if to.spared {
				continue
			}
			if p, i := s.movable(from, to); p != nil {
				s.replace(p, i, to, Balance)
				return true
			}
		}
	}
	return false
}

// hop is one target of a partition going to a node.
type hop struct {
	p    *part
	i    int
	from *home
}

// divert takes a newcomer off a node, by as many hops of newcomers from node to node as it takes to
// end at one with two fewer replicas; false if there is no such way.
func (s *state) divert(from *home) bool {
	came := map[*home]hop{from: {}}
	queue := []*home{from}
	for len(queue) > 0 {
		at := queue[0]
		queue = queue[1:]
		if at.replicas+2 <= from.replicas {
			for at != from {
				h := came[at]
				s.replace(h.p, h.i, at, Balance)
				at = h.from
			}
			return true
		}
		if s.first(way{what: arrived, from: at}) == nil {
			continue
		}
		for _, next := range s.steps(diverted, at, func(h *home) bool { _, seen := came[h]; return seen || h.spared }) {
			came[next.to] = hop{next.p, next.p.at(at.id), at}
			queue = append(queue, next.to)
		}
	}
	return false
}

// at returns which target is on a node, -1 if none is.
func (p *part) at(n metadata.NodeID) int {
	return slices.IndexFunc(p.targets, func(t metadata.Target) bool { return t.Node == n })
}

// fits reports whether target i of a partition can go from one node to another without the
// partition being in fewer racks.
func (s *state) fits(p *part, i int, from, to *home) bool {
	return !p.on(to.id) && s.inRack(p, i, to.rack) <= s.inRack(p, i, from.rack)
}

// movable finds a replica that can go from one node to another.
func (s *state) movable(from, to *home) (*part, int) {
	for _, what := range takenFirst(from, to) {
		if p := s.first(way{what, from, to}); p != nil {
			return p, p.at(from.id)
		}
	}
	return nil, 0
}

// ordinarySlack is by how many more ordinary replicas than others a node may be behind another one
// before those are moved: a small topic that is deleted is no reason to copy a large one.
const ordinarySlack = 4

// takenFirst is the order in which replicas go from one node to another. The cluster's own are many
// and small: were they taken for all that a node lacks, one that comes would get no work. So it
// gets of the kind that it lacks more, rather one that does not lead, and a coordinator last.
func takenFirst(from, to *home) [4]int {
	internal := from.internal - to.internal
	if ordinary := from.replicas - to.replicas - internal; ordinary > internal+ordinarySlack {
		return [...]int{followsOrdinary, headsOrdinary, followsInternal, headsInternal}
	}
	return [...]int{followsInternal, followsOrdinary, headsOrdinary, headsInternal}
}
