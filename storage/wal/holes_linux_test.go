package wal

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// skipHole returns the first offset at or after from that is not in a hole, or the file's size.
func skipHole(f *os.File, from int64) (int64, error) {
	offset, err := f.Seek(from, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) { // no more data
		return f.Seek(0, io.SeekEnd)
	}
	return offset, err
}
