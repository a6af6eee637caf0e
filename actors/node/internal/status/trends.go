package status

import (
	"context"
	"strconv"

	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/lagtrend"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// trendsQuestion asks a node how far groups that it coordinates were behind.
var trendsQuestion = rpc.Method[[]lagtrend.Group, []lagtrend.Series]{Name: "trends"}

// follow remembers how far groups are behind, as often as somebody measures this node. Those of
// which not every partition was measured would seem to catch up.
func (o *Observer) follow(groups []GroupStats) {
	now := o.nodeCtx.Now()
	for i := range groups {
		g := &groups[i]
		if len(g.Lags) == 0 || len(g.Lags) < g.CommittedOffsets {
			continue
		}
		var behind int64
		partitions := make([]string, 0, len(g.Lags))
		for _, l := range g.Lags {
			behind += l.Records
			partitions = append(partitions, l.Topic+"-"+strconv.Itoa(int(l.Partition)))
		}
		o.trends.Add(lagtrend.Of(g.Group, partitions), now, behind)
	}
}

func (o *Observer) trendsAsked(_ metadata.NodeID, of []lagtrend.Group) ([]lagtrend.Series, error) {
	all := make([]lagtrend.Series, len(of))
	for i, g := range of {
		all[i] = o.trends.Read(g)
	}
	return all, nil
}

// Trends returns how far groups were behind by what their coordinator remembers, a series for
// each; none if it does not say.
func (o *Observer) Trends(ctx context.Context, coordinator metadata.NodeID, of []lagtrend.Group) []lagtrend.Series {
	var all []lagtrend.Series
	if coordinator == o.nodeCtx.ID {
		all, _ = o.trendsAsked(coordinator, of)
	} else if o.nodeCtx.Alive(coordinator) {
		ctx, cancel := o.nodeCtx.Timeout(ctx, observeTimeout)
		defer cancel()
		all, _ = trendsQuestion.Call(ctx, o.nodeCtx.Transport, coordinator, of) // an older build does not know
	}
	if len(all) != len(of) {
		return nil
	}
	return all
}
