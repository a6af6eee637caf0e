package badger

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// lostKey lists the replicas that existed when the store detected lost writes. Any of them may be
// affected, so all remain suspect until they are removed.
var lostKey = []byte{'Q'}

func lostWritesError() error {
	return fmt.Errorf("%w: the store lost recent writes, according to %s", storage.ErrCorrupt, floorName)
}

// checkFloor marks all replicas suspect if the version recovered from the store and WAL is below
// the floor, or if an existing store has no valid floor.
func (s *Store) checkFloor(reached uint64, recorded floorState) error {
	s.floorAtOpen = recorded.number

	// A new store needs a durable floor before its first transaction. From then on, a missing floor
	// counts as lost writes.
	if fresh := s.version == 0; fresh && !recorded.known && s.floor != nil {
		return errors.Join(s.floor.advance(0), s.floor.sync(), files.SyncDir(s.options.Dir))
	}

	if recorded.known && reached >= recorded.number {
		if recorded.slotCorrupt {
			s.repairs = append(s.repairs, floorName+" had one corrupt slot and was recovered from the other")
		}
		return nil
	}

	err := errNoFloor
	if recorded.known {
		err = nil
	}
	if s.options.Irreplaceable {
		return errors.Join(err, fmt.Errorf("%w (recovered version %d, acknowledged version %d)",
			lostWritesError(), reached, recorded.number))
	}

	s.options.Logger.Error("store lost recent writes; all replicas on this node must be replaced",
		"dir", s.options.Dir, "recovered_version", reached, "acknowledged_version", recorded.number, "error", err)
	s.lost = true

	// The next transaction takes the store above the floor, which removes the evidence of the loss. It must
	// therefore be the transaction that lists the suspect replicas.
	s.markAllSuspect()
	if s.floor == nil { // read-only inspection
		return nil
	}

	s.version = max(s.version, recorded.number) // the next version must exceed the floor
	return s.writeLost()
}

// markAllSuspect marks every known replica suspect because of lost writes.
func (s *Store) markAllSuspect() {
	for r, h := range s.records {
		if h.Known {
			s.markSuspect(r, lostWritesError())
		}
	}
}

// writeLost persists the IDs of all suspect replicas in one transaction.
func (s *Store) writeLost() error {
	var body []byte
	for _, r := range slices.Sorted(maps.Keys(s.suspect)) {
		body = binary.BigEndian.AppendUint64(body, uint64(r))
	}

	return s.commit(func(txn *badger.Txn) error {
		return s.replaceValue(txn, lostKey, sealValue(append(newValueBuffer(len(body)), body...)))
	}, func() {})
}

// readLost marks the replicas listed under lostKey suspect.
func (l *loader) readLost() error {
	value, err := getValue(l.txn, lostKey)
	if errors.Is(err, storage.ErrNotFound) {
		return nil
	}

	var body []byte
	if err == nil {
		body, err = unsealValue(value)
	}
	if err != nil {
		return fmt.Errorf("read list of replicas with lost writes: %w", err)
	}

	for ; len(body) >= 8; body = body[8:] {
		r := storage.ReplicaID(binary.BigEndian.Uint64(body))
		if _, ok := l.records[r]; ok {
			l.markSuspect(r, lostWritesError())
		}
	}
	return nil
}

// checkUnreplayed keeps the replicas suspect whose WAL records were skipped. Otherwise, restoring a corrupt
// file would return them to service without these writes (invariant 6), and free their staged packs.
func (s *Store) checkUnreplayed() error {
	skipped, err := s.options.WAL.Skipped()
	if err != nil {
		return err
	}

	return s.view(s.version, func(txn *badger.Txn) error {
		for r, writes := range skipped {
			if item, err := txn.Get(replicaKey('H', r)); err != nil || item.Version() < writes.Version {
				s.markSuspect(r, fmt.Errorf("%w: an earlier startup could not replay its WAL records", storage.ErrCorrupt))
			}
		}
		return nil
	})
}
