package partition

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// DamagedLog is a partition's committed log with missing entries or a missing checkpoint.
type DamagedLog struct {
	// Snapshot is the state after entry Applied. Applied is 0 if the checkpoint is lost.
	Snapshot []byte
	Applied  uint64
	Last     uint64 // last entry that is known to have existed
	// EndUnknown is set if entries after Last may be lost.
	EndUnknown bool
	// DropOpen discards the transactions that are open at the end of the log.
	DropOpen bool
	// Scan calls f in order for each readable entry, starting at an index, and returns f's first error.
	Scan func(from uint64, f func(index, term uint64, data []byte) error) error
}

// OffsetRange is the range of offsets [From, To).
type OffsetRange struct{ From, To int64 }

// TxnFragment identifies the readable batches of a transaction whose marker may be lost.
type TxnFragment struct {
	ProducerID int64
	OffsetRange
}

// SalvageLoss describes the differences between a damaged log and its replacement.
type SalvageLoss struct {
	Lost []OffsetRange // unreadable offsets, in order
	// Withheld lists intact records that are dropped because they may have been aborted.
	Withheld []TxnFragment
	End      int64 // log end offset of the replacement
	// EndUnknown is set if records from End onward may be lost. Their offsets are reused.
	EndUnknown bool
	// StartUnknown is set if an advance of the log start may be lost, which restores deleted records.
	StartUnknown bool
	// HasKeys is set if any readable record has a key, which a lost record could have superseded.
	HasKeys bool
}

// Salvage is the plan to replace a damaged log with a log that has the same offsets (ADR 10).
//
// The broker has no representation of lost entries, so the replacement fills the gaps with empty
// batches. A gap can also contain a transaction marker, which changes the meaning of the intact
// batches before it. The log is therefore read several times. PlanSalvage replays it to obtain the
// final state, and then walks the live records to find the gaps and resolve the affected
// transactions. Rewrite repeats that walk to write the new log.
type Salvage struct {
	SalvageLoss
	log        DamagedLog
	checkpoint *Partition // exact, or empty if the checkpoint is lost
	final      *Partition // after all readable entries; its transaction state is unreliable
	// partialCompaction is set if final's compacted range may omit retained entries.
	partialCompaction bool
	fragments         map[int64][]resolvedFragment // by producer
}

// resolvedFragment is a part of a transaction that is rewritten so that it needs no marker.
type resolvedFragment struct {
	OffsetRange
	committed bool
}

// PlanSalvage reads a damaged log and determines its losses. It fails if Scan fails, or if the readable
// entries are inconsistent or do not determine any offset.
func PlanSalvage(log DamagedLog) (*Salvage, error) {
	s := &Salvage{
		log:        log,
		checkpoint: New(Limits{}),
		final:      New(Limits{}),
		fragments:  map[int64][]resolvedFragment{},
	}
	if err := cmp.Or(s.checkpoint.Restore(log.Snapshot), s.final.Restore(log.Snapshot)); err != nil {
		return nil, err
	}

	s.final.index = log.Applied
	if err := log.Scan(log.Applied+1, s.replayEntry); err != nil {
		return nil, err
	}

	if log.EndUnknown || s.final.index < log.Last {
		s.EndUnknown = true
		s.StartUnknown = true
	}
	if log.Applied == 0 && s.final.next == 0 {
		return nil, errors.New("partition: the checkpoint is lost, and no entry records the log's offsets")
	}
	if c := &s.final.compaction; log.Applied == 0 && c.Upto == 0 { // The compaction's end entry may be lost.
		c.Retained = c.pending.retained
		s.partialCompaction = true
	}

	s.End = s.final.next
	return s, s.findLosses()
}

// replayEntry applies an entry that may follow missing entries.
func (s *Salvage) replayEntry(index, term uint64, data []byte) error {
	p := s.final
	if index > p.index+1 {
		s.EndUnknown = true
		s.StartUnknown = true
		p.index = index - 1
	}

	h, _, err := ParseHeader(data)
	if err != nil {
		return err
	}
	if s.EndUnknown && h.Kind != KindRemote { // In other kinds, the base offset is at most the log end.
		p.next = max(p.next, h.BaseOffset)
	}

	switch pending := &p.compaction.pending; h.Kind {
	case KindRecords:
		s.EndUnknown = false
	case KindRetained:
		if !pending.continuesWith(term, h.BaseOffset) {
			*pending = pendingCompaction{term: term} // The compaction's first entry is lost.
		}
	case KindCompactionEnd:
		data = s.adjustCompactionEnd(h, term, data)
	}

	if err := p.Append(index, term, data); err != nil {
		return err
	}
	_, err = p.Apply(index, term, data)
	return err
}

// adjustCompactionEnd returns the entry to apply for the end of a compaction whose output may be
// incomplete. After a checkpoint, the log still has the compaction's input, so the result is nil.
func (s *Salvage) adjustCompactionEnd(h Header, term uint64, data []byte) []byte {
	pending := &s.final.compaction.pending
	if pending.term != term || h.Batches == 0 {
		*pending = pendingCompaction{term: term}
	}

	partial := len(pending.retained) != int(h.Batches)
	if partial && s.log.Applied > 0 {
		return nil
	}

	s.partialCompaction = partial
	h.Batches = uint32(len(pending.retained))
	data = slices.Clone(data)
	h.encodeTo(data)
	return data
}

// findLosses finds the lost offsets, and resolves the transactions that are open before each range.
func (s *Salvage) findLosses() error {
	open := make(map[int64]OffsetRange)
	resolveAll := func(gap OffsetRange) {
		for id, offsets := range open {
			if s.resolve(TxnFragment{ProducerID: id, OffsetRange: offsets}, gap) {
				delete(open, id)
			}
		}
	}

	var err error
	s.Lost, err = s.walk(resolveAll, func(batches []batch.Batch) error {
		for _, b := range batches {
			s.HasKeys = s.HasKeys || hasKey(b)
			id := b.ProducerID()
			switch offsets, isOpen := open[id]; {
			case endsTransaction(b):
				delete(open, id)
			case !hasTransactionalRecords(b):
				// The batch neither opens nor extends a transaction.
			case isOpen:
				open[id] = OffsetRange{From: offsets.From, To: b.NextOffset()}
			default:
				open[id] = OffsetRange{From: b.BaseOffset(), To: b.NextOffset()}
			}
		}
		return nil
	})

	if s.EndUnknown || s.log.DropOpen {
		resolveAll(OffsetRange{From: s.End, To: math.MaxInt64})
	}
	slices.SortFunc(s.Withheld, func(a, b TxnFragment) int { return cmp.Compare(a.From, b.From) })
	return err
}

// hasKey reports whether b's first record has a key, as all records of a compacted topic do.
func hasKey(b batch.Batch) (found bool) {
	_ = b.EachRecordInfo(func(r batch.RecordInfo) bool {
		found = r.Key != nil && !b.Control()
		return false
	})
	return found
}

// resolve records the outcome of a transaction that is open before a gap. Without its marker, it would
// share the outcome of the producer's next transaction. The result is false if the transaction is known
// to continue after the gap.
func (s *Salvage) resolve(f TxnFragment, gap OffsetRange) bool {
	checkpoint := s.checkpoint
	start := checkpoint.producers[f.ProducerID].openTxnStart()
	openAtCheckpoint := start != noTransaction && start <= f.From
	sameProducer := func(a Aborted) bool { return a.ProducerID == f.ProducerID }

	committed := false
	switch {
	case f.To <= s.final.compaction.Upto: // Compaction retains no aborted records.
		committed = true
	case openAtCheckpoint && gap.To <= checkpoint.next:
		return false
	case slices.ContainsFunc(Overlapping(checkpoint.Aborted(), f.From, f.To), sameProducer):
		// The transaction is known to be aborted, so dropping its records is not a loss.
	case openAtCheckpoint || f.From >= checkpoint.next || gap.From < checkpoint.AbortedFrom():
		s.Withheld = append(s.Withheld, f)
	default:
		// The checkpoint covers the transaction, and its list of aborts is complete from the gap
		// onward. It lists the transaction as neither open nor aborted.
		committed = true
	}

	resolved := resolvedFragment{OffsetRange: f.OffsetRange, committed: committed}
	s.fragments[f.ProducerID] = append(s.fragments[f.ProducerID], resolved)
	return true
}
