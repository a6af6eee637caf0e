package partition

import (
	"fmt"
	"maps"

	"github.com/troupe-mq/troupe/protocol/batch"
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

// ImportCursor is importer state that survives leader changes. The partition does not interpret it.
type ImportCursor struct {
	SourceEpoch int32 // source leader epoch of the latest batch
	SyncedAt    int64 // last known time without lag, Unix ms
	// Fault is a nonzero code if the importer has stopped permanently, and FaultOffset is the
	// related source offset.
	Fault       int32
	FaultOffset int64
}

// ReadOnly reports whether the partition rejects client records and transaction markers.
func (s ImportState) ReadOnly() bool { return s.Phase != NotImporting }

// Promoted reports whether the given session has completed.
func (s ImportState) Promoted(session uint64) bool { return s.Session == session && !s.ReadOnly() }

// ImportState returns the applied import state.
func (p *Partition) ImportState() ImportState { return p.imports }

func (s ImportState) write(w *varintWriter) {
	w.put(int64(s.Session), int64(s.Phase), s.Base, s.End, s.Aborted, s.LogStart,
		int64(s.Cursor.SourceEpoch), s.Cursor.SyncedAt, int64(s.Cursor.Fault), s.Cursor.FaultOffset)
}

func readImportState(r *varintReader) ImportState {
	s := ImportState{
		uint64(r.next()), ImportPhase(r.next()), r.next(), r.next(), r.next(), r.next(),
		ImportCursor{int32(r.next()), r.next(), int32(r.next()), r.next()},
	}
	r.bad = r.bad || s.Phase < NotImporting || s.Phase > Promoting
	return s
}

// encode returns a KindImport entry. Its base offset is end, the log end offset after the entry.
func (s ImportState) encode(end int64) []byte {
	w := &varintWriter{b: make([]byte, HeaderBytes)}
	Header{Kind: KindImport, BaseOffset: end, MaxTimestamp: -1}.encodeTo(w.b)
	s.write(w)
	return w.b
}

// parseImport decodes a KindImport entry. The entry may move the log end only if the log never had
// records.
func (e tailEntry) parseImport() (tailEntry, error) {
	r := &varintReader{b: Payload(e.data)}
	state, end := readImportState(r), e.header.BaseOffset
	if r.bad || len(r.b) > 0 {
		return e, errInvalidEntry
	}
	if end != e.next && (e.next != 0 || end < 0 || end > state.LogStart) {
		return e, fmt.Errorf("partition: import entry %d moves the log end offset from %d to %d", e.index, e.next, end)
	}
	e.imports, e.next = &state, end
	return e, nil
}

// applyImport applies a KindImport entry.
func (p *Partition) applyImport(e tailEntry) {
	if e.imports.Session != p.imports.Session {
		maps.DeleteFunc(p.producers, func(_ int64, known *producer) bool { return known.txnStart == noTransaction })
		clear(p.expired)
	}
	if p.imports.ReadOnly() {
		p.rejected = nil // A leader change records the sequence numbers of staged foreign batches.
	}
	p.imports, p.next = *e.imports, e.next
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
