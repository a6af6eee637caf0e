package cluster

import (
	"encoding/binary"
	"os"
)

// valueLogEntry locates a value in a Badger value log file.
type valueLogEntry struct {
	key        string // without the version suffix
	start, end int64  // file offsets of the value
}

// readValueLog returns the complete entries of a value log file in write order. The file has a
// 20-byte header. Each entry has 2 flag bytes, varints for key length, value length and expiry, the
// key with an 8-byte version, the value and a 4-byte checksum (badger/v4, structs.go).
func readValueLog(file string) (all []valueLogEntry, err error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	const fileHead, flags, version, checksum = 20, 2, 8, 4
	for at := fileHead; at+flags < len(b); {
		next := at + flags
		var head [3]uint64 // key length, value length, expiry
		for i := range head {
			v, n := binary.Uvarint(b[next:])
			if n <= 0 {
				return all, nil
			}
			head[i], next = v, next+n
		}
		key, value := int(head[0]), int(head[1])
		if key <= version || value < 0 || next+key+value+checksum > len(b) {
			return all, nil
		}
		begin := next + key
		all = append(all, valueLogEntry{string(b[next : begin-version]), int64(begin), int64(begin + value)})
		at = begin + value + checksum
	}
	return all, nil
}

// findLiveEntryOffset returns a file offset inside a Raft log entry that is near the middle of the
// file and not superseded later in it. Corruption in keys, checksums or truncated entries might
// never be read.
func findLiveEntryOffset(file string) (at int64, ok bool) {
	all, err := readValueLog(file)
	if err != nil {
		return 0, false
	}
	last := map[string]int{}
	for i, v := range all {
		last[v.key] = i
	}
	for i := len(all) / 2; i < len(all); i++ {
		if v := all[i]; v.key[0] == 'L' && last[v.key] == i {
			return (v.start + v.end) / 2, true
		}
	}
	return 0, false
}
