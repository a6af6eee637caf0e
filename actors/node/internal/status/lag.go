package status

import (
	"context"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// timestampReadTimeout bounds the disk reads for one batch of positions. Their results are cached.
const timestampReadTimeout = observeTimeout / 2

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
		// Backlog is set if the position has an offset lag.
		Backlog *lag.Backlog `json:"Backlog,omitempty"`
	}
)

// lagAt returns the input for the lag of a group with the given committed offset.
func (e logEnd) lagAt(committed int64) lag.Partition {
	if !e.Known {
		return lag.Partition{Start: lag.Unknown, End: lag.Unknown}
	}
	return lag.Partition{Committed: committed, Start: e.Start, End: e.End, Next: e.Next, Backlog: e.Backlog}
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
// The view is published, so measuring lag sends no message to the replica actor.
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
	e := logEnd{Known: true, Start: v.LogStart, End: v.HighWatermark, Stable: v.LastStable}
	l := e.lagAt(p.Offset)
	if !l.NeedsSearch(true) {
		return e
	}

	// The search starts at the effective position, so that offset is the cache key.
	p.Offset = l.Position()
	current := cachedSearch{logEnd: e, compactedUpto: v.Source().Cleaned.Upto}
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
	return c.localLogEnds(c.leaderView, positions), nil
}

// localLogEnds calls describePosition per position, and limits disk reads to timestampReadTimeout.
func (c *LeaderClient) localLogEnds(
	leaderView func(storage.RaftGroupID) *replica.View, positions []logPosition,
) []logEnd {
	ctx, cancel := c.nodeCtx.Timeout(c.nodeCtx.Context, timestampReadTimeout)
	defer cancel()

	all := make([]logEnd, len(positions))
	for i, p := range positions {
		if v := leaderView(p.RaftGroup); v != nil {
			all[i] = c.describePosition(ctx, v, p.Offset)
		}
	}
	return all
}

// describePosition returns the result of logEndFor with its Backlog.
func (c *LeaderClient) describePosition(ctx context.Context, v *replica.View, offset int64) logEnd {
	// A peer of the previous release measures a missing commit from the log start.
	offset = max(offset, 0)

	e := c.timestamps.logEndFor(ctx, v, logPosition{RaftGroup: v.RaftGroup, Offset: offset})
	l := e.lagAt(offset)
	if l.OffsetLag() <= 0 {
		return e
	}

	first := l.Position()
	if e.Next.Outcome == lag.Found {
		first = e.Next.Offset
	}
	e.Backlog = c.arrivals.backlog(v, first, c.retentionPolicy(v.RaftGroup), c.nodeCtx.Now())
	return e
}

// retentionPolicy returns the policy of a partition, or zero if its topic has been deleted.
func (c *LeaderClient) retentionPolicy(id storage.RaftGroupID) partition.Policy {
	image := c.nodeCtx.Image()
	if p := image.RaftGroup(id); p != nil && image.Topics[p.Topic] != nil {
		return image.RetentionPolicy(image.Topics[p.Topic])
	}
	return partition.Policy{}
}

// FindPending implements handler.LeaderClient.
func (c *LeaderClient) FindPending(ctx context.Context, v *replica.View, positions []int64) []lag.Pending {
	// If ctx is done first, only cached results are returned.
	if acquired := c.nodeCtx.Wait(actors.Forever, c.clientSearch, ctx.Done()) == 0; acquired {
		defer c.clientSearch.Release()
	}

	all := make([]lag.Pending, len(positions))
	for i, position := range positions {
		e := c.describePosition(ctx, v, position)
		all[i] = lag.Pending{Next: e.Next, Backlog: e.Backlog}
	}
	return all
}
