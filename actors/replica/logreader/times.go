package logreader

import (
	"errors"
	"fmt"
	"sort"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// TimestampOffset is a record's place in time.
type TimestampOffset struct {
	Offset    int64
	Timestamp int64 // ms since the epoch
	Epoch     int32 // leader epoch of its batch
}

// findTime returns a place behind which the first timestamp of ms or more lies, close to it.
func (l *Log) findTime(ms int64) (p place, err error) {
	p.kept = sort.Search(len(l.src.Cleaned.Kept), func(i int) bool {
		h, failed := l.keptHeader(i)
		if failed != nil {
			err = failed
		}
		return err != nil || h.MaxTimestamp >= ms
	})
	if err != nil {
		return p, err
	}
	if len(l.tail.chunks) > 0 && l.tail.chunks[0].time < ms && l.tail.chunks[0].index >= l.src.First {
		i := sort.Search(len(l.tail.chunks), func(i int) bool { return l.tail.chunks[i].time >= ms })
		p.index = l.src.Applied + 1
		if i < len(l.tail.chunks) {
			p.index = l.tail.chunks[i].index
		}
		return p, nil
	}
	p.index, err = l.bisect(l.src.First, l.stored(), func(h partition.Header) bool { return h.MaxTimestamp >= ms })
	return p, err
}

// keptHeader reads the header of one of the entries that a cleaning kept.
func (l *Log) keptHeader(i int) (partition.Header, error) {
	data, err := l.entry(l.src.Cleaned.Kept[i].Index)
	if err != nil {
		return partition.Header{}, err
	}
	h, _, err := partition.ParseHeader(data)
	if err != nil {
		err = fmt.Errorf("%w: %v", storage.ErrCorrupt, err)
	}
	return h, err
}

// batches calls f with the batches from a place on, until f has enough or turn returns an error,
// which is nil or called before each reading.
func (l *Log) batches(from place, turn func() error, f func(batch.Batch) (more bool, err error)) error {
	return l.walk(from, reading{worth: func() uint64 { return 1 << 20 }, turn: turn}, func(_ uint64, data []byte) (bool, error) {
		for rest := partition.Payload(data); len(rest) > 0; {
			b, after, ok := batch.Next(rest)
			if !ok {
				return false, fmt.Errorf("%w: the batches of an entry do not follow one another", storage.ErrCorrupt)
			}
			more, err := f(b)
			if err != nil || !more {
				return false, err
			}
			rest = after
		}
		return true, nil
	})
}

// firstAt returns the first record of a batch at offset from or behind it with a timestamp of at
// least ms.
func firstAt(b batch.Batch, from, ms int64) (at TimestampOffset, found bool, err error) {
	if b.Control() {
		return TimestampOffset{}, false, nil
	}
	err = b.Outlines(func(r batch.Outline) bool {
		if found = r.Offset >= from && r.Timestamp >= ms; found {
			at = TimestampOffset{r.Offset, r.Timestamp, b.LeaderEpoch()}
		}
		return !found
	})
	return at, found, unlessRecords(err)
}

// latestOf returns the first record with the largest timestamp of a batch, of those at offset from
// or behind it. In a batch that nobody can read there is none.
func latestOf(b batch.Batch, from int64) (at TimestampOffset, found bool, err error) {
	err = b.Outlines(func(r batch.Outline) bool {
		if r.Offset >= from && (!found || r.Timestamp > at.Timestamp) {
			at, found = TimestampOffset{r.Offset, r.Timestamp, b.LeaderEpoch()}, true
		}
		return true
	})
	return at, found && err == nil, unlessRecords(err)
}

// unlessRecords passes on an error unless it says that nobody can read the records: what older
// builds took unopened holds no times, and the batches after it do.
func unlessRecords(err error) error {
	if errors.Is(err, batch.ErrRecords) {
		return nil
	}
	return err
}

// Epochs are the leader epochs of the log and where they begin. Not to be changed.
func (l *Log) Epochs() []partition.Epoch { return l.src.Epochs }

// EpochOf returns the leader epoch of the record at offset, or of the log's end; -1 if nothing is
// known.
func (l *Log) EpochOf(offset int64) int32 { return partition.EpochOf(l.src.Epochs, offset) }

// TimeAt returns the timestamp of the first record kept at an offset or after it, in ms since the
// epoch; found is false if there is none. Observers ask for it, so it does not count as a read.
func (l *Log) TimeAt(offset int64) (ms int64, found bool, err error) {
	from := max(offset, l.LogStart)
	for offset = from; offset < l.HighWatermark && !found; {
		chunks, _, err := l.read(offset, Limits{MaxBytes: 1, MinOne: true, Upto: l.HighWatermark}, nil)
		if err != nil || len(chunks) == 0 {
			return 0, false, err
		}
		b, _, ok := batch.Next(chunks[0])
		if !ok {
			return 0, false, nil
		}
		err = b.Outlines(func(r batch.Outline) bool {
			if r.Offset >= from {
				ms, found = r.Timestamp, true
			}
			return !found
		})
		if err := unlessRecords(err); err != nil {
			return 0, false, err
		}
		offset = b.NextOffset()
	}
	return ms, found, nil
}
