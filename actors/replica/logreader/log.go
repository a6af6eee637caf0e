package logreader

import (
	"cmp"
	"errors"
	"sort"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/internal/bufpool"
	"github.com/troupe-mq/troupe/actors/replica/remotecache"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// Log is an immutable snapshot of a partition's committed log. Once published, it is safe for
// concurrent use. Reads try the tail cache before the store. Offsets are located with a sparse
// index followed by a binary search of the entry headers. Compacted records are stored out of order
// in separately indexed entries.
//
// A Log takes no lock on the replica and does not pin its entries, so a slow reader holds up
// neither the actor nor the reclamation of space. In return, a trim or compaction can delete
// entries during a read. The store then returns ErrOutOfRange, and the read starts again on the
// newest Log; see newerLogForRetry.
type Log struct {
	LogStart      int64 // first retained offset
	HighWatermark int64 // first offset not committed
	LastStable    int64 // first offset of the earliest open transaction, else HighWatermark

	src    Source
	tail   tailSnapshot
	shared *Shared
	class  iosched.Class // of store reads; Foreground in a published Log
	// awaitsRepair makes the store reads wait for the repair of damaged entries.
	awaitsRepair bool
	peekBytes    int // of store reads; see storage.ReadOptions
}

// WithClass returns a copy of l whose scans and searches use the given I/O class. Reads use Limits.Class.
// The Maintenance class also waits for repairs.
func (l *Log) WithClass(class iosched.Class) *Log {
	c := *l
	c.class = class
	c.awaitsRepair = class == iosched.Maintenance
	return &c
}

// Source describes the storage location and indexes of a Log.
type Source struct {
	Store            storage.Store
	Replica          storage.ReplicaID // 0 if the log is not readable
	First            uint64            // first entry that may be read
	Applied          uint64            // last entry that may be read
	LastRecordsIndex uint64            // last entry that contains produced records
	Cleaned          partition.CompactedRange
	Runs             []partition.RetainedRun // entry ranges without produced records
	Aborted          []partition.Aborted
	// AbortedFrom is the first offset covered by Aborted. Earlier reads must scan for markers.
	AbortedFrom  int64
	Epochs       []partition.Epoch
	MaxTimestamp int64 // largest timestamp of the log, -1 before the first record
	Written      int64 // cumulative committed record bytes
	Counter      ReadCounter

	Remote partition.RemoteState
	Cache  *remotecache.Cache // nil without an object store
	Waiter remotecache.Waiter // notified when a pending remote read should be repeated
}

// ReadCounter counts consumer reads as tail cache hits or misses.
type ReadCounter interface{ CountRead(inMemory bool) }

// Shared holds the latest Log and the bookmarks of one replica. The zero value is ready to use.
type Shared struct {
	newest    atomic.Pointer[Log]
	bookmarks bookmarks
}

// Publish sets the latest log. Readers of older logs retry on it if their entries were reclaimed.
func (s *Shared) Publish(l *Log) { s.newest.Store(l) }

// SetSource sets the storage location. It must be called before the log is published.
func (l *Log) SetSource(src Source) { l.src = src }

// SetCaches attaches the tail cache and shared state, either of which may be nil. It must be called
// before the log is published.
func (l *Log) SetCaches(tail *Tail, shared *Shared) {
	l.shared = shared
	l.tail = tailSnapshot{}
	if tail != nil {
		l.tail = tail.snapshot()
	}
}

// HasTail reports whether any records are cached.
func (l *Log) HasTail() bool { return len(l.tail.chunks) > 0 }

// DropTail detaches the cached records so that all reads use the store.
func (l *Log) DropTail() { l.tail.chunks = nil }

// Source returns the log's storage location and indexes.
func (l *Log) Source() Source { return l.src }

// Applied returns the last visible entry index. It is 0 for the metadata log, which reports the
// index as its high watermark.
func (l *Log) Applied() uint64 { return l.src.Applied }

// Written returns the cumulative record bytes committed up to the high watermark.
func (l *Log) Written() int64 { return l.src.Written }

// Chunk is an immutable sequence of record batches in storage format.
type Chunk []byte

// Limits bound a read.
type Limits struct {
	MaxBytes int // may be exceeded by the first batch if MinOne is set
	MinOne   bool
	// WantBytes, if set, sizes the read. The result includes the rest of the last local entry, up to
	// MaxBytes, because another read would have to load that whole entry again.
	WantBytes int
	Upto      int64 // exclusive end offset: HighWatermark or LastStable
	// Blocks, if set, provides reusable buffers for store reads. Returned chunks are valid until
	// the arena is released.
	Blocks *bufpool.Arena
	// Class schedules reads that miss the page cache. Actors use the default, which never waits.
	Class iosched.Class
	// AwaitRepair makes the read wait for the repair of a damaged entry. Actors must not set it.
	AwaitRepair bool

	skipEmpty bool // see ReadForConsumer
}

func (l *Limits) targetBytes() int { return min(cmp.Or(l.WantBytes, l.MaxBytes), l.MaxBytes) }

// Read returns committed record batches, starting with the batch that contains offset. The result
// is empty if offset >= limits.Upto or the first batch does not fit. A fully compacted range yields
// an empty batch so that consumers advance. An offset outside [LogStart, HighWatermark] returns
// OFFSET_OUT_OF_RANGE as a *protocol.Error.
//
// Read never waits for the object store. Below LocalStart and at a damaged entry, it may return an
// error for which IsPending is true.
func (l *Log) Read(offset int64, limits Limits) ([]Chunk, error) {
	chunks, _, err := l.read(offset, limits, l.src.Counter)
	return chunks, err
}

// read implements Read and counts the read in m. It also returns the Log that served the read,
// which may be newer than l. Metadata about the records must come from that Log.
func (l *Log) read(offset int64, limits Limits, m ReadCounter) ([]Chunk, *Log, error) {
	if offset < l.LogStart || offset > l.HighWatermark {
		return nil, l, protocol.Errorf(kerr.OffsetOutOfRange, "offset %d is outside the range [%d, %d]",
			offset, l.LogStart, l.HighWatermark)
	}
	if offset >= limits.Upto || l.src.Replica == 0 {
		return nil, l, nil
	}

	r := &batchCollector{offset: offset, limits: limits}
	if offset < l.LocalStart() {
		r.limits.MaxBytes = limits.targetBytes() // The cache releases a block that was read to its end.
		if err := l.readRemote(r); err != nil {
			return nil, l, err
		}
		return r.result(), l, nil
	}

	at := l.findTailChunk(offset)
	if m != nil {
		m.CountRead(at >= 0)
	}
	if at >= 0 {
		for _, c := range l.tail.chunks[at:] {
			if !r.addEntry(c.data) || (limits.WantBytes > 0 && r.missingBytes() <= 0) {
				break
			}
		}
		return r.result(), l, nil
	}

	stored := l.WithClass(limits.Class)
	stored.awaitsRepair = limits.AwaitRepair
	if err := stored.readStore(offset, r); err != nil {
		if newest := l.newerLogForRetry(err); newest != nil {
			return newest.read(offset, limits, m)
		}
		return nil, l, l.toKafkaError(err)
	}

	if len(r.out) == 0 && !r.full && r.skippedTo == 0 {
		hole, err := l.emptyBatchForGap(offset, limits.Upto)
		return hole, l, err
	}
	return r.result(), l, nil
}

// emptyBatchForGap returns an empty batch that advances a consumer past offsets removed by
// compaction. A gap in the uncompacted log indicates data loss and returns an error.
func (l *Log) emptyBatchForGap(offset, upto int64) ([]Chunk, error) {
	if offset >= l.src.Cleaned.Upto {
		return nil, protocol.Errorf(kerr.KafkaStorageError, "no data found at offset %d within log range [%d, %d)",
			offset, l.LogStart, l.HighWatermark)
	}

	end := min(upto, l.src.Cleaned.Upto)
	return []Chunk{Chunk(batch.Empty(offset, end, l.EpochOf(offset)))}, nil
}

// newerLogForRetry returns a newer Log if err indicates that entries were reclaimed by a trim or
// compaction. Otherwise it returns nil.
func (l *Log) newerLogForRetry(err error) *Log {
	if l.shared == nil || !errors.Is(err, storage.ErrOutOfRange) {
		return nil
	}

	if newest := l.shared.newest.Load(); newest != l {
		return newest
	}
	return nil
}

// findTailChunk returns the position of the cached chunk that contains offset, or -1 if offset
// precedes the cache.
func (l *Log) findTailChunk(offset int64) int {
	if len(l.tail.chunks) == 0 || offset < l.tail.chunks[0].base {
		return -1
	}
	return sort.Search(len(l.tail.chunks), func(i int) bool { return l.tail.chunks[i].next > offset })
}
