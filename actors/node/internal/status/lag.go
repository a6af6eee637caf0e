package status

import (
	"context"
	"sync"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/lag"
	"github.com/troupe-mq/troupe/raft/metadata"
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
	return c.timestamps.logEnds(c.nodeCtx, c.leaderView, positions), nil
}

// logEnds calls logEndFor for each position, and limits disk reads to timestampReadTimeout.
func (c *timestampCache) logEnds(
	nodeCtx *nodectx.Node, leaderView func(storage.RaftGroupID) *replica.View, positions []logPosition,
) []logEnd {
	ctx, cancel := nodeCtx.Timeout(nodeCtx.Context, timestampReadTimeout)
	defer cancel()

	all := make([]logEnd, len(positions))
	for i, p := range positions {
		all[i] = c.logEndFor(ctx, leaderView(p.RaftGroup), p)
	}
	return all
}
