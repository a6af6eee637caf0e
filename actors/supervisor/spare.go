package supervisor

import (
	"maps"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// spared is a node that did not take what was on its way to it, because it was down or its disk
// got full. It may be usable again as soon as that goes elsewhere; were it given its even share at
// once, a disk that is too small for it would have replicas come and go for ever.
type spared struct {
	until float64 // on the supervisor's clock
	pause float64
}

// For how many seconds a node is spared at first, and at most.
const (
	firstSpared = 5 * 60
	mostSpared  = 24 * 60 * 60
)

// spare has nothing moved to the nodes that a redirection gives up but what must be somewhere.
// Moves that are redirected one after the other count once; the next time it is for longer.
func (s *Supervisor) spare(image *metadata.Image, m Move) {
	if m.Why != Redirect {
		return
	}
	for _, r := range image.RaftGroup(m.RaftGroup).Replicas {
		if !r.Pending || m.to(r.Node) {
			continue
		}
		before, known := s.spared[r.Node]
		pause := before.pause
		if !known || s.clock >= before.until {
			pause = min(mostSpared, max(firstSpared, 2*pause))
		}
		s.spared[r.Node] = spared{until: s.clock + pause, pause: pause}
	}
}

// sparing are the nodes that are spared now. Those that have done well for long are forgotten.
func (s *Supervisor) sparing() map[metadata.NodeID]bool {
	maps.DeleteFunc(s.spared, func(_ metadata.NodeID, n spared) bool { return s.clock > n.until+mostSpared })
	now := make(map[metadata.NodeID]bool)
	for id, n := range s.spared {
		if s.clock < n.until {
			now[id] = true
		}
	}
	return now
}

// to reports whether a move leaves a replica on a node, or brings one there.
func (m *Move) to(n metadata.NodeID) bool {
	for _, t := range m.Targets {
		if t.Node == n {
			return true
		}
	}
	return false
}
