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
	next  uint64 // first index without an extent
	sizes sizeIndex
}

// loadExtent retains an indexed extent, and either verifies its position or queues it for release.
// It does not read the extent.
func (l *loader) loadExtent(item *badger.Item) {
	r := parseReplica(item.Key())
	h := l.recordOfEntries(r)
	x, err := decodeExtentRef(item)
	if err != nil {
		l.markSuspect(r, err)
		return
	}
	err = l.extents.dir.Retain(x.at)
	s, live := h.spanOf(x.span)
	if h.Known && item.Version() > l.versions[r] {
		l.markSuspect(r, fmt.Errorf("%w: entry %d is newer than the replica record: recent writes were lost",
			storage.ErrCorrupt, x.from))
	}
	if !live {
		l.queueRelease(r, x.span)
		return
	}
	if err != nil {
		l.markSuspect(r, fmt.Errorf("%w: entry %d: %w", storage.ErrCorrupt, x.from, err))
	}
	loaded := l.spans[spanID{r, s}]
	if loaded == nil {
		loaded = &loadedSpan{next: s.from}
		l.spans[spanID{r, s}] = loaded
	}
	if used := x.intersect(s.indexRange); used.from == loaded.next { // skipPacked reports gaps
		loaded.next = used.to
		loaded.sizes.addRange(used.from, used.to-1, int64(x.dataBytes(used)))
	}
}

// skipPacked advances the next expected index of a log past any packed entries, and accounts for
// their size.
func (l *loader) skipPacked(h *replicaRecord, generation uint32) {
	if len(h.spans) == 0 {
		return
	}
	r := h.State.Replica
	w := l.sizes.forReplica(r, h.State.Generation)
	next, sizes := l.next, &w.log
	if generation != h.State.Generation {
		next, sizes = l.nextStaged, &w.next
	}
	for s, ok := h.spanAt(generation, next[r]); ok; s, ok = h.spanAt(generation, next[r]) {
		loaded := l.spans[spanID{r, s}]
		if loaded == nil {
			loaded = &loadedSpan{next: s.from}
		}
		if loaded.next != s.to {
			l.markSuspect(r, fmt.Errorf("%w: entry %d is missing", storage.ErrCorrupt, loaded.next))
		}
		sizes.addIndex(&loaded.sizes)
		next[r] = s.to
	}
}

// tailReaders is the number of logs whose tails are read concurrently on open.
const tailReaders = 8

// checkPackedTails verifies the packed entries at the end of each log. It returns an error if a
// read fails for a reason other than corruption.
func (l *loader) checkPackedTails() error {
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
				errs[i] = l.view(l.version, func(txn *badger.Txn) error { return l.checkPackedTail(txn, logs[i]) })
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

func (l *loader) checkPackedTail(txn *badger.Txn, h replicaRecord) error {
	s := h.State
	reader := logReader{store: l.Store, txn: txn, record: h}
	for i := s.Last.Index; i > s.Start.Index && i+storage.TailEntries > s.Last.Index; i-- {
		if _, packed := h.spanAt(s.Generation, i); !packed {
			continue
		}
		entries, err := reader.read(i, i+1, 0)
		if err != nil {
			return err
		}
		if term := entries[0].GetTerm(); i == s.Last.Index && term != s.Last.Term {
			return fmt.Errorf("%w: entry %d has term %d, expected %d", storage.ErrCorrupt, i, term, s.Last.Term)
		}
	}
	return nil
}
