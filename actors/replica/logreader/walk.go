package logreader

import (
	"errors"
	"fmt"
	"sort"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// readStore reads entries of the store until the reading has enough.
func (l *Log) readStore(offset int64, r *batchCollector) error {
	from := place{kept: len(l.src.Cleaned.Kept)}
	if at := l.src.Cleaned.Holding(offset); at >= 0 {
		from.kept = at
	}
	var err error
	if from.index, err = l.begin(offset); err != nil {
		return err
	}
	var room func(int) []byte
	if b := r.limits.Blocks; b != nil {
		room, r.mark = b.Alloc, b.Mark()
	}
	var mark *bookmark
	err = l.walk(from, reading{room: room, worth: r.prepareNextRead}, func(index uint64, data []byte) (bool, error) {
		more := r.addEntry(data)
		if mark = nil; index > 0 && len(r.out) > 0 {
			mark = &bookmark{r.next, index}
			if more {
				mark.index++
			}
		}
		r.full = r.full || r.remainingBytes() <= 0
		return more && !r.full, nil
	})
	r.releaseSparseBuffers()
	if l.shared != nil && mark != nil {
		l.shared.bookmarks.put(mark)
	}
	return err
}

// begin returns the entry of the log to read from: that which holds an offset, or if that is in
// what was cleaned the first behind it.
func (l *Log) begin(offset int64) (uint64, error) {
	if l.shared != nil && offset >= l.src.Cleaned.Upto {
		if index := l.shared.bookmarks.lookupIndex(offset); index >= l.src.First && index <= l.src.LastRecordsIndex {
			return index, nil
		}
	}
	return l.find(max(offset, l.src.Cleaned.Upto))
}

// place is where to read from: first what a cleaning kept, from one of its entries on, and then the
// log from an index on.
type place struct {
	kept  int
	index uint64
}

// reading is how entries are read of the store.
type reading struct {
	worth func() uint64          // how many bytes of entries are worth to be read at once, 0 for none
	room  func(bytes int) []byte // gives what they lie in, if it is not nil
	turn  func() error           // waits until more may be read, if it is not nil
}

// begin is called before each reading.
func (r *reading) begin() error {
	if r.turn == nil {
		return nil
	}
	return r.turn()
}

// walk calls f with the entries of records from a place on, in order of offset, until it has
// enough. What was cleaned has index 0.
func (l *Log) walk(from place, r reading, f func(index uint64, data []byte) (more bool, err error)) error {
	for ; from.kept < len(l.src.Cleaned.Kept); from.kept++ {
		if err := r.begin(); err != nil {
			return err
		}
		data, err := l.entry(l.src.Cleaned.Kept[from.kept].Index)
		if err != nil {
			return err
		}
		if more, err := f(0, data); err != nil || !more {
			return err
		}
	}
	for index := partition.Jump(l.src.Runs, from.index); index <= l.src.LastRecordsIndex; index = partition.Jump(l.src.Runs, index) {
		n := r.worth()
		if n == 0 {
			return nil
		}
		if err := r.begin(); err != nil {
			return err
		}
		entries, err := storage.EntriesWithAlloc(l.src.Store, l.src.Replica, index, l.src.LastRecordsIndex+1, n, r.room)
		if err != nil {
			return err
		}
		for _, e := range entries {
			index = e.GetIndex() + 1
			data := raft.Payload(e)
			if !isRecords(data) {
				continue
			}
			if more, err := f(e.GetIndex(), data); err != nil || !more {
				return err
			}
		}
	}
	return nil
}

// Between calls f with the batches that begin below an offset and end behind another.
func (l *Log) Between(from, to int64, f func(batch.Batch) error) error {
	at := place{kept: len(l.src.Cleaned.Kept), index: l.src.First}
	if i := l.src.Cleaned.Holding(from); i >= 0 {
		at.kept = i
	} else if from > l.src.Cleaned.Upto {
		var err error
		if at.index, err = l.find(from); err != nil {
			return err
		}
	}
	return l.batches(at, nil, func(b batch.Batch) (bool, error) {
		switch {
		case b.BaseOffset() >= to:
			return false, nil
		case b.NextOffset() <= from:
			return true, nil
		}
		return true, f(b)
	})
}

// entry reads what an entry holds for the partition, nothing if it is one of Raft's own.
func (l *Log) entry(index uint64) ([]byte, error) {
	entries, err := l.src.Store.Entries(l.src.Replica, index, index+1, 0)
	if err != nil {
		return nil, err
	}
	return raft.Payload(entries[0]), nil
}

func isRecords(data []byte) bool {
	h, ok, err := partition.ParseHeader(data)
	return ok && err == nil && h.Kind == partition.KindRecords
}

// unreadable translates a failure of the store. Entries that are gone before the view is there that
// does not count on them, and replicas that are, make the client ask again.
func (l *Log) unreadable(err error) error {
	if errors.Is(err, storage.ErrOutOfRange) || errors.Is(err, storage.ErrNotFound) {
		return protocol.Errorf(kerr.OffsetNotAvailable, "the records were moved or deleted a moment ago")
	}
	return protocol.Errorf(kerr.KafkaStorageError, "%v", err)
}

// find returns the entry whose records contain an offset that lies before the tail.
func (l *Log) find(offset int64) (uint64, error) {
	lo, hi := l.bounds(func(a anchor) bool { return a.offset > offset })
	beyond := func(h partition.Header) bool { return h.BaseOffset > offset }
	if offset == l.LogStart && lo < hi { // who reads from the start finds it at the start
		if h, ok, err := l.headerFrom(lo+1, hi); err == nil && ok && beyond(h) {
			return lo, nil
		}
	}
	return l.bisect(lo, hi, beyond)
}

// bounds returns between which entries to look: behind the last known place that is not beyond, up
// to the first that is.
func (l *Log) bounds(beyond func(anchor) bool) (lo, hi uint64) {
	lo, hi = l.src.First, l.stored()
	i := sort.Search(len(l.tail.anchors), func(i int) bool { return beyond(l.tail.anchors[i]) })
	if i > 0 {
		lo = max(lo, l.tail.anchors[i-1].index)
	}
	if i < len(l.tail.anchors) {
		hi = min(hi, l.tail.anchors[i].index)
	}
	return lo, hi
}

// stored is the last entry that is worth looking for in the store: the rest is in memory.
func (l *Log) stored() uint64 {
	if len(l.tail.chunks) > 0 && l.tail.chunks[0].index >= l.src.First {
		return l.tail.chunks[0].index
	}
	return l.src.LastRecordsIndex
}

// bisect returns the last entry in [lo, hi] that is not beyond, lo if all are. Entries without
// records count as the next one with.
func (l *Log) bisect(lo, hi uint64, beyond func(partition.Header) bool) (uint64, error) {
	if hi < lo {
		return lo, nil
	}
	var failed error
	n := sort.Search(int(hi-lo)+1, func(k int) bool {
		h, ok, err := l.headerFrom(lo+uint64(k), hi)
		if err != nil {
			failed = err
		}
		return failed != nil || !ok || beyond(h)
	})
	if failed != nil {
		return 0, failed
	}
	return lo + uint64(max(n-1, 0)), nil
}

// headerFrom returns the header of the first entry of records at index or behind it, up to hi.
func (l *Log) headerFrom(index, hi uint64) (partition.Header, bool, error) {
	for index = partition.Jump(l.src.Runs, index); index <= hi; index = partition.Jump(l.src.Runs, index+1) {
		data, err := l.entry(index)
		if err != nil {
			return partition.Header{}, false, err
		}
		h, ok, err := partition.ParseHeader(data)
		if err != nil {
			return h, false, fmt.Errorf("%w: %v", storage.ErrCorrupt, err)
		}
		if ok && h.Kind == partition.KindRecords {
			return h, true, nil
		}
	}
	return partition.Header{}, false, nil
}
