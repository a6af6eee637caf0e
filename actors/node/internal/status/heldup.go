package status

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// heldUpMost is how many groups a node names.
const heldUpMost = 1000

// heldUpQuestion asks a node which groups that it coordinates are held up by transactions in
// shards.
var heldUpQuestion = rpc.Method[[]storage.RaftGroupID, []health.BlockedGroup]{Name: "heldup"}

// heldUp asks the nodes that reported which groups wait for transactions that they hold to be long.
// Mostly there are none, and nobody is asked.
func (o *Observer) heldUp(ctx context.Context, p health.Snapshot) (all []health.BlockedGroup) {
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
	var each []func()
	for _, id := range slices.Sorted(maps.Keys(p.Reports)) {
		each = append(each, func() {
			found := o.heldUpAt(ctx, id, raftGroups)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, found...)
		})
	}
	actors.RunConcurrently(o.here, each...)
	return all
}

func (o *Observer) heldUpAt(ctx context.Context, id metadata.NodeID, raftGroups []storage.RaftGroupID) []health.BlockedGroup {
	if id == o.here.ID {
		found, _ := o.heldUpAsked(id, raftGroups)
		return found
	}
	found, _ := heldUpQuestion.Call(ctx, o.here.Transport, id, raftGroups) // an older build does not know
	return found
}

func (o *Observer) heldUpAsked(_ metadata.NodeID, raftGroups []storage.RaftGroupID) (all []health.BlockedGroup, _ error) {
	ctx, cancel := o.here.Timeout(o.here.Context, observeWithin)
	defer cancel()
	image := o.here.Image()
	raftGroup := func(at offsets.SurveyedOffset) storage.RaftGroupID {
		if p := image.Partition(at.Topic, at.Partition); p != nil && slices.Contains(raftGroups, p.RaftGroup) {
			return p.RaftGroup
		}
		return 0
	}
	surveyed := o.survey(ctx)
	for i := range surveyed {
		surveyed[i].Offsets = slices.DeleteFunc(surveyed[i].Offsets, func(at offsets.SurveyedOffset) bool { return raftGroup(at) == 0 })
	}
	ends := o.gatherEnds(ctx, surveyed)
	for _, g := range surveyed {
		for _, at := range g.Offsets {
			s := raftGroup(at)
			if e := ends[place{s, at.Offset}]; e.holds(at.Offset) && len(all) < heldUpMost {
				all = append(all, health.BlockedGroup{RaftGroup: s, Group: g.Group})
			}
		}
	}
	return all, nil
}

// holds reports whether a group that has committed an offset reads no further than to an open
// transaction. One that reads what is not committed is further, unless it is slow.
func (e end) holds(committed int64) bool {
	return e.Known && committed <= e.Stable && e.Stable < e.End
}
