package iosched

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// FreeStepBytes is the space that one step frees while the store is not written.
	FreeStepBytes = 4 << 20
	// minFreePause lets many short steps share a pause, because a timer can be a millisecond late.
	minFreePause = 2 * time.Millisecond
)

// FreePacer frees disk space in steps with pauses. On a file system that is mounted with "discard",
// other writes can wait for an entire hole punch or file deletion.
//
// It is safe for concurrent use. The zero value is ready to use, and a nil FreePacer frees every
// range in one step.
type FreePacer struct {
	// LowSpace, if set before the first use, disables the pacing while it returns true.
	LowSpace func() bool

	written   atomic.Int64 // total bytes passed to RecordWrite
	owedPause atomic.Int64 // in nanoseconds
}

// RecordWrite records that the store has written data, which Free must keep up with.
func (p *FreePacer) RecordWrite(bytes int64) { p.written.Add(bytes) }

// Free calls punch for consecutive parts of the file range [from, to), until it fails or ctx ends.
// The pauses take half as long as the calls. The caller must not hold a Grant.
func (p *FreePacer) Free(ctx context.Context, from, to int64, punch func(offset, n int64) error) error {
	for step := int64(FreeStepBytes); from < to; {
		if err := ctx.Err(); err != nil {
			return err
		}
		if p == nil || p.isSpaceLow() {
			return punch(from, to-from)
		}

		// Steps end at aligned offsets, because a block that two steps share would stay allocated.
		end := min((from+step)/MaxBytes*MaxBytes, to)
		start := time.Now()
		writtenBefore := p.written.Load()
		if err := punch(from, end-from); err != nil {
			return err
		}
		p.pause(ctx, time.Since(start)/2)
		from = end

		// With steps of a fixed size, a fast writer could fill the disk with dead data.
		step = FreeStepBytes + p.written.Load() - writtenBefore
	}
	return nil
}

func (p *FreePacer) isSpaceLow() bool { return p.LowSpace != nil && p.LowSpace() }

func (p *FreePacer) pause(ctx context.Context, d time.Duration) {
	owed := time.Duration(p.owedPause.Add(int64(d)))
	if owed < minFreePause {
		return
	}

	select {
	case <-ctx.Done():
	case <-time.After(time.Duration(p.owedPause.Swap(0))):
	}
}
