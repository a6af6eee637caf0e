package replicamgr

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// tieredPartition returns the partition of a Raft group, or nil if its topic is not tiered.
func (mgr *Manager) tieredPartition(raftGroup storage.RaftGroupID) *metadata.Partition {
	image := mgr.nodeCtx.Image()
	if t := image.Topics[image.RaftGroups[raftGroup].Topic]; t == nil || !t.Settings().Tier.Enabled {
		return nil
	}
	return image.RaftGroup(raftGroup)
}

// hasSpaceForRecords reports whether the local leader of a Raft group may accept records.
func (mgr *Manager) hasSpaceForRecords(raftGroup storage.RaftGroupID) bool {
	if !mgr.Space.HasSpace() {
		return false
	}

	p := mgr.tieredPartition(raftGroup)
	if p == nil {
		return true
	}
	ref := mgr.replicas.Get(raftGroup)
	return ref == nil || !mgr.quorumNeedsLowDisk(p, ref.View().CaughtUp)
}

// quorumNeedsLowDisk reports whether commits depend on a voter with a low disk. More records would
// fill that disk, and the partition could then never commit the uploads that free it (ADR 26).
func (mgr *Manager) quorumNeedsLowDisk(p *metadata.Partition, caughtUp []storage.ReplicaID) bool {
	voters := p.CurrentVoters()
	anyLow := false
	healthy := 0
	for _, m := range voters {
		if mgr.Space.IsLow(m.Node) {
			anyLow = true
		} else if slices.Contains(caughtUp, m.ID) {
			healthy++
		}
	}
	return anyLow && 2*healthy <= len(voters)
}

// obsoleteRPC returns the leader's decision whether the caller may discard its replica.
var obsoleteRPC = rpc.Method[localRange, bool]{Name: "replica-obsolete"}

// localRange describes the committed records on a follower's disk: the offsets [Start, End).
type localRange struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Replica   storage.ReplicaID   `json:"Replica"`
	Start     int64               `json:"Start"`
	End       int64               `json:"End"`
}

// replaceObsolete frees a full disk by replacing the replicas whose records have moved to the
// bucket (ADR 26). A full node receives no entries, so it cannot apply local retention.
func (mgr *Manager) replaceObsolete() {
	if mgr.Space.LocalLevel() != diskspace.Full || !mgr.upToDate.Load() {
		return
	}

	for _, ref := range mgr.replicas.All() {
		if err := mgr.replaceIfObsolete(ref.View()); err != nil {
			mgr.nodeCtx.Log.Warn("failed to release a tiered replica from the full disk; will retry",
				"partition", mgr.nodeCtx.RaftGroupName(ref.RaftGroup), "error", err)
			return
		}
	}
}

func (mgr *Manager) replaceIfObsolete(v *replica.View) error {
	p := mgr.tieredPartition(v.RaftGroup)
	if p == nil {
		return nil
	}

	local := localRange{RaftGroup: v.RaftGroup, Replica: v.Replica, Start: v.LocalStart(), End: v.HighWatermark}
	leader := replica.MembersOf(p).NodeOf(v.Leader)
	if local.Start == local.End || leader == mgr.nodeCtx.ID || !mgr.nodeCtx.Transport.Up(leader) {
		return nil
	}

	ctx, cancel := mgr.nodeCtx.Timeout(mgr.nodeCtx.Context, nodectx.CommandTimeout)
	defer cancel()
	obsolete, err := obsoleteRPC.Call(ctx, mgr.nodeCtx.Transport, leader, local)
	if err != nil || !obsolete {
		return err
	}

	mgr.nodeCtx.Log.Warn("replacing a replica to free the full disk; its records are in the object store",
		"topic", p.Topic, "partition", p.Index, "replica", v.Replica)
	return metadata.CommandError(mgr.Metadata.Submit(ctx, metadata.Command{
		ReplaceReplica: &metadata.ReplaceReplica{RaftGroup: v.RaftGroup, Replica: v.Replica},
	}))
}

func (mgr *Manager) handleObsolete(_ metadata.NodeID, r localRange) (bool, error) {
	ref := mgr.replicas.Get(r.RaftGroup)
	p := mgr.nodeCtx.Image().RaftGroup(r.RaftGroup)
	if ref == nil || p == nil {
		return false, nil
	}
	v := ref.View()
	return r.isObsolete(v) && mgr.hasQuorumWithout(r.Replica, v, p), nil
}

// isObsolete reports whether all records in r are uploaded and the leader retains at most three
// quarters as many locally. Otherwise, the new copy could fill the disk again.
func (r localRange) isObsolete(leader *replica.View) bool {
	if r.End > leader.Remote().End() {
		return false
	}

	leaderRecords := leader.HighWatermark - leader.LocalStart()
	followerRecords := r.End - r.Start
	return 4*leaderRecords <= 3*followerRecords
}

// hasQuorumWithout reports whether a follower is not caught up and the other voters can commit its
// replacement. Full nodes do not count, because they may request their own replacement.
func (mgr *Manager) hasQuorumWithout(follower storage.ReplicaID, leader *replica.View, p *metadata.Partition) bool {
	if slices.Contains(leader.CaughtUp, follower) || len(leader.Conf.GetVotersOutgoing()) > 0 {
		return false
	}

	voters := leader.Conf.GetVoters()
	healthy := 0
	for _, m := range p.Replicas { // excludes leaving replicas
		isCaughtUpVoter := slices.Contains(voters, uint64(m.ID)) && slices.Contains(leader.CaughtUp, m.ID)
		if isCaughtUpVoter && !mgr.Space.IsPeerFull(m.Node) {
			healthy++
		}
	}
	return 2*healthy > len(voters)
}
