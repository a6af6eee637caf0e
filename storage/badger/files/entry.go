package files

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/dgraph-io/badger/v4/y"
)

// Entry is a verified value log entry.
type Entry struct {
	Key, Value []byte
	Version    uint64
	Bytes      int // encoded size
}

// ReadEntryAt reads the entry at offset from of a value log file. It fails unless the entry is valid
// and ends at or before offset to.
func ReadEntryAt(path string, from, to int64) (Entry, error) {
	f, err := os.Open(path)
	if err != nil {
		return Entry{}, err
	}
	defer f.Close()
	DisableReadahead(f)

	head := make([]byte, min(to-from, maxEntryHeaderBytes))
	if _, err := f.ReadAt(head, from); err != nil {
		return Entry{}, err
	}
	keyAt, valueAt, end := parseEntryHeader(head, to-from)
	if end == 0 {
		return Entry{}, fmt.Errorf("entry at byte %d of %s has an invalid header", from, path)
	}

	b := make([]byte, end+checksumBytes)
	if _, err := f.ReadAt(b, from); err != nil {
		return Entry{}, err
	}

	key := b[keyAt:valueAt]
	if crc32.Checksum(b[:end], castagnoli) != binary.BigEndian.Uint32(b[end:]) || y.ParseTs(key) == 0 {
		return Entry{}, fmt.Errorf("entry at byte %d of %s is corrupt", from, path)
	}
	return Entry{Key: y.ParseKey(key), Value: b[valueAt:end], Version: y.ParseTs(key), Bytes: len(b)}, nil
}

const maxEntryHeaderBytes = metaBytes + 3*binary.MaxVarintLen64

// parseEntryHeader returns the offsets of the key, value and checksum of the entry that starts with
// head. They are zero if the header is invalid or the entry is longer than remaining.
func parseEntryHeader(head []byte, remaining int64) (keyAt, valueAt, checksumAt int64) {
	at := min(metaBytes, len(head))
	var lengths [3]uint64 // key length, value length, expiry
	for i := range lengths {
		v, n := binary.Uvarint(head[at:])
		if n <= 0 {
			return 0, 0, 0
		}
		lengths[i] = v
		at += n
	}

	keyLen, valueLen := lengths[0], lengths[1]
	if keyLen == 0 || keyLen > maxKeyBytes || valueLen > uint64(remaining) {
		return 0, 0, 0
	}

	keyAt = int64(at)
	valueAt = keyAt + int64(keyLen)
	checksumAt = valueAt + int64(valueLen)
	if checksumAt+checksumBytes > remaining {
		return 0, 0, 0
	}
	return keyAt, valueAt, checksumAt
}
