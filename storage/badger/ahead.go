package badger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/troupe-mq/troupe/storage"
)

// Ahead is a log in front of the store (storage/wal): what is written goes there first, is
// durable there, and comes to the store later, many transactions as one. Transactions are numbered
// through, whether they lie there or here.
type Ahead interface {
	// Files returns the names of its files in the store's directory.
	Files() []string
	// Reach is called once, when the store is opened and is at a transaction. It returns up to
	// which one the log goes on from there without a gap, and the newest one that it shows to have
	// been written.
	Reach(from uint64) (reached, shown uint64, err error)
}

// aheadFormat is the format of a store as long as a log may hold what Badger does not: builds that
// do not know the log would take the store for one that lost its newest part. When the store is
// closed everything is in Badger, and the format is what it was. Only the file beside Badger's says
// it, which builds read before they touch anything else.
const aheadFormat = 3

func (o *Options) aheadFiles() []string {
	if o.Ahead == nil {
		return nil
	}
	return o.Ahead.Files()
}

// checkReach compares how far the store and the log ahead of it reach with what was acknowledged.
func (s *Store) checkReach(said reading) error {
	reached, shown := s.version, uint64(0)
	if s.options.Ahead != nil {
		var err error
		reached, shown, err = s.options.Ahead.Reach(s.version)
		switch {
		case err != nil && (said.closed || s.nothingAhead()): // everything was in the store then
			reached, shown = s.version, 0
		case err != nil:
			return unreadable("the log ahead of it", err)
		}
	}
	if shown > said.number {
		said.number, said.known = shown, true
	}
	return s.checkFloor(reached, said)
}

// nothingAhead reports whether the file beside Badger's tells that no log held anything when the
// store was open last. The floor does not tell any more once a start was interrupted.
func (s *Store) nothingAhead() bool {
	kept, err := readIdentityFile(s.options.Dir)
	return err == nil && kept.Format != aheadFormat
}

// SetAhead notes, durably, whether from now on the log may hold what Badger does not. It is called
// once, when the store is open and has all that lay there, and before anything is written there.
func (s *Store) SetAhead(may bool) error {
	s.writer.Lock()
	defer s.writer.Unlock()
	s.ahead = may
	n, err := s.Node()
	if errors.Is(err, storage.ErrNotFound) || errors.Is(err, storage.ErrCorrupt) {
		return nil // the node writes its record anew, and the file with it
	}
	if err != nil {
		return err
	}
	return s.keep(n)
}

// formatNow is the format that the file beside Badger's is to say.
func (s *Store) formatNow(n storage.Node) int {
	if s.ahead && s.options.Ahead != nil && !s.closed {
		return aheadFormat
	}
	return formatOf(n)
}

// allBehind notes that nothing lies ahead of the store any more, which is closed, if that is so.
func (s *Store) allBehind() error {
	if s.keptFormat != aheadFormat || s.floor.number > s.version {
		return nil
	}
	n, err := readIdentity(s.options.Dir)
	if err != nil {
		return fmt.Errorf("storage/badger: note that everything is in the store: %w", err)
	}
	return s.keep(n)
}

// before is the value under newestKey: a transaction that stands for several, because they lay in
// the log ahead of the store, says behind which one it comes.
func before(version, number uint64) []byte {
	if number == version+1 {
		return []byte{1}
	}
	return binary.BigEndian.AppendUint64(nil, version)
}

// comesAfter reads it, of the transaction with a number.
func comesAfter(value []byte, number uint64) uint64 {
	if len(value) == 8 {
		return binary.BigEndian.Uint64(value)
	}
	return number - 1
}

// Lost reports whether the store was found, when it was opened, to have lost the newest part of its
// history: all replicas are suspect then.
func (s *Store) Lost() bool { return s.lost }

// Held returns what the store holds of a replica.
func (s *Store) Held(r storage.ReplicaID) storage.ReplicaStatus {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.held(r).ReplicaStatus
}

// Settle makes durable in one transaction what lay ahead, and what goes there no more: it stands
// for all transactions up to a number. A node's record is replaced if there is one. Errors are
// those of Write.
func (s *Store) Settle(number uint64, appends []storage.Append, n *storage.Node) error {
	if err := s.enter(); err != nil {
		return err
	}
	defer s.leave()
	s.writer.Lock()
	defer s.writer.Unlock()
	if number <= s.version {
		return fmt.Errorf("storage/badger: transaction %d comes after transaction %d", number, s.version)
	}
	if err := s.write(number, appends, n); err != nil || n == nil {
		return err
	}
	return s.keep(*n)
}

// Raise notes that all up to a transaction is durable, in the log ahead.
func (s *Store) Raise(number uint64) error {
	if err := s.floor.note(number); err != nil {
		return err
	}
	return s.floor.syncBeside()
}

// SyncFloor makes durable what Raise noted.
func (s *Store) SyncFloor() error { return s.floor.sync() }

// Burdened reports whether deletions and the like wait for the next transactions to ride on.
func (s *Store) Burdened() bool { return s.burdened.Load() }

// OnlyReach reports whether two records of a node differ in nothing but how far disks are.
func OnlyReach(a, b storage.Node) bool { return reflect.DeepEqual(lasting(a), lasting(b)) }

// Untidy reports whether Tidy would write.
func (s *Store) Untidy() bool {
	s.writer.Lock()
	defer s.writer.Unlock()
	return s.untidy() || s.due() && !s.reclaim.collects()
}
