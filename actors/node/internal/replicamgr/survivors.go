package replicamgr

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// Survivors returns the persisted state of the local replicas and lists the corrupt replicas. It
// fails while any replica is still unopened, because a recovery treats unreported replicas as lost.
func (mgr *Manager) Survivors() ([]recovery.Survivor, error) {
	table := mgr.replicas.snapshot()
	maxCreated := mgr.Disk.MaxCreatedReplica()
	states, err := loadStates(mgr.Disk) // read second, so it covers all running and created replicas
	if err != nil {
		return nil, err
	}
	image := mgr.nodeCtx.Image() // read last, so it is at least as new as the table
	if err := mgr.checkAllOpen(image, table, maxCreated, states); err != nil {
		return nil, err
	}

	var all []recovery.Survivor
	for _, s := range table.raftGroups {
		ref := table.byRaftGroup[s].ref
		state, ok := states[ref.Replica]
		if !ok || mgr.lost.has(ref.Replica) {
			continue
		}
		survivor, err := mgr.describeSurvivor(state, ref.View())
		if err != nil {
			return nil, fmt.Errorf("replica %d of Raft group %d: %w", ref.Replica, s, err)
		}
		all = append(all, survivor)
	}

	for _, l := range mgr.Lost() {
		all = append(all, recovery.Survivor{
			RaftGroup: l.RaftGroup, Replica: l.Replica, Node: mgr.nodeCtx.ID, OutOfService: true,
		})
	}

	// Such a replica cannot open without another, so it cannot lead a recovery.
	for _, j := range mgr.repairs.stalledJobs() {
		if table.byRaftGroup[j.raftGroup] == nil && !mgr.lost.has(j.replica) {
			all = append(all, recovery.Survivor{
				RaftGroup: j.raftGroup, Replica: j.replica, Node: mgr.nodeCtx.ID, OutOfService: true,
			})
		}
	}

	unopened, err := mgr.survivorsNewerThanImage(image, states)
	return append(all, unopened...), err
}

// survivorsNewerThanImage returns the stored replicas whose IDs were allocated after the image.
// After a restart, the image reflects only the last persisted commit index, and it cannot advance
// without a metadata leader.
func (mgr *Manager) survivorsNewerThanImage(
	i *metadata.Image, states map[storage.ReplicaID]storage.State,
) ([]recovery.Survivor, error) {
	var all []recovery.Survivor
	for _, r := range slices.Sorted(maps.Keys(states)) {
		if r < i.NextReplica || states[r].RaftGroup == metadata.MetaRaftGroup {
			continue
		}

		survivor, err := mgr.describeSurvivor(states[r], nil)
		switch {
		case errors.Is(err, errTransient):
			return nil, fmt.Errorf("replica %d of Raft group %d: %w", r, states[r].RaftGroup, err)
		case err != nil:
			mgr.nodeCtx.Log.Error("omitting corrupt replica from the recovery report",
				"partition", mgr.nodeCtx.RaftGroupName(states[r].RaftGroup),
				"raft_group", states[r].RaftGroup, "replica", r, "error", err)
		default:
			all = append(all, survivor)
		}
	}
	return all, nil
}

var errLoadingMetadata = errors.New("the node is still loading metadata after startup: retry later")

// checkAllOpen returns an error unless all local replicas are running. The image can list too few
// replicas: it starts at a checkpoint after a restart, and is empty after readmission until the
// metadata log arrives.
func (mgr *Manager) checkAllOpen(
	i *metadata.Image, table *replicaTable, maxCreated storage.ReplicaID, states map[storage.ReplicaID]storage.State,
) error {
	if meta := table.byRaftGroup[metadata.MetaRaftGroup]; meta == nil || i.Index < meta.minImageIndex {
		return errLoadingMetadata
	}

	stalled := make(map[storage.ReplicaID]bool)
	for _, j := range mgr.repairs.stalledJobs() {
		stalled[j.replica] = true
	}

	pending := 0
	for s, p := range i.ReplicasOnNode(mgr.nodeCtx.ID, mgr.nodeCtx.Identity().Incarnation) {
		r := p.Replica.ID
		h := table.byRaftGroup[s]
		running := h != nil && h.ref.Replica == r

		_, known := states[r]
		// A stale image may list a deleted replica.
		deleted := !known && (r <= maxCreated || mgr.Disk.IsRemoved(r))
		if !running && !deleted && !mgr.lost.has(r) && !stalled[r] {
			pending++
		}
	}

	if pending > 0 {
		return fmt.Errorf("%d replicas are not open yet: retry later", pending)
	}
	return nil
}

// describeSurvivor returns the recovery state of one replica. view is nil if it is not running. A
// replica found corrupt is taken out of service, so that it does not fail every later call.
func (mgr *Manager) describeSurvivor(state storage.State, view *replica.View) (recovery.Survivor, error) {
	disk := mgr.Store()
	checkpoint, err := disk.Checkpoint(state.Replica)
	if err != nil {
		return recovery.Survivor{}, err
	}

	conf, err := raft.MembersAtEnd(state, checkpoint, disk)
	if err != nil {
		return recovery.Survivor{}, err
	}

	commit, highWatermark, err := commitPosition(state, checkpoint, view)
	if err != nil {
		return recovery.Survivor{}, err
	}
	committedConf, err := raft.MembersAt(min(commit, state.Last.Index), state, checkpoint, disk)
	if err != nil {
		return recovery.Survivor{}, err
	}

	return recovery.Survivor{
		RaftGroup:               state.RaftGroup,
		Replica:                 state.Replica,
		Node:                    mgr.nodeCtx.ID,
		Term:                    state.Term,
		LastTerm:                state.Last.Term,
		Last:                    state.Last.Index,
		Commit:                  commit,
		HighWatermark:           highWatermark,
		Voters:                  ReplicaIDs(conf.GetVoters()),
		Learners:                ReplicaIDs(conf.GetLearners()),
		OutgoingVoters:          ReplicaIDs(conf.GetVotersOutgoing()),
		CommittedVoters:         ReplicaIDs(committedConf.GetVoters()),
		CommittedOutgoingVoters: ReplicaIDs(committedConf.GetVotersOutgoing()),
	}, nil
}

// commitPosition returns a replica's known commit index and high watermark. For a replica that is
// not running, the high watermark is a lower bound from its checkpoint.
func commitPosition(
	state storage.State, c *storage.Checkpoint, view *replica.View,
) (index uint64, highWatermark int64, err error) {
	if view != nil {
		return max(state.Commit, view.Applied()), view.HighWatermark, nil
	}

	p := partition.New(partition.Limits{})
	if err := p.Restore(c.Machine); err != nil {
		return 0, 0, err
	}
	return max(state.Commit, c.Index), p.HighWatermark(), nil
}

// SurvivorsRPC returns the persisted state of the receiver's replicas.
var SurvivorsRPC = rpc.Method[rpc.Empty, []recovery.Survivor]{Name: "surviving-replicas"}

func (mgr *Manager) handleSurvivors(metadata.NodeID, rpc.Empty) ([]recovery.Survivor, error) {
	return mgr.Survivors()
}

// MetaLostRPC reports whether the receiver is a member whose metadata replica is unusable or blank.
// Such a node opens no replica until a metadata leader exists.
var MetaLostRPC = rpc.Method[rpc.Empty, bool]{Name: "meta-lost"}

func (mgr *Manager) handleMetaLost(metadata.NodeID, rpc.Empty) (bool, error) {
	states, err := mgr.Disk.Replicas()
	if err != nil {
		return false, err
	}

	isUsableMeta := func(s storage.State) bool { return s.RaftGroup == metadata.MetaRaftGroup && s.Last.Index > 0 }
	return mgr.nodeCtx.Identity().BootstrapMembers != nil && !slices.ContainsFunc(states, isUsableMeta), nil
}
