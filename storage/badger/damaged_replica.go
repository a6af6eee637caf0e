package badger

import (
	"cmp"
	"encoding/binary"
	"maps"
	"math"
	"path/filepath"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/carve"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
)

// DamagedReplica is the verifiable part of a replica in a DamagedStore.
type DamagedReplica struct {
	// State is the latest state that was found. If EndUnknown is set, its log bounds include all entries
	// that were found, and the other fields may be stale or zero.
	State storage.State
	// EndUnknown is set if the replica's latest writes may be lost.
	EndUnknown bool
	// Inferred is set if any of its writes or index records may be lost. If the replica was ever a
	// follower, Scan could then return entries that a leader has replaced.
	Inferred bool
	// CorrectBits makes Scan correct single-bit errors. The caller may set it if it validates the
	// structure of the entries. See carve.CorrectBit.
	CorrectBits bool

	store         *DamagedStore
	record        replicaRecord
	recordVersion uint64 // 0 without a record
	recordInTable bool
	stateVersion  uint64 // transaction that wrote State
	packs         []foundPack
	walCheckpoint *storage.Checkpoint

	walAppends      int    // appends that follow the record
	skippedLostUpTo uint64 // latest of its skipped writes if any of them is missing, or 0
}

// foundPack is a source of consecutive entries.
type foundPack struct {
	packRef
	indexed bool
	// walVersion is the WAL record that added the entries, or 0. entries is set if it contains them.
	walVersion uint64
	entries    []*raftpb.Entry
}

// setRecord sets the replica record, unless it is corrupt.
func (r *DamagedReplica) setRecord(value []byte, item indexItem) {
	if h, err := decodeRecord(value); err == nil {
		r.record = h
		r.State = h.State
		r.recordVersion = item.version
		r.stateVersion = item.version
		r.recordInTable = item.inTable
	}
}

// replay applies an append from the WAL, unless the replica record includes it.
func (r *DamagedReplica) replay(version uint64, a *storage.Append, staged []StagedPack) {
	if version <= r.recordVersion {
		return
	}

	r.State = a.State
	r.stateVersion = version
	r.walAppends++
	r.walCheckpoint = cmp.Or(a.Checkpoint, r.walCheckpoint)

	for entries, inExtent := range SplitStaged(a.Entries, staged) {
		p := foundPack{walVersion: version, entries: entries}
		p.indexRange = rangeOf(a.State.Generation, entries)
		if inExtent != nil {
			p.packRef = inExtent.ref()
			p.entries = nil
		}
		r.packs = append(r.packs, p)
	}
}

// hasLostWrites reports whether the replica record may be older than a write that is not in the WAL.
func (r *DamagedReplica) hasLostWrites() bool {
	return r.isRecordUnreliable() || r.recordVersion < r.lostUpTo()
}

// lostUpTo returns the latest transaction that the replica may lack, or 0.
func (r *DamagedReplica) lostUpTo() uint64 { return max(r.store.lostUpTo, r.skippedLostUpTo) }

// isRecordUnreliable reports whether the record is missing, quarantined or possibly not the latest.
func (r *DamagedReplica) isRecordUnreliable() bool {
	if !r.record.Known || r.record.Suspect {
		return true
	}
	return r.recordInTable && r.store.mayLackKey(replicaKey('H', r.State.Replica))
}

// finish determines the log bounds and selects the packs, once all are known.
func (r *DamagedReplica) finish() {
	r.Inferred = r.hasLostWrites()
	r.EndUnknown = r.isRecordUnreliable() || r.stateVersion < r.lostUpTo()

	s := &r.State
	if r.stateVersion == 0 && len(r.packs) > 0 {
		last := slices.MaxFunc(r.packs, func(a, b foundPack) int { return cmp.Compare(a.to, b.to) })
		s.Generation = last.generation
	}

	r.packs = slices.DeleteFunc(r.packs, func(p foundPack) bool {
		_, live := r.record.spanOf(p.span)
		obsolete := !live && !r.mayFollowRecord(p)
		return p.count() == 0 || p.generation != s.Generation || obsolete
	})
	slices.SortFunc(r.packs, func(a, b foundPack) int { return cmp.Compare(a.from, b.from) })

	if r.stateVersion == 0 && len(r.packs) > 0 {
		s.Start.Index = r.packs[0].from - 1
	}

	for _, p := range r.packs {
		foundBySearch := !p.indexed && p.walVersion == 0
		r.Inferred = r.Inferred || foundBySearch
		if r.EndUnknown {
			s.Last.Index = max(s.Last.Index, p.to-1)
		}
	}
}

// mayFollowRecord reports whether p can be newer than the replica record.
func (r *DamagedReplica) mayFollowRecord(p foundPack) bool {
	return p.walVersion > 0 || (r.hasLostWrites() && p.epoch >= r.record.epoch)
}

// Checkpoint returns the latest readable checkpoint within the log, or nil.
func (r *DamagedReplica) Checkpoint() (*storage.Checkpoint, error) {
	c, err := r.readStoredCheckpoint()
	if c == nil || (r.walCheckpoint != nil && r.walCheckpoint.Index >= c.Index) {
		c = r.walCheckpoint
	}

	if c == nil {
		return nil, err
	}

	beforeStart := c.Index < r.State.Start.Index
	afterEnd := c.Index > r.State.Last.Index && !r.EndUnknown
	if beforeStart || afterEnd {
		return nil, err
	}
	return c, err
}

func (r *DamagedReplica) readStoredCheckpoint() (*storage.Checkpoint, error) {
	var body []byte
	for i := uint32(0); len(body) == int(i)*chunkBytes; i++ { // only the last chunk is not full
		value, err := r.store.readSealed(chunkKey(r.State.Replica, i))
		chunkMissing := value == nil && i != r.record.chunks
		if err != nil || chunkMissing {
			return nil, err
		}
		body = append(body, value[min(sealBytes, len(value)):]...)
	}

	c, _ := decodeCheckpoint(body) // nil if it is corrupt
	return c, nil
}

// candidate is one of the stored entries with a given index.
type candidate struct {
	entry *raftpb.Entry // nil if it is corrupt
	rank  [4]uint64     // the highest is the latest
}

// Scan calls f in order for each intact entry from the given index onward. It returns the first error
// of f, or a read error that does not indicate corruption.
func (r *DamagedReplica) Scan(from uint64, f func(*raftpb.Entry) error) error {
	want := indexRange{
		generation: r.State.Generation,
		from:       max(from, r.State.Start.Index+1),
		to:         r.State.Last.Index + 1,
	}
	pending := make(map[uint64]candidate)
	term := r.State.Start.Term

	emitBefore := func(limit uint64) error {
		for _, index := range slices.Sorted(maps.Keys(pending)) {
			if index >= limit {
				break
			}

			e := pending[index].entry
			delete(pending, index)
			if e == nil || e.GetTerm() < term { // A lower term shows a write that a crash left uncommitted.
				continue
			}

			term = e.GetTerm()
			if err := f(e); err != nil {
				return err
			}
		}
		return nil
	}

	for _, p := range r.packs {
		if p.intersect(want).count() == 0 {
			continue
		}
		if err := cmp.Or(emitBefore(p.from), r.addCandidates(pending, p, p.intersect(want))); err != nil {
			return err
		}
	}
	return emitBefore(math.MaxUint64)
}

// addCandidates adds the wanted entries of p to pending, unless they are obsolete.
func (r *DamagedReplica) addCandidates(pending map[uint64]candidate, p foundPack, want indexRange) error {
	entries, err := r.store.readPack(p, r.CorrectBits)
	if err != nil {
		return err
	}

	if s, _ := r.record.spanOf(p.span); !r.mayFollowRecord(p) {
		want = want.intersect(s.indexRange)
	}

	for i := want.from; i < want.to; i++ {
		e := entries[i-p.from]
		c := candidate{
			entry: e,
			rank:  [...]uint64{p.walVersion, uint64(p.epoch), boolToUint64(p.indexed), e.GetTerm()},
		}
		if known := pending[i]; slices.Compare(c.rank[:], known.rank[:]) >= 0 {
			pending[i] = c
		}
	}
	return nil
}

// readPack returns the entries of p, with nil in place of corrupt entries.
func (d *DamagedStore) readPack(p foundPack, correctBits bool) ([]*raftpb.Entry, error) {
	if p.entries != nil {
		return p.entries, nil
	}

	path := files.ValueLogPath(d.options.Dir, p.value.File)
	at := p.value.Offset
	if p.isExtent() {
		path = filepath.Join(d.options.Dir, extentDirName, extent.FileName(p.extent.File))
		at = int64(p.extent.Block) * extent.BlockBytes
	}

	b := make([]byte, max(p.bytes, p.headerBytes()))
	if err := readDamaged(path, b, at); err != nil {
		return nil, err
	}
	d.options.OnRead(len(b))

	entries := make([]*raftpb.Entry, p.count())
	correct := func(data, checksum []byte) {
		if correctBits && carve.CorrectBit(data, binary.BigEndian.Uint32(checksum)) {
			d.addProblemf(path, "corrected a single-bit error")
		}
	}

	correct(b[sealBytes:p.headerBytes()], b[4:])
	table, corruption := p.decodeHeader(b[:p.headerBytes()])
	if corruption == nil {
		b = b[p.headerBytes():]
		for i := p.from; i < p.to; i++ {
			n := min(table.dataBytes(i), len(b))
			correct(b[:n], table.header(i)[13:])
			e, err := table.decodeEntry(i, b[:n:n])
			entries[i-p.from] = e
			b = b[n:]
			corruption = cmp.Or(corruption, err)
		}
	}

	if corruption != nil && (p.indexed || p.walVersion > 0) { // Other packs may have been freed.
		d.addProblemf(path, "pack of replica %d at byte %d: %v", p.replica, at, corruption)
	}
	return entries, nil
}
