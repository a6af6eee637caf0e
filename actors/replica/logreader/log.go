package logreader

import (
	"errors"
	"sort"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/internal/bufpool"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
)

// Log is what is committed of a partition's log at a moment. It is never changed once it is
// published, and any number of goroutines may read it. Records are read from the tail in memory
// first, then from the store. Where an offset lies is found by the known places and, between two of
// them, by bisection over the base offsets that stand in the entries themselves. What was cleaned
// lies in entries of its own, out of order, whose places are known.
type Log struct {
	LogStart      int64 // first offset kept
	HighWatermark int64 // first offset not committed
	LastStable    int64 // first offset of the earliest open transaction, else HighWatermark

	src    Source
	tail   recent
	shared *Shared
}

// Source is where the records of a Log are, and what is known of them.
type Source struct {
	Store   storage.Store
	Replica storage.ReplicaID // 0 if nothing can be read
	First   uint64            // first entry that may be read
	Applied uint64            // last entry that may be read
	Records uint64            // last entry of records that producers sent
	Cleaned partition.Cleaned
	Runs    []partition.Run // of entries without records of producers
	Aborted []partition.Aborted
	// AbortedFrom is the offset below which the batches have to tell what was aborted
	AbortedFrom int64
	Epochs      []partition.Epoch
	Largest     int64 // largest timestamp of the log, -1 before the first record
	Written     int64 // bytes of all records that were ever committed
	Counter     Counter
}

// Counter counts reads of committed records for consumers, by whether they were found in memory.
type Counter interface{ CountRead(inMemory bool) }

// Shared is what the logs of one replica have in common, one after the other: the newest of them,
// and where readers stopped. The zero value is ready.
type Shared struct {
	newest atomic.Pointer[Log]
	marks  bookmarks
}

// Publish makes a log the newest, to which readers of older ones turn when what they look for is
// gone.
func (s *Shared) Publish(l *Log) { s.newest.Store(l) }

// ReadFrom sets where the records are, before the log is published.
func (l *Log) ReadFrom(src Source) { l.src = src }

// Remember sets what helps to find records, before the log is published: those in memory, with the
// places that are known, and what the log shares with others. Each may be nil.
func (l *Log) Remember(tail *Tail, shared *Shared) {
	l.shared, l.tail = shared, recent{}
	if tail != nil {
		l.tail = tail.recent()
	}
}

// DropTail has all records read from the store.
func (l *Log) DropTail() { l.tail.chunks = nil }

// Source returns where the records are.
func (l *Log) Source() Source { return l.src }

// Applied is the last entry of the replica's log that this one shows; 0 for __meta, whose high
// watermark is it.
func (l *Log) Applied() uint64 { return l.src.Applied }

// Written is how many bytes of records were ever committed, up to the high watermark.
func (l *Log) Written() int64 { return l.src.Written }

// Chunk is a piece of a partition's log: record batches back to back as they are stored. Bytes are
// immutable.
type Chunk []byte

// Limits bound a read.
type Limits struct {
	MaxBytes int // at least one batch is returned all the same if MinOne is set
	MinOne   bool
	Upto     int64 // first offset not to return: HighWatermark or LastStable
	// Blocks are memory for what is read of the store, so that it can be used again: what is read is
	// immutable only as long as their owner leaves it alone. nil: nobody's.
	Blocks *bufpool.Arena
}

// Read returns committed record batches from the batch that contains offset on. Empty if offset is
// not below limits.Upto, or if the first batch does not fit. Where cleaning has left nothing it is
// a batch without records: each reader comes to the end. OFFSET_OUT_OF_RANGE (a *protocol.Error) if
// offset lies outside [LogStart, HighWatermark].
func (l *Log) Read(offset int64, limits Limits) ([]Chunk, error) {
	chunks, _, err := l.read(offset, limits, l.src.Counter)
	return chunks, err
}

// read is Read, counted by m. It returns the view that was read, this one or a later one: what is
// told of the records has to be of the same.
func (l *Log) read(offset int64, limits Limits, m Counter) ([]Chunk, *Log, error) {
	if offset < l.LogStart || offset > l.HighWatermark {
		return nil, l, protocol.Errorf(kerr.OffsetOutOfRange, "offset %d lies outside [%d, %d]", offset, l.LogStart, l.HighWatermark)
	}
	if offset >= limits.Upto || l.src.Replica == 0 {
		return nil, l, nil
	}
	r := &gathering{offset: offset, limits: limits}
	at := l.inTail(offset)
	if m != nil {
		m.CountRead(at >= 0)
	}
	if at >= 0 {
		for _, c := range l.tail.chunks[at:] {
			if !r.take(c.data) {
				break
			}
		}
		return r.out, l, nil
	}
	if err := l.readStore(offset, r); err != nil {
		if newest := l.newer(err); newest != nil {
			return newest.read(offset, limits, m)
		}
		return nil, l, l.unreadable(err)
	}
	if len(r.out) == 0 && !r.full {
		hole, err := l.hole(offset, limits.Upto)
		return hole, l, err
	}
	return r.out, l, nil
}

// hole is what a reader gets at an offset after which nothing is kept up to another: a batch
// without records that has it go on there. It would wait for ever otherwise, for records that do
// not come. Only cleaning makes holes: where the log was not cleaned, nothing at an offset is a
// record that was lost, and is not passed over.
func (l *Log) hole(offset, upto int64) ([]Chunk, error) {
	if offset >= l.src.Cleaned.Upto {
		return nil, protocol.Errorf(kerr.KafkaStorageError, "nothing is stored at offset %d, which lies in [%d, %d)", offset, l.LogStart, l.HighWatermark)
	}
	return []Chunk{Chunk(batch.Empty(offset, min(upto, l.src.Cleaned.Upto), l.EpochOf(offset)))}, nil
}

// newer returns a later log if entries were gone that this one counts on: what was trimmed is
// nowhere, what was cleaned lies elsewhere.
func (l *Log) newer(err error) *Log {
	if l.shared == nil || !errors.Is(err, storage.ErrOutOfRange) {
		return nil
	}
	if newest := l.shared.newest.Load(); newest != l {
		return newest
	}
	return nil
}

// inTail returns which chunk holds an offset, -1 if it lies before the tail.
func (l *Log) inTail(offset int64) int {
	if len(l.tail.chunks) == 0 || offset < l.tail.chunks[0].base {
		return -1
	}
	return sort.Search(len(l.tail.chunks), func(i int) bool { return l.tail.chunks[i].next > offset })
}
