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
var heldUpQuestion = rpc.Question[[]storage.ShardID, []health.HeldUp]{Name: "heldup"}

// heldUp asks the nodes that reported which groups wait for transactions that they hold to be long.
// Mostly there are none, and nobody is asked.
func (o *Observer) heldUp(ctx context.Context, p health.Picture) (all []health.HeldUp) {
	var shards []storage.ShardID
	for _, r := range p.Reports {
		for _, h := range r.Held {
			shards = append(shards, h.Shards...)
		}
		for _, l := range r.Late {
			shards = append(shards, l.Shard)
		}
	}
	if len(shards) == 0 {
		return nil
	}
	slices.Sort(shards)
	shards = slices.Compact(shards)
	var mu sync.Mutex
	var each []func()
	for _, id := range slices.Sorted(maps.Keys(p.Reports)) {
		each = append(each, func() {
			found := o.heldUpAt(ctx, id, shards)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, found...)
		})
	}
	actors.Together(o.here, each...)
	return all
}

func (o *Observer) heldUpAt(ctx context.Context, id metadata.NodeID, shards []storage.ShardID) []health.HeldUp {
	if id == o.here.ID {
		found, _ := o.heldUpAsked(id, shards)
		return found
	}
	found, _ := heldUpQuestion.Ask(ctx, o.here.Links, id, shards) // an older build does not know
	return found
}

func (o *Observer) heldUpAsked(_ metadata.NodeID, shards []storage.ShardID) (all []health.HeldUp, _ error) {
	ctx, cancel := o.here.Timeout(o.here.Context, observeWithin)
	defer cancel()
	image := o.here.Image()
	shard := func(at offsets.SurveyedOffset) storage.ShardID {
		if p := image.Partition(at.Topic, at.Partition); p != nil && slices.Contains(shards, p.Shard) {
			return p.Shard
		}
		return 0
	}
	surveyed := o.survey(ctx)
	for i := range surveyed {
		surveyed[i].Offsets = slices.DeleteFunc(surveyed[i].Offsets, func(at offsets.SurveyedOffset) bool { return shard(at) == 0 })
	}
	ends := o.gatherEnds(ctx, surveyed)
	for _, g := range surveyed {
		for _, at := range g.Offsets {
			s := shard(at)
			if e := ends[place{s, at.Offset}]; e.holds(at.Offset) && len(all) < heldUpMost {
				all = append(all, health.HeldUp{Shard: s, Group: g.Group})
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
