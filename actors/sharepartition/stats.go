package sharepartition

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// Stats is a snapshot of a node's share partition metrics. Groups is unordered.
type Stats struct {
	FirstDeliveries int64        `json:"FirstDeliveries"`
	Redeliveries    int64        `json:"Redeliveries"` // total deliveries after a record's first
	Groups          []GroupStats `json:"Groups"`
}

// GroupStats aggregates one group's share partitions.
type GroupStats struct {
	Group  string `json:"Group"`
	Locked int64  `json:"Locked"` // number of acquired records
	// Oldest is the age of the oldest record that is neither complete nor delayed.
	Oldest time.Duration `json:"Oldest"`
}

// deliveryCounts totals all groups, because client-chosen group names are unbounded.
type deliveryCounts struct{ firstDeliveries, redeliveries atomic.Int64 }

func (c *deliveryCounts) recordDeliveries(all []sharedelivery.Batch) {
	for _, b := range all {
		if n := b.Last - b.First + 1; b.Count > 1 {
			c.redeliveries.Add(n)
		} else {
			c.firstDeliveries.Add(n)
		}
	}
}

// Deliveries returns the delivery counters, without Groups. It does not block.
func (h *Host) Deliveries() Stats {
	return Stats{FirstDeliveries: h.firstDeliveries.Load(), Redeliveries: h.redeliveries.Load()}
}

// Stats returns the metrics of the loaded share partitions. After ctx is canceled, it omits ages
// that would require a store read.
func (h *Host) Stats(ctx context.Context) Stats {
	stats := h.Deliveries()

	h.mu.Lock()
	running := make([]*actor, 0, len(h.running))
	for p := range h.running {
		running = append(running, p)
	}
	h.mu.Unlock()

	now := h.options.Runtime.Now()
	groupIndex := make(map[string]int)
	for _, p := range running {
		progress := p.progress.Load()
		if progress == nil {
			continue
		}

		i, known := groupIndex[p.target.Group]
		if !known {
			i = len(stats.Groups)
			groupIndex[p.target.Group] = i
			stats.Groups = append(stats.Groups, GroupStats{Group: p.target.Group})
		}

		g := &stats.Groups[i]
		g.Locked += progress.Locked
		if ms, ok := p.timestampAt(ctx, progress.Oldest); ok {
			g.Oldest = max(g.Oldest, now.Sub(time.UnixMilli(ms)))
		}
	}
	return stats
}

// offsetTimestamp is the timestamp of the record at an offset.
type offsetTimestamp struct{ offset, ms int64 }

// timestampAt returns the timestamp of the first record at or after offset, if any. It caches the
// last result, so a stalled partition causes no reads.
func (a *actor) timestampAt(ctx context.Context, offset int64) (ms int64, ok bool) {
	v := a.target.Replica.View()
	if offset >= v.HighWatermark {
		return 0, false
	}

	offset = max(offset, v.LogStart)
	if known := a.oldestTimestamp.Load(); known != nil && known.offset == offset {
		return known.ms, true
	}

	if ctx.Err() != nil {
		return 0, false
	}
	ms, ok, err := v.TimeAt(offset)
	if !ok || err != nil {
		return 0, false
	}
	a.oldestTimestamp.Store(&offsetTimestamp{offset: offset, ms: ms})
	return ms, true
}
