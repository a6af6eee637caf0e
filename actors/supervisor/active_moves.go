package supervisor

import (
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// maxSmallRestores bounds the concurrent small restores to one node, however empty their logs.
	maxSmallRestores = 256
	// maxSmallRestoreBytes bounds Limits.SmallRestoreBytes, all of which can be in memory at once.
	maxSmallRestoreBytes = 16 << 20
)

// activeMoves counts the running, non-stalled reassignments against Limits.
type activeMoves struct {
	moves          int
	remainingBytes int64
	pinned         bool                    // a pinned partition is moving, so optional moves wait
	incoming       map[metadata.NodeID]int // pending replicas per node
	restored       map[metadata.NodeID]int // subset of incoming that are restores, except small ones

	smallRestoreBytes map[metadata.NodeID]int64 // total cost of the small restores per node
}

// countActiveMoves counts either the throttled or the unthrottled moves. They have separate limits,
// so that one topic's throttle cannot delay the repair of other topics.
func (s *Supervisor) countActiveMoves(in Input, throttled bool) *activeMoves {
	active := &activeMoves{
		incoming:          make(map[metadata.NodeID]int),
		restored:          make(map[metadata.NodeID]int),
		smallRestoreBytes: make(map[metadata.NodeID]int64),
	}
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

		// A large restore becomes small near its end, so the next copy overlaps its promotion.
		remaining := s.transfers.remainingBytes(p)
		cost, isSmall := s.smallRestoreCost(in, p, to, remaining)
		isRestore := slices.ContainsFunc(p.Leaving, in.Image.IsReplicaLost)
		if isRestore && isSmall {
			active.addSmallRestore(to, cost)
		} else {
			active.addMove(to, isRestore, remaining)
		}
	}
	return active
}

// smallRestoreCost reports whether a restore of p with the given bytes left to copy is small and,
// if so, returns its share of Limits.SmallRestoreBytes. Even an empty replica takes about two
// seconds to join, so limiting such restores to PerNode would leave the disk and the network idle.
func (s *Supervisor) smallRestoreCost(
	in Input, p *metadata.Partition, to []metadata.NodeID, remainingBytes int64,
) (cost int64, isSmall bool) {
	budget := s.limits.SmallRestoreBytes
	_, isSizeKnown := s.transfers.reports[p.RaftGroup]
	if !isSizeKnown || remainingBytes >= budget/int64(s.limits.PerNode) {
		return 0, false
	}

	// Throttled restores could occupy the budget indefinitely. Restores without a usable quorum
	// count as stalled once started, so every round would spend the whole budget again.
	if in.Image.IsThrottled(p, to...) || !hasUsableQuorum(in, p.CurrentVoters()) {
		return 0, false
	}

	minCost := (budget + maxSmallRestores - 1) / maxSmallRestores
	return max(remainingBytes, minCost), true
}

// addSmallRestore counts a small restore. It delays other moves only to the same nodes.
func (m *activeMoves) addSmallRestore(to []metadata.NodeID, cost int64) {
	for _, n := range to {
		m.incoming[n]++
		m.smallRestoreBytes[n] += cost
	}
}

// canStartSmallRestore reports whether another small restore fits within l.
func (m *activeMoves) canStartSmallRestore(l Limits, to []metadata.NodeID, cost int64) bool {
	return !slices.ContainsFunc(to, func(n metadata.NodeID) bool {
		return m.smallRestoreBytes[n]+cost > l.SmallRestoreBytes
	})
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
	incoming := m.restored
	if reason != ReasonRestore {
		isAtLimit := m.moves >= l.Moves || m.remainingBytes > l.Bytes
		yieldsToPinned := m.pinned && reason.isOptional()
		if isAtLimit || yieldsToPinned {
			return false
		}
		incoming = m.incoming
	}

	return !slices.ContainsFunc(to, func(n metadata.NodeID) bool { return incoming[n] >= l.PerNode })
}
