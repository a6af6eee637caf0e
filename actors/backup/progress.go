package backup

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors"
)

// Progress describes a running operation.
type Progress struct {
	Phase string `json:"phase"`
	Done  int    `json:"done"` // partitions
	Total int    `json:"total"`
	Bytes int64  `json:"bytes"` // transferred in all phases
}

// Tracker holds the progress of one operation. It is safe for concurrent use, and the zero value is
// ready.
type Tracker struct {
	mu       sync.Mutex
	progress Progress
}

// Get returns the current progress.
func (t *Tracker) Get() Progress {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.progress
}

// Set replaces the progress.
func (t *Tracker) Set(p Progress) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress = p
}

func (t *Tracker) startPhase(name string, partitions int) {
	t.Set(Progress{Phase: name, Total: partitions, Bytes: t.Get().Bytes})
}

func (t *Tracker) add(partitions int, bytes int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.progress.Done += partitions
	t.progress.Bytes += bytes
}

// Status is the state of the backup scheduler on the metadata leader.
type Status struct {
	Enabled    bool       `json:"enabled"`
	IntervalMS int64      `json:"interval_ms"`
	Latest     PointInfo  `json:"latest,omitzero"`
	Omitted    []Omission `json:"omitted,omitempty"` // topics that Latest lacks
	// AgeMS is the age of Latest. If no point is known, it is the time since the scheduler became
	// active.
	AgeMS    int64    `json:"age_ms"`
	Error    string   `json:"error,omitempty"`   // of the last backup, or else of the last expiration pass
	Progress Progress `json:"progress,omitzero"` // zero unless a backup is running
}

// maxConcurrency limits the concurrent requests of one operation. Each node also limits its own
// transfers.
const maxConcurrency = 16

// forEach calls f for the items with bounded concurrency. After the first error, it starts no
// further call, cancels the context of the running calls and waits for them.
func forEach[T any](
	ctx context.Context, r actors.Runtime, limit int, items []T, f func(context.Context, T) error,
) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)

	var next atomic.Int64
	worker := func() {
		for i := next.Add(1); i <= int64(len(items)) && ctx.Err() == nil; i = next.Add(1) {
			if err := f(ctx, items[i-1]); err != nil {
				cancel(err)
			}
		}
	}

	actors.RunConcurrently(r, slices.Repeat([]func(){worker}, min(limit, len(items)))...)
	return context.Cause(ctx)
}
