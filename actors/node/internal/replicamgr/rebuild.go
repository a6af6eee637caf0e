package replicamgr

import (
	"errors"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// A replica that cannot open is rebuilt if another member has deleted the corrupt entries. A
// rebuild discards the replica, which may hold the only intact copy of other entries (invariant
// 24), so that member first verifies its entire log.
//
// A running replica is never rebuilt (invariant 28). The check that the group can spare it is
// not replicated, so two voters could pass it concurrently and leave no quorum. A replica that
// cannot open has no vote to lose.

const (
	// maxRebuildChecks limits the concurrent checks, each of which makes a peer read a log.
	maxRebuildChecks = 4
	// logCheckBytes is the data that one logCheckRPC verifies.
	logCheckBytes = 16 << 20
)

// rebuildIfDeleted quarantines the task's replica if a node in deletedOn can rebuild it, and
// reports whether it did. It checks each node once per round.
func (t *repairTask) rebuildIfDeleted(cause error) bool {
	mgr, nodes := t.mgr, t.deletedOn
	t.deletedOn = nil
	if len(nodes) == 0 || mgr.nodeCtx.Wait(actors.Forever, mgr.rebuildSlots, mgr.nodeCtx.Stopping) != 0 {
		return false
	}
	defer func() { mgr.rebuildSlots <- struct{}{} }()

	if !slices.ContainsFunc(nodes, func(n metadata.NodeID) bool { return mgr.canRebuildFrom(t.job, n) }) {
		return false
	}
	mgr.quarantineUnopened(t.job.raftGroup, t.job.replica, fmt.Errorf("%w: %v", storage.ErrCorrupt, cause))
	return true
}

// quarantineUnopened takes a replica that is not running out of service.
func (mgr *Manager) quarantineUnopened(s storage.RaftGroupID, r storage.ReplicaID, cause error) {
	if s != metadata.MetaRaftGroup || mgr.nodeCtx.MetaReplica() != nil {
		replicaHost{mgr: mgr}.Quarantine(s, r, cause)
		return
	}

	// The node is still starting, so OpenMeta can request a new replica without a restart.
	mgr.logQuarantine(s, r, cause)
	mgr.write([]storage.Append{{State: storage.State{RaftGroup: s, Replica: r}, Quarantine: true}})
}

// canRebuildFrom reports whether a node has an intact log that includes the job's committed
// entries, and the Raft group can replace the job's replica.
func (mgr *Manager) canRebuildFrom(j *repairJob, node metadata.NodeID) bool {
	request := logCheckRequest{RaftGroup: j.raftGroup, Last: mgr.committedOnDisk(j.raftGroup, j.replica)}
	for !mgr.nodeCtx.Stopped() {
		ctx, cancel := mgr.nodeCtx.Timeout(mgr.nodeCtx.Context, nodectx.CommandTimeout)
		response, err := logCheckRPC.Call(ctx, mgr.nodeCtx.Transport, node, request)
		cancel()

		if err != nil || !mgr.canReplace(j, response.HasLeader) {
			return false
		}
		if response.Next > request.Last {
			return mgr.runningReplica(j.raftGroup, j.replica) == nil
		}
		request.Next = response.Next
	}
	return false
}

// canReplace reports whether the job's Raft group can replace its replica now.
func (mgr *Manager) canReplace(j *repairJob, hasLeader bool) bool {
	if j.raftGroup == metadata.MetaRaftGroup {
		// Without the metadata, this node knows no leader. Two voters cannot elect one without it.
		return hasLeader || len(mgr.otherMembers(j.raftGroup)) == 1
	}
	return mgr.checkReplaceable(Loss{RaftGroup: j.raftGroup, Replica: j.replica}) == nil
}

// logCheckRPC verifies the next part of the receiver's log. It fails if that log has any known
// fault, or has not committed the last requested entry.
var logCheckRPC = rpc.Method[logCheckRequest, logCheckResponse]{Name: "check-log"}

// logCheckRequest selects the retained entries from Next to Last.
type logCheckRequest struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Next      uint64              `json:"Next"`
	Last      uint64              `json:"Last"`
}

type logCheckResponse struct {
	Next      uint64 `json:"Next"` // first entry that is not verified
	HasLeader bool   `json:"HasLeader"`
}

func (mgr *Manager) handleLogCheck(_ metadata.NodeID, p logCheckRequest) (logCheckResponse, error) {
	ref := mgr.replicas.Get(p.RaftGroup)
	if ref == nil || mgr.isOutOfService(ref.Replica) || ref.CommittedOnDisk() < p.Last {
		return logCheckResponse{}, errors.New("this node has no replica in service with the requested entries")
	}
	if faults := mgr.repairs.faultsOf(ref.Replica); len(faults) > 0 {
		return logCheckResponse{}, faults[0].cause
	}

	state, err := State(mgr.Disk, ref.Replica)
	if err != nil {
		return logCheckResponse{}, err
	}

	next := max(p.Next, state.Start.Index+1)
	for bytes := 0; next <= p.Last && bytes < logCheckBytes; {
		entries, err := storage.ReadEntries(mgr.Store(), ref.Replica, next, p.Last+1, storage.MaxPackBytes,
			storage.ReadOptions{Class: iosched.Scrub})
		if errors.Is(err, storage.ErrOutOfRange) {
			break // The next request continues at the new log start.
		}
		if err != nil {
			return logCheckResponse{}, err
		}

		next += uint64(len(entries))
		for _, e := range entries {
			bytes += len(e.Data)
		}
	}
	return logCheckResponse{Next: next, HasLeader: ref.View().Leader != 0}, nil
}
