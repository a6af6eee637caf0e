package files

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"slices"
)

// Range is the range of bytes [From, To) in a value log file.
type Range struct{ From, To uint32 }

// A filler is a valid value log entry that contains only zeros. It is marked as deleted, so GC
// skips it.
const (
	fillerMeta     = 1 // Badger's bitDelete
	fillerKeyBytes = 9 // including the version
	// The value length always has three bytes, so that a filler can have any size.
	minFillerBytes = metaBytes + 1 + 3 + expiryBytes + fillerKeyBytes + checksumBytes
	maxFillerBytes = 1 << 20
)

// encodeFiller makes b a filler.
func encodeFiller(b []byte) {
	n, end := len(b)-minFillerBytes, len(b)-checksumBytes
	clear(b)
	copy(b, []byte{fillerMeta, 0, fillerKeyBytes, byte(n) | 0x80, byte(n>>7) | 0x80, byte(n >> 14)})
	binary.BigEndian.PutUint32(b[end:], crc32.Checksum(b[:end], castagnoli))
}

// EraseDeadValues durably replaces everything in a value log file except the live entries with
// fillers. It sorts live. An interrupted call can leave an invalid filler, which the next call
// repairs.
//
// GC must not run concurrently. The file must have a durable successor, because Badger truncates
// the newest file at the first invalid entry.
func EraseDeadValues(ctx context.Context, path string, live []Range) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	DisableReadahead(f)
	slices.SortFunc(live, func(a, b Range) int { return cmp.Compare(a.From, b.From) })
	size := uint32(info.Size())
	from := uint32(logHeaderBytes)
	e := gapEraser{file: f}
	for _, next := range append(live, Range{size, size}) {
		err = cmp.Or(err, ctx.Err())
		if err == nil {
			err = e.erase(int64(from), int64(min(next.From, size)))
		}
		from = max(from, next.To)
	}
	err = errors.Join(err, f.Sync())
	if err != nil {
		EvictRange(f, 0, info.Size()) // the next call must not find fillers that are only in the page cache
	}
	return err
}

type gapEraser struct {
	file           *os.File
	filler, stored []byte
}

// erase fills [from, to). It skips fillers that are already present.
func (e *gapEraser) erase(from, to int64) error {
	for to-from >= minFillerBytes {
		n := int(to - from)
		if n >= maxFillerBytes+minFillerBytes {
			n = maxFillerBytes
		}
		e.filler, e.stored = slices.Grow(e.filler[:0], n)[:n], slices.Grow(e.stored[:0], n)[:n]
		encodeFiller(e.filler)
		if _, err := e.file.ReadAt(e.stored, from); err != nil || !bytes.Equal(e.stored, e.filler) {
			if err := e.writeFiller(from); err != nil {
				return err
			}
		}
		from += int64(n)
	}
	return nil
}

// writeFiller stores e.filler. If possible, its pages of zeros become a hole, which frees their
// space.
func (e *gapEraser) writeFiller(at int64) error {
	from, to := pageOf(at+minFillerBytes+pageBytes-1), pageOf(at+int64(len(e.filler))-checksumBytes)
	if from >= to || PunchHole(e.file, from, to-from) != nil {
		_, err := e.file.WriteAt(e.filler, at)
		return err
	}
	_, headErr := e.file.WriteAt(e.filler[:from-at], at)
	_, tailErr := e.file.WriteAt(e.filler[to-at:], to)
	return errors.Join(headErr, tailErr)
}
