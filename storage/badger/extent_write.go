package badger

import (
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
)

// extentDirName is the subdirectory that holds the extent files.
const extentDirName = "extents"

const (
	// minDirectBytes is the size from which a log's new entries in a transaction are written
	// directly to extents. It limits the padding to 1/8.
	minDirectBytes = 32 << 10
	// The threshold drops to minWideBytes if the logs between the two sizes total wideWriteBytes.
	// Packing that much data would double the cost of writing to many busy partitions.
	minWideBytes   = 12 << 10
	wideWriteBytes = 512 << 10
	// maxLooseRanges bounds the size of a layout while packing lags or is paused.
	maxLooseRanges = 16
	// maxExtentBytes and maxExtentEntries limit an extent. A single entry may be larger. With its
	// framing, an extent fits the 1 MiB buffers of the fetch path.
	maxExtentBytes   = 992 << 10
	maxExtentEntries = 1000
	// minColdEntryBytes is the minimum average entry size of an extent that is evicted from the page
	// cache. Coordinators write smaller entries, and load them on failover.
	minColdEntryBytes = 8 << 10
)

// extentState is the writer's view of the extent files.
type extentState struct {
	dir      *extent.Dir // safe for concurrent use
	writable atomic.Bool // not disabled, and the file system can free extents
	// direct is used by the writer and packed by the maintenance job. Separate files prevent
	// low-rate logs from delaying the deletion of bulk data files.
	direct, packed *extent.Appender
}

// startExtents starts freeing and writing extents after the index has been loaded.
func (s *Store) startExtents() {
	if len(s.suspect) == 0 && !s.lost { // otherwise the index may be incomplete
		s.extents.dir.ReleaseUnreferenced()
	}
	s.extents.dir.StartReclaimer(s.options.Logger, s.options.Fatal, func() bool { return s.spareBytes() <= 0 })
	if s.options.DisableExtents {
		return
	}
	s.extents.writable.Store(extent.Supported(s.options.Dir))
	if !s.extents.writable.Load() {
		s.options.Logger.Info("hole punching is unavailable; storing new log entries in Badger's value log",
			"dir", s.options.Dir)
	}
	for r, h := range s.records {
		s.queuePacking(r, h)
	}
}

// directThreshold returns the size from which a log's new entries are written directly to extents.
func directThreshold(updates replicaUpdates) int64 {
	var total int64
	for _, u := range updates {
		if n := encodedBytes(u.added[0]); minWideBytes <= n && n < minDirectBytes {
			total += n
		}
	}
	if total >= wideWriteBytes {
		return minWideBytes
	}
	return minDirectBytes
}

// extentBatch collects extents that are written with one sync.
type extentBatch struct {
	refs    []extentRef
	sources []extent.Source
}

// add divides consecutive entries into extents.
func (b *extentBatch) add(r storage.ReplicaID, generation, epoch uint32, entries []*raftpb.Entry, cold bool) {
	for len(entries) > 0 {
		n, bytes := 1, len(entries[0].Data)
		for n < min(len(entries), maxExtentEntries) && bytes+len(entries[n].Data) <= maxExtentBytes {
			n, bytes = n+1, bytes+len(entries[n].Data)
		}
		part := entries[:n]
		x := extentRef{replica: r, span: span{rangeOf(generation, part), epoch}}
		b.refs = append(b.refs, x)
		b.sources = append(b.sources, extent.Source{
			Encode: func(buf []byte) []byte { return x.encode(buf, part) },
			Cold:   cold && bytes/n >= minColdEntryBytes,
		})
		entries = entries[n:]
	}
}

// write makes the extents durable and returns their index records.
func (b *extentBatch) write(a *extent.Appender) ([]extentRef, error) {
	locations, err := a.Append(b.sources)
	if err != nil {
		return nil, err
	}
	for i, at := range locations {
		b.refs[i].at = at
	}
	return b.refs, nil
}

// rangeOf returns the indexes of consecutive entries.
func rangeOf(generation uint32, entries []*raftpb.Entry) indexRange {
	if len(entries) == 0 {
		return indexRange{generation: generation}
	}
	from := entries[0].GetIndex()
	return indexRange{generation, from, from + uint64(len(entries))}
}
