package partition

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// ImportRequest is one step of an import.
type ImportRequest struct {
	// Session is positive and increases with each import into a partition. The first request of a
	// session makes the partition read-only, and fails while local transactions are open. Requests
	// of earlier or promoted sessions are rejected.
	Session uint64
	// Expected must equal the log end offset if Batches, End or Restart is set.
	Expected int64
	// LogStart advances the log start offset, at most to the log end. A log that never had records
	// begins at LogStart. Its first batch may begin earlier, but only if it is part of the same
	// request.
	LogStart int64
	// Restart treats the log as if it never had records. If it then begins above the log end, all
	// records and open transactions are discarded.
	Restart bool
	// Batches contains concatenated batches that passed CheckStored. It is not modified. Batches
	// below the log end are skipped, and gaps are filled with empty batches.
	Batches []byte
	// End pads the log with empty batches up to this offset.
	End int64
	// Cursor, unless it is zero, replaces the stored cursor before the batches are appended.
	Cursor ImportCursor
	// Promote ends the session: it aborts open transactions and makes the partition writable. It is
	// idempotent.
	Promote bool
}

func (r *ImportRequest) appends() bool { return len(r.Batches) > 0 || r.End > 0 || r.Restart }

// firstOffset returns the offset at which an empty log begins.
func (r *ImportRequest) firstOffset() int64 {
	if first, _, ok := batch.Next(r.Batches); ok {
		return min(r.LogStart, first.BaseOffset())
	}
	return r.LogStart
}

const (
	// maxFillerOffsets limits the range of one empty batch, so that clients can count its offsets
	// in an int32.
	maxFillerOffsets = 1 << 30
	// maxImportOffsets limits the range of one request, and thus the number of empty batches that
	// it creates.
	maxImportOffsets = 1 << 42
)

// Errors of imports and read-only partitions.
var (
	ErrImportConflict = protocol.Errorf(kerr.OffsetNotAvailable,
		"the log does not end at the expected offset: read the log end offset and retry")
	ErrImportEnded = protocol.Errorf(kerr.InvalidRequest, "the import session has ended")
	ErrReadOnly    = protocol.Errorf(kerr.PolicyViolation,
		"the partition is read-only while it is being mirrored or restored")
	errImportOpenTransactions = protocol.Errorf(kerr.ConcurrentTransactions,
		"the import cannot begin while local transactions are open: wait for them to end, or abort them")
	// ErrReadOnlyMarker has a code that coordinators do not retry.
	ErrReadOnlyMarker = protocol.Errorf(kerr.InvalidProducerEpoch,
		"the partition is read-only: only its source or a promotion can end its transactions")
)

// StageImport stages r and returns the position, in the next TakeStagedEntries result, of the entry
// that completes it. now is the timestamp of abort markers, in Unix milliseconds. A rejected
// request stages nothing. Any prefix of the entries is a valid state from which the importer can
// continue.
func (p *Partition) StageImport(r ImportRequest, now int64) (int, *protocol.Error) {
	s := p.staged
	if s == nil {
		return 0, errNotLeader
	}

	state := s.imports
	if r.Session > state.Session {
		// The session would reject their markers, although a coordinator can still commit them.
		if !state.ReadOnly() && len(p.stagedOpenTransactions()) > 0 {
			return 0, errImportOpenTransactions
		}
		state = ImportState{Session: r.Session, Phase: Importing, Base: s.next}
	}

	switch {
	case r.Session == 0 || r.Session < state.Session:
		return 0, ErrImportEnded
	case state.Phase == Importing:
		if err := p.stageImportedBatches(r, state); err != nil {
			return 0, err
		}
	case !r.Promote || len(r.Batches) > 0 || r.End > s.next:
		return 0, ErrImportEnded
	}

	if r.Promote {
		p.stagePromotion(now)
	}
	s.finishEntry()
	return len(s.done) - 1, nil
}

// stageImportedBatches stages at least one entry unless it fails.
func (p *Partition) stageImportedBatches(r ImportRequest, state ImportState) *protocol.Error {
	s := p.staged

	// This check prevents concurrent importers from duplicating or reordering batches (ADR 28).
	if r.appends() && r.Expected != s.next {
		return ErrImportConflict
	}

	from := s.next
	if from == 0 || r.Restart {
		from = max(from, r.firstOffset())
	}
	end, err := p.validateImport(r, from)
	if err != nil {
		return err
	}

	state.LogStart = max(state.LogStart, min(r.LogStart, end))
	if r.Cursor != (ImportCursor{}) {
		state.Cursor = r.Cursor
	}
	// Without any batches to stage, the state entry is the entry that completes the request.
	stagesNoBatch := from == end
	if state != s.imports || from != s.next || stagesNoBatch {
		s.next = from
		s.setImportState(state)
	}

	for b, rest, ok := batch.Next(r.Batches); ok; b, rest, ok = batch.Next(rest) {
		if b.BaseOffset() >= s.next {
			p.padTo(b.BaseOffset())
			p.stageCopy(b)
		}
		p.padTo(b.NextOffset()) // completes an empty batch that began below the log end
	}
	p.padTo(end)
	return nil
}

// validateImport checks r against a log that ends at from, and returns the resulting log end
// offset.
func (p *Partition) validateImport(r ImportRequest, from int64) (int64, *protocol.Error) {
	end := from
	open := p.stagedOpenTransactions()
	for rest := r.Batches; len(rest) > 0; {
		b, after, ok := batch.Next(rest)
		rest = after
		switch {
		case !ok || b.LastOffsetDelta() < 0 || b.BaseOffset() > batch.MaxOffset || len(b) > MaxBatchBytes:
			return 0, protocol.Errorf(kerr.CorruptMessage, "malformed batch after offset %d", end)
		case b.NextOffset() <= from:
			continue
		case b.BaseOffset() < end && b.Count() > 0:
			return 0, protocol.Errorf(kerr.CorruptMessage, "batch with offsets %d to %d overlaps the log end offset %d",
				b.BaseOffset(), b.LastOffset(), end)
		case hasTransactionalRecords(b):
			open[b.ProducerID()] = b.ProducerEpoch()
		case endsTransaction(b):
			delete(open, b.ProducerID())
		}

		end = max(end, b.NextOffset())
		if len(open) > MaxProducers {
			return 0, protocol.Errorf(kerr.CorruptMessage, "more than %d transactions are open at offset %d",
				MaxProducers, end)
		}
	}

	end = max(end, r.End)
	if r.firstOffset() < 0 || end > batch.MaxOffset || end-from > maxImportOffsets {
		return 0, protocol.Errorf(kerr.CorruptMessage, "cannot import offsets %d to %d: out of range", from, end)
	}
	return end, nil
}

// stagedOpenTransactions returns the epoch of each producer whose transaction is open after all
// staged entries.
func (p *Partition) stagedOpenTransactions() map[int64]int16 {
	open := make(map[int64]int16)
	add := func(id int64) {
		if known := p.producer(id); known.openTxnStart() != noTransaction {
			open[id] = known.epoch
		}
	}

	for _, t := range p.transactions.open {
		add(t.producer)
	}
	for id := range p.staged.producers {
		add(id)
	}
	return open
}

// padTo stages empty batches until the log ends at or after offset.
func (p *Partition) padTo(offset int64) {
	for s := p.staged; s.next < offset; {
		p.stageCopy(batch.Empty(s.next, min(offset, s.next+maxFillerOffsets), 0))
	}
}

// stageCopy stages a copy of b, which must begin at the log end, with the local leader epoch.
func (p *Partition) stageCopy(b batch.Batch) {
	s := p.staged
	s.reserve(len(b), p.limits.EntryBytes)
	s.open = append(s.open, b...)
	copied := batch.Batch(s.open[len(s.open)-len(b):])

	// Every request path assumes that a leader epoch is a Raft term of this partition, so the
	// source's epoch cannot remain. The batch's checksum does not cover this field.
	copied.SetLeaderEpoch(int32(s.term))
	s.header.Batches++

	s.next = b.NextOffset()
	if !b.Control() && b.Count() > 0 {
		s.maxTime = max(s.maxTime, b.MaxTimestamp())
	}
	s.trackProducer(b, p)
}

// stagePromotion stages the remaining steps of a promotion. The Promoting entry precedes the
// markers because they occupy source offsets, so the import must not continue even if only some of
// them are committed.
func (p *Partition) stagePromotion(now int64) {
	s := p.staged
	state := s.imports
	if state.ReadOnly() {
		open := p.stagedOpenTransactions()
		if state.Phase == Importing {
			state.Phase = Promoting
			state.End = s.next
			state.Aborted = int64(len(open))
			s.setImportState(state)
		}

		for _, id := range slices.Sorted(maps.Keys(open)) {
			marker := batch.Marker{ProducerID: id, ProducerEpoch: open[id]}.Batch(now)
			marker.SetBaseOffset(s.next)
			p.stageCopy(marker)
		}
	}

	state.Phase = NotImporting
	s.setImportState(state)
}

// setImportState stages a KindImport entry.
func (s *stagedState) setImportState(state ImportState) {
	s.finishEntry()
	s.imports = state
	s.done = append(s.done, state.encode(s.next))
}
