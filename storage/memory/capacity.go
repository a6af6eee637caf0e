package memory

import (
	"errors"

	"github.com/troupe-mq/troupe/storage"
)

// ErrFull is returned for a write that exceeds the free space. Like other write failures, it is
// fatal to the process. Earlier writes are preserved.
var ErrFull = errors.New("storage/memory: the disk is full")

// SetCapacity sets the simulated disk size; 0 means unlimited. Existing data is retained even if it
// exceeds the size.
func (s *Store) SetCapacity(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.limit = bytes
}

// DiskSpace implements storage.Store.
func (s *Store) DiskSpace() storage.DiskSpace {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.diskSpaceLocked()
}

func (s *Store) diskSpaceLocked() storage.DiskSpace {
	if s.limit == 0 {
		return storage.DiskSpace{}
	}
	return storage.DiskSpace{Free: max(0, s.limit-s.live.sizeBytes()), Total: s.limit}
}

// exceedsCapacity reports whether appends exceed the free space, ignoring any space that they free.
// The caller must hold s.mu.
func (s *Store) exceedsCapacity(appends []storage.Append) bool {
	if s.limit == 0 {
		return false
	}

	var n int64
	for i := range appends {
		n += appends[i].DataBytes()
		if c := appends[i].Checkpoint; c != nil {
			n += int64(len(c.Machine))
		}
	}
	return n > 0 && n > s.diskSpaceLocked().Free
}
