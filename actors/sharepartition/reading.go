package sharepartition

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// Reading is how the share partitions of a node are.
type Reading struct {
	First  int64          `json:"First"`
	Again  int64          `json:"Again"` // records handed out for the first time, and to somebody after another
	Groups []GroupReading `json:"Groups"`
}

// GroupReading is how those of one group are, in no order.
type GroupReading struct {
	Group  string `json:"Group"`
	Locked int64  `json:"Locked"` // records that members have
	// Oldest is the age of the oldest record that is not done with and does not wait for its time.
	Oldest time.Duration `json:"Oldest"`
}

// counts are of all groups: who comes and goes chooses their names.
type counts struct{ first, again atomic.Int64 }

func (c *counts) handedOut(all []sharedelivery.Batch) {
	for _, b := range all {
		if n := b.Last - b.First + 1; b.Count > 1 {
			c.again.Add(n)
		} else {
			c.first.Add(n)
		}
	}
}

// Read tells how the share partitions are that have members. Ages may have to be read from the
// store, which is not begun any more once ctx has ended: those are left out.
func (h *Host) Read(ctx context.Context) Reading {
	r := Reading{First: h.first.Load(), Again: h.again.Load()}
	h.mu.Lock()
	running := make([]*actor, 0, len(h.running))
	for p := range h.running {
		running = append(running, p)
	}
	h.mu.Unlock()
	now := h.options.Runtime.Now()
	at := make(map[string]int)
	for _, p := range running {
		s := p.shown.Load()
		if s == nil {
			continue
		}
		i, known := at[p.place.Group]
		if !known {
			i = len(r.Groups)
			at[p.place.Group], r.Groups = i, append(r.Groups, GroupReading{Group: p.place.Group})
		}
		g := &r.Groups[i]
		g.Locked += s.Locked
		if ms, ok := p.writtenAt(ctx, s.Oldest); ok {
			g.Oldest = max(g.Oldest, now.Sub(time.UnixMilli(ms)))
		}
	}
	return r
}

// stamp is when the record at an offset was written.
type stamp struct{ offset, ms int64 }

// writtenAt tells when the first record from an offset on was written, if there is one. The last
// answer is remembered: a partition that stands still costs nothing.
func (p *actor) writtenAt(ctx context.Context, offset int64) (ms int64, ok bool) {
	v := p.place.Replica.View()
	if offset >= v.HighWatermark {
		return 0, false
	}
	offset = max(offset, v.LogStart)
	if known := p.stamp.Load(); known != nil && known.offset == offset {
		return known.ms, true
	}
	if ctx.Err() != nil {
		return 0, false
	}
	ms, ok, err := v.TimeAt(offset)
	if !ok || err != nil {
		return 0, false
	}
	p.stamp.Store(&stamp{offset, ms})
	return ms, true
}
