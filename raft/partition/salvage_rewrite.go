package partition

import (
	"errors"
	"slices"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// salvageWalk visits the live records of a damaged log in offset order.
type salvageWalk struct {
	next    int64 // first offset that has not been visited
	lost    []OffsetRange
	onGap   func(OffsetRange)
	onEntry func([]batch.Batch) error
}

// loseUpTo records that the unvisited offsets below offset are lost.
func (w *salvageWalk) loseUpTo(offset int64) {
	if gap := (OffsetRange{From: w.next, To: offset}); gap.From < gap.To {
		w.lost = append(w.lost, gap)
		w.onGap(gap)
		w.next = offset
	}
}

// visit passes on the unvisited batches of an entry.
func (w *salvageWalk) visit(data []byte) error {
	var batches []batch.Batch
	for rest := Payload(data); len(rest) > 0; {
		b, after, ok := batch.Next(rest)
		if !ok {
			return errInvalidEntry
		}
		if b.NextOffset() > w.next {
			batches = append(batches, b)
			w.next = b.NextOffset()
		}
		rest = after
	}
	return w.onEntry(batches)
}

// walk calls onEntry with the live batches of each entry and onGap with each lost range, in offset
// order. It returns the lost ranges.
func (s *Salvage) walk(onGap func(OffsetRange), onEntry func([]batch.Batch) error) ([]OffsetRange, error) {
	w := &salvageWalk{next: s.final.LocalStart(), onGap: onGap, onEntry: onEntry}
	if err := s.walkCompacted(w); err != nil {
		return nil, err
	}

	err := s.log.Scan(0, func(_, _ uint64, data []byte) error {
		h, _, err := ParseHeader(data)
		if h.Kind != KindRecords {
			return err
		}
		w.loseUpTo(h.BaseOffset)
		return w.visit(data)
	})

	w.loseUpTo(s.End)
	s.End = max(s.End, w.next) // Without a checkpoint, only a retained entry may show the last offset.
	return w.lost, err
}

// walkAgain repeats the walk of the plan, and fails if the losses differ.
func (s *Salvage) walkAgain(onEntry func([]batch.Batch) error) error {
	lost, err := s.walk(func(OffsetRange) {}, onEntry)
	if err == nil && !slices.Equal(lost, s.Lost) {
		return errors.New("partition: the readable entries changed during the salvage")
	}
	return err
}

// walkCompacted visits the compacted range, in which absent offsets are lost only if an entry is.
func (s *Salvage) walkCompacted(w *salvageWalk) error {
	var err error
	unread := s.final.compaction.Retained
	if len(unread) > 0 {
		err = s.log.Scan(unread[0].Index, func(index, _ uint64, data []byte) error {
			i := slices.IndexFunc(unread, func(r RetainedEntry) bool { return r.Index >= index })
			if i < 0 || unread[i].Index != index {
				return nil
			}

			if i > 0 || s.partialCompaction {
				w.loseUpTo(unread[i].Base)
			}
			unread = unread[i+1:]
			return w.visit(data)
		})
	}

	if len(unread) > 0 || s.partialCompaction {
		w.loseUpTo(s.final.compaction.Upto)
	}
	w.next = max(w.next, s.final.compaction.Upto)
	return err
}

// Rewrite reads the damaged log again and calls put with the data of each entry of its replacement. The
// entries follow the given index and have the given term. It returns the snapshot after the last entry,
// and fails if the losses differ from the plan.
//
// As after an import, the new log is uncompacted and has empty batches in place of absent offsets.
func (s *Salvage) Rewrite(index, term uint64, put func(data []byte) error) (snapshot []byte, err error) {
	w := &salvageWriter{p: New(Limits{}), term: term, put: put}
	w.p.index = index
	w.p.segments.markReclaimable(index)
	w.p.next = s.final.LocalStart()
	w.p.imports.Phase = Importing // tracks only the producers with an open transaction

	err = s.walkAgain(func(batches []batch.Batch) error { return w.writeEntry(s.resolveBatches(batches)) })
	if err != nil {
		return nil, err
	}

	if w.p.next < s.End {
		last := batch.Empty(s.End-1, s.End, EpochOf(s.final.epochs, s.End-1))
		if err := w.writeEntry([]batch.Batch{last}); err != nil {
			return nil, err
		}
	}

	w.inherit(s.final)
	return w.p.Snapshot(), nil
}

// resolveBatches makes the batches of committed fragments nontransactional, and drops those of other
// fragments.
func (s *Salvage) resolveBatches(batches []batch.Batch) (resolved []batch.Batch) {
	for _, b := range batches {
		fragments := s.fragments[b.ProducerID()]
		i := slices.IndexFunc(fragments, func(f resolvedFragment) bool {
			return f.From <= b.BaseOffset() && b.BaseOffset() < f.To
		})
		if i < 0 {
			resolved = append(resolved, b)
		} else if fragments[i].committed {
			b = slices.Clone(b)
			b.SetTransaction(false, b.Control())
			resolved = append(resolved, b)
		}
	}
	return resolved
}

// salvageWriter builds a log and its state from batches in offset order.
type salvageWriter struct {
	p    *Partition
	term uint64
	put  func(data []byte) error
}

// writeEntry writes one entry with the batches, if any.
func (w *salvageWriter) writeEntry(batches []batch.Batch) error {
	if len(batches) == 0 {
		return nil
	}

	p := w.p
	p.next = min(p.next, batches[0].BaseOffset()) // The first batch can begin below the log start.
	h := Header{Kind: KindRecords, BaseOffset: p.next, MaxTimestamp: p.maxTime}
	data := make([]byte, HeaderBytes)
	next := p.next
	add := func(b batch.Batch) {
		data = append(data, b...)
		next = b.NextOffset()
		h.Batches++
	}

	for _, b := range batches {
		for next < b.BaseOffset() {
			add(batch.Empty(next, b.BaseOffset(), b.LeaderEpoch()))
		}
		add(b)
		if !b.Control() {
			h.MaxTimestamp = max(h.MaxTimestamp, b.MaxTimestamp())
		}
	}
	h.encodeTo(data)

	if err := p.Append(p.index+1, w.term, data); err != nil {
		return err
	}
	if _, err := p.Apply(p.index+1, w.term, data); err != nil {
		return err
	}
	return w.put(data)
}

// inherit copies the state that does not follow from the batches.
func (w *salvageWriter) inherit(old *Partition) {
	p := w.p
	p.start = old.start
	p.maxTime = max(p.maxTime, old.maxTime)
	p.clockTime = old.clockTime
	p.epochs = old.epochs
	p.imports = old.imports
	p.remote = old.remote

	for id, known := range old.producers {
		inherited := *known
		inherited.txnStart = p.producers[id].openTxnStart()
		if inherited.txnStart != noTransaction || !p.imports.ReadOnly() {
			p.producers[id] = &inherited
		}
	}
}
