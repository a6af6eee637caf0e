package supervisor

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// transferTracker tracks partition sizes and the replicas that lack data. Moves and recoveries are
// two views of the same transfers, and a rebuild in progress belongs to both.
type transferTracker struct {
	reports   map[storage.RaftGroupID]Report
	transfers map[transferKey]transfer

	moves      transferGroup                      // the pending replicas
	recoveries map[metadata.NodeID]*transferGroup // the catch-ups and rebuilds of the nodes that are up
}

// transferKey omits the replica ID, which changes when a queued rebuild starts.
type transferKey struct {
	raftGroup storage.RaftGroupID
	node      metadata.NodeID
}

// transferKind is the reason that a replica lacks data.
type transferKind uint8

const (
	catchUpTransfer transferKind = iota // an existing replica is out of sync
	rebuildTransfer                     // a lost replica is replaced, or waits for its replacement
	moveTransfer                        // a new replica is added for any other reason
)

// transfer is the last measurement of a replica that lacks data.
type transfer struct {
	kind        transferKind
	replica     storage.ReplicaID // 0 for a queued rebuild
	isPending   bool
	isThrottled bool

	isMeasured bool   // the remaining fields are known
	upto       uint64 // highest index that any leader has reported
	missing    int64  // bytes
	written    int64  // Report.Written at the time of missing
}

// transferGroup sums the transfers that share a rate.
type transferGroup struct {
	window      backlog.Window
	incarnation uint64 // of the node; 0 for the moves
	isMeasured  bool   // the group had transfers in the previous round
	round       transferTotals
}

// transferTotals holds a group's results of one round.
type transferTotals struct {
	change      backlog.Sample
	replicas    int
	rebuilding  int
	missing     int64
	isThrottled bool
}

// update recomputes progress from a round's reports. A partition without a new report retains its
// previous report.
func (t *transferTracker) update(in Input) {
	t.storeReports(in)
	t.startRound(in)

	previous := t.transfers
	t.transfers = make(map[transferKey]transfer, len(previous))
	for p := range allPartitions(in.Image) {
		for _, r := range p.Replicas {
			key := transferKey{raftGroup: p.RaftGroup, node: r.Node}
			before, wasTracked := previous[key]
			now, lacksData := t.measure(in.Image, p, r, wasTracked)

			switch {
			case lacksData && wasTracked:
				change := now.continueFrom(before)
				t.record(key, now, change)
			case lacksData:
				t.record(key, now, now.initialChange())
			case wasTracked:
				t.recordFinished(key, before)
			}
		}
	}

	t.moves.finishRound(in.Seconds)
	for _, g := range t.recoveries {
		g.finishRound(in.Seconds)
	}
}

func (t *transferTracker) storeReports(in Input) {
	if t.reports == nil {
		t.reports = make(map[storage.RaftGroupID]Report)
	}

	for _, r := range in.Reports {
		t.reports[r.RaftGroup] = r
	}
	maps.DeleteFunc(t.reports, func(g storage.RaftGroupID, _ Report) bool { return in.Image.RaftGroup(g) == nil })
}

// startRound clears the totals. It discards the history of a node that is down or has a new disk,
// which would otherwise appear to be stalled as soon as it returns.
func (t *transferTracker) startRound(in Input) {
	t.moves.round = transferTotals{}

	recoveries := make(map[metadata.NodeID]*transferGroup)
	for id, n := range in.Image.Nodes {
		if slices.Contains(in.Down, id) {
			continue
		}

		g := t.recoveries[id]
		if g == nil || g.incarnation != n.Incarnation {
			g = &transferGroup{incarnation: n.Incarnation}
		}
		g.round = transferTotals{}
		recoveries[id] = g
	}
	t.recoveries = recoveries
}

// measure returns the state of replica r according to the latest report, and whether it lacks data.
func (t *transferTracker) measure(
	image *metadata.Image, p *metadata.Partition, r metadata.Replica, wasTracked bool,
) (now transfer, lacksData bool) {
	report, isReported := t.reports[p.RaftGroup]
	match, isListed := report.matchOf(r.ID)

	// An unlisted new replica has not joined its Raft group yet, so it lacks the whole log.
	now = transfer{replica: r.ID, isMeasured: isReported, missing: report.Bytes, written: report.Written}
	if image.IsReplicaLost(r) {
		now.kind = rebuildTransfer
		now.replica = 0
		return now, true
	}

	if isListed {
		now.upto = match.Upto
		now.missing = match.MissingBytes
	}

	if r.Pending {
		now.kind = moveTransfer
		now.isPending = true
		if slices.ContainsFunc(p.Leaving, image.IsReplicaLost) {
			now.kind = rebuildTransfer
			now.isThrottled = image.IsThrottled(p)
		}
		return now, true
	}

	// A new leader reports index 0 until it has found the end of the follower's log. That proves
	// neither that the follower lacks the whole log nor that it has caught up.
	now.isMeasured = match.Upto > 0
	mayStillLag := wasTracked && !now.isMeasured
	return now, isListed && (!match.InSync || mayStillLag)
}

// initialChange returns the change for a transfer that did not exist in the previous round. A
// follower that drops out of sync adds to the backlog. Otherwise, a node whose replicas take turns
// at lagging would always seem about to finish.
func (now *transfer) initialChange() backlog.Sample {
	if now.kind == catchUpTransfer && now.isMeasured {
		return backlog.Sample{Growth: now.missing}
	}
	return backlog.Sample{}
}

// continueFrom completes a measurement with the previous one, and returns the change between them.
func (now *transfer) continueFrom(before transfer) backlog.Sample {
	startedOver := now.kind != before.kind || (now.replica != before.replica && before.upto > 0)
	if startedOver || !before.isMeasured {
		return backlog.Sample{Advanced: now.upto > 0}
	}

	// Every replica of a partition has the same count of written bytes, so this survives a leader
	// change. A new leader can briefly report a lower count.
	now.written = max(now.written, before.written)
	missingIfIdle := before.missing + now.written - before.written
	now.isMeasured = true

	if now.upto <= before.upto {
		// The leader may know less than its predecessor did. If it reports fewer missing bytes,
		// they were deleted, not received.
		now.upto = before.upto
		now.missing = min(now.missing, missingIfIdle)
		return backlog.Sample{Growth: now.missing - before.missing}
	}

	return backlog.Sample{
		Received: max(0, missingIfIdle-now.missing),
		Growth:   now.missing - before.missing,
		Advanced: true,
	}
}

// record stores a transfer and adds it to its groups.
func (t *transferTracker) record(key transferKey, now transfer, change backlog.Sample) {
	t.transfers[key] = now

	for _, g := range t.groupsOf(key, now) {
		g.round.change.Add(change)
		g.round.replicas++
		g.round.isThrottled = g.round.isThrottled || now.isThrottled
		if now.kind == rebuildTransfer {
			g.round.rebuilding++
		}
		if now.isMeasured {
			g.round.missing += now.missing
		}
	}
}

// recordFinished credits the rest of a transfer whose replica has caught up. A replica that was
// removed or deleted earns no credit.
func (t *transferTracker) recordFinished(key transferKey, last transfer) {
	change := backlog.Sample{Finished: 1, Advanced: true}
	if last.isMeasured {
		change.Received = last.missing
		change.Growth = -last.missing
	}

	for _, g := range t.groupsOf(key, last) {
		g.round.change.Add(change)
	}
}

func (t *transferTracker) groupsOf(key transferKey, x transfer) (groups []*transferGroup) {
	if x.isPending {
		groups = append(groups, &t.moves)
	}
	if g := t.recoveries[key.node]; g != nil && x.kind != moveTransfer {
		groups = append(groups, g)
	}
	return groups
}

// finishRound adds the round to the window. It omits a group's first round, because the transfers
// began at an unknown time within it.
func (g *transferGroup) finishRound(seconds float64) {
	switch {
	case g.round.replicas == 0:
		g.window = backlog.Window{}
	case g.isMeasured:
		g.round.change.Seconds = seconds
		g.window.Add(g.round.change)
	}
	g.isMeasured = g.round.replicas > 0
}

// recoveringNodes returns the progress of each node with a catch-up or a rebuild, sorted by ID.
func (t *transferTracker) recoveringNodes() (all []backlog.Recovery) {
	for _, id := range slices.Sorted(maps.Keys(t.recoveries)) {
		g := t.recoveries[id]
		if g.round.replicas == 0 {
			continue
		}

		all = append(all, backlog.Recovery{
			Node:       int32(id),
			Estimate:   g.window.Estimate(g.round.replicas, g.round.missing),
			Rebuilding: g.round.rebuilding,
			Throttled:  g.round.isThrottled,
		})
	}
	return all
}

// recoveryRate returns the bytes per second that a node's catch-ups and rebuilds received in the
// last round.
func (t *transferTracker) recoveryRate(n metadata.NodeID) float64 {
	g := t.recoveries[n]
	if g == nil {
		return 0
	}

	// Leaders publish their progress about once per tick, so a shorter round would inflate the rate.
	return float64(g.round.change.Received) / max(g.round.change.Seconds, TickInterval.Seconds())
}

func (t *transferTracker) logBytes(s storage.RaftGroupID) int64 { return t.reports[s].Bytes }

// pendingTransfers returns the transfers to the pending replicas of p.
func (t *transferTracker) pendingTransfers(p *metadata.Partition) (all []transfer) {
	for _, r := range p.Replicas {
		if r.Pending {
			all = append(all, t.transfers[transferKey{raftGroup: p.RaftGroup, node: r.Node}])
		}
	}
	return all
}

// remainingBytes returns the bytes that the pending replicas of p lack.
func (t *transferTracker) remainingBytes(p *metadata.Partition) (bytes int64) {
	for _, x := range t.pendingTransfers(p) {
		bytes += x.missing
	}
	return bytes
}

// completedFraction returns the fraction of the log, from 0 to 1, that the slowest pending replica
// of p has received.
func (t *transferTracker) completedFraction(p *metadata.Partition) float64 {
	logBytes := max(1, t.logBytes(p.RaftGroup))
	slowest := 1.0
	for _, x := range t.pendingTransfers(p) {
		if x.upto == 0 {
			return 0
		}
		slowest = min(slowest, float64(max(0, logBytes-x.missing))/float64(logBytes))
	}
	return slowest
}
