package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// A window is a run of consecutive segments that are downloaded concurrently. It exceeds
// windowBytes only if it has a single segment.
const (
	windowSegments = remotelog.PageRefs
	windowBytes    = 4 << 20
)

// forEachIndex calls f for the integers below n with bounded concurrency. See forEach.
func (r Repository) forEachIndex(ctx context.Context, limit, n int, f func(context.Context, int) error) error {
	indexes := make([]int, n)
	for i := range indexes {
		indexes[i] = i
	}
	return forEach(ctx, r.runtime, limit, indexes, f)
}

// forEachWindow calls visit, in order, for windows of the segments that end after offset from. It
// returns the first error.
func (r Repository) forEachWindow(
	ctx context.Context, m remotelog.Manifest, from int64, visit func(remotelog.Manifest) error,
) (visitErr error) {
	var window remotelog.Manifest
	load := func(page remotelog.Ref) (remotelog.Manifest, error) { return r.loadPage(ctx, page) }

	err := m.Walk(from, load, func(s remotelog.Ref) bool {
		exceedsBytes := len(window) > 0 && window.Bytes()+s.Bytes > windowBytes
		if len(window) == windowSegments || exceedsBytes {
			visitErr = visit(window)
			window = nil
		}
		window = append(window, s)
		return visitErr == nil && ctx.Err() == nil
	})

	switch {
	case visitErr != nil:
		return visitErr
	case err != nil:
		return err
	case ctx.Err() != nil || len(window) == 0:
		return ctx.Err()
	}
	return visit(window)
}

// readWindow downloads and verifies the segments. It returns their batches that end after offset
// from.
func (r Repository) readWindow(ctx context.Context, window remotelog.Manifest, from int64) ([]byte, error) {
	parts := make([][]byte, len(window))
	err := r.forEachIndex(ctx, maxConcurrency, len(window), func(ctx context.Context, i int) (err error) {
		parts[i], err = r.ReadSegment(ctx, window[i], from)
		return err
	})

	if len(parts) == 1 {
		return parts[0], err
	}
	return slices.Concat(parts...), err
}

// ReadSegment downloads and verifies a segment. It returns the batches that end after offset from.
func (r Repository) ReadSegment(ctx context.Context, s remotelog.Ref, from int64) ([]byte, error) {
	object, err := r.Bucket.Get(ctx, s.Key, 0, -1)
	if err != nil {
		return nil, err
	}
	batches, err := decodeSegment(s, object, from)
	return batches, objstore.WrapError("decode", s.Key, err)
}

// decodeSegment applies the checks of an import and of a remote read.
func decodeSegment(s remotelog.Ref, object []byte, from int64) ([]byte, error) {
	_, batches, err := remotelog.ParseSegment(object)
	if err == nil {
		_, err = remotelog.ParseIndex(s, object)
	}

	for b, rest, ok := batch.Next(batches); ok && err == nil; b, rest, ok = batch.Next(rest) {
		switch invalid := b.CheckStored(); {
		case invalid != nil:
			err = fmt.Errorf("%w: %v", remotelog.ErrCorrupt, invalid)
		case b.NextOffset() <= from:
			batches = rest
		case s.Start > from && b.BaseOffset() < s.Start && b.Count() > 0:
			err = fmt.Errorf("%w: the first batch overlaps the preceding segment", remotelog.ErrCorrupt)
		}
	}
	return batches, err
}

// downloadBudget bounds the memory of an operation's concurrent segment downloads.
type downloadBudget struct {
	runtime   actors.Runtime
	acquiring actors.Semaphore // prevents a deadlock between partial acquisitions
	free      chan struct{}    // one element per MiB
}

// downloadBudgetMiB is the capacity of a downloadBudget. A segment is charged at most half of it, so
// that any segment can proceed. The real memory use exceeds the budget only with such large segments.
const downloadBudgetMiB = 32

func (r Repository) newDownloadBudget() downloadBudget {
	d := downloadBudget{
		runtime: r.runtime, acquiring: actors.NewSemaphore(), free: make(chan struct{}, downloadBudgetMiB),
	}
	d.release(downloadBudgetMiB)
	return d
}

func (d downloadBudget) release(mib int64) {
	for range mib {
		d.free <- struct{}{}
	}
}

// run calls download when the segment may be buffered.
func (d downloadBudget) run(ctx context.Context, s remotelog.Ref, download func() error) error {
	if d.runtime.Wait(actors.Forever, d.acquiring, ctx.Done()) != 0 {
		return ctx.Err()
	}

	neededMiB := min(s.Bytes>>20+1, downloadBudgetMiB/2)
	var held int64
	for held < neededMiB && d.runtime.Wait(actors.Forever, d.free, ctx.Done()) == 0 {
		held++
	}
	d.acquiring.Release()
	defer d.release(held)

	if ctx.Err() != nil {
		return ctx.Err()
	}
	return download()
}

// findBytes limits the compressed points that a search downloads concurrently.
const findBytes = 8 << 20

// findLatest returns the last of the points for which matches is true, or nil. It fails on an
// unreadable point that follows the match.
func (r Repository) findLatest(ctx context.Context, points []PointInfo, matches func(*Point) bool) (*Point, error) {
	for n := 1; len(points) > 0; { // The latest point usually matches.
		window := points[max(len(points)-n, 0):]
		points = points[:len(points)-len(window)]

		objects := make([][]byte, len(window))
		errs := make([]error, len(window))
		if err := r.forEachIndex(ctx, maxConcurrency, len(window), func(ctx context.Context, i int) error {
			objects[i], errs[i] = r.Bucket.Get(ctx, window[i].key(), 0, -1)
			return nil
		}); err != nil {
			return nil, err
		}

		for i, info := range slices.Backward(window) {
			if errs[i] != nil {
				return nil, errs[i]
			}
			if p, err := info.decode(objects[i]); err != nil || matches(p) {
				return p, err
			}
		}

		n = min(max(findBytes/len(objects[0]), 1), maxConcurrency)
	}
	return nil, nil
}
