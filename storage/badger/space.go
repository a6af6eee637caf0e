package badger

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// ballastName is a file that reserves disk space. Badger crashes on a full disk, and again on every
// open. Deleting the ballast frees enough space to start and collect garbage.
const ballastName = "BALLAST"

func (o *Options) ballastPath() string { return filepath.Join(o.Dir, ballastName) }

// dropBallast deletes the ballast file if it is disabled or free space is below its size.
func (o *Options) dropBallast() error {
	free := files.DiskSpace(o.Dir).Free
	if o.BallastBytes > 0 && free >= o.BallastBytes {
		return nil
	}
	err := os.Remove(o.ballastPath())
	switch {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("storage/badger: delete ballast file: %w", err)
	}
	o.Logger.Warn("deleted ballast file to free space for opening the store",
		"free_before", free, "free", files.DiskSpace(o.Dir).Free)
	return nil
}

// RestoreBallast implements storage.BallastRestorer.
func (s *Store) RestoreBallast() error {
	want := s.options.BallastBytes
	if want == 0 || s.hasBallast {
		return nil
	}
	if space := files.DiskSpace(s.options.Dir); space.Free < 2*want+s.options.Watermarks.LowThreshold(space.Total) {
		return nil
	}
	if info, err := os.Stat(s.options.ballastPath()); err == nil && info.Size() == want {
		s.hasBallast = true
		return nil
	}
	if err := writeBallast(s.options.ballastPath(), want); err != nil {
		return errors.Join(err, os.Remove(s.options.ballastPath()))
	}
	s.hasBallast = true
	return nil
}

// writeBallast writes n incompressible bytes to path. It syncs after each chunk, so that concurrent
// client writes do not queue behind a large writeback.
func writeBallast(path string, n int64) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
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

// Usage implements storage.Store.
func (s *Store) Usage() (u storage.Usage) {
	u.Disk = files.SizeOf(s.options.Dir, "*") - files.SizeOf(s.options.Dir, ballastName)
	u.Free = s.DiskSpace().Free
	extents := s.extents.dir.Usage()
	u.Disk += extents.Live + extents.Dead + extents.Spare
	u.Reclaimed = s.reclaim.space.Reclaimed() + uint64(extents.Reclaimed)
	s.mu.RLock()
	defer s.mu.RUnlock()
	u.Live = s.sizes.total
	u.InBadger = s.sizes.inBadger
	u.InExtents = s.sizes.inExtents
	return u
}

// spareBytes returns the free space above twice the low watermark, which may be negative.
func (s *Store) spareBytes() int64 { return s.options.spareBytes(files.DiskSpace(s.options.Dir)) }

func (o *Options) spareBytes(space storage.DiskSpace) int64 {
	if space.Total == 0 {
		return math.MaxInt64
	}
	return space.Free - 2*o.Watermarks.LowThreshold(space.Total)
}

// hasSpaceFor reports whether the node can continue to replicate after a write of the given size.
func (s *Store) hasSpaceFor(bytes int64) bool {
	space := files.DiskSpace(s.options.Dir)
	return space.Total == 0 || space.Free-bytes > s.options.Watermarks.LowThreshold(space.Total)/2
}

// DiskSpace implements storage.Store. It reports no free space while file descriptors are nearly
// exhausted.
func (s *Store) DiskSpace() storage.DiskSpace {
	r := files.DiskSpace(s.options.Dir)
	lowSpace := s.options.spareBytes(r) <= 0
	if lowSpace && s.extents.dir.Usage().Dead > 0 {
		s.extents.dir.WakeReclaimer()
	}
	s.spaceLow.Store(lowSpace)
	low := files.DescriptorsLow()
	if low {
		r.Free = 0
	}
	if s.descriptorsLow.Swap(low) != low && low {
		s.options.Logger.Error("file descriptors nearly exhausted; rejecting writes until some are released: raise "+
			"the limit (ulimit -n, LimitNOFILE)",
			"limit", files.DescriptorLimit())
	}
	return r
}
