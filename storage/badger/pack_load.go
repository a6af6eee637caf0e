package badger

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/panics"
)

// spanID identifies a span during loading.
type spanID struct {
	replica storage.ReplicaID
	span
}

// loadedSpan is the verified prefix of a span.
type loadedSpan struct {
	next  uint64 // first index without a pack
	sizes sizeIndex
}

// loadPack accounts for an indexed pack, and either verifies its position or queues it for
// deletion. It does not read the pack.
func (l *loader) loadPack(item *badger.Item) {
	r := parseReplica(item.Key())
	h := l.recordOfEntries(r)
	p, err := decodePackRef(item)
	if err != nil {
		l.markSuspect(r, err)
		return
	}
	l.sizes.addPack(p, 1)
	if p.isExtent() {
		err = l.extents.dir.Retain(p.extent)
	}
	if h.Known && item.Version() > l.versions[r] {
		l.markSuspect(r, fmt.Errorf("%w: entry %d is newer than the replica record: recent writes were lost",
			storage.ErrCorrupt, p.from))
	}
	s, live := h.spanOf(p.span)
	if !live {
		if l.lastWithGarbage != r {
			l.queueDeletionOfAll(r)
		}
		l.lastWithGarbage = r
		return
	}
	if err != nil {
		l.markSuspect(r, fmt.Errorf("%w: entry %d: %w", storage.ErrCorrupt, p.from, err))
	}
	l.unverified.addPack(item, s.intersect(p.indexRange))
	if p.isExtent() && !l.extents.enabled {
		l.queueRewrite(r, p.span)
	} else {
		l.trackFragments(p)
	}
	if loaded := l.loadedPrefix(r, s); p.from <= loaded.next && loaded.next < min(p.to, s.to) { // checkLog reports gaps
		used := indexRange{s.generation, loaded.next, min(p.to, s.to)}
		loaded.next = used.to
		loaded.sizes.addRange(used.from, used.to-1, int64(p.dataBytes(used)))
	}
}

func (l *loader) loadedPrefix(r storage.ReplicaID, s span) *loadedSpan {
	loaded := l.spans[spanID{r, s}]
	if loaded == nil {
		loaded = &loadedSpan{next: s.from}
		l.spans[spanID{r, s}] = loaded
	}
	return loaded
}

// checkLog verifies that packs cover a generation of a replica's log, and adds their sizes to
// sizes.
func (l *loader) checkLog(h *replicaRecord, generation uint32, sizes *sizeIndex) {
	r := h.State.Replica
	for log := h.logRange(generation); log.count() > 0; {
		s, ok := h.spanAt(generation, log.from)
		if ok {
			loaded := l.loadedPrefix(r, s)
			sizes.addIndex(&loaded.sizes)
			log.from = loaded.next
		}
		if !ok || log.from != s.to {
			l.markSuspect(r, fmt.Errorf("%w: entry %d is missing", storage.ErrCorrupt, log.from))
			return
		}
	}
}

// tailReaders is the number of logs whose tails are read concurrently on open.
const tailReaders = 8

// checkTails verifies the entries at the end of each log. It returns an error if a
// read fails for a reason other than corruption.
func (l *loader) checkTails() error {
	var logs []replicaRecord
	for _, h := range l.records {
		if !h.Suspect && len(h.spans) > 0 {
			logs = append(logs, h)
		}
	}
	errs := make([]error, len(logs))
	var readers panics.Group
	for first := range tailReaders {
		readers.Go(func() {
			for i := first; i < len(logs); i += tailReaders {
				errs[i] = l.view(l.version, func(txn *badger.Txn) error { return l.checkTail(txn, logs[i]) })
			}
		})
	}
	readers.Wait()
	for i, err := range errs {
		if errors.Is(err, storage.ErrCorrupt) {
			l.markSuspect(logs[i].State.Replica, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (l *loader) checkTail(txn *badger.Txn, h replicaRecord) error {
	reader, last := l.newLogReader(txn, h, nil), h.State.Last
	defer reader.close()
	tail := h.logRange(h.State.Generation)
	for tail.from = tail.to - min(tail.count(), storage.TailEntries); tail.count() > 0; {
		entries, err := reader.read(tail, storage.MaxPackBytes)
		if err != nil {
			return err
		}
		tail.from += uint64(len(entries))
		if term := entries[len(entries)-1].GetTerm(); tail.count() == 0 && term != last.Term {
			return fmt.Errorf("%w: entry %d has term %d, expected %d", storage.ErrCorrupt, last.Index, term, last.Term)
		}
	}
	return nil
}
