package badger

import (
	"sync/atomic"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

// ballastStepBytes limits the growth of the replay reserve in one call of RestoreBallast, which a
// shutdown must wait for.
const ballastStepBytes = 64 << 20

// replayReserve is the part of the ballast above Options.BallastBytes. After a crash, the WAL
// replay copies both write buffers to Badger, and the ballast may then be the only space left. A
// buffer therefore grows only as far as the reserve covers it. The reserve is allocated on demand,
// because most stores never need large buffers.
//
// Both fields are sizes of one write buffer. The smallest buffers need no reserve, because the
// retained half of Options.BallastBytes covers them.
type replayReserve struct {
	requestedBytes atomic.Int64
	coveredBytes   atomic.Int64
}

// replayBytesFor returns the disk space for replaying two write buffers of the given size. It adds
// an eighth for Badger's keys and tables.
func replayBytesFor(bufferBytes int64) int64 { return bufferBytes * 9 / 4 }

// bufferBytesFor is the inverse of replayBytesFor.
func bufferBytesFor(replayBytes int64) int64 { return replayBytes * 4 / 9 }

// ReplayableBufferBytes returns the write buffer size whose replay the ballast covers. Without a
// ballast, it returns math.MaxInt64.
func (s *Store) ReplayableBufferBytes() int64 { return s.replay.coveredBytes.Load() }

// RequestBufferBytes makes later calls of RestoreBallast raise ReplayableBufferBytes to the given
// size. It does no I/O, and must not be called concurrently.
func (s *Store) RequestBufferBytes(bytes int64) {
	if bytes > s.replay.requestedBytes.Load() {
		s.replay.requestedBytes.Store(bytes)
	}
}

// FinishStartup retains the ballast that the next startup needs. It is called after the WAL replay.
func (s *Store) FinishStartup() {
	s.space.guard.FinishStartup()
	if s.usesBallast() {
		s.updateCoveredBytes()
	}
}

// usesBallast reports whether the ballast is enabled, and whether a full disk can be detected.
func (s *Store) usesBallast() bool {
	return s.options.BallastBytes > 0 && files.DiskSpace(s.options.Dir).Total > 0
}

func (s *Store) updateCoveredBytes() {
	reserve := max(s.space.guard.RetainedBytes()-s.options.BallastBytes/2, 0)
	s.replay.coveredBytes.Store(bufferBytesFor(reserve))
}

// RestoreBallast implements storage.BallastRestorer.
func (s *Store) RestoreBallast() error {
	if !s.usesBallast() {
		return nil
	}

	size := s.space.guard.BallastBytes()
	want := s.nextBallastBytes(size)
	if want == size {
		return nil
	}

	err := s.space.guard.RestoreBallast(want)
	s.updateCoveredBytes()
	return err
}

// nextBallastBytes returns the size to which RestoreBallast changes a ballast of the given size.
func (s *Store) nextBallastBytes(size int64) int64 {
	o := &s.options
	if limit := o.BallastBytes + replayBytesFor(o.WriteBufferBytes); size >= limit {
		return limit
	}

	space := files.DiskSpace(o.Dir)
	if size < o.BallastBytes {
		if space.Free < 2*o.BallastBytes+o.Watermarks.LowThreshold(space.Total) {
			return size
		}
		return o.BallastBytes
	}

	// The reserve only improves throughput, so it must not bring the disk close to the watermark.
	bufferBytes := min(max(s.replay.requestedBytes.Load(), s.ReplayableBufferBytes()), o.WriteBufferBytes)
	missing := o.BallastBytes + replayBytesFor(bufferBytes) - size
	return size + max(min(missing, ballastStepBytes, o.spareBytes(space)/2), 0)
}
