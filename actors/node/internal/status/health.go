package status

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// reportWithin is how long another node may take to report.
const reportWithin = 2 * time.Second

// What may pass is looked at so many times, at this distance, before it is told: who is in sync
// changes with every moment of load, whom leaderships are handed to as well.
const (
	healthLooks = 5
	healthAgain = 250 * time.Millisecond
)

// Health tells how the cluster is, as this node sees it and the others report. It takes a second if
// something is wrong that may pass, and does not.
func (o *Observer) Health(ctx context.Context) health.Cluster {
	c := o.look().Assess()
	for looks := 1; looks < healthLooks && c.HasOnlyTransientProblems() && o.here.Wait(healthAgain, ctx.Done()) != 0; looks++ {
		c = o.look().Assess()
	}
	return c
}

// look returns a picture that is begun from now on. It costs a turn of every leader in the
// cluster that is not idle, so that all who look at once are given the same.
func (o *Observer) look() health.Snapshot {
	return o.pictures.get(o.here, func() health.Snapshot { return o.picture(o.here.Context) })
}

// MayStop tells what speaks against stopping a node now: nothing if it is safe.
func (o *Observer) MayStop(_ context.Context, id metadata.NodeID) []string {
	return o.look().StopBlockers(id)
}

// picture gathers what this node knows and what the others report in time.
func (o *Observer) picture(ctx context.Context) health.Snapshot {
	image := o.here.Image()
	p := health.Snapshot{
		Image: image, MetaLeader: o.here.MetaLeader(), Alive: o.here.Alive,
		Leader: func(s storage.RaftGroupID) health.Leader {
			l := o.Leaders.LeaderOf(s)
			return health.Leader{Known: l.Known, Node: l.Node, InSync: l.InSync}
		},
		Reports: o.reports(ctx, image),
	}
	// anew: a node that is silent has used all of the time for reports
	ctx, cancel := o.here.Timeout(ctx, reportWithin)
	defer cancel()
	p.BlockedGroups, p.CoordinatedProducers = o.heldUp(ctx, p), o.coordinated(ctx, p)
	return p
}

// reports asks all nodes that are up how they are.
func (o *Observer) reports(ctx context.Context, image *metadata.Image) map[metadata.NodeID]health.Report {
	ctx, cancel := o.here.Timeout(ctx, reportWithin)
	defer cancel()
	all := make(map[metadata.NodeID]health.Report)
	var mu sync.Mutex
	var each []func()
	for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
		if !o.here.Alive(id) {
			continue
		}
		each = append(each, func() {
			if r, ok := o.reportOf(ctx, id); ok {
				mu.Lock()
				defer mu.Unlock()
				all[id] = r
			}
		})
	}
	actors.RunConcurrently(o.here, each...)
	return all
}

func (o *Observer) reportOf(ctx context.Context, id metadata.NodeID) (r health.Report, ok bool) {
	if id == o.here.ID {
		short, cancel := o.here.Timeout(ctx, observeWithin)
		defer cancel()
		return o.report(short), true
	}
	r, err := reportQuestion.Call(ctx, o.here.Transport, id, rpc.Empty{})
	return r, err == nil
}

// reportQuestion asks a node how it is.
var reportQuestion = rpc.Method[rpc.Empty, health.Report]{Name: "report"}

func (o *Observer) reportAsked(metadata.NodeID, rpc.Empty) (health.Report, error) {
	ctx, cancel := o.here.Timeout(o.here.Context, observeWithin)
	defer cancel()
	return o.report(ctx), nil
}
