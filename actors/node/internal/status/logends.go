package status

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	// maxPositionsPerRPC bounds the size of one logEndsRPC. Clients control the number of
	// positions, and the RPC shares a connection with heartbeats.
	maxPositionsPerRPC = 4096
	// boundsOnlyOffset is beyond every log, so querying it returns the log bounds without a disk
	// read.
	boundsOnlyOffset = math.MaxInt64
)

// logEndResults collects the leaders' responses concurrently.
type logEndResults struct {
	mu   sync.Mutex
	ends map[logPosition]logEnd
}

func (r *logEndResults) put(p logPosition, e logEnd) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ends[p] = e
}

// collectLogEnds queries the leaders of all partitions that the groups consume.
// Leaders that do not respond before ctx is done are omitted.
func (c *LeaderClient) collectLogEnds(
	ctx context.Context, groups []offsets.GroupStats, withTimeLag bool,
) map[logPosition]logEnd {
	all := logEndResults{ends: make(map[logPosition]logEnd)}
	c.queryNodes(c.positionsByLeader(groups), func(node metadata.NodeID, positions []logPosition) {
		c.queryLogEnds(ctx, node, positions, withTimeLag, &all)
	})
	return all.ends
}

// HighWatermarks implements handler.LeaderClient.
func (c *LeaderClient) HighWatermarks(
	ctx context.Context, raftGroups []storage.RaftGroupID,
) map[storage.RaftGroupID]int64 {
	ends := make(map[storage.RaftGroupID]int64)
	for p, e := range c.logBounds(ctx, raftGroups) {
		if e.Known { // false if the node lost leadership
			ends[p.RaftGroup] = e.End
		}
	}
	return ends
}

// logBounds queries the leaders of the Raft groups at boundsOnlyOffset.
func (c *LeaderClient) logBounds(ctx context.Context, raftGroups []storage.RaftGroupID) map[logPosition]logEnd {
	requests := make(map[metadata.NodeID][]logPosition)
	seen := make(map[storage.RaftGroupID]bool)
	for _, s := range raftGroups {
		if l := c.leaders.LeaderOf(s); l.Known && !seen[s] {
			seen[s] = true
			requests[l.Node] = append(requests[l.Node], logPosition{RaftGroup: s, Offset: boundsOnlyOffset})
		}
	}

	all := logEndResults{ends: make(map[logPosition]logEnd)}
	c.queryNodes(requests, func(node metadata.NodeID, positions []logPosition) {
		c.queryInBatches(ctx, node, positions, all.put)
	})
	return all.ends
}

// queryNodes calls query concurrently for each node and waits for all calls.
func (c *LeaderClient) queryNodes(
	requests map[metadata.NodeID][]logPosition, query func(metadata.NodeID, []logPosition),
) {
	var calls []func()
	for _, node := range slices.Sorted(maps.Keys(requests)) {
		calls = append(calls, func() { query(node, requests[node]) })
	}
	actors.RunConcurrently(c.nodeCtx, calls...)
}

// positionsByLeader returns the groups' committed positions by leader node. It interleaves the
// groups, so that a large group cannot starve the rest.
func (c *LeaderClient) positionsByLeader(groups []offsets.GroupStats) map[metadata.NodeID][]logPosition {
	image := c.nodeCtx.Image()
	seen := make(map[logPosition]bool)
	requests := make(map[metadata.NodeID][]logPosition)
	remaining := slices.Clone(groups)

	for i := 0; len(remaining) > 0; i++ {
		remaining = slices.DeleteFunc(remaining, func(g offsets.GroupStats) bool { return len(g.Offsets) <= i })
		for _, g := range remaining {
			p := image.Partition(g.Offsets[i].Topic, g.Offsets[i].Partition)
			if p == nil {
				continue
			}

			pos := logPosition{RaftGroup: p.RaftGroup, Offset: g.Offsets[i].Offset}
			if l := c.leaders.LeaderOf(p.RaftGroup); l.Known && !seen[pos] {
				seen[pos] = true
				requests[l.Node] = append(requests[l.Node], pos)
			}
		}
	}
	return requests
}

// queryLogEnds first requests a node's log bounds, and then the first pending record of each
// position whose lag depends on it.
func (c *LeaderClient) queryLogEnds(
	ctx context.Context, node metadata.NodeID, positions []logPosition, withTimeLag bool, all *logEndResults,
) {
	// One bounds query per partition serves all its positions, and needs no disk read.
	logs := make(map[storage.RaftGroupID]logEnd)
	var raftGroups []logPosition
	for _, p := range positions {
		if _, known := logs[p.RaftGroup]; !known {
			logs[p.RaftGroup] = logEnd{}
			raftGroups = append(raftGroups, logPosition{RaftGroup: p.RaftGroup, Offset: boundsOnlyOffset})
		}
	}
	c.queryInBatches(ctx, node, raftGroups, func(p logPosition, e logEnd) { logs[p.RaftGroup] = e })

	var lagging []logPosition
	for _, p := range positions {
		e := logs[p.RaftGroup]
		all.put(p, e)
		if e.lagAt(p.Offset).NeedsSearch(withTimeLag) {
			lagging = append(lagging, p)
		}
	}
	c.queryInBatches(ctx, node, lagging, func(p logPosition, e logEnd) {
		if e.Known { // false if the node lost leadership
			all.put(p, e)
		}
	})
}

// queryInBatches queries a node in batches of maxPositionsPerRPC and stops at the first failure.
func (c *LeaderClient) queryInBatches(
	ctx context.Context, node metadata.NodeID, positions []logPosition, onResult func(logPosition, logEnd),
) {
	for batch := range slices.Chunk(positions, maxPositionsPerRPC) {
		ends := c.fetchLogEnds(ctx, node, batch)
		if ends == nil {
			return
		}
		for i, e := range ends {
			onResult(batch[i], e)
		}
	}
}

// fetchLogEnds queries the local or a remote node. It returns nil on failure.
func (c *LeaderClient) fetchLogEnds(ctx context.Context, node metadata.NodeID, positions []logPosition) []logEnd {
	if ctx.Err() != nil {
		return nil
	}

	if node == c.nodeCtx.ID {
		return c.localLogEnds(c.leaderView, positions)
	}

	all, err := logEndsRPC.Call(ctx, c.nodeCtx.Transport, node, positions)
	if err != nil || len(all) != len(positions) {
		return nil
	}
	return all
}
