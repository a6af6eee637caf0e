package status

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// maxBlockedGroups is the maximum number of entries in a blockedGroupsRPC response.
const maxBlockedGroups = 1000

// blockedGroupsRPC returns the consumer groups coordinated by the receiver that are blocked by open
// transactions in the given partitions.
var blockedGroupsRPC = rpc.Method[[]storage.RaftGroupID, []clusterhealth.BlockedGroup]{Name: "blocked-groups"}

// collectBlockedGroups queries the reporting nodes for groups blocked by the reported transactions.
// It sends no RPC if no such transaction exists.
func (o *Observer) collectBlockedGroups(
	ctx context.Context, p clusterhealth.Snapshot,
) (all []clusterhealth.BlockedGroup) {
	var raftGroups []storage.RaftGroupID
	for _, r := range p.Reports {
		for _, h := range r.Blockers {
			raftGroups = append(raftGroups, h.RaftGroups...)
		}
		for _, l := range r.OverdueTxns {
			raftGroups = append(raftGroups, l.RaftGroup)
		}
	}
	if len(raftGroups) == 0 {
		return nil
	}
	slices.Sort(raftGroups)
	raftGroups = slices.Compact(raftGroups)

	var mu sync.Mutex
	var calls []func()
	for _, id := range slices.Sorted(maps.Keys(p.Reports)) {
		calls = append(calls, func() {
			found := o.fetchBlockedGroups(ctx, id, raftGroups)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, found...)
		})
	}
	actors.RunConcurrently(o.nodeCtx, calls...)
	return all
}

func (o *Observer) fetchBlockedGroups(
	ctx context.Context, id metadata.NodeID, raftGroups []storage.RaftGroupID,
) []clusterhealth.BlockedGroup {
	if id == o.nodeCtx.ID {
		found, _ := o.handleBlockedGroups(id, raftGroups)
		return found
	}
	found, _ := blockedGroupsRPC.Call(ctx, o.nodeCtx.Transport, id, raftGroups)
	return found
}

func (o *Observer) handleBlockedGroups(
	_ metadata.NodeID, raftGroups []storage.RaftGroupID,
) ([]clusterhealth.BlockedGroup, error) {
	ctx, cancel := o.nodeCtx.Timeout(o.nodeCtx.Context, observeTimeout)
	defer cancel()

	image := o.nodeCtx.Image()
	raftGroup := func(committed offsets.PartitionOffset) storage.RaftGroupID {
		p := image.Partition(committed.Topic, committed.Partition)
		if p != nil && slices.Contains(raftGroups, p.RaftGroup) {
			return p.RaftGroup
		}
		return 0
	}

	surveyed := o.listGroups(ctx)
	for i := range surveyed {
		surveyed[i].Offsets = slices.DeleteFunc(surveyed[i].Offsets, func(committed offsets.PartitionOffset) bool {
			return committed.Offset < 0 || raftGroup(committed) == 0
		})
	}

	ends := o.collectLogEnds(ctx, surveyed, false)
	var all []clusterhealth.BlockedGroup
	for _, g := range surveyed {
		for _, committed := range g.Offsets {
			id := raftGroup(committed)
			end := ends[logPosition{RaftGroup: id, Offset: committed.Offset}]
			if end.isBlockedByTxn(committed.Offset) && len(all) < maxBlockedGroups {
				all = append(all, clusterhealth.BlockedGroup{RaftGroup: id, Group: g.Group})
			}
		}
	}
	return all, nil
}

// isBlockedByTxn reports whether a transaction is open and the committed offset has not passed its
// start. A read_uncommitted consumer passes it unless it is slow.
func (e logEnd) isBlockedByTxn(committed int64) bool {
	return e.Known && committed <= e.Stable && e.Stable < e.End
}
