package supervisor

import (
	"slices"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// maxSmallRestores bounds the concurrent small restores to one node, however empty their logs.
	maxSmallRestores = 256
	// maxSmallRestoreBytes bounds Limits.SmallRestoreBytes, all of which can be in memory at once.
	maxSmallRestoreBytes = 16 << 20

	// lookaheadSeconds is the copying time that the restores to a node should have left. It is about
	// twice the time from the start of a restore until its first data.
	lookaheadSeconds = 4
	// maxLookaheadRestores bounds the restores to one node up to which the lookahead adds more.
	// Their minimum windows of two chunks then equal the largest download budget (ADR 4).
	maxLookaheadRestores = 32

	// fastRestoreBytesPerSecond is 3/4 of a source's default rate limit. If the restores to a node
	// average this rate, their sources are probably the bottleneck, not the node's disk or link.
	fastRestoreBytesPerSecond = 48 << 20
)

// activeMoves counts the running, non-stalled reassignments of one moveClass against Limits.
type activeMoves struct {
	moves          int
	remainingBytes int64
	pinned         bool                    // a pinned partition is moving, so optional moves wait
	incoming       map[metadata.NodeID]int // pending replicas per node
	restores       map[metadata.NodeID]nodeRestores
}

// nodeRestores sums the restores to one node.
type nodeRestores struct {
	count     int
	bytesLeft int64
	large     int   // subset of count
	smallCost int64 // of the others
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
	bytesLeft int64
	isRestore bool

	// These fields apply only to restores.
	isSmall      bool
	smallCost    int64 // its share of Limits.SmallRestoreBytes
	mayLookAhead bool  // it may start early; see nodeRestores.admits
}

// loadOf returns the load of a move of p that has the given bytes left to copy.
func (s *Supervisor) loadOf(
	in Input, p *metadata.Partition, to []metadata.NodeID, isRestore bool, bytesLeft int64,
) moveLoad {
	load := moveLoad{to: to, bytesLeft: bytesLeft, isRestore: isRestore}
	load.class.throttled = in.Image.IsThrottled(p, to...)
	if !isRestore {
		return load
	}
	load.class.urgent = rejectsWrites(in, p)

	// Only PerNode limits these restores. Throttled ones could occupy a budget indefinitely.
	// Those without a usable quorum count as stalled, so every round would spend it again.
	_, isSizeKnown := s.transfers.reports[p.RaftGroup]
	if !isSizeKnown || load.class.throttled || !hasUsableQuorum(in, p.CurrentVoters()) {
		return load
	}

	// Even an empty replica takes about two seconds to join, so limiting small restores to PerNode
	// would leave the disk and the network idle.
	budget := s.limits.SmallRestoreBytes
	minCost := (budget + maxSmallRestores - 1) / maxSmallRestores
	load.isSmall = bytesLeft < budget/int64(s.limits.PerNode)
	load.smallCost = max(bytesLeft, minCost)

	// A log that fits in its snapshot bypasses the rate limiter, so only the budget paces it.
	load.mayLookAhead = bytesLeft > raft.DefaultChunkBytes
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
			incoming: make(map[metadata.NodeID]int),
			restores: make(map[metadata.NodeID]nodeRestores),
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

// add counts a move. A small restore delays other moves only to the same nodes.
func (m *activeMoves) add(load moveLoad, remainingBytes int64) {
	if !load.isSmall {
		m.moves++
		m.remainingBytes += remainingBytes
	}

	for _, n := range load.to {
		m.incoming[n]++
		if load.isRestore {
			m.restores[n] = m.restores[n].plus(load)
		}
	}
}

func (r nodeRestores) plus(load moveLoad) nodeRestores {
	r.count++
	r.bytesLeft += load.bytesLeft
	if load.isSmall {
		r.smallCost += load.smallCost
	} else {
		r.large++
	}
	return r
}

// canStart reports whether another move fits within the limits.
func (s *Supervisor) canStart(m *activeMoves, reason Reason, load moveLoad) bool {
	l := s.limits
	if load.isRestore {
		return !slices.ContainsFunc(load.to, func(n metadata.NodeID) bool {
			return !m.restores[n].admits(l, load, s.transfers.recoveryRate(n))
		})
	}

	isAtLimit := m.moves >= l.Moves || m.remainingBytes > l.Bytes
	yieldsToPinned := m.pinned && reason.isOptional()
	if isAtLimit || yieldsToPinned {
		return false
	}
	return !slices.ContainsFunc(load.to, func(n metadata.NodeID) bool { return m.incoming[n] >= l.PerNode })
}

// admits reports whether another restore may start on a node that receives bytesPerSecond.
func (r nodeRestores) admits(l Limits, load moveLoad, bytesPerSecond float64) bool {
	// Restores share the link equally, so they tend to finish together. Their successors must start
	// before that, or the link would be idle while these join their Raft groups.
	endsSoon := float64(r.bytesLeft) < bytesPerSecond*lookaheadSeconds
	if load.mayLookAhead && endsSoon && r.count < maxLookaheadRestores {
		return true
	}

	if load.isSmall {
		return r.smallCost+load.smallCost <= l.SmallRestoreBytes
	}

	// On a slow disk or link, another restore would only take bandwidth from the clients.
	areFast := bytesPerSecond >= float64(r.large)*fastRestoreBytesPerSecond
	if load.mayLookAhead && areFast && r.large < l.MaxLargeRestores {
		return true
	}
	return r.large < l.PerNode
}
