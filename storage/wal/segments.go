package wal

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"unsafe"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

const (
	magic             = "troupe wal"
	blockBytes        = 4 << 10
	recordHeaderBytes = 24
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// segmentNames are the WAL file names.
var segmentNames = []string{"wal-0.log", "wal-1.log"}

// segmentWriter appends to the two WAL segments. It is not safe for concurrent use, and must not be
// used after a write error, except to repeat an append that found the disk full.
type segmentWriter struct {
	files   [2]*os.File
	grown   [2]int64 // bytes that this process has written after the first segmentBytes
	salt    uint64
	current int    // index of the active file
	offset  int64  // of the next record
	buffer  []byte // reusable block-aligned write buffer
}

// recordChecksum returns the CRC-32C of a record's number, length and body.
func recordChecksum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[8:20], castagnoli), castagnoli, b[recordHeaderBytes:])
}

// alignToBlock rounds n up to a multiple of blockBytes.
func alignToBlock(n int) int { return (n + blockBytes - 1) / blockBytes * blockBytes }

// openSegments opens the segments for writing from the start, recreating any that are missing or
// invalid. Their existing records must be obsolete.
func openSegments(dir string, salt uint64) (s *segmentWriter, err error) {
	s = &segmentWriter{salt: salt, offset: blockBytes}

	// A salt of 0 is reserved for an invalid header.
	for s.salt == 0 {
		var b [8]byte
		_, _ = rand.Read(b[:]) // never fails
		s.salt = binary.LittleEndian.Uint64(b[:])
	}

	created := false
	for i, name := range segmentNames {
		var fresh bool
		if s.files[i], fresh, err = openSegment(filepath.Join(dir, name), s.salt); err != nil {
			return nil, errors.Join(err, s.close())
		}
		created = created || fresh
	}

	// Appends sync only the file. Its name must be durable first, or a power loss could remove the segment
	// together with acknowledged records.
	if created {
		if err := files.SyncDir(dir); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	return s, nil
}

// openSegment opens a segment for writing, first recreating it if its header or size is wrong.
func openSegment(path string, salt uint64) (f *os.File, created bool, err error) {
	header := binary.LittleEndian.AppendUint64([]byte(magic), salt)
	header = binary.LittleEndian.AppendUint32(header, crc32.Checksum(header, castagnoli))

	if !isSegment(path, header) {
		created = true
		if err := createSegment(path, header); err != nil {
			return nil, false, err
		}
	}

	f, err = openDirect(path)
	return f, created, err
}

func isSegment(path string, header []byte) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()

	actual := make([]byte, len(header))
	_, err = f.ReadAt(actual, 0)
	info, statErr := f.Stat()
	return err == nil && statErr == nil && bytes.Equal(actual, header) && info.Size() >= segmentBytes
}

// createSegment zero-fills and syncs a file to allocate its blocks, then writes the header. On
// failure it truncates the file to free the space.
func createSegment(path string, header []byte) (err error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Truncate(0))
		}
		err = errors.Join(err, f.Close())
	}()

	zeros := make([]byte, 1<<20)
	for at := int64(0); at < segmentBytes; at += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros, at); err != nil {
			return err
		}
	}

	// isSegment checks only the header and size. Sync first, so that a crash cannot leave a valid header on a
	// partly allocated file.
	if err := f.Sync(); err != nil {
		return err
	}
	if _, err := f.WriteAt(header, 0); err != nil {
		return err
	}
	return f.Sync()
}

// append writes a record and returns when it is durable. If the record extends the segment, the same
// write adds zeros for later records.
func (s *segmentWriter) append(number uint64, body []byte) error {
	n := recordHeaderBytes + len(body)
	next := s.offset + int64(alignToBlock(n))
	end := next
	if end > segmentBytes+s.grown[s.current] {
		end += -end & (segmentGrowthBytes - 1) // round up to a multiple of segmentGrowthBytes
		s.grown[s.current] = end - segmentBytes
	}

	b := s.alignedBuffer(int(end - s.offset))
	binary.LittleEndian.PutUint64(b, s.salt)
	binary.LittleEndian.PutUint64(b[8:], number)
	binary.LittleEndian.PutUint32(b[16:], uint32(len(body)))
	copy(b[recordHeaderBytes:], body)
	clear(b[n:])
	binary.LittleEndian.PutUint32(b[20:], recordChecksum(b[:n]))

	if err := writeDirect(s.files[s.current], b, s.offset); err != nil {
		return fmt.Errorf("storage/wal: write: %w", err)
	}
	if files.FlushDriveCache != nil {
		if err := files.FlushDriveCache(s.files[s.current]); err != nil {
			return fmt.Errorf("storage/wal: flush the drive's cache: %w", err)
		}
	}

	s.offset = next
	return nil
}

// alignedBuffer returns n block-aligned bytes, as O_DIRECT requires. The next call reuses them.
func (s *segmentWriter) alignedBuffer(n int) []byte {
	if n > len(s.buffer) {
		b := make([]byte, n+blockBytes)
		address := int(uintptr(unsafe.Pointer(unsafe.SliceData(b))))
		skip := -address & (blockBytes - 1) // distance to the next block boundary
		s.buffer = b[skip : skip+n]
	}
	return s.buffer[:n]
}

// rotate switches to the other segment, whose records must have been flushed.
func (s *segmentWriter) rotate() {
	s.current = 1 - s.current
	s.offset = blockBytes
}

// shrink restores the initial size of both segments. Their records must have been flushed.
func (s *segmentWriter) shrink() error {
	s.grown = [2]int64{}
	for _, f := range s.files {
		if err := f.Truncate(segmentBytes); err != nil {
			return fmt.Errorf("storage/wal: shrink segment: %w", err)
		}
	}
	return nil
}

// erase durably clears both segments and restores their initial size. Their records must have been
// flushed.
func (s *segmentWriter) erase() error {
	if err := s.shrink(); err != nil {
		return err
	}

	zeros := s.alignedBuffer(1 << 20)
	clear(zeros)

	for _, f := range s.files {
		var err error
		for at := blockBytes; at < segmentBytes && err == nil; at += len(zeros) {
			err = writeDirect(f, zeros[:min(len(zeros), segmentBytes-at)], int64(at))
		}
		err = errors.Join(err, f.Sync())
		if err != nil {
			return err
		}
	}
	return nil
}

// removeSegments deletes the segments of a store that runs without a WAL.
func removeSegments(dir string) error {
	for _, name := range segmentNames {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

func (s *segmentWriter) close() (err error) {
	for _, f := range s.files {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}
