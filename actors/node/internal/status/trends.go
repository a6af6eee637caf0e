package status

import (
	"context"
	"strconv"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/monitoring/lagtrend"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// trendsRPC returns the lag history of groups coordinated by the receiver.
var trendsRPC = rpc.Method[[]lagtrend.Group, []lagtrend.Series]{Name: "trends"}

// recordLag adds the offset lag of a completely measured group's committed partitions to its
// history, and returns it.
func (o *Observer) recordLag(g *GroupStats) (total int64) {
	partitions := make([]string, 0, len(g.Lags))
	for _, l := range g.Lags {
		if !l.Uncommitted {
			total += l.Records
			partitions = append(partitions, l.Topic+"-"+strconv.Itoa(int(l.Partition)))
		}
	}
	o.trends.Add(lagtrend.NewGroup(g.Group, partitions), o.nodeCtx.Now(), total)
	return total
}

func (o *Observer) handleTrends(_ metadata.NodeID, groups []lagtrend.Group) ([]lagtrend.Series, error) {
	all := make([]lagtrend.Series, len(groups))
	for i, g := range groups {
		all[i] = o.trends.Read(g)
	}
	return all, nil
}

// Trends returns one lag series per group from their coordinator, or nil if it does not respond.
func (o *Observer) Trends(ctx context.Context, coordinator metadata.NodeID, groups []lagtrend.Group) []lagtrend.Series {
	var all []lagtrend.Series
	if coordinator == o.nodeCtx.ID {
		all, _ = o.handleTrends(coordinator, groups)
	} else if o.nodeCtx.Alive(coordinator) {
		ctx, cancel := o.nodeCtx.Timeout(ctx, observeTimeout)
		defer cancel()
		all, _ = trendsRPC.Call(ctx, o.nodeCtx.Transport, coordinator, groups)
	}

	if len(all) != len(groups) {
		return nil
	}
	return all
}
