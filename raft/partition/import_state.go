package partition

import (
	"fmt"
	"maps"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/varint"
)

// ImportPhase is the progress of an import session.
type ImportPhase int8

// Import phases. The values are stored.
const (
	NotImporting ImportPhase = iota // clients may write
	Importing                       // only the importer may write
	Promoting                       // the import has ended, but transactions may still be open
)

// ImportState is the replicated state of a partition's latest import session. An import copies
// batches from another log at their original offsets (ADR 28). The zero value describes a partition
// that never imported.
type ImportState struct {
	Session uint64
	Phase   ImportPhase
	Base    int64 // log end offset before the session
	// End is the offset after the last imported batch, and Aborted is the number of abort markers
	// that follow it. Both are set by promotion.
	End, Aborted int64
	LogStart     int64 // the log is trimmed to this offset as records are applied
	Cursor       ImportCursor
}

// ImportCursor is importer state that survives leader changes. The partition interprets only
// SourceStart, Retain and VerifyTo.
type ImportCursor struct {
	SourceEpoch int32 // source leader epoch of the latest batch
	SyncedAt    int64 // last known time without lag, Unix ms
	// Fault is a nonzero code if the importer has stopped permanently, and FaultOffset is the
	// related source offset.
	Fault       int32
	FaultOffset int64
	// SourceStart is the source's log start offset. If Retain is set, local retention must not
	// delete the records that the source still has.
	SourceStart int64
	Retain      bool
	CaughtUp    bool // the initial copy is complete
	// VerifyTo, unless it is 0, is the offset below which the importer has yet to compare the
	// records with the source. Compaction waits for the comparison.
	VerifyTo int64
	// Skipped counts the offsets that the source deleted before they were copied, and
	// [SkippedFrom, SkippedTo) is the latest such range.
	Skipped, SkippedFrom, SkippedTo int64
}

// ReadOnly reports whether the partition rejects client records and transaction markers.
func (s ImportState) ReadOnly() bool { return s.Phase != NotImporting }

// Promoted reports whether the given session has completed.
func (s ImportState) Promoted(session uint64) bool { return s.Session == session && !s.ReadOnly() }

// ImportState returns the applied import state.
func (p *Partition) ImportState() ImportState { return p.imports }

// limitRetention returns the log start offset that retention requires. expired returns that offset
// for a policy, without regard to imports.
//
// Kafka deletes whole segments, which are much larger than local segments. After a promotion,
// copied records therefore remain for as long as the source's segment could have retained them.
func (s ImportState) limitRetention(policy Policy, expired func(Policy) int64) int64 {
	switch to := expired(policy); {
	case !s.Cursor.Retain || to <= s.Cursor.SourceStart:
		return to
	case s.ReadOnly():
		return s.Cursor.SourceStart
	case to >= s.End:
		return to
	}
	return max(s.Cursor.SourceStart, expired(policy.withExtraSegment()))
}

func (s ImportState) write(w *varintWriter) {
	c := s.Cursor
	var flags int64
	if c.Retain {
		flags |= cursorRetain
	}
	if c.CaughtUp {
		flags |= cursorCaughtUp
	}

	w.put(int64(s.Session), int64(s.Phase), s.Base, s.End, s.Aborted, s.LogStart, flags,
		int64(c.SourceEpoch), c.SyncedAt, int64(c.Fault), c.FaultOffset, c.SourceStart, c.VerifyTo,
		c.Skipped, c.SkippedFrom, c.SkippedTo)
}

// Stored flags of an ImportCursor.
const (
	cursorRetain   = 1
	cursorCaughtUp = 2
)

func readImportState(r *varint.Reader) ImportState {
	s := ImportState{
		Session:  uint64(r.Int()),
		Phase:    ImportPhase(r.Int()),
		Base:     r.Int(),
		End:      r.Int(),
		Aborted:  r.Int(),
		LogStart: r.Int(),
	}

	flags := r.Int()
	s.Cursor = ImportCursor{
		SourceEpoch: int32(r.Int()),
		SyncedAt:    r.Int(),
		Fault:       int32(r.Int()),
		FaultOffset: r.Int(),
		SourceStart: r.Int(),
		VerifyTo:    r.Int(),
		Skipped:     r.Int(),
		SkippedFrom: r.Int(),
		SkippedTo:   r.Int(),
		Retain:      flags&cursorRetain != 0,
		CaughtUp:    flags&cursorCaughtUp != 0,
	}

	r.Failed = r.Failed || s.Phase < NotImporting || s.Phase > Promoting
	return s
}

// encode returns a KindImport entry. Its base offset is end, the log end offset after the entry.
func (s ImportState) encode(end int64) []byte {
	w := &varintWriter{b: make([]byte, HeaderBytes)}
	Header{Kind: KindImport, BaseOffset: end, MaxTimestamp: -1}.encodeTo(w.b)
	s.write(w)
	return w.b
}

// parseImport decodes a KindImport entry. The entry may advance the log end only if it also deletes
// all records.
func (e tailEntry) parseImport() (tailEntry, error) {
	r := &varint.Reader{Rest: Payload(e.data)}
	state := readImportState(r)
	if r.Failed || len(r.Rest) > 0 {
		return e, errInvalidEntry
	}

	end := e.header.BaseOffset
	if end < e.next || end > max(e.next, state.LogStart) {
		return e, fmt.Errorf("partition: import entry %d moves the log end offset from %d to %d", e.index, e.next, end)
	}

	e.imports = &state
	e.next = end
	return e, nil
}

// applyImport applies a KindImport entry.
func (p *Partition) applyImport(e tailEntry) {
	if e.imports.Session != p.imports.Session {
		maps.DeleteFunc(p.producers, func(_ int64, known *producer) bool { return known.txnStart == noTransaction })
		clear(p.expired)
	}

	if p.imports.ReadOnly() {
		p.rejected = rejectionTable{} // A leader change records the sequence numbers of staged foreign batches.
	}

	if e.next > p.next { // The skipped offsets can contain the markers of the open transactions.
		clear(p.producers)
		p.transactions.open = nil
	}

	p.imports = *e.imports
	p.next = e.next
	p.trim(p.imports.LogStart)
}

// producerAfter returns a producer's state after b. During an import, only producers with an open
// transaction are tracked. Promotion aborts those, so no foreign sequence number or epoch can
// affect a local producer with the same ID.
func (s ImportState) producerAfter(before *producer, b batch.Batch) *producer {
	switch {
	case !s.ReadOnly() || hasTransactionalRecords(b):
		return before.withBatch(b)
	case endsTransaction(b):
		return nil
	}
	return before
}

// hasTransactionalRecords excludes empty batches, whose marker may have been removed by compaction.
func hasTransactionalRecords(b batch.Batch) bool {
	return b.Transactional() && !b.Control() && b.Count() > 0
}

func endsTransaction(b batch.Batch) bool {
	_, ok := b.Marker()
	return ok && b.Transactional()
}
