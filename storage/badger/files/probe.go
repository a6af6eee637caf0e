package files

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"syscall"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// ProbeValue faults in a value log range and returns an error if it is unreadable. Call it before
// Badger reads the range: a fault inside Badger crashes the process, or leaks a lock if recovered.
// An unmapped range is not an error; Badger handles deleted values.
func ProbeValue(db *badger.DB, file, offset, length uint32) (err error) {
	compat.WithMapping(db, file, func(m []byte) {
		from, to := int64(offset), int64(offset)+int64(length)
		switch {
		case to > int64(len(m)):
			// The range is not mapped, so there is nothing to probe.
		case populatePages(m[pageOf(from):to]): // does not block a scheduler P during disk retries
			err = syscall.EIO
		default:
			fault := recoverFault(func() {
				touchPages(m[from:to])
				err = checkEntryLengths(m[from:to])
			})
			err = cmp.Or(fault, err)
		}
	})

	if err != nil {
		return fmt.Errorf("read value log file %06d at byte %d: %w", file, offset, err)
	}
	return nil
}

// checkEntryLengths verifies that the lengths in an entry's header are within the entry. Otherwise Badger
// panics, or fails without releasing the file's lock, which blocks Close permanently.
func checkEntryLengths(entry []byte) error {
	rest := entry[min(metaBytes, len(entry)):]
	var total uint64
	for range 3 { // key length, value length and the expiry, which is zero
		v, n := binary.Uvarint(rest)
		total += v
		if n <= 0 || max(v, total) > uint64(len(rest)-n) {
			return errors.New("invalid entry header")
		}
		rest = rest[n:]
	}
	return nil
}

const pageBytes = 4 << 10

// pageOf rounds offset down to a page boundary.
func pageOf(offset int64) int64 { return offset / pageBytes * pageBytes }

// touchPages reads one byte of each page. The result prevents the compiler from removing the reads.
//
//go:noinline
func touchPages(mapped []byte) (all byte) {
	for at := 0; at < len(mapped); at += pageBytes {
		all |= mapped[at]
	}
	if n := len(mapped); n > 0 {
		all |= mapped[n-1]
	}
	return all
}

// memoryFault is the panic value for a fault under debug.SetPanicOnFault.
type memoryFault interface {
	runtime.Error
	Addr() uintptr
}

// recoverFault runs f and converts a memory fault into EIO. f must not acquire locks.
func recoverFault(f func()) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		r := recover()
		if _, ok := r.(memoryFault); ok {
			err = syscall.EIO
		} else if r != nil {
			panic(r)
		}
	}()
	f()
	return nil
}
