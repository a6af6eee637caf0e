package files

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"syscall"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// Touch has a part of the value log in memory, and returns an error if the disk cannot read it. It
// is to be called before Badger reads there: through a map, a sector that cannot be read ends the
// process, and who has Badger survive that is left with a lock that nobody gives back. A part that
// is not mapped is no error: it is gone, and Badger knows what became of it.
func Touch(db *badger.DB, file, offset, length uint32) (err error) {
	compat.WithMapping(db, file, func(m []byte) {
		from, to := int64(offset), int64(offset)+int64(length)
		switch {
		case to > int64(len(m)):
		case populate(m[pageOf(from):to]): // which stops no processor while the disk tries
			err = syscall.EIO
		default:
			err = survive(func() { touch(m[from:to]) })
		}
	})
	if err != nil {
		return fmt.Errorf("the value-log file %06d at byte %d: %w", file, offset, err)
	}
	return nil
}

// touch reads a byte of each page. It returns something of them, or the compiler would leave that
// out.
//
//go:noinline
func touch(mapped []byte) (all byte) {
	for at := 0; at < len(mapped); at += pageBytes {
		all |= mapped[at]
	}
	if n := len(mapped); n > 0 {
		all |= mapped[n-1]
	}
	return all
}

// fault is what Go panics with at an address that cannot be read, if it is told to.
type fault interface {
	runtime.Error
	Addr() uintptr
}

// survive runs f, which reads through a map and takes no lock, and returns an error if the disk
// could not read what lies there.
func survive(f func()) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		r := recover()
		if _, ok := r.(fault); ok {
			err = syscall.EIO
		} else if r != nil {
			panic(r)
		}
	}()
	f()
	return nil
}
