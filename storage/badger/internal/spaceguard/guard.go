// Package spaceguard pauses a store's writes while its disk is completely full.
//
// The watermarks stop a node from filling its own disk, but another program can take the remaining
// space. Badger would then crash the process, because it writes through memory maps. A Guard first
// frees part of a ballast file, and then blocks the writer until space returns (ADR 21).
package spaceguard

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	// pollInterval is the time between the checks of a blocked writer.
	pollInterval = 100 * time.Millisecond
	// slackBytes is released in addition to the missing bytes, so that small writes can follow.
	slackBytes = 4 << 20
	// releaseDelay is the time for which released space must remain free. A program that is still filling
	// the disk takes it during this delay, instead of during the write.
	releaseDelay = time.Second
)

// Guard admits writes that fit on the disk. Its methods are safe for concurrent use. The exported
// fields are required and must not change.
type Guard struct {
	FreeBytes   func() int64 // free disk space; math.MaxInt64 if it is unknown
	Headroom    int64        // bytes that must remain free after a write
	BallastPath string
	// RunningBytes is the part of the ballast that a running node may release. It never releases
	// more than half, and retains the rest for its next startup.
	RunningBytes int64
	Logger       *slog.Logger

	blocked atomic.Int32 // callers of Wait

	mu       sync.Mutex // serializes changes to the ballast
	retained int64      // ballast bytes that only the next startup may release
}

// Fits reports whether a write of the given size leaves the headroom free.
func (g *Guard) Fits(bytes int64) bool { return g.FreeBytes() >= bytes+g.Headroom }

// IsBlocked reports whether a call to Wait is blocked.
func (g *Guard) IsBlocked() bool { return g.blocked.Load() > 0 }

// Ensure makes a write of the given size fit, by shrinking the ballast if necessary. If the write
// still does not fit, the error wraps syscall.ENOSPC.
func (g *Guard) Ensure(bytes int64) error {
	if g.Fits(bytes) {
		return nil
	}

	released, err := g.shrinkBallast(bytes + g.Headroom)
	if released {
		time.Sleep(releaseDelay) //nolint:forbidigo // lets another program take the space first
	}
	if g.Fits(bytes) {
		return nil
	}

	freeMiB := g.FreeBytes() >> 20
	neededMiB := (bytes+g.Headroom-1)>>20 + 1 // rounded up
	return errors.Join(err, fmt.Errorf("%w: %d MiB are free, but %d MiB are needed: free or add disk space",
		syscall.ENOSPC, freeMiB, neededMiB))
}

// Wait blocks until Ensure succeeds. Like a write to a stalled disk, it has no deadline.
func (g *Guard) Wait(bytes int64) {
	err := g.Ensure(bytes)
	if err == nil {
		return
	}

	g.Logger.Error("disk is completely full; pausing writes until space is freed", "error", err)
	g.blocked.Add(1)
	defer g.blocked.Add(-1)

	for g.Ensure(bytes) != nil {
		time.Sleep(pollInterval) //nolint:forbidigo // the kernel does not signal free space
	}
	g.Logger.Info("disk has free space again; resuming writes")
}

// WaitInBackground is like Wait for work that can be deferred. It does not use the ballast or affect
// IsBlocked.
func (g *Guard) WaitInBackground(bytes int64) {
	for !g.Fits(bytes) {
		time.Sleep(pollInterval) //nolint:forbidigo // the kernel does not signal free space
	}
}

// Retry calls write, which allocates at most the given bytes. If it fails because the file system is
// full, Retry waits for space and repeats it. Other errors are returned, including ENOSPC from a
// device whose file system has free space.
func (g *Guard) Retry(bytes int64, write func() error) error {
	for {
		err := write()
		if !errors.Is(err, syscall.ENOSPC) || g.Fits(bytes) {
			return err
		}
		g.Wait(bytes)
	}
}
