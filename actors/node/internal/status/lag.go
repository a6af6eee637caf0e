package status

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// GroupStats describes a consumer group coordinated by this node.
type GroupStats struct {
	Group            string         `json:"Group"`
	Kind             string         `json:"Kind"` // Kafka's group type; State also uses Kafka's names
	State            string         `json:"State"`
	Members          int            `json:"Members"`
	Epoch            int32          `json:"Epoch"`            // increases with every assignment change
	Age              time.Duration  `json:"Age"`              // age of the assignment; 0 if unknown
	CommittedOffsets int            `json:"CommittedOffsets"` // number of committed offsets
	Lags             []PartitionLag `json:"Lags"`             // omits partitions whose leader did not respond in time
}

// PartitionLag is a group's consumer lag in one partition.
type PartitionLag struct {
	Topic     string `json:"Topic"`
	Partition int32  `json:"Partition"`
	// from the committed offset, or the log's start if that is later, to the high watermark
	Records int64 `json:"Records"`
	// TimeLag is the age of the first unconsumed record: 0 without lag, and -1 if its timestamp
	// could not be read in time.
	TimeLag time.Duration `json:"TimeLag"`
}

// logPosition is an offset in a partition, and logEnd is the leader's response for it. Both are
// sent as JSON.
type (
	logPosition struct {
		RaftGroup storage.RaftGroupID `json:"RaftGroup"`
		Offset    int64               `json:"Offset"`
	}
	logEnd struct {
		Known bool  `json:"Known"` // false if the responder is not the leader
		Start int64 `json:"Start"`
		End   int64 `json:"End"`
		Time  int64 `json:"Time"` // Unix milliseconds of the record at the position; -1 if unavailable
		// Stable is the last stable offset. It equals End if no transaction is open.
		Stable int64 `json:"Stable"`
	}
)

// timestampCache caches the record timestamps at committed offsets, so that an idle group causes no
// disk reads.
type timestampCache struct {
	mu         sync.Mutex
	timestamps map[logPosition]int64
}

// lag returns the number of offsets from committed to the high watermark, excluding trimmed
// records.
func (e logEnd) lag(committed int64) int64 { return max(e.End-max(committed, e.Start), 0) }

const maxCachedTimestamps = 10_000

func (c *timestampCache) get(p logPosition) (int64, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok := c.timestamps[p]
	return t, ok
}

func (c *timestampCache) put(p logPosition, t int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timestamps == nil {
		c.timestamps = make(map[logPosition]int64)
	}
	for other := range c.timestamps { // evict an arbitrary entry
		if len(c.timestamps) >= maxCachedTimestamps {
			delete(c.timestamps, other)
		}
		break
	}
	c.timestamps[p] = t
}

// leaderView returns the local replica's view if it is the leader, and nil otherwise.
func (c *LeaderClient) leaderView(s storage.RaftGroupID) *replica.View {
	ref := c.replicas.Get(s)
	if ref == nil {
		return nil
	}
	if v := ref.View(); v.Role == replica.Leader {
		return v
	}
	return nil
}

// logEndFor returns the log bounds and the record timestamp at p. It starts no disk read after ctx
// is done.
func (c *timestampCache) logEndFor(ctx context.Context, v *replica.View, p logPosition) logEnd {
	if v == nil {
		return logEnd{}
	}
	e := logEnd{Known: true, Start: v.LogStart, End: v.HighWatermark, Time: -1, Stable: v.LastStable}
	if p.Offset >= v.HighWatermark {
		return e
	}
	p.Offset = max(p.Offset, v.LogStart)
	if t, ok := c.get(p); ok {
		e.Time = t
	} else if ctx.Err() != nil {
		return e
	} else if t, ok, err := v.TimeAt(p.Offset); err == nil && ok {
		e.Time = t
		c.put(p, t)
	}
	return e
}

// logEndsRPC returns the log bounds and record timestamps for positions in partitions led by the
// receiver.
var logEndsRPC = rpc.Method[[]logPosition, []logEnd]{Name: "log-ends"}

func (c *LeaderClient) handleLogEnds(_ metadata.NodeID, positions []logPosition) ([]logEnd, error) {
	return c.timestamps.logEnds(c.nodeCtx, c.leaderView, positions), nil
}

// logEnds calls logEndFor for each position, and limits disk reads to timestampReadTimeout.
func (c *timestampCache) logEnds(
	nodeCtx *nodectx.Node, leaderView func(storage.RaftGroupID) *replica.View, positions []logPosition,
) []logEnd {
	ctx, cancel := nodeCtx.Timeout(nodeCtx.Context, timestampReadTimeout)
	defer cancel()
	return c.logEndsContext(ctx, leaderView, positions)
}

// logEndsContext is like logEnds but reads timestamps until ctx is done.
func (c *timestampCache) logEndsContext(
	ctx context.Context, leaderView func(storage.RaftGroupID) *replica.View, positions []logPosition,
) []logEnd {
	all := make([]logEnd, len(positions))
	for i, p := range positions {
		all[i] = c.logEndFor(ctx, leaderView(p.RaftGroup), p)
	}
	return all
}

// listGroups returns the groups of the local coordinators. It waits for half of componentTimeout,
// which leaves the rest for querying partition leaders.
func (o *Observer) listGroups(ctx context.Context) []offsets.GroupStats {
	ctx, cancel := o.nodeCtx.Timeout(ctx, componentTimeout/2)
	defer cancel()
	topics := coordinator.TopicLookup(o.nodeCtx.Image())
	responses := nodectx.NewCollector[offsets.GroupStats]()
	responses.Expect(o.Groups.DoAll(
		func(_ int64, c *group.Coordinator) { responses.Add(c.Stats(topics)...) },
		func(*protocol.Error) { responses.Add() }))
	return responses.Wait(ctx, o.nodeCtx)
}

// readGroups returns the state and lag of locally coordinated groups. It omits partitions whose
// leader does not respond in time.
func (o *Observer) readGroups(ctx context.Context) []GroupStats {
	surveyed := o.listGroups(ctx)
	ends := o.collectLogEnds(ctx, surveyed)
	image, now := o.nodeCtx.Image(), o.nodeCtx.Now().UnixMilli()
	groups := make([]GroupStats, 0, len(surveyed))
	for _, s := range surveyed {
		g := GroupStats{
			Group:            s.Group,
			Kind:             s.Kind,
			State:            s.State,
			Members:          s.Members,
			Epoch:            s.Epoch,
			CommittedOffsets: len(s.Offsets),
		}
		if s.AssignmentTime > 0 {
			g.Age = time.Duration(max(now-s.AssignmentTime, 0)) * time.Millisecond
		}
		for _, committed := range s.Offsets {
			p := image.Partition(committed.Topic, committed.Partition)
			if p == nil {
				continue
			}
			e, ok := ends[logPosition{p.RaftGroup, committed.Offset}]
			if !ok || !e.Known {
				continue
			}
			lag := PartitionLag{
				Topic:     committed.Topic,
				Partition: committed.Partition,
				Records:   e.lag(committed.Offset),
			}
			if e.Time >= 0 {
				lag.TimeLag = time.Duration(max(now-e.Time, 0)) * time.Millisecond
			} else if lag.Records > 0 {
				lag.TimeLag = -1
			}
			g.Lags = append(g.Lags, lag)
		}
		groups = append(groups, g)
	}
	o.recordLag(groups)
	return groups
}
