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

// activeMoves counts the running, non-stalled reassignments of one moveClass against Limits.
type activeMoves struct {
	moves          int
	remainingBytes int64
	pinned         bool                    // a pinned partition is moving, so optional moves wait
	incoming       map[metadata.NodeID]int // pending replicas per node
	restored       map[metadata.NodeID]int // subset of incoming that are restores, except small ones

	smallRestoreBytes map[metadata.NodeID]int64 // total cost of the small restores per node
}

// moveClass identifies the moves that share Limits.
type moveClass struct {
	throttled bool // separate, so that one topic's throttle cannot delay the repair of other topics
	urgent    bool // see rejectsWrites
}

// moveLoad describes the demands of one move.
type moveLoad struct {
	class     moveClass
	to        []metadata.NodeID
	isRestore bool
	isSmall   bool  // only restores are small
	smallCost int64 // see smallRestoreCost
}

// loadOf returns the load of a move of p that has the given bytes left to copy.
func (s *Supervisor) loadOf(
	in Input, p *metadata.Partition, to []metadata.NodeID, isRestore bool, bytesLeft int64,
) moveLoad {
	load := moveLoad{to: to, isRestore: isRestore}
	load.class.throttled = in.Image.IsThrottled(p, to...)
	if isRestore {
		load.class.urgent = rejectsWrites(in, p)
		load.smallCost, load.isSmall = s.smallRestoreCost(in, p, to, bytesLeft)
	}
	return load
}

// rejectsWrites reports whether p has too few live voters for min.insync.replicas, so that its
// restore is urgent. A restore cannot help a partition that also lacks a quorum.
func rejectsWrites(in Input, p *metadata.Partition) bool {
	voters := p.CurrentVoters()
	live := 0
	for _, r := range voters {
		if !in.Image.IsReplicaLost(r) && !slices.Contains(in.Down, r.Node) {
			live++
		}
	}

	hasQuorum := live > len(voters)/2
	return hasQuorum && live < in.Image.Topics[p.Topic].MinISR(p)
}

// urgentRestoresFirst returns the moves with the urgent restores in front. A plan cannot have this
// order, because it outlives changes of min.insync.replicas.
func urgentRestoresFirst(in Input, moves []Move) []Move {
	var urgent, others []Move
	for _, m := range moves {
		if m.Reason == ReasonRestore && rejectsWrites(in, in.Image.RaftGroup(m.RaftGroup)) {
			urgent = append(urgent, m)
		} else {
			others = append(others, m)
		}
	}
	return append(urgent, others...)
}

// movesByClass holds the activeMoves of every moveClass.
type movesByClass map[moveClass]*activeMoves

func newMovesByClass() movesByClass {
	all := movesByClass{}
	for _, class := range []moveClass{{}, {urgent: true}, {throttled: true}, {throttled: true, urgent: true}} {
		all[class] = &activeMoves{
			incoming:          make(map[metadata.NodeID]int),
			restored:          make(map[metadata.NodeID]int),
			smallRestoreBytes: make(map[metadata.NodeID]int64),
		}
	}
	return all
}

// add counts a move. An urgent restore also delays the other moves, but they do not delay it.
func (all movesByClass) add(load moveLoad, remainingBytes int64) {
	all[load.class].add(load, remainingBytes)
	if load.class.urgent {
		all[moveClass{throttled: load.class.throttled}].add(load, remainingBytes)
	}
}

func (s *Supervisor) countActiveMoves(in Input) movesByClass {
	all := newMovesByClass()
	for p := range allPartitions(in.Image) {
		if !p.IsReconfiguring() || s.stallReason(in, p) != "" {
			continue
		}

		for _, active := range all {
			active.pinned = active.pinned || p.Pinned
		}

		var to []metadata.NodeID
		for _, r := range p.Replicas {
			if r.Pending {
				to = append(to, r.Node)
			}
		}

		// A large restore becomes small near its end, so the next copy overlaps its promotion.
		remaining := s.transfers.remainingBytes(p)
		isRestore := slices.ContainsFunc(p.Leaving, in.Image.IsReplicaLost)
		all.add(s.loadOf(in, p, to, isRestore, remaining), remaining)
	}
	return all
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

// add counts a move. A small restore delays other moves only to the same nodes.
func (m *activeMoves) add(load moveLoad, remainingBytes int64) {
	if !load.isSmall {
		m.moves++
		m.remainingBytes += remainingBytes
	}

	for _, n := range load.to {
		m.incoming[n]++
		switch {
		case load.isSmall:
			m.smallRestoreBytes[n] += load.smallCost
		case load.isRestore:
			m.restored[n]++
		}
	}
}

// canStart reports whether another move fits within l.
func (m *activeMoves) canStart(l Limits, reason Reason, load moveLoad) bool {
	if load.isRestore {
		return !slices.ContainsFunc(load.to, func(n metadata.NodeID) bool { return !m.canRestoreTo(l, n, load) })
	}

	isAtLimit := m.moves >= l.Moves || m.remainingBytes > l.Bytes
	yieldsToPinned := m.pinned && reason.isOptional()
	if isAtLimit || yieldsToPinned {
		return false
	}
	return !slices.ContainsFunc(load.to, func(n metadata.NodeID) bool { return m.incoming[n] >= l.PerNode })
}

// canRestoreTo reports whether another restore to node n fits within l.
func (m *activeMoves) canRestoreTo(l Limits, n metadata.NodeID, load moveLoad) bool {
	if load.isSmall {
		return m.smallRestoreBytes[n]+load.smallCost <= l.SmallRestoreBytes
	}
	return m.restored[n] < l.PerNode
}
