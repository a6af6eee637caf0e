package supervisor

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// activeMoves counts the running, non-stalled reassignments against Limits.
type activeMoves struct {
	moves          int
	remainingBytes int64
	pinned         bool                    // a pinned partition is moving, so optional moves wait
	incoming       map[metadata.NodeID]int // pending replicas per node
	restored       map[metadata.NodeID]int // subset of incoming whose partitions lost a replica
}

// countActiveMoves counts either the throttled or the unthrottled moves. They have separate limits,
// so that one topic's throttle cannot delay the repair of other topics.
func (s *Supervisor) countActiveMoves(in Input, throttled bool) *activeMoves {
	active := &activeMoves{incoming: make(map[metadata.NodeID]int), restored: make(map[metadata.NodeID]int)}
	for p := range allPartitions(in.Image) {
		if !p.IsReconfiguring() || s.stallReason(in, p) != "" {
			continue
		}
		active.pinned = active.pinned || p.Pinned
		if in.Image.IsThrottled(p) != throttled {
			continue
		}
		var to []metadata.NodeID
		for _, r := range p.Replicas {
			if r.Pending {
				to = append(to, r.Node)
			}
		}
		active.addMove(to, slices.ContainsFunc(p.Leaving, in.Image.IsReplicaLost),
			s.transfers.remainingBytes(p.RaftGroup))
	}
	return active
}

// addMove counts a move to the given destination nodes.
func (m *activeMoves) addMove(to []metadata.NodeID, isRestore bool, remainingBytes int64) {
	m.moves++
	m.remainingBytes += remainingBytes
	for _, n := range to {
		m.incoming[n]++
		if isRestore {
			m.restored[n]++
		}
	}
}

// canStart reports whether another move fits within l.
func (m *activeMoves) canStart(l Limits, reason Reason, to []metadata.NodeID) bool {
	incoming := m.incoming
	if reason == ReasonRestore {
		incoming = m.restored
	} else if m.moves >= l.Moves || m.remainingBytes > l.Bytes || m.pinned && reason.isOptional() {
		return false
	}
	return !slices.ContainsFunc(to, func(n metadata.NodeID) bool { return incoming[n] >= l.PerNode })
}
