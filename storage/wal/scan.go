package wal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// A segment can be far larger than the memory of the node that reads it, if an earlier run had more
// memory. It is therefore read in windows, and records are identified by their location.

// record locates a valid WAL record.
type record struct {
	number  uint64
	segment string // path
	offset  int64
	bytes   int // including the header
}

// recordVisitor receives a record and its body, which is valid only during the call.
type recordVisitor func(r record, body []byte)

// scanSegments visits the records of the WAL in dir in no particular order, without modifying it. It
// returns the salt, which is 0 if neither segment has a valid header.
func scanSegments(dir string, visit recordVisitor) (salt uint64, err error) {
	var segments []*segmentReader
	for _, name := range segmentNames {
		f, err := os.Open(filepath.Join(dir, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		} else if err != nil {
			return 0, err
		}
		defer f.Close()

		info, err := f.Stat()
		if err != nil {
			return 0, err
		}
		segment := &segmentReader{path: f.Name(), file: f, size: info.Size()}
		segments = append(segments, segment)

		// The segments share their salt, so one intact header suffices to read both.
		header, err := segment.read(0, min(blockBytes, segment.size))
		if err != nil {
			return 0, err
		}
		salt = cmp.Or(saltOf(header), salt)
	}
	if salt == 0 {
		return 0, nil
	}

	for _, segment := range segments {
		if err := segment.scan(salt, visit); err != nil {
			return 0, err
		}
	}
	return salt, nil
}

// saltOf returns the salt in a segment header, or 0 if the header is invalid.
func saltOf(b []byte) uint64 {
	const saltAt = len(magic)
	const checksumAt = saltAt + 8
	if len(b) < checksumAt+4 || string(b[:saltAt]) != magic {
		return 0
	}
	if crc32.Checksum(b[:checksumAt], castagnoli) != binary.LittleEndian.Uint32(b[checksumAt:]) {
		return 0
	}
	return binary.LittleEndian.Uint64(b[saltAt:])
}

// segmentReader reads one segment sequentially.
type segmentReader struct {
	path string
	file io.ReaderAt
	size int64

	window      []byte // the bytes of the last file read
	windowStart int64
}

// readerOf returns a reader for a segment that is already in memory.
func readerOf(segment []byte) *segmentReader {
	return &segmentReader{size: int64(len(segment)), window: segment}
}

// read returns n bytes at an offset. The range must be within the segment, and the result is valid
// until the next call.
func (s *segmentReader) read(offset, n int64) ([]byte, error) {
	isInWindow := offset >= s.windowStart && offset+n <= s.windowStart+int64(len(s.window))
	if !isInWindow {
		length := min(max(n, segmentBytes), s.size-offset)
		if length > int64(cap(s.window)) {
			s.window = make([]byte, length)
		}

		s.window = s.window[:length]
		s.windowStart = offset
		if _, err := s.file.ReadAt(s.window, offset); err != nil {
			return nil, err
		}
	}
	return s.window[offset-s.windowStart:][:n], nil
}

// scan visits all valid records. It continues past corrupt and stale records, because a later record
// can prove that an invalid one was durable rather than torn.
func (s *segmentReader) scan(salt uint64, visit recordVisitor) error {
	for at := int64(blockBytes); at+recordHeaderBytes <= s.size; {
		header, err := s.read(at, recordHeaderBytes)
		if err != nil {
			return err
		}

		length := recordHeaderBytes + int64(binary.LittleEndian.Uint32(header[16:]))
		if binary.LittleEndian.Uint64(header) != salt || at+length > s.size {
			at += blockBytes
			continue
		}

		encoded, err := s.read(at, length)
		if err != nil {
			return err
		}
		number, body, ok := parseRecord(encoded)
		if !ok {
			at += blockBytes
			continue
		}

		visit(record{number: number, segment: s.path, offset: at, bytes: len(encoded)}, body)
		at += int64(alignToBlock(len(encoded)))
	}
	return nil
}

// parseRecord decodes and verifies one record.
func parseRecord(encoded []byte) (number uint64, body []byte, ok bool) {
	ok = recordChecksum(encoded) == binary.LittleEndian.Uint32(encoded[20:])
	return binary.LittleEndian.Uint64(encoded[8:]), encoded[recordHeaderBytes:], ok
}

// load reads and decodes r.
func (r record) load() (writeBatch, error) {
	f, err := os.Open(r.segment)
	if err != nil {
		return writeBatch{}, err
	}
	defer f.Close()

	encoded := make([]byte, r.bytes)
	if _, err := f.ReadAt(encoded, r.offset); err != nil {
		return writeBatch{}, err
	}

	number, body, ok := parseRecord(encoded)
	if !ok || number != r.number {
		return writeBatch{}, fmt.Errorf("%s changed after its scan; check that no other process uses it", r.segment)
	}
	return decodeBatch(body)
}
