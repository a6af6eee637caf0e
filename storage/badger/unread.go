package badger

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// Badger reads a file of the value log up to the first entry that is damaged, and takes that for
// its end: when it gives space back it moves what is live before it and deletes the file. One
// flipped bit, even in what is dead, would cost all that lies behind it, of whatever replica.
// Values are found by where they lie: so a file with live ones behind a damaged entry stays until
// they are dead. The newest file Badger cuts off there when it opens it: whoever misses something
// then is suspect.

// checkNewest reads the newest file of the value log before Badger does, which looks for its end
// through a map, where a sector that the disk cannot read ends the process: see files.Touch. The
// file is not cut off there, as at a damaged entry: a disk may read tomorrow what it cannot today.
func checkNewest(dir string) error {
	logs, err := files.List(dir, "*.vlog")
	if err != nil || len(logs) == 0 {
		return err
	}
	newest := logs[len(logs)-1]
	if _, _, err := files.ReadableUpTo(newest); err != nil {
		return fileReadError(newest, err)
	}
	return nil
}

// unread is why a file is not given back. The logger panics with it.
type unread struct {
	file uint32
	from int64 // the damaged entry
	live int64 // bytes from there on that keys point to
}

func (u unread) Error() string {
	return fmt.Sprintf("the file %06d of the value log is damaged at byte %d: it stays, as %d bytes behind that are in use", u.file, u.from, u.live)
}

// rewrite has Badger rewrite the file that has the most dead bytes.
func (s *Store) rewrite() (err error) {
	defer func() {
		r := recover()
		if r == nil {
			return
		}
		if err = s.log.err(); err != nil {
			return // nothing can be read any more, and nothing is to be deleted
		}
		var ok bool
		if err, ok = r.(error); !ok || !errors.As(err, new(unread)) {
			panic(r)
		}
	}()
	return s.db.RunValueLogGC(gcRatio)
}

// mayRewrite panics if Badger must not rewrite a file. It waits for the Write under way: that may
// have filled the file, and waits for room for its keys. Badger would find no key for its values,
// and drop them. Later ones lie in newer files. No writer waits for a rewrite.
func (s *Store) mayRewrite(file uint32) {
	s.writer.Lock()
	version := s.version
	s.writer.Unlock()
	end, written, err := files.ReadableUpTo(filepath.Join(s.options.Dir, fmt.Sprintf("%06d.vlog", file)))
	if err != nil {
		panic(fmt.Errorf("%w: %w", unread{file: file}, err))
	}
	if written == end {
		return
	}
	if live := s.liveFrom(version, file, end); live > 0 {
		panic(unread{file, end, live})
	}
}

// putOff has Badger leave a file alone until what is live in it behind the damage is dead.
func (s *Store) putOff(u unread) error {
	s.options.Logger.Error("a file of the store is damaged: space in it comes back late", "dir", s.options.Dir, "error", u)
	half := uint64(files.ValueLogs(s.options.Dir)[u.file]+1) / 2 // as many dead bytes are enough
	return files.Undead(s.options.Dir, u.file, half-min(half, max(uint64(u.live), 1)))
}

// liveFrom returns how many bytes of a file from a place on keys point to, as of a transaction.
func (s *Store) liveFrom(version uint64, file uint32, from int64) (live int64) {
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
