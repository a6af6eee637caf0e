package wal

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"os"
	"path/filepath"
	"unsafe"

	"github.com/troupe-mq/troupe/storage/badger/files"
)

const (
	magic      = "troupe commitlog"
	blockBytes = 4 << 10
	headBytes  = 24 // of a record
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// segmentNames are the files of the log.
var segmentNames = []string{"commit-0.log", "commit-1.log"}

// segments are the two files of the log. One goroutine writes; a failure to write or to sync is
// final.
type segments struct {
	files   [2]*os.File
	salt    uint64
	current int    // the file that is written to
	at      int64  // where its next record begins
	buffer  []byte // the last record that was written; it begins where a block may
}

// record is one that was read.
type record struct {
	number uint64
	body   []byte
}

// readSegments returns the salt of the files in a directory, 0 if none says it, and the records in
// them, in no order. It writes nothing.
func readSegments(dir string) (salt uint64, all []record, err error) {
	var held [2][]byte
	for i, name := range segmentNames {
		b, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, nil, err
		}
		held[i] = b
		if s := saltOf(b); s != 0 {
			salt = s
		}
	}
	if salt == 0 {
		return 0, nil, nil
	}
	for _, b := range held {
		all = append(all, scan(b, salt)...)
	}
	return salt, all, nil
}

// saltOf reads the head of a file, 0 if it is not whole.
func saltOf(b []byte) uint64 {
	n := len(magic)
	if len(b) < n+12 || string(b[:n]) != magic || crc32.Checksum(b[:n+8], castagnoli) != binary.LittleEndian.Uint32(b[n+8:]) {
		return 0
	}
	return binary.LittleEndian.Uint64(b[n:])
}

// scan returns the whole records in a file. One that is not whole, or was there before the file was
// used again, does not hide those behind it.
func scan(b []byte, salt uint64) (all []record) {
	for at := blockBytes; at+headBytes <= len(b); {
		r, ok := whole(b[at:], salt)
		if !ok {
			at += blockBytes
			continue
		}
		all = append(all, r)
		at += blocks(headBytes + len(r.body))
	}
	return all
}

// whole reads the record at the beginning of b.
func whole(b []byte, salt uint64) (r record, ok bool) {
	length := int(binary.LittleEndian.Uint32(b[16:]))
	if binary.LittleEndian.Uint64(b) != salt || length > len(b)-headBytes {
		return r, false
	}
	r = record{binary.LittleEndian.Uint64(b[8:]), b[headBytes : headBytes+length]}
	return r, checksum(b[:headBytes+length]) == binary.LittleEndian.Uint32(b[20:])
}

// checksum is that of a record: of all but the salt, and itself.
func checksum(b []byte) uint32 {
	return crc32.Update(crc32.Checksum(b[8:20], castagnoli), castagnoli, b[headBytes:])
}

// blocks rounds a length up.
func blocks(n int) int { return (n + blockBytes - 1) / blockBytes * blockBytes }

// openSegments opens the files to be written from their beginning, and makes those that are missing
// or damaged. Nothing in them counts any more.
func openSegments(dir string, salt uint64) (s *segments, err error) {
	s = &segments{salt: salt, at: blockBytes}
	for s.salt == 0 {
		var b [8]byte
		_, _ = rand.Read(b[:]) // never fails
		s.salt = binary.LittleEndian.Uint64(b[:])
	}
	made := false
	for i, name := range segmentNames {
		var fresh bool
		if s.files[i], fresh, err = openSegment(filepath.Join(dir, name), s.salt); err != nil {
			return nil, errors.Join(err, s.close())
		}
		made = made || fresh
	}
	if made {
		if err := files.SyncDir(dir); err != nil {
			return nil, errors.Join(err, s.close())
		}
	}
	return s, nil
}

// openSegment opens a file to be written, and makes it first if it is not as it should be.
func openSegment(path string, salt uint64) (f *os.File, made bool, err error) {
	head := binary.LittleEndian.AppendUint64([]byte(magic), salt)
	head = binary.LittleEndian.AppendUint32(head, crc32.Checksum(head, castagnoli))
	if !isSegment(path, head) {
		made = true
		if err := makeSegment(path, head); err != nil {
			return nil, false, err
		}
	}
	f, err = openDirect(path)
	return f, made, err
}

func isSegment(path string, head []byte) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	is := make([]byte, len(head))
	_, err = f.ReadAt(is, 0)
	info, bad := f.Stat()
	return err == nil && bad == nil && bytes.Equal(is, head) && info.Size() == segmentBytes
}

// makeSegment fills a file with zeros, so that its blocks are there and written, and puts the head
// before them when they are. One that could not be made takes no space.
func makeSegment(path string, head []byte) (err error) {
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
	if err := f.Sync(); err != nil {
		return err
	}
	if _, err := f.WriteAt(head, 0); err != nil {
		return err
	}
	return f.Sync()
}

// fits reports whether the current file has room for a record with such a body.
func (s *segments) fits(body []byte) bool {
	return s.at+int64(blocks(headBytes+len(body))) <= segmentBytes
}

// append writes a record and returns when it is durable.
func (s *segments) append(number uint64, body []byte) error {
	n := headBytes + len(body)
	b := s.room(blocks(n))
	binary.LittleEndian.PutUint64(b, s.salt)
	binary.LittleEndian.PutUint64(b[8:], number)
	binary.LittleEndian.PutUint32(b[16:], uint32(len(body)))
	copy(b[headBytes:], body)
	clear(b[n:])
	binary.LittleEndian.PutUint32(b[20:], checksum(b[:n]))
	if _, err := s.files[s.current].WriteAt(b, s.at); err != nil {
		return fmt.Errorf("storage/wal: write: %w", err)
	}
	s.at += int64(len(b))
	return nil
}

// room returns n bytes that begin where a block may, as writes that go past the kernel's pages
// must. They are used again by the next record.
func (s *segments) room(n int) []byte {
	if n > len(s.buffer) {
		b := make([]byte, n+blockBytes)
		skip := -int(uintptr(unsafe.Pointer(unsafe.SliceData(b)))) & (blockBytes - 1)
		s.buffer = b[skip : skip+n]
	}
	return s.buffer[:n]
}

// turn goes on in the other file, of which nothing counts any more.
func (s *segments) turn() { s.current, s.at = 1-s.current, blockBytes }

func (s *segments) close() (err error) {
	for _, f := range s.files {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}
