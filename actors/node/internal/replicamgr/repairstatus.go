package replicamgr

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	// salvageRemedy is the advice for corrupt data that has no other copy.
	salvageRemedy = "restore the files, or stop the node and recover the intact records with `troupe salvage`"

	// replicatedRemedy is the advice if no other member has the data either. Salvage would discard
	// the replica and leave it to them.
	replicatedRemedy = "no other replica has an intact copy; restore the files, or follow the runbook corrupt-log"

	// uploadedRemedy is the advice if the records are also in the object store.
	uploadedRemedy = "the object store has a copy, which is read once the local one is deleted; lower the " +
		"topic's local.retention.ms until then"
)

// maxReportedRanges limits the offset ranges in the status of one replica.
const maxReportedRanges = 8

// RepairedEntries returns the number of entries that were repaired since the node started.
func (mgr *Manager) RepairedEntries() int64 { return mgr.repairedEntries.Load() }

// PendingRepairs describes the replicas that await a repair, sorted by replica ID.
func (mgr *Manager) PendingRepairs() (all []clusterhealth.PendingRepair) {
	mgr.repairs.eachJob(func(j *repairJob) {
		if len(j.faults) > 0 || len(j.unverified) > 0 {
			all = append(all, clusterhealth.PendingRepair{
				RaftGroup: j.raftGroup, Replica: j.replica, RuledOut: j.ruledOutLocked(),
			})
		}
	})
	return all
}

// ruledOutLocked returns the members that have no copy of any damaged entry of j. The caller must
// hold repairTable.mu.
func (j *repairJob) ruledOutLocked() []storage.ReplicaID {
	// No member was asked for the unverified entries. While the faults are at their limit, none
	// will be, so these entries could block all restarts permanently.
	if len(j.faults) == 0 || j.canVerifyLocked() {
		return nil
	}

	ruledOut := slices.Clone(j.faults[0].ruledOut)
	for _, f := range j.faults[1:] {
		ruledOut = slices.DeleteFunc(ruledOut, func(r storage.ReplicaID) bool { return !slices.Contains(f.ruledOut, r) })
	}
	return ruledOut
}

// CorruptLogs describes the replicas with corrupt data whose reads fail, and those that were
// damaged before the node started and have no diagnosis yet.
func (mgr *Manager) CorruptLogs() []clusterhealth.Condition {
	// In this order, a diagnosis between the two calls cannot hide a replica.
	all := slices.Concat(mgr.undiagnosedLogs(), mgr.diagnosedLogs())

	// A job outlives its deleted replica until its next round.
	return slices.DeleteFunc(all, func(c clusterhealth.Condition) bool { return mgr.Disk.IsRemoved(c.Replica) })
}

func (mgr *Manager) undiagnosedLogs() (all []clusterhealth.Condition) {
	mgr.repairs.eachJob(func(j *repairJob) {
		if j.restored && !j.isStalledLocked() {
			all = append(all, clusterhealth.Condition{
				RaftGroup: j.raftGroup, Replica: j.replica, Kind: clusterhealth.RepairWaiting,
				Detail: "it was damaged before the node restarted; wait while the node verifies and repairs it",
			})
		}
	})
	return all
}

func (mgr *Manager) diagnosedLogs() (all []clusterhealth.Condition) {
	for _, s := range slices.Concat(mgr.repairs.summarize(noCopy), mgr.repairs.summarize(waiting)) {
		detail := s.oldest.cause.Error()
		if len(s.offsets) > maxReportedRanges {
			s.offsets = append(s.offsets[:maxReportedRanges], "more")
		}
		if len(s.offsets) > 0 {
			detail = fmt.Sprintf("cannot read offsets %s: %s", strings.Join(s.offsets, ", "), detail)
		}

		kind := clusterhealth.LogCorrupt
		switch {
		case s.oldest.state == waiting:
			kind = clusterhealth.RepairWaiting
			detail = strings.Join(s.oldest.obstacles, "; ") + "; " + detail
		case mgr.isOnlyMember(s.job.raftGroup):
			detail += "; " + salvageRemedy
		default:
			detail += "; " + replicatedRemedy
		}

		var phase clusterhealth.Phase
		if mgr.runningReplica(s.job.raftGroup, s.job.replica) == nil {
			phase = clusterhealth.CannotStart
		}

		all = append(all, clusterhealth.Condition{
			RaftGroup: s.job.raftGroup,
			Replica:   s.job.replica,
			Kind:      kind,
			Phase:     phase,
			MS:        mgr.nodeCtx.Now().Sub(s.oldest.since).Milliseconds(),
			Detail:    detail,
		})
	}
	return all
}

// describeOffsets returns the offsets that d makes unreadable, or "" if they are unknown or d
// contains no live records. d may be nil.
func (mgr *Manager) describeOffsets(j *repairJob, d *storage.Damage) string {
	if d == nil || j.raftGroup == metadata.MetaRaftGroup {
		return ""
	}

	ref := mgr.runningReplica(j.raftGroup, j.replica)
	if ref == nil {
		// A replica replays only the entries after its checkpoint. It may be about to open.
		checkpoint, err := mgr.Disk.Checkpoint(j.replica)
		if err != nil || d.Last <= checkpoint.Index {
			return ""
		}
		_, highWatermark, err := commitPosition(storage.State{}, checkpoint, nil)
		if err != nil {
			return ""
		}
		return fmt.Sprintf("from %d or later, which this replica needs in order to start", highWatermark)
	}

	from, to, err := ref.View().OffsetsOfEntries(d.First, d.Last)
	if err != nil || from >= to {
		return ""
	}
	return fmt.Sprintf("%d to %d", from, to-1)
}

// isUploaded reports whether the object store has any record of d. ref and d may be nil.
func isUploaded(ref *replica.Ref, d *storage.Damage) bool {
	if ref == nil || d == nil || ref.RaftGroup == metadata.MetaRaftGroup {
		return false
	}
	v := ref.View()
	from, to, err := v.OffsetsOfEntries(d.First, d.Last)
	return err == nil && from < to && from < v.Remote().End()
}

// CheckpointAll checkpoints the replicas before a shutdown. That also persists their commit index,
// so they can restart, and be repaired, even if their latest entries become corrupt. It returns
// when the checkpoints are durable, ctx is done or the node fails. It does nothing if disk space is
// low.
func (mgr *Manager) CheckpointAll(ctx context.Context) {
	if !mgr.Space.HasSpace() {
		return
	}

	var pending []chan struct{}
	mgr.replicas.Each(func(ref *replica.Ref) {
		done := make(chan struct{})
		pending = append(pending, done)
		ref.Send(&replica.Checkpoint{Done: func() { close(done) }})
	})

	for _, done := range pending {
		mgr.nodeCtx.Wait(actors.Forever, done, ctx.Done(), mgr.nodeCtx.Failed)
	}
}
