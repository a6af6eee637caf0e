package badger

import (
	"errors"
	"fmt"
	"math"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// Badger treats the first corrupt entry in a value log file as the end of the file. GC moves only
// the live values before it and then deletes the file, so one flipped bit, even in a dead value,
// would destroy all later values of any replica. Those values are still readable by offset, so the
// file is retained until they are dead.

// unsafeRewriteError reports that GC of a corrupt file would lose live values. The logger hook
// panics with it to abort the rewrite.
type unsafeRewriteError struct {
	file uint32
	from int64 // offset of the corrupt entry
	live int64 // referenced bytes at or after from
}

func (u unsafeRewriteError) Error() string {
	return fmt.Sprintf("value log file %06d is corrupt at byte %d and cannot be reclaimed: %d later bytes are in use",
		u.file, u.from, u.live)
}

// rewriteValueLog runs Badger's GC on the file with the most dead bytes, if they reach ratio. It
// converts a deliberate abort into an error.
func (s *Store) rewriteValueLog(ratio float64) (err error) {
	s.reclaim.rewriting.Lock()
	defer s.reclaim.rewriting.Unlock()
	defer func() {
		r := recover()
		if r == nil {
			return
		}
		err = s.log.err()
		if err != nil {
			return // after a write failure, reads fail and no file may be deleted
		}
		var ok bool
		if err, ok = r.(error); !ok || !errors.As(err, new(unsafeRewriteError)) {
			panic(r)
		}
	}()
	return s.db.RunValueLogGC(ratio)
}

// abortUnsafeRewrite panics if rewriting file would lose live values. It first waits for the
// current Write, whose values may be in the file while its keys still wait for memtable space; GC
// would drop those values. Later writes use newer files, and never wait for a rewrite.
func (s *Store) abortUnsafeRewrite(file uint32) {
	s.writer.Lock()
	version := s.version
	s.writer.Unlock()
	end, written, err := files.ReadableUpTo(files.ValueLogPath(s.options.Dir, file))
	if err != nil {
		panic(fmt.Errorf("%w: %w", unsafeRewriteError{file: file}, err))
	}
	if written == end {
		return
	}
	if live := s.liveBytesFrom(version, file, end); live > 0 {
		panic(unsafeRewriteError{file, end, live})
	}
}

// deferRewrite lowers the file's discard count so that GC skips it until the live values after the
// corruption are dead.
func (s *Store) deferRewrite(u unsafeRewriteError) {
	s.options.Logger.Error("value log file is corrupt; space reclamation is delayed", "dir", s.options.Dir, "error", u)
	threshold := int64(math.Ceil(gcRatio * float64(files.ValueLogs(s.options.Dir)[u.file])))
	compat.SetDiscardBytes(s.db, u.file, threshold-max(u.live, 1))
}

// liveBytesFrom returns the bytes in file, at or after offset from, that are referenced at version.
func (s *Store) liveBytesFrom(version uint64, file uint32, from int64) (live int64) {
	_ = s.view(version, func(txn *badger.Txn) error {
		o := badger.DefaultIteratorOptions
		o.PrefetchValues = false
		it := txn.NewIterator(o)
		defer it.Close()
		for it.Rewind(); it.Valid(); it.Next() {
			if p, ok := compat.ValuePointerOf(it.Item()); ok && p.File == file && int64(p.Offset) >= from {
				live += int64(p.Length)
			}
		}
		return nil
	})
	return live
}
