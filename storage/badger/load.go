package badger

import (
	"context"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// loader reads and verifies the state on which votes and acknowledgements depend: the record, the
// checkpoint and the last entries of each replica. Its cost does not depend on the length of the logs.
type loader struct {
	*Store
	txn        *badger.Txn
	files      map[uint32]int64             // lengths of the value-log files
	versions   map[storage.ReplicaID]uint64 // version of each replica record
	unverified unverifiedFiles
	walCommits walCommits
}

// load builds the in-memory state of a newly opened store. Errors affect the whole store;
// corruption in one replica at most marks that replica suspect.
func (s *Store) load(commits walCommits) error {
	s.records = make(map[storage.ReplicaID]replicaRecord)
	s.removed = make(map[storage.ReplicaID]struct{})
	s.suspect = make(map[storage.ReplicaID]error)
	s.sizes.replicas = make(map[storage.ReplicaID]*replicaSize)
	s.maintenance.fragments = make(map[storage.ReplicaID]*fragments)
	s.maintenance.merges = newMergeState(s.options.MergeDelay)

	logs, err := files.ListValueLogs(s.options.Dir)
	if err != nil {
		return err
	}
	unverified, err := listUnverifiedFiles(s.options.Dir)
	if err != nil {
		return err
	}

	return s.view(s.version, func(txn *badger.Txn) error {
		l := &loader{
			Store:      s,
			txn:        txn,
			files:      logs,
			versions:   make(map[storage.ReplicaID]uint64),
			unverified: unverified,
			walCommits: commits,
		}

		// Each scan depends on the earlier scans. Tombstones suppress resurrected records, and a pack with
		// neither a record nor a tombstone makes its replica suspect.
		l.scanPrefix('X', l.loadTombstone)
		l.scanPrefix('H', l.loadRecord)
		l.scanPrefix('C', l.countCheckpointChunk)

		l.checkLastPacks()
		l.checkCheckpoints()
		if err := l.checkLogs(); err != nil {
			return err
		}
		if err := l.checkKnownDamage(); err != nil {
			return err
		}
		return l.readLost()
	})
}

// checkLogs verifies the end of each log. It also scans the index if that is cheap, or if any
// replica is suspect, because the corruption may extend to others. Otherwise it defers the scan.
func (l *loader) checkLogs() error {
	scan := l.newIndexScan()
	// Writes can replace these values before a deferred scan starts.
	if err := scan.referenced.addMetadata(l.txn); err != nil {
		return err
	}

	// Inspect, which has no floor, must report all corruption before it returns. Unverified files
	// need the scan too, because it finds the live entries in them.
	mayDefer := l.floor != nil && len(l.unverified) == 0 && l.tableKeys() > l.options.inlineIndexKeys
	if mayDefer {
		if err := l.checkTails(); err != nil || len(l.suspect) == 0 {
			l.index.deferred = scan
			return err
		}
		return l.loadIndex(scan)
	}

	// The scan comes first, because it reports a more precise cause than a failed read.
	if err := l.loadIndex(scan); err != nil {
		return err
	}
	if err := l.checkTails(); err != nil {
		return err
	}
	return l.checkUnverifiedFiles()
}

// loadIndex runs the scan, and marks the corrupt replicas suspect.
func (l *loader) loadIndex(scan *indexScan) error {
	l.options.progress.startStep("verifying the index", l.tableKeys())
	if err := scan.run(context.Background(), l.options.progress); err != nil {
		return err
	}

	scan.install()
	for r, cause := range scan.corrupt {
		l.markSuspect(r, cause)
	}
	return nil
}

// scanPrefix calls f, in key order, for each item whose key starts with kind.
func (l *loader) scanPrefix(kind byte, f func(*badger.Item)) {
	o := badger.DefaultIteratorOptions
	o.PrefetchValues = false
	o.Prefix = []byte{kind}
	it := l.txn.NewIterator(o)
	defer it.Close()

	for it.Rewind(); it.Valid(); it.Next() {
		l.checkValuePointer(it.Item())
		f(it.Item())
	}
}

// checkValuePointer marks the item's replica suspect if its value pointer is invalid.
func (l *loader) checkValuePointer(item *badger.Item) {
	p, ok := compat.ValuePointerOf(item)
	if !ok {
		return
	}
	if err := checkPointer(p, l.files); err != nil {
		l.markSuspect(parseReplica(item.Key()), fmt.Errorf("value with key prefix %q: %w", item.Key()[:1], err))
	}
}

// markSuspect marks a replica suspect. It retains the first reason and ignores removed replicas.
func (s *Store) markSuspect(r storage.ReplicaID, err error) {
	h := s.lookupRecord(r)
	if h.Removed || h.Suspect {
		return
	}

	h.Suspect = true
	h.State.Replica = r
	s.records[r] = h
	s.suspect[r] = err
}

func (l *loader) loadTombstone(item *badger.Item) {
	l.removed[parseReplica(item.Key())] = struct{}{}
}

func (l *loader) loadRecord(item *badger.Item) {
	r := parseReplica(item.Key())
	if l.lookupRecord(r).Removed {
		return // Badger resurrected a record that was deleted when the tombstone was written
	}

	value, err := files.ReadValue(item)
	if err != nil {
		l.markSuspect(r, fmt.Errorf("%w: replica record: %w", storage.ErrCorrupt, err))
		return
	}

	h, err := decodeRecord(value)
	if err == nil && h.State.Replica != r {
		err = fmt.Errorf("%w: record belongs to replica %d", storage.ErrCorrupt, h.State.Replica)
	}
	if err != nil {
		l.markSuspect(r, fmt.Errorf("replica record: %w", err))
		return
	}

	// The record may already be suspect because of its value pointer. A stored quarantine goes
	// through markSuspect, which records no reason for a replica that is already flagged.
	quarantined := h.Suspect
	h.Suspect = l.records[r].Suspect
	l.records[r] = h
	if quarantined {
		l.markSuspect(r, storage.ErrQuarantined)
	}
	l.versions[r] = item.Version()
}

// countCheckpointChunk adds a chunk to its replica's checkpoint size.
func (l *loader) countCheckpointChunk(item *badger.Item) {
	r := parseReplica(item.Key())
	if h := l.records[r]; h.Known {
		l.sizes.forReplica(r, h.State.Generation).checkpoint += item.ValueSize() - sealBytes
	}
}

// checkCheckpoints reads the checkpoint of each replica.
func (l *loader) checkCheckpoints() {
	l.options.progress.startStep("verifying the checkpoints", int64(len(l.records)))

	for r, h := range l.records {
		l.options.progress.advance(1)
		if !h.Known {
			continue
		}

		if _, err := readCheckpoint(l.txn, h); err != nil && !errors.Is(err, storage.ErrNotFound) {
			l.markSuspect(r, fmt.Errorf("checkpoint: %w", err))
		}
	}
}
