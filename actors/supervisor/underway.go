package supervisor

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// underWay is what counts against the limits: moves that have begun, and can end as things are.
type underWay struct {
	moves    int
	left     int64                   // bytes still to come
	incoming map[metadata.NodeID]int // replicas on their way to each node
	restored map[metadata.NodeID]int // those of them whose partitions have lost one
}

func (s *Supervisor) underWay(in Input) *underWay {
	now := &underWay{incoming: make(map[metadata.NodeID]int), restored: make(map[metadata.NodeID]int)}
	for p := range partitions(in.Image) {
		if !p.IsReconfiguring() || s.stalled(in, p) != "" {
			continue
		}
		var to []metadata.NodeID
		for _, r := range p.Replicas {
			if r.Pending {
				to = append(to, r.Node)
			}
		}
		now.count(to, slices.ContainsFunc(p.Leaving, in.Image.IsReplicaLost), s.meter.leftOf(p.RaftGroup))
	}
	return now
}

// count adds a move that brings replicas to some nodes.
func (u *underWay) count(to []metadata.NodeID, restores bool, left int64) {
	u.moves++
	u.left += left
	for _, n := range to {
		u.incoming[n]++
		if restores {
			u.restored[n]++
		}
	}
}

// admits reports whether a move may begin besides those.
func (u *underWay) admits(l Limits, why Reason, to []metadata.NodeID) bool {
	incoming := u.incoming
	if why == Restore {
		incoming = u.restored
	} else if u.moves >= l.Moves || u.left > l.Bytes {
		return false
	}
	return !slices.ContainsFunc(to, func(n metadata.NodeID) bool { return incoming[n] >= l.PerNode })
}
