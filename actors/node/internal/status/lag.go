package status

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// GroupStats describes a consumer group coordinated by this node.
type GroupStats struct {
	Group      string         `json:"Group"`
	Kind       string         `json:"Kind"` // Kafka's group type; State also uses Kafka's names
	State      string         `json:"State"`
	Members    int            `json:"Members"`
	Epoch      int32          `json:"Epoch"`      // increases with every assignment change
	Age        time.Duration  `json:"Age"`        // age of the assignment; 0 if unknown
	Partitions int            `json:"Partitions"` // number of committed or assigned partitions
	Lags       []PartitionLag `json:"Lags"`       // omits partitions that were not measured in time
}

// PartitionLag is a group's consumer lag in one partition, as defined by package lag.
type PartitionLag struct {
	Topic     string        `json:"Topic"`
	Partition int32         `json:"Partition"`
	Records   int64         `json:"Records"` // offset lag
	TimeLag   time.Duration `json:"TimeLag"` // lag.Unknown if the record could not be read in time
}

// logPosition is an offset in a partition, and logEnd is the leader's response for it. Both are
// sent as JSON.
type (
	logPosition struct {
		RaftGroup storage.RaftGroupID `json:"RaftGroup"`
		Offset    int64               `json:"Offset"`
	}
	logEnd struct {
		Known bool     `json:"Known"` // false if the responder is not the leader
		Start int64    `json:"Start"`
		End   int64    `json:"End"`
		Next  lag.Next `json:"Next"` // first pending record at the position
		// Stable is the last stable offset. It equals End if no transaction is open.
		Stable int64 `json:"Stable"`
	}
)

// lagAt returns the input for the lag of a group with the given committed offset.
func (e logEnd) lagAt(committed int64) lag.Partition {
	if !e.Known {
		return lag.Partition{Start: lag.Unknown, End: lag.Unknown}
	}
	return lag.Partition{Committed: committed, Start: e.Start, End: e.End, Next: e.Next}
}

// timestampCache caches the first pending record at committed offsets, so that an idle group causes
// no disk reads.
type timestampCache struct {
	mu         sync.Mutex
	timestamps map[logPosition]cachedSearch
}

// cachedSearch is a search result with the state of the log at the time of the search.
type cachedSearch struct {
	logEnd
	compactedUpto int64
}

// isValid reports whether a search of the current log would have the same result.
func (s cachedSearch) isValid(current cachedSearch) bool {
	switch {
	case s.Next.Outcome == lag.NoRecord:
		return s.End == current.End
	case s.Next.Offset >= s.Stable: // The record's transaction may since have been aborted.
		return s.Stable == current.Stable
	}
	return s.compactedUpto == current.compactedUpto
}

const maxCachedTimestamps = 10_000

func (c *timestampCache) get(p logPosition) (cachedSearch, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t, ok := c.timestamps[p]
	return t, ok
}

func (c *timestampCache) put(p logPosition, t cachedSearch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.timestamps == nil {
		c.timestamps = make(map[logPosition]cachedSearch)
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

// logEndFor returns the log bounds and the first pending record at p. It starts no disk read after ctx
// is done.
func (c *timestampCache) logEndFor(ctx context.Context, v *replica.View, p logPosition) logEnd {
	if v == nil {
		return logEnd{}
	}
	e := logEnd{Known: true, Start: v.LogStart, End: v.HighWatermark, Stable: v.LastStable}
	l := e.lagAt(p.Offset)
	if !l.NeedsSearch(true) {
		return e
	}
	p.Offset = l.Position()
	current := cachedSearch{e, v.Source().Cleaned.Upto}
	if cached, ok := c.get(p); ok && cached.isValid(current) {
		current.Next = cached.Next
	} else if next, err := v.NextPending(ctx, p.Offset); err == nil && next.Outcome != lag.NotSearched {
		current.Next = next
		c.put(p, current)
	}
	return current.logEnd
}

// logEndsRPC returns the log bounds and first pending records for positions in partitions led by the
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
	image := o.nodeCtx.Image()
	topics, topicName := coordinator.TopicLookup(image), topicNameLookup(image)
	responses := nodectx.NewCollector[offsets.GroupStats]()
	responses.Expect(o.Groups.DoAll(
		func(_ int64, c *group.Coordinator) { responses.Add(c.Positions(topics, topicName)...) },
		func(*protocol.Error) { responses.Add() }))
	return responses.Wait(ctx, o.nodeCtx)
}

// readGroups returns the state and lag of locally coordinated groups, and extends their lag history.
// It omits partitions whose leader or share coordinator does not respond in time.
func (o *Observer) readGroups(ctx context.Context, withTimeLag bool) []GroupStats {
	var consumers, shares []offsets.GroupStats
	for _, g := range o.listGroups(ctx) {
		if g.Kind == offsets.Share {
			shares = append(shares, g)
		} else {
			consumers = append(consumers, g)
		}
	}
	// An unavailable share coordinator must not delay the other groups.
	var consumerStats, shareStats []GroupStats
	actors.RunConcurrently(o.nodeCtx,
		func() { consumerStats = o.measureGroups(ctx, consumers, nil, withTimeLag) },
		func() {
			completed := o.loadShareOffsets(ctx, shares)
			shareStats = o.measureGroups(ctx, shares, completed, withTimeLag)
		})
	groups := slices.Concat(consumerStats, shareStats)
	o.recordLag(groups)
	return groups
}

// measureGroups queries the partition leaders and returns the lag of the groups. For share groups,
// completed is the result of loadShareOffsets.
func (o *Observer) measureGroups(
	ctx context.Context, surveyed []offsets.GroupStats, completed map[offsetIndex]int64, withTimeLag bool,
) []GroupStats {
	ends := o.collectLogEnds(ctx, surveyed, withTimeLag)
	image, now := o.nodeCtx.Image(), o.nodeCtx.Now()
	groups := make([]GroupStats, 0, len(surveyed))
	for i, s := range surveyed {
		g := GroupStats{Group: s.Group, Kind: s.Kind, State: s.State, Members: s.Members, Epoch: s.Epoch}
		if s.AssignmentTime > 0 {
			g.Age = time.Duration(max(now.UnixMilli()-s.AssignmentTime, 0)) * time.Millisecond
		}
		for j, committed := range s.Offsets {
			p := image.Partition(committed.Topic, committed.Partition)
			if p == nil {
				continue
			}
			g.Partitions++
			l := ends[logPosition{p.RaftGroup, committed.Offset}].lagAt(committed.Offset)
			done, loaded := completed[offsetIndex{i, j}]
			if l.OffsetLag() == lag.Unknown || s.Kind == offsets.Share && !loaded {
				continue
			}
			l.Completed = done
			g.Lags = append(g.Lags, PartitionLag{committed.Topic, committed.Partition, l.OffsetLag(), l.TimeLag(now)})
		}
		groups = append(groups, g)
	}
	return groups
}
