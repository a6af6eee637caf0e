package badger

import (
	"fmt"
	"runtime"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
	"github.com/troupe-mq/troupe/storage/iosched"
	"github.com/troupe-mq/troupe/storage/panics"
)

// extentDirName is the subdirectory that holds the extent files.
const extentDirName = "extents"

const (
	// BulkBytes is the minimum data size of a bulk append. Only bulk appends are stored in extent
	// files.
	BulkBytes = 64 << 10
	// minColdEntryBytes is the minimum average entry size of an extent that bypasses the page
	// cache. Coordinators write smaller entries, and load them on failover.
	minColdEntryBytes = 8 << 10
)

// isBulk reports whether a is a bulk append. A buffered append is the sum of many appends, so it
// qualifies only if most of its data is in entries of BulkBytes.
func isBulk(a *storage.Append, buffered bool) bool {
	if !buffered {
		return a.DataBytes() >= BulkBytes
	}

	var large int64
	for _, e := range a.Entries {
		if len(e.Data) >= BulkBytes {
			large += int64(len(e.Data))
		}
	}
	return 2*large > a.DataBytes()
}

// extentState is the writer's view of the extent files.
type extentState struct {
	dir      *extent.Dir // safe for concurrent use
	appender *extent.Appender
	enabled  bool // constant after Open
}

// canWriteExtents reports whether extents are enabled and the file system can free them.
func (o *Options) canWriteExtents() bool {
	if o.DisableExtents || o.readOnly {
		return false
	}

	supported := extent.Supported(o.Dir)
	if !supported {
		o.Logger.Info("hole punching is unavailable; storing all log entries in Badger", "dir", o.Dir)
	}
	return supported
}

// acceptsExtents reports whether new extents may be written. Before the index is loaded, a new file
// could receive the number of a lost file, and deleting a lost pack would then free live blocks.
func (s *Store) acceptsExtents() bool { return s.extents.enabled && s.isIndexLoaded() }

// startExtentReclaimer starts freeing extents after the index has been loaded.
func (s *Store) startExtentReclaimer() {
	// If the index may have lost keys, an unreferenced extent can be the only copy of acknowledged
	// entries (invariant 24). This includes the staged packs of a suspect replica, which the WAL
	// does not replay.
	indexComplete := len(s.suspect) == 0 && len(s.index.corrupt) == 0 && !s.lost
	if indexComplete {
		s.extents.dir.ReleaseUnreferenced()
	} else {
		s.reclaim.releaseExtents = s.extents.dir.HoldUnreferenced()
	}

	s.extents.dir.StartReclaimer(s.options.Logger, s.options.Fatal, func() bool {
		return !s.extents.enabled || s.spareBytes() <= 0
	})
}

// placement selects the destination of new entries.
type placement struct {
	bulk bool // write to an extent file instead of the value log
	cold bool // see storage.Append
}

// newPack is a pack that is not yet committed.
type newPack struct {
	packRef
	placement
	entries []*raftpb.Entry
	encoded []byte // the Badger value, unless bulk is set; see encodePacks
}

// appendPacks divides the entries of s into packs.
func appendPacks(packs []newPack, r storage.ReplicaID, s span, entries []*raftpb.Entry, to placement) []newPack {
	for len(entries) > 0 {
		n := 1
		bytes := len(entries[0].Data)
		maxEntries := min(len(entries), storage.MaxPackEntries)
		for n < maxEntries && bytes+len(entries[n].Data) <= storage.MaxPackBytes {
			bytes += len(entries[n].Data)
			n++
		}

		p := packRef{replica: r, span: span{indexRange: rangeOf(s.generation, entries[:n]), epoch: s.epoch}}
		p.bytes = p.headerBytes() + bytes

		// Badger stores a value below the threshold in the LSM tree, where Erase cannot overwrite
		// it. Padding keeps a small pack in the value log.
		if !to.bulk {
			p.bytes = max(p.bytes, valueThreshold)
		}

		packs = append(packs, newPack{packRef: p, placement: to, entries: entries[:n]})
		entries = entries[n:]
	}
	return packs
}

// writeExtents makes the bulk packs durable with one sync, and sets their locations. It skips staged
// packs, and does not need s.writer.
func (s *Store) writeExtents(packs []newPack, class iosched.Class) error {
	var sources []extent.Source
	for i := range packs {
		if p := &packs[i]; p.bulk && !p.isExtent() {
			header := p.encodeHeader(make([]byte, 0, p.headerBytes()), p.entries)
			parts := append(make([][]byte, 0, 1+len(p.entries)), header)
			for _, e := range p.entries {
				parts = append(parts, e.Data)
			}

			cold := p.cold && p.bytes/len(p.entries) >= minColdEntryBytes
			sources = append(sources, extent.Source{Parts: parts, Cold: cold})
			s.reclaim.pacer.RecordWrite(int64(p.bytes))
		}
	}

	locations, err := s.appendExtents(sources, class)
	if err != nil {
		return fmt.Errorf("storage/badger: %w", err)
	}

	for i := range packs {
		if packs[i].bulk && !packs[i].isExtent() {
			packs[i].extent = locations[0]
			locations = locations[1:]
		}
	}
	return nil
}

// Encoding precedes Badger's commit, so it lowers the write limit of the whole node. A large
// transaction is therefore encoded by one goroutine per bytesPerEncoder, on at most half of the cores.
const (
	bytesPerEncoder = 4 << 20
	maxEncoders     = 4 // encoding then takes less than a tenth of the commit
)

// encodePacks sets the encoded field of the packs that are Badger values.
func (s *Store) encodePacks(packs []newPack) {
	for i := range packs {
		if p := &packs[i]; !p.bulk {
			p.encoded = s.scratch.alloc(p.bytes)
		}
	}

	encoders := max(min(int(valueLogBytes(packs)/bytesPerEncoder), runtime.GOMAXPROCS(0)/2, maxEncoders), 1)
	encodeShare := func(first int) {
		for i := first; i < len(packs); i += encoders {
			if p := &packs[i]; !p.bulk {
				p.encode()
			}
		}
	}

	var helpers panics.Group
	for first := 1; first < encoders; first++ {
		helpers.Go(func() { encodeShare(first) })
	}
	encodeShare(0)
	helpers.Wait()
}

// encode sets p.encoded, and reuses its memory if that is sufficient.
func (p *newPack) encode() {
	value := p.encoded[:0]
	if cap(value) < p.bytes {
		value = make([]byte, 0, p.bytes)
	}

	value = p.encodeHeader(value, p.entries)
	for _, e := range p.entries {
		value = append(value, e.Data...)
	}

	// The scratch buffer is reused. Without this, the padding could preserve the data of another
	// entry beyond its erasure.
	clear(value[len(value):p.bytes])
	p.encoded = value[:p.bytes]
}

// putPack adds an encoded pack, or the location of its extent, to txn.
func (s *Store) putPack(txn *badger.Txn, p *newPack) error {
	if p.bulk {
		return txn.Set(p.key(), encodeLocation(p.extent))
	}

	s.reclaim.pacer.RecordWrite(int64(p.bytes))
	return s.setValue(txn, p.key(), p.encoded)
}

// valueLogBytes returns the size of the packs that are written to the value log.
func valueLogBytes(packs []newPack) (bytes int64) {
	for i := range packs {
		if !packs[i].bulk {
			bytes += int64(packs[i].bytes)
		}
	}
	return bytes
}

// rangeOf returns the indexes of consecutive entries.
func rangeOf(generation uint32, entries []*raftpb.Entry) indexRange {
	if len(entries) == 0 {
		return indexRange{generation: generation}
	}
	from := entries[0].GetIndex()
	return indexRange{generation: generation, from: from, to: from + uint64(len(entries))}
}
