package console

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// nodeHistories retains the samples and console addresses of all members. A node loses its history
// when it stops, which is when operators need it. The zero value is empty. It is safe for
// concurrent use.
type nodeHistories struct {
	mu sync.Mutex
	// reports holds at most history.Window of samples per member, and no events. Readers share the
	// sample slices, so they are replaced instead of modified.
	reports map[int32]history.Report
}

// update adds the result of Node.History, and discards expired samples and removed nodes.
func (h *nodeHistories) update(reports []history.Report, missing []metadata.NodeID, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()

	members := make(map[int32]history.Report)
	for _, id := range missing {
		if known, ok := h.reports[int32(id)]; ok {
			known.Samples = mergeSamples(known.Samples, nil, now)
			members[known.Node] = known
		}
	}
	for _, r := range reports {
		known := h.reports[r.Node]
		members[r.Node] = history.Report{
			Node:       r.Node,
			ConsoleURL: cmp.Or(r.ConsoleURL, known.ConsoleURL),
			Samples:    mergeSamples(known.Samples, r.Samples, now),
		}
	}
	h.reports = members
}

// mergeSamples returns one node's samples in time order, without duplicates and without those that
// are more than history.Window from now. A node's clock can be ahead.
func mergeSamples(known, received []history.Sample, now time.Time) []history.Sample {
	all := slices.DeleteFunc(slices.Concat(received, known), func(s history.Sample) bool {
		return now.Sub(time.UnixMilli(s.At)).Abs() > history.Window
	})
	slices.SortStableFunc(all, func(a, b history.Sample) int { return cmp.Compare(a.At, b.At) })
	return slices.CompactFunc(all, func(a, b history.Sample) bool { return a.At == b.At })
}

// all returns the reports in node order. The caller must not modify their samples.
func (h *nodeHistories) all() []history.Report {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.SortedFunc(maps.Values(h.reports), func(a, b history.Report) int { return cmp.Compare(a.Node, b.Node) })
}

// historyOverlap is the age of the oldest sample that FollowHistories requests. It tolerates a few
// failed requests. A page with charts requests all samples, which fills any remaining gap.
const historyOverlap = 6 * history.Interval

// FollowHistories copies the nodes' new samples until ctx is done, so that the charts retain the
// past of a node that fails while no page is open.
func (c *Console) FollowHistories(ctx context.Context) {
	ticker := time.NewTicker(history.Interval)
	defer ticker.Stop()

	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}

		since := time.Now().Add(-historyOverlap).UnixMilli()
		reports, missing := c.options.Node.History(ctx, history.Query{Samples: true, Since: since})
		c.histories.update(reports, missing, time.Now())
	}
}

// consoleLink is the address of another node's console.
type consoleLink struct {
	Node int32
	URL  string
}

// otherConsoles returns the consoles that can replace this one if its node fails.
func (c *Console) otherConsoles() (links []consoleLink) {
	reports := c.histories.all()
	self := int32(c.options.Node.Self())

	var ownURL string
	for _, r := range reports {
		if r.Node == self {
			ownURL = r.ConsoleURL
		}
	}

	// Nodes on different machines can have the same loopback address, which leads back to this node.
	for _, r := range reports {
		if r.ConsoleURL != "" && r.ConsoleURL != ownURL {
			links = append(links, consoleLink{Node: r.Node, URL: r.ConsoleURL})
		}
	}
	return links
}
