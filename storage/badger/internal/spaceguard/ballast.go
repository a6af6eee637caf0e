package spaceguard

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
)

// BallastBytes returns the size of the ballast file, or 0 if it is missing.
func (g *Guard) BallastBytes() int64 {
	info, err := os.Stat(g.BallastPath)
	if err != nil {
		return 0
	}
	return info.Size()
}

// RetainedBytes returns the part of the ballast that only the next startup may release. It
// decreases only if RestoreBallast truncates the file.
func (g *Guard) RetainedBytes() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.retained
}

// retainedPart returns the bytes to retain of a ballast of the given size.
func (g *Guard) retainedPart(size int64) int64 { return max(size/2, size-g.RunningBytes) }

// FinishStartup retains a part of the remaining ballast for the next startup.
func (g *Guard) FinishStartup() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.retained = g.retainedPart(g.BallastBytes())
}

// shrinkBallast raises the free space to at least wantFree bytes. It releases nothing if the ballast
// is too small for that.
func (g *Guard) shrinkBallast(wantFree int64) (released bool, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	size := g.BallastBytes()
	missing := wantFree - g.FreeBytes()
	if missing <= 0 || size-missing < g.retained {
		return false, nil
	}

	size = max(size-missing-slackBytes, g.retained)
	f, err := os.OpenFile(g.BallastPath, os.O_WRONLY, 0)
	if err == nil {
		// ext4 reuses freed blocks only after a journal commit.
		err = errors.Join(f.Truncate(size), f.Sync(), f.Close())
	}
	if err != nil {
		return false, fmt.Errorf("shrink ballast file: %w", err)
	}

	g.Logger.Warn("disk is completely full; released part of the ballast file", "remaining_bytes", size)
	return true, nil
}

// RestoreBallast resizes the ballast file to the given size, and retains a part of it for the next
// startup. After an error, the file may be smaller.
func (g *Guard) RestoreBallast(bytes int64) (err error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	size := g.BallastBytes()
	switch {
	case size > bytes:
		g.retained = 0
		err = os.Truncate(g.BallastPath, bytes)
	case size < bytes:
		err = appendRandom(g.BallastPath, bytes-size)
	}

	// Unflushed writes may rely on the bytes that are already retained.
	g.retained = max(g.retained, g.retainedPart(g.BallastBytes()))
	return err
}

// appendRandom appends n random bytes to path, because zeros would reserve no space on a
// compressing file system. It syncs after each chunk, so that concurrent client writes do not queue
// behind a large writeback.
func appendRandom(path string, n int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	random := rand.NewChaCha8([32]byte{})
	chunk := make([]byte, 1<<20)
	for n > 0 && err == nil {
		_, _ = random.Read(chunk) // never fails
		_, err = f.Write(chunk[:min(n, int64(len(chunk)))])
		err = errors.Join(err, f.Sync())
		n -= int64(len(chunk))
	}
	return errors.Join(err, f.Close())
}
