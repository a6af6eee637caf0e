package badger

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// loader reads all replica records and verifies each log's keys, value pointers and last entries.
// It makes five ordered key scans, regardless of the number of replicas.
type loader struct {
	*Store
	txn        *badger.Txn
	files      map[uint32]int64             // lengths of the value-log files
	versions   map[storage.ReplicaID]uint64 // version of each replica record
	next       map[storage.ReplicaID]uint64 // next expected index in the current log
	nextStaged map[storage.ReplicaID]uint64 // next expected index in the next generation
	looseBytes map[storage.ReplicaID]int64
	spans      map[spanID]*loadedSpan
	liveBytes  int64 // referenced bytes in the value log
}

// load builds the in-memory state of a newly opened store. Errors affect the whole store;
// corruption in one replica only marks that replica suspect.
func (s *Store) load() error {
	s.records, s.removed = make(map[storage.ReplicaID]replicaRecord), make(map[storage.ReplicaID]struct{})
	s.suspect = make(map[storage.ReplicaID]error)
	s.garbage.quarantined = make(map[storage.ReplicaID][]keyRange)
	s.sizes.replicas = make(map[storage.ReplicaID]*replicaSize)
	s.maintenance = maintenanceState{
		toPack:    make(map[storage.ReplicaID]struct{}),
		toRelease: make(map[storage.ReplicaID]keyBounds),
		retryAt:   make(map[storage.ReplicaID]time.Time),
	}
	logs, err := files.ListValueLogs(s.options.Dir)
	if err != nil {
		return err
	}
	return s.view(s.version, func(txn *badger.Txn) error {
		l := &loader{
			Store:      s,
			txn:        txn,
			files:      logs,
			looseBytes: make(map[storage.ReplicaID]int64),
			spans:      make(map[spanID]*loadedSpan),
			versions:   make(map[storage.ReplicaID]uint64),
			next:       make(map[storage.ReplicaID]uint64),
			nextStaged: make(map[storage.ReplicaID]uint64),
		}
		l.scanPrefix('X', l.loadTombstone)
		l.scanPrefix('H', l.loadRecord)
		l.prefetchTails()
		l.scanPrefix('E', l.loadExtent)
		l.scanPrefix('L', l.loadEntry)
		l.scanPrefix('C', l.countCheckpointChunk)
		l.finish()
		if err := l.checkPackedTails(); err != nil {
			return err
		}
		return l.readLost()
	})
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

// maxTailPrefetchBytes limits prefetchTails. In a small container, more pages would be evicted
// before use.
const maxTailPrefetchBytes = 256 << 20

// prefetchTails advises the kernel to read the tails of all logs concurrently. This avoids serial
// page faults, each with its own readahead.
func (l *loader) prefetchTails() {
	var all []compat.ValuePointer
	for _, h := range l.records {
		s := h.State
		for i := s.Last.Index; h.Known && i > s.Start.Index && i+storage.TailEntries > s.Last.Index; i-- {
			item, err := l.txn.Get(entryKey(s.Replica, s.Generation, i))
			if err != nil {
				continue // packed, or reported by the scan
			}
			if p, ok := compat.ValuePointerOf(item); ok && checkPointer(p, l.files) == nil {
				all = append(all, p)
			}
		}
	}
	slices.SortFunc(all, func(a, b compat.ValuePointer) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Offset, b.Offset))
	})
	log, budget := files.NewValueLogReader(l.options.Dir), int64(maxTailPrefetchBytes)
	defer log.Close()
	for _, p := range all {
		if budget -= int64(p.Length); budget < 0 {
			return
		}
		log.Prefetch(files.ValueLocation{File: p.File, Offset: int64(p.Offset), Bytes: int(p.Length)})
	}
}

// checkValuePointer counts the item's value log bytes and marks its replica suspect if the pointer
// is invalid.
func (l *loader) checkValuePointer(item *badger.Item) {
	p, ok := compat.ValuePointerOf(item)
	if !ok {
		return
	}
	l.liveBytes += int64(p.Length)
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
	h.Suspect, h.State.Replica = true, r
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
	value, err := valueOf(item)
	if err != nil {
		l.markSuspect(r, fmt.Errorf("%w: replica record: %v", storage.ErrCorrupt, err))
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
	quarantined := h.Suspect
	h.Suspect = l.records[r].Suspect
	l.records[r] = h
	if quarantined {
		l.markSuspect(r, storage.ErrQuarantined)
	}
	l.versions[r] = item.Version()
	h = l.records[r]
	l.next[r], l.nextStaged[r] = h.State.Start.Index+1, h.State.Next.Start.Index+1
}

// recordOfEntries returns the record of a replica that has stored entries. It marks the replica
// suspect if it has neither a record nor a tombstone.
func (l *loader) recordOfEntries(r storage.ReplicaID) replicaRecord {
	h, ok := l.records[r]
	if !ok && !l.lookupRecord(r).Removed {
		l.markSuspect(r, fmt.Errorf("%w: entries exist but the replica record is missing", storage.ErrCorrupt))
		h = l.records[r]
	}
	return h
}

// loadEntry classifies an entry key as live, obsolete or a sign of corruption.
func (l *loader) loadEntry(item *badger.Item) {
	r, generation, index := parseEntryKey(item.Key())
	h := l.recordOfEntries(r)
	if h.Known && item.Version() > l.versions[r] {
		l.markSuspect(r, fmt.Errorf("%w: entry %d is newer than the replica record: recent writes were lost",
			storage.ErrCorrupt, index))
	}
	live := h.isLoose(generation, index)
	if live {
		l.skipPacked(&h, generation)
		l.looseBytes[r] += item.ValueSize()
	}
	switch {
	case live && generation == h.State.Generation:
		l.checkLiveEntry(item, h.State, index)
	case live:
		l.sizes.forReplica(r, h.State.Generation).next.add(index, dataBytes(item))
		l.checkSequence(l.nextStaged, r, index)
	case l.records[r].Suspect:
		l.garbage.quarantined[r] = appendRange(l.garbage.quarantined[r],
			keyRange{r, generation, index, index + 1, dataBytes(item)})
	default: // trimmed, truncated or packed, and not deleted yet
		l.garbage.add(keyRange{r, generation, index, index + 1, dataBytes(item)})
	}
}

// checkSequence marks the replica suspect if index is not the next expected index.
func (l *loader) checkSequence(next map[storage.ReplicaID]uint64, r storage.ReplicaID, index uint64) {
	if want := next[r]; index != want {
		l.markSuspect(r, fmt.Errorf("%w: entry %d is missing", storage.ErrCorrupt, want))
	}
	next[r] = index + 1
}

// checkLiveEntry accounts for an entry of the current log, and verifies its value if it is in the
// tail.
func (l *loader) checkLiveEntry(item *badger.Item, s storage.State, index uint64) {
	l.checkSequence(l.next, s.Replica, index)
	l.sizes.forReplica(s.Replica, s.Generation).log.add(index, dataBytes(item))
	if index+storage.TailEntries <= s.Last.Index {
		return
	}
	value, err := valueOf(item)
	if err != nil {
		l.markSuspect(s.Replica, fmt.Errorf("%w: entry %d: %v", storage.ErrCorrupt, index, err))
		return
	}
	e, err := decodeEntry(value, index)
	switch {
	case err != nil:
		l.markSuspect(s.Replica, fmt.Errorf("entry %d: %w", index, err))
	case index == s.Last.Index && e.GetTerm() != s.Last.Term:
		l.markSuspect(s.Replica,
			fmt.Errorf("%w: entry %d has term %d, expected %d", storage.ErrCorrupt, index, e.GetTerm(), s.Last.Term))
	}
}

// dataBytes returns the size of an entry's data, accurate to a few bytes.
func dataBytes(item *badger.Item) int64 { return max(0, item.ValueSize()-sealBytes-entryHeaderBytes) }

// countCheckpointChunk adds a chunk to its replica's checkpoint size.
func (l *loader) countCheckpointChunk(item *badger.Item) {
	r := parseReplica(item.Key())
	if h := l.records[r]; h.Known {
		l.sizes.forReplica(r, h.State.Generation).checkpoint += item.ValueSize() - sealBytes
	}
}

// finish checks the ends of the logs and the checkpoints.
func (l *loader) finish() {
	for r, h := range l.records {
		h.looseBytes = l.looseBytes[r]
		l.records[r] = h
		l.sizes.loose += h.looseBytes
		l.skipPacked(&h, h.State.Generation)
		l.skipPacked(&h, h.State.Generation+1)
		l.sizes.updateTotal(r, h)
		if !h.Known {
			continue
		}
		if next := l.next[r]; next <= h.State.Last.Index {
			l.markSuspect(r,
				fmt.Errorf("%w: log ends at %d, expected %d", storage.ErrCorrupt, next-1, h.State.Last.Index))
		}
		if next := l.nextStaged[r]; next <= h.State.Next.Last.Index {
			l.markSuspect(r, fmt.Errorf("%w: next-generation log ends at %d, expected %d",
				storage.ErrCorrupt, next-1, h.State.Next.Last.Index))
		}
		if _, err := readCheckpoint(l.txn, h); err != nil && !errors.Is(err, storage.ErrNotFound) {
			l.markSuspect(r, fmt.Errorf("checkpoint: %w", err))
		}
	}
	l.reclaim.dead = uint64(max(0, files.SizeOf(l.options.Dir, "*.vlog")-l.liveBytes))
}
