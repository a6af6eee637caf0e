package partition

import (
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
)

// Sweep carries a cleaning out, on batches that somebody reads for it: Look, then Write.
//
// Of the records with the same key the last one below Upto stays, unless it is a tombstone whose
// time has come. Records without a key are dropped, as Kafka does; a topic that is compacted does
// not take them. So are those of aborted transactions, which replace nothing; all transactions with
// records below Upto have ended. Their markers stay while anything else of the transaction does,
// and then for as long as a tombstone: somebody may have read the one and not yet the other.
//
// The last batch below Upto stays, without records if none of them does: whoever reads to the end
// of the log gets there. As Kafka's cleaner, which leaves such a batch at the end of each round.
type Sweep struct {
	CompactionPlan
	limit int // bytes of an entry, about
	round offsetMap
	// replaced are records of which it is known that a later one has their key: by place
	replaced   sparseBitset
	cleanAt    int64          // how many records lie before the batch that is looked at, from Start on
	unreadable map[int64]bool // batches from Dirty on, by offset, that nobody can read
	fates      fates
	undone     sparseBitset // batches of aborted transactions that are not remembered: by place
	// read are producers of whose transaction Keep has seen records and not yet the marker, and
	// whether any of them stay
	read map[int64]bool

	first      bool
	base       int64 // first offset that the entry under construction answers for
	next       int64 // offset behind the last batch
	largest    int64
	batches    uint32
	open       []byte
	entries    int
	tombstones int64
	emptied    batch.Batch // what to leave of the last batch if nothing of it is kept; else nil
}

// NewSweep begins a cleaning that makes entries of about so many bytes.
func NewSweep(c CompactionPlan, entryBytes int) *Sweep {
	return &Sweep{
		CompactionPlan: c, limit: entryBytes, round: newOffsetMap(c.Keys), replaced: sparseBitset{}, unreadable: map[int64]bool{},
		fates: fatesOf(c.aborted), undone: sparseBitset{}, read: make(map[int64]bool), first: true, base: c.Start, largest: -1,
	}
}

// Between calls f with the batches that begin below an offset and end behind another, in order: the
// same ones whenever it is called.
type Between func(from, to int64, f func(batch.Batch) error) error

// Look finds out what is replaced. Write does it for the keys of the last round itself.
//
// Where there are more keys than may be remembered it looks at some of them at a time: at all that
// was not cleaned for where they are last, then at what was for what that replaces.
func (s *Sweep) Look(between Between) error {
	if err := s.judge(between); err != nil {
		return err
	}
	for {
		if err := between(s.Dirty, s.Upto, s.note); err != nil || s.round.isLastRound() {
			return err
		}
		if s.cleanAt = 0; s.Start < s.Dirty {
			if err := between(s.Start, s.Dirty, s.strike); err != nil {
				return err
			}
		}
		s.round.nextRound()
	}
}

// Size goes through the batches after Look and returns how many bytes Write will give to be put.
func (s *Sweep) Size(between Between) (bytes int64, err error) {
	counting := *s
	counting.read = make(map[int64]bool)
	err = counting.Write(between, func(entry []byte) error { bytes += int64(len(entry)); return nil })
	return bytes, err
}

// Write goes through the batches after Look and gives put what is to be staged, in order, and
// committed.
func (s *Sweep) Write(between Between, put func(entry []byte) error) error {
	s.cleanAt = 0
	err := between(s.Start, s.Upto, func(b batch.Batch) error {
		entry, err := s.Keep(b)
		if err != nil || entry == nil {
			return err
		}
		return put(entry)
	})
	if err != nil {
		return err
	}
	for _, entry := range s.End() {
		if err := put(entry); err != nil {
			return err
		}
	}
	return nil
}

// judge finds out what was aborted where only the batches tell, for some transactions at a time: it
// keeps a bit for each batch.
func (s *Sweep) judge(between Between) error {
	for from, end := s.Dirty, min(s.AbortedFrom, s.Upto); from < end; {
		to, fates, err := s.try(between, from, end)
		if err != nil {
			return err
		}
		err = between(from, to, func(b batch.Batch) error {
			if fates.aborted(b) {
				s.undone.add(b.BaseOffset() - s.Dirty)
			}
			return nil
		})
		if err != nil {
			return err
		}
		from = to
	}
	return nil
}

var errTried = errors.New("partition: all that was to be heard was heard")

// try hears the batches from an offset on, up to another or until many transactions were aborted.
func (s *Sweep) try(between Between, from, end int64) (to int64, _ fates, err error) {
	var trial Trial
	to = end
	err = between(from, s.AbortedFrom, func(b batch.Batch) error {
		if b.BaseOffset() < to {
			trial.Hear(b)
		} else {
			trial.End(b)
		}
		if s.Keys > 0 && to == end && len(trial.aborted) > s.Keys/4 {
			to = min(b.NextOffset(), end)
		}
		if b.NextOffset() >= to && !trial.Open() {
			return errTried
		}
		return nil
	})
	if errors.Is(err, errTried) {
		err = nil
	}
	return to, fatesOf(trial.Aborted(nil)), err
}

// wasAborted reports whether a batch was.
func (s *Sweep) wasAborted(b batch.Batch) bool {
	return s.fates.aborted(b) || s.undone.has(b.BaseOffset()-s.Dirty)
}

// note takes note of the keys in a batch that was not cleaned before.
func (s *Sweep) note(b batch.Batch) error {
	if b.Control() || s.wasAborted(b) || !s.readable(b) {
		return nil
	}
	return b.Outlines(func(r batch.Outline) bool {
		if r.Key != nil && r.Offset >= s.Dirty && r.Offset < s.Upto {
			if before, again := s.round.put(digestKey(r.Key), r.Offset); again {
				s.replaced.add(before - s.Dirty)
			}
		}
		return true
	})
}

// readable reports whether the records of a batch can be read. Older builds took batches without
// opening them. One that nobody can read stays as it is, and replaces nothing.
func (s *Sweep) readable(b batch.Batch) bool {
	if s.round.from == 0 && b.Outlines(func(batch.Outline) bool { return true }) != nil {
		s.unreadable[b.BaseOffset()] = true
	}
	return !s.unreadable[b.BaseOffset()]
}

// strike takes note of what the round's keys replace in a batch that was cleaned before. What it
// says of one that nobody can read does not count.
func (s *Sweep) strike(b batch.Batch) error {
	n := int64(0)
	b.Outlines(func(r batch.Outline) bool {
		if _, again := s.round.lookup(digestKey(r.Key)); again {
			s.replaced.add(s.place(r.Offset, n))
		}
		n++
		return true
	})
	s.passed(b)
	return nil
}

// place is the number in replaced of the nth record of the batch that is looked at. What was not
// cleaned has a record at each offset, or nearly, and what was has few.
func (s *Sweep) place(offset, n int64) int64 {
	if offset >= s.Dirty {
		return offset - s.Dirty
	}
	return s.Upto - s.Dirty + s.cleanAt + n
}

func (s *Sweep) passed(b batch.Batch) { s.cleanAt += int64(max(b.Count(), 0)) }

// Keep takes a batch and returns an entry when there is enough for one, else nil.
func (s *Sweep) Keep(b batch.Batch) (entry []byte, err error) {
	retained, err := s.kept(b)
	if err != nil {
		return nil, err
	}
	s.passed(b)
	s.emptied = nil
	if len(retained) > 0 {
		entry = s.add(retained)
	} else {
		s.emptied = b.Emptied()
		s.emptied.SetTransaction(false, false)
	}
	s.next = b.NextOffset()
	return entry, nil
}

// kept returns what stays of a batch, nil if nothing does.
func (s *Sweep) kept(b batch.Batch) (batch.Batch, error) {
	switch {
	case b.Count() == 0: // the end of an earlier cleaning
		return nil, nil
	case b.Control():
		return s.marker(b), nil
	case s.wasAborted(b):
		s.saw(b, false)
		return nil, nil
	}
	before, n := s.tombstones, int64(-1)
	retained, err := b.Filter(func(r batch.Outline) bool { n++; return s.stays(r, n) })
	if err != nil && !errors.Is(err, batch.ErrRecords) {
		return nil, err
	}
	if err != nil || len(retained) > MaxBatchBytes { // compressed less well than it was
		retained, s.tombstones = b, before
	}
	s.saw(b, len(retained) > 0)
	return retained, nil
}

// saw takes note of records of a transaction.
func (s *Sweep) saw(b batch.Batch, retained bool) {
	if b.Transactional() {
		s.read[b.ProducerID()] = s.read[b.ProducerID()] || retained
	}
}

// marker returns a control batch if it stays, else nil.
func (s *Sweep) marker(b batch.Batch) batch.Batch {
	retained, seen := s.read[b.ProducerID()]
	delete(s.read, b.ProducerID())
	switch {
	case retained:
		return b
	case !seen && b.BaseOffset() < s.Tombstones:
		return nil
	}
	s.tombstones++
	return b
}

// add puts a batch into the entry under construction, or into the next one: then it returns the one
// before.
func (s *Sweep) add(b batch.Batch) (entry []byte) {
	if len(s.open) > HeaderBytes && len(s.open)+len(b) > s.limit {
		entry = s.cut()
	}
	if s.open == nil {
		s.open = make([]byte, HeaderBytes)
	}
	s.open = append(s.open, b...)
	if !b.Control() {
		s.largest = max(s.largest, b.MaxTimestamp())
	}
	s.batches++
	return entry
}

// stays reports whether the nth record of the batch that is looked at stays.
func (s *Sweep) stays(r batch.Outline, n int64) bool {
	if r.Key == nil || r.Offset < s.Start || s.replaced.has(s.place(r.Offset, n)) {
		return false
	}
	if last, ok := s.round.lookup(digestKey(r.Key)); ok && last > r.Offset {
		return false
	}
	if !r.Null {
		return true
	}
	if r.Offset < s.Tombstones {
		return false
	}
	s.tombstones++
	return true
}

// cut finishes the entry under construction.
func (s *Sweep) cut() []byte {
	entry := s.open
	Header{Kind: KindRetained, First: s.first, Batches: s.batches, BaseOffset: s.base, MaxTimestamp: s.largest}.encodeTo(entry)
	s.first, s.base, s.open, s.batches = false, s.next, nil, 0
	s.entries++
	return entry
}

// End returns the last entries: what is left to be kept, if anything is, and the end of the
// cleaning.
func (s *Sweep) End() [][]byte {
	var entries [][]byte
	if s.emptied != nil {
		s.next = s.emptied.BaseOffset() // what an entry of its own would answer for
		if entry := s.add(s.emptied); entry != nil {
			entries = append(entries, entry)
		}
	}
	if s.open != nil {
		entries = append(entries, s.cut())
	}
	return append(entries, compactionEnd{
		upto: uint64(s.Upto), index: s.index, entries: s.entries, originalBytes: s.originalBytes,
		tombstones: s.tombstones, tombstonesPurgedTo: max(s.Tombstones, 0), time: s.Time,
	}.encode())
}

// StageEntry stages an entry of a Sweep. It returns which of those that Cut returns next it is.
func (p *Partition) StageEntry(entry []byte) (int, error) {
	switch {
	case p.staged == nil:
		return 0, errNotLeading
	case len(entry) > storage.MaxEntryBytes:
		return 0, fmt.Errorf("partition: %d bytes are too much for one entry", len(entry))
	}
	p.staged.finish()
	p.staged.done = append(p.staged.done, entry)
	return len(p.staged.done) - 1, nil
}
