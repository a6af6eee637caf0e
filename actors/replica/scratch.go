package replica

import (
	"errors"
	"os"
)

// scratchFile implements partition.Scratch. The first write creates the file and unlinks it, so the
// operating system frees its space even after a crash.
type scratchFile struct {
	run  *compactionRun
	file *os.File
	size int64
}

// Write appends b if the compaction may continue and the entire file fits on disk.
func (s *scratchFile) Write(b []byte) (int, error) {
	if err := s.run.checkAborted(); err != nil {
		return 0, err
	}

	s.size += int64(len(b))
	if s.run.HasScratchSpace != nil && !s.run.HasScratchSpace(s.size) {
		return 0, &InsufficientSpaceError{Bytes: s.size}
	}

	if s.file == nil {
		file, err := os.CreateTemp(s.run.ScratchDir, "compaction-*.tmp")
		if err != nil {
			return 0, err
		}
		if err := os.Remove(file.Name()); err != nil {
			return 0, errors.Join(err, file.Close())
		}
		s.file = file
	}

	return s.file.Write(b)
}

// ReadAt reads previously written data if the compaction may continue.
func (s *scratchFile) ReadAt(b []byte, offset int64) (int, error) {
	if err := s.run.checkAborted(); err != nil {
		return 0, err
	}
	return s.file.ReadAt(b, offset)
}

func (s *scratchFile) close() {
	if s.file != nil {
		_ = s.file.Close() // the contents are discarded
	}
}
