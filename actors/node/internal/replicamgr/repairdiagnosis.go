package replicamgr

import (
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// This file sets the state of the faults that a round of requests has not repaired.

// ruleOutSources records which sources of a round have no copy of each fault that it has left.
func (t *repairTask) ruleOutSources(started time.Time, sources replica.Members, obstacles []obstacle) {
	for _, f := range t.mgr.repairs.faultsOf(t.job.replica) {
		// The round may have passed the entries of a newer fault before it was added.
		if f.since.After(started) {
			continue
		}

		var ruledOut []storage.ReplicaID
		for _, m := range sources {
			mayHaveCopy := func(o obstacle) bool { return o.source == m.Replica && f.overlaps(o.first, o.last) }
			if !slices.ContainsFunc(obstacles, mayHaveCopy) {
				ruledOut = append(ruledOut, m.Replica)
			}
		}
		t.mgr.repairs.setRuledOut(f, ruledOut)
	}
}

// diagnoseFaults updates the states of the faults that a round has left, given its start and its
// obstacles.
func (t *repairTask) diagnoseFaults(started time.Time, obstacles []obstacle) {
	node := t.mgr.nodeCtx
	ref := t.mgr.runningReplica(t.job.raftGroup, t.job.replica)
	if node.Stopped() || (ref == nil && node.Members(t.job.raftGroup) == nil) {
		return // A starting node does not know the sources yet.
	}

	hasSources := !t.mgr.isOnlyMember(t.job.raftGroup)
	for _, f := range t.mgr.repairs.faultsOf(t.job.replica) {
		// The round may have passed the entries of a newer fault before it was added.
		mayResolve := hasSources || storage.IsReadIOError(f.cause)
		isRecent := f.since.After(started) || node.Now().Sub(f.since) < repairPatience
		if mayResolve && isRecent {
			continue
		}

		d := diagnosis{state: noCopy, offsets: t.mgr.describeOffsets(t.job, f.damage)}
		if isUploaded(ref, f.damage) {
			d.state, d.obstacles = waiting, []string{uploadedRemedy}
		}
		for _, o := range obstacles {
			if f.overlaps(o.first, o.last) && !slices.Contains(d.obstacles, o.reason) {
				d.state, d.obstacles = waiting, append(d.obstacles, o.reason)
			}
		}
		t.transition(f, d, ref)

		if ref != nil && f.damage != nil && d.offsets == "" {
			releaseUnneededEntries(ref, f.damage)
		}
		if ref == nil && t.rebuildIfDeleted(f.cause) {
			return
		}
	}
}

// transition sets the diagnosis of a fault. ref is the replica, or nil if it is not running.
func (t *repairTask) transition(f *fault, d diagnosis, ref *replica.Ref) {
	previous := t.mgr.repairs.setDiagnosis(f, d)
	if previous == d.state {
		return
	}

	log := t.mgr.nodeCtx.Log.With("partition", t.mgr.nodeCtx.RaftGroupName(t.job.raftGroup),
		"raft_group", t.job.raftGroup, "replica", t.job.replica, "offsets", d.offsets, "error", f.cause)
	if d.state == noCopy {
		log.Error("no replica has an intact copy of corrupt data; reads of it fail", "event", "replica.corrupt")
	} else {
		log.Warn("the repair of damaged entries is waiting; reads of them fail", "reasons", d.obstacles)
	}
	t.notifyReaders()

	// A restart could not replay a corrupt entry that follows the checkpoint.
	if previous == requesting && ref != nil {
		ref.Send(&replica.Checkpoint{Done: func() {}})
	}
}

// releaseUnneededEntries deletes d from the log if no client can read its entries.
func releaseUnneededEntries(ref *replica.Ref, d *storage.Damage) {
	switch v := ref.View(); {
	case ref.RaftGroup == metadata.MetaRaftGroup:
		// A snapshot can replace them. Without a leader, a member may need earlier entries in order
		// to open. The new log start needs an intact term, so it is the entry after the damage.
		if v.Leader != 0 {
			ref.Send(&replica.DiscardEntries{Index: d.Last + 1})
		}
	case v.Role == replica.Leader:
		// Otherwise, corrupt entries that the operator has trimmed would remain until the next
		// erasure pass.
		if index, err := v.ObsoleteIndex(); err == nil && index > 0 {
			ref.Send(&replica.ReleaseEntries{Index: index})
		}
	}
}
