package supervisor

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// A plan asks again and again for the first partition of which something can go from one node to
// another, and changes one partition in between. To look through all of them each time would take
// their number squared. So what was looked at is not looked at again before it changes.

// way is what a search is for.
type way struct {
	what     int // of conditions
	from, to *home
}

// The conditions on which a partition can be taken, by the targets that it has at the moment.
const (
	followsOrdinary = iota // its replica on from can go to to, and does not lead
	followsInternal        // the same of one of the cluster's own topics
	headsOrdinary          // its replica on from can go to to, and leads
	headsInternal          // the same of one of the cluster's own topics
	diverted               // a newcomer on from can go to to instead
	arrived                // there is a newcomer on from
	passed                 // it is led by from, and to may lead it instead
	passedOrdinary         // the same, and it is not of the cluster's own topics
	passedInternal         // the same, and it is
)

var conditions = [...]func(*state, *part, *home, *home) bool{
	followsOrdinary: func(s *state, p *part, from, to *home) bool { return !p.internal && s.follows(p, from, to) },
	followsInternal: func(s *state, p *part, from, to *home) bool { return p.internal && s.follows(p, from, to) },
	headsOrdinary:   func(s *state, p *part, from, to *home) bool { return !p.internal && s.heads(p, from, to) },
	headsInternal:   func(s *state, p *part, from, to *home) bool { return p.internal && s.heads(p, from, to) },
	diverted: func(s *state, p *part, from, to *home) bool {
		return p.came(from) && s.fits(p, p.at(from.id), from, to)
	},
	arrived:        func(_ *state, p *part, from, _ *home) bool { return p.came(from) },
	passed:         func(_ *state, p *part, from, to *home) bool { return p.passes(from, to) },
	passedOrdinary: func(_ *state, p *part, from, to *home) bool { return !p.internal && p.passes(from, to) },
	passedInternal: func(_ *state, p *part, from, to *home) bool { return p.internal && p.passes(from, to) },
}

func (p *part) passes(from, to *home) bool { return p.leads(from.id) && p.mayLead(to) }

func (s *state) follows(p *part, from, to *home) bool {
	return p.at(from.id) > 0 && s.moves(p, from, to)
}

func (s *state) heads(p *part, from, to *home) bool {
	return p.at(from.id) == 0 && s.moves(p, from, to)
}

func (s *state) moves(p *part, from, to *home) bool {
	return (p.settled || p.changed) && s.fits(p, p.at(from.id), from, to)
}

// came reports whether a partition has a newcomer on a node.
func (p *part) came(to *home) bool { i := p.at(to.id); return i >= 0 && p.newcomer(i) }

// mayLead reports whether a partition can be led by a node without anything being copied.
func (p *part) mayLead(h *home) bool {
	i := p.at(h.id)
	return i > 0 && p.targets[i].Role == metadata.Voter && !p.newcomer(i)
}

// search is how far it was looked for a way.
type search struct {
	next    int     // which of from.parts is the next; none before it would do
	changed int     // which of from.changed is the next
	again   []*part // those of them that would do when they were looked at, in order
}

// index has searches begin with the partitions as they are.
func (s *state) index() {
	s.searches = make(map[way]*search)
	for _, h := range s.homes {
		h.parts, h.changed = nil, nil
	}
	for _, p := range s.parts {
		for _, t := range p.targets {
			if h := s.byID[t.Node]; h != nil {
				h.parts = append(h.parts, p)
			}
		}
	}
}

// touch tells that the targets of a partition are others now.
func (s *state) touch(p *part) {
	for _, t := range p.targets {
		if h := s.byID[t.Node]; h != nil {
			h.changed = append(h.changed, p)
		}
	}
}

// first returns the first partition that can be taken for a way, nil if there is none.
func (s *state) first(w way) *part {
	found, fits := s.searches[w], func(p *part) bool { return conditions[w.what](s, p, w.from, w.to) }
	if found == nil {
		found = new(search)
		s.searches[w] = found
	}
	for ; found.changed < len(w.from.changed); found.changed++ {
		if p := w.from.changed[found.changed]; fits(p) {
			found.take(p)
		}
	}
	for len(found.again) > 0 && !fits(found.again[0]) {
		found.again = found.again[1:]
	}
	for found.next < len(w.from.parts) && !fits(w.from.parts[found.next]) {
		found.next++
	}
	return found.first(w.from)
}

func (f *search) take(p *part) {
	if at, there := slices.BinarySearchFunc(f.again, p, byRaftGroup); !there {
		f.again = slices.Insert(f.again, at, p)
	}
}

func (f *search) first(from *home) (best *part) {
	if len(f.again) > 0 {
		best = f.again[0]
	}
	if f.next < len(from.parts) && (best == nil || byRaftGroup(from.parts[f.next], best) < 0) {
		best = from.parts[f.next]
	}
	return best
}

func byRaftGroup(a, b *part) int { return cmp.Compare(a.is.RaftGroup, b.is.RaftGroup) }

// step is a node that something of a partition can go to.
type step struct {
	p  *part
	to *home
}

// steps returns which other nodes can be reached from one, in the order in which somebody finds
// them who looks through all partitions.
func (s *state) steps(what int, from *home, but func(*home) bool) (all []step) {
	for _, to := range s.homes {
		if !to.usable || to == from || but(to) {
			continue
		}
		if p := s.first(way{what, from, to}); p != nil {
			all = append(all, step{p, to})
		}
	}
	slices.SortStableFunc(all, func(a, b step) int {
		return cmp.Or(byRaftGroup(a.p, b.p), cmp.Compare(a.p.at(a.to.id), b.p.at(b.to.id)))
	})
	return all
}
