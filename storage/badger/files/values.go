package files

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// ValueLocation is the position of a value in the value log, excluding Badger's framing.
type ValueLocation struct {
	File   uint32
	Offset int64
	Bytes  int
}

// A Badger 4 value log entry consists of two meta bytes, the key length, the value length, the
// expiry (always zero), the key, the value and a checksum.
const (
	metaBytes     = 2
	expiryBytes   = 1
	checksumBytes = 4
	versionBytes  = 8 // appended to a key
)

// ValueLogEntryBytes returns the size of the value log entry for a key without its version.
func ValueLogEntryBytes(key, value []byte) int {
	return overheadBytes(len(key)+versionBytes) + uvarintBytes(len(value)) + len(value)
}

// overheadBytes returns the size of an entry without its value and the length of that value.
func overheadBytes(keyLen int) int {
	return metaBytes + uvarintBytes(keyLen) + expiryBytes + keyLen + checksumBytes
}

// ValueAt computes the location of an entry's value from the lengths of the entry and its versioned
// key. ok is false if they do not match Badger 4's layout.
func ValueAt(file, offset, length uint32, keyLen int) (v ValueLocation, ok bool) {
	overhead := overheadBytes(keyLen)

	// The size of the varint that holds the value length depends on that length, so try each size.
	for lengthBytes := 1; lengthBytes <= binary.MaxVarintLen32; lengthBytes++ {
		if n := int(length) - overhead - lengthBytes; n >= 0 && uvarintBytes(n) == lengthBytes {
			valueOffset := int64(offset) + int64(overhead-checksumBytes+lengthBytes)
			return ValueLocation{File: file, Offset: valueOffset, Bytes: n}, true
		}
	}
	return ValueLocation{}, false
}

func uvarintBytes(n int) int { return (bits.Len(uint(n)|1) + 6) / 7 }

// ReadValue returns a copy of item's value, which the caller must verify. Use it instead of the
// methods of item, which read the value log through memory maps: sealed files are unmapped, and an
// unreadable sector would crash the process. It needs no free file descriptor.
func ReadValue(item *badger.Item) ([]byte, error) {
	p, ok := compat.ValuePointerOf(item)
	if !ok {
		return item.ValueCopy(nil)
	}

	v, _ := ValueAt(p.File, p.Offset, p.Length, len(item.Key())+versionBytes) // empty if invalid
	value := make([]byte, v.Bytes)
	err := compat.WithValueLog(compat.DatabaseOf(item), p.File, func(f *os.File) error {
		DisableReadahead(f)
		_, err := f.ReadAt(value, v.Offset)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read value log file %06d at byte %d: %w", p.File, p.Offset, err)
	}
	return value, nil
}

// ValueLogReader reads parts of values with pread, and can prefetch them. A value that is freed
// concurrently can read as zeros.
type ValueLogReader struct {
	dir    string
	number uint32
	file   *os.File
}

// NewValueLogReader returns a reader for the value log in dir. The caller must close it.
func NewValueLogReader(dir string) *ValueLogReader { return &ValueLogReader{dir: dir} }

// ReadAt fills b from the given offset within a value.
func (l *ValueLogReader) ReadAt(v ValueLocation, b []byte, offset int) error {
	if err := l.open(v.File); err != nil {
		return err
	}
	_, err := l.file.ReadAt(b, v.Offset+int64(offset))
	return err
}

// IsCached reports whether n bytes at an offset within a value are in the page cache.
func (l *ValueLogReader) IsCached(v ValueLocation, offset, n int) bool {
	return l.open(v.File) == nil && IsCached(l.file, v.Offset+int64(offset), int64(n))
}

// Prefetch starts reading v into the page cache.
func (l *ValueLogReader) Prefetch(v ValueLocation) {
	if canAdvise && l.open(v.File) == nil {
		PrefetchRange(l.file, v.Offset, int64(v.Bytes))
	}
}

func (l *ValueLogReader) open(number uint32) (err error) {
	if l.file != nil && l.number == number {
		return nil
	}

	l.Close()
	if l.file, err = os.Open(ValueLogPath(l.dir, number)); err != nil {
		return err
	}
	l.number = number
	DisableReadahead(l.file) // adjacent values are unrelated
	return nil
}

// ValueLogPath returns the path of a value log file.
func ValueLogPath(dir string, number uint32) string {
	return filepath.Join(dir, fmt.Sprintf("%06d.vlog", number))
}

// Close closes the current file, if any.
func (l *ValueLogReader) Close() {
	if l.file != nil {
		_ = l.file.Close() // read-only
		l.file = nil
	}
}
