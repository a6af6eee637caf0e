package partition

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sort"
)

// RetainedEntry locates a log entry containing records that survived log compaction.
type RetainedEntry struct {
	// Base is the first offset covered. Coverage ends at the next entry's Base or at
	// CompactedRange.Upto.
	Base  int64
	Index uint64 // Raft log index
	Bytes int64  // total batch size
}

// CompactedRange is the compacted prefix of a log. Records below offset Upto are stored in
// Retained, in offset order.
type CompactedRange struct {
	Upto     int64
	Index    uint64          // last original entry with records below Upto
	Retained []RetainedEntry // immutable
}

// compactionState is a partition's replicated log compaction state.
type compactionState struct {
	CompactedRange
	// originalBytes is the cumulative size of all batches below Upto before any compaction.
	originalBytes      int64
	tombstones         int64 // retained tombstones and markers of empty transactions
	tombstonesPurgedTo int64 // tombstones below this offset were removed
	passes             []compactionPass
	pending            pendingCompaction
	runs               retainedRuns
}

// compactionPass records when compaction reached an offset, in Unix milliseconds on the leader's
// clock. The age of tombstones below that offset is measured from this time.
type compactionPass struct{ upto, time int64 }

// maxCompactionPasses limits the pass history.
const maxCompactionPasses = 128

// pendingCompaction lists the retained entries of an unfinished compaction.
type pendingCompaction struct {
	term     uint64
	retained []RetainedEntry
}

// continuesWith reports whether a retained entry with the given term and base offset can follow the
// entries so far.
func (c *pendingCompaction) continuesWith(term uint64, base int64) bool {
	if c.term != term {
		return false
	}
	n := len(c.retained)
	return n == 0 || c.retained[n-1].Base < base
}

// compactionEnd is the content of a KindCompactionEnd entry. See compactionState for the fields.
type compactionEnd struct {
	upto, index        uint64
	entries            int
	originalBytes      int64
	tombstones         int64
	tombstonesPurgedTo int64
	time               int64
}

const compactionEndSize = HeaderBytes + 5*8

// encode returns the entry: the header followed by index, originalBytes, tombstones,
// tombstonesPurgedTo and time.
func (c compactionEnd) encode() []byte {
	b := make([]byte, HeaderBytes, compactionEndSize)
	Header{Kind: KindCompactionEnd, Batches: uint32(c.entries), BaseOffset: int64(c.upto)}.encodeTo(b)
	for _, v := range []int64{int64(c.index), c.originalBytes, c.tombstones, c.tombstonesPurgedTo, c.time} {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

func parseCompactionEnd(h Header, data []byte) (c compactionEnd, err error) {
	if len(data) != compactionEndSize {
		return c, errInvalidEntry
	}

	field := func(i int) int64 { return int64(binary.BigEndian.Uint64(data[HeaderBytes+8*i:])) }
	return compactionEnd{
		upto:               uint64(h.BaseOffset),
		entries:            int(h.Batches),
		index:              uint64(field(0)),
		originalBytes:      field(1),
		tombstones:         field(2),
		tombstonesPurgedTo: field(3),
		time:               field(4),
	}, nil
}

// applyCompactionEntry applies a KindRetained or KindCompactionEnd entry. The leader appends them
// in order, so an out-of-sequence entry is an invariant violation.
func (p *Partition) applyCompactionEntry(e tailEntry) error {
	if e.header.Kind == KindRetained {
		return p.applyRetained(e)
	}
	return p.applyCompactionEnd(e)
}

// applyRetained adds a KindRetained entry to the pending compaction.
func (p *Partition) applyRetained(e tailEntry) error {
	c := &p.compaction
	c.runs.addEntry(e.index)

	// An interrupted compaction leaves retained entries without an end entry. They must not become
	// part of this compaction's output.
	if e.header.First {
		c.pending = pendingCompaction{term: e.term}
	}
	if !c.pending.continuesWith(e.term, e.header.BaseOffset) {
		return fmt.Errorf("partition: retained entry %d at offset %d does not continue the pending compaction",
			e.index, e.header.BaseOffset)
	}

	c.pending.retained = append(c.pending.retained, RetainedEntry{
		Base:  e.header.BaseOffset,
		Index: e.index,
		Bytes: int64(len(e.data) - HeaderBytes),
	})
	p.trackUntimedBatches(e.data)
	return nil
}

// applyCompactionEnd replaces the compacted range with the output of the pending compaction.
func (p *Partition) applyCompactionEnd(e tailEntry) error {
	c := &p.compaction
	end, err := parseCompactionEnd(e.header, e.data)
	if err != nil {
		return err
	}

	if end.entries == 0 {
		c.pending = pendingCompaction{term: e.term} // discard any abandoned compaction
	}

	matchesPending := c.pending.term == e.term && len(c.pending.retained) == end.entries
	isInRange := end.index < e.index && c.Upto <= int64(end.upto) && int64(end.upto) <= p.next
	if !matchesPending || !isInRange {
		return fmt.Errorf("partition: entry %d ends a compaction of %d entries up to offset %d, which does not "+
			"match the pending compaction of %d entries", e.index, end.entries, end.upto, len(c.pending.retained))
	}

	c.finish(end)

	// The log start may have advanced since the compaction was planned.
	c.trim(p.LocalStart())

	// The output contains no aborted records, so consumers need not filter these transactions.
	p.transactions.dropAbortedBefore(int64(end.upto))
	p.segments.onCompacted(int64(end.upto), end.index, end.originalBytes)
	c.runs.dropReclaimed(p.segments.reclaimable)

	if p.segments.lastRecordsIndex <= c.Index { // The log is fully compacted, so only this output is live.
		p.releaseEntries(p.index)
	}
	return nil
}

// releaseEntries makes the entries up to index reclaimable, but stops before the output of the last
// compaction. They must not contain uncompacted records at or after the local start offset.
func (p *Partition) releaseEntries(index uint64) {
	if retained := p.compaction.Retained; len(retained) > 0 {
		index = min(index, retained[0].Index-1)
	}
	p.segments.markReclaimable(index)
	p.compaction.runs.dropReclaimed(p.segments.reclaimable)
}

// finish replaces the compacted range with the pending retained entries.
func (c *compactionState) finish(end compactionEnd) {
	c.CompactedRange = CompactedRange{Upto: int64(end.upto), Index: end.index, Retained: c.pending.retained}
	c.originalBytes = end.originalBytes
	c.tombstones = end.tombstones
	c.tombstonesPurgedTo = end.tombstonesPurgedTo
	c.pending = pendingCompaction{}
	c.recordPass(end.time)
}

// recordPass adds the compaction that has just finished to the pass history. It discards the passes
// that precede the tombstone horizon, so the history spans about delete.retention.ms.
func (c *compactionState) recordPass(time int64) {
	c.passes = slices.DeleteFunc(c.passes, func(p compactionPass) bool { return p.upto < c.tombstonesPurgedTo })

	switch n := len(c.passes); {
	case n == 0 || c.passes[n-1].upto < c.Upto:
		c.passes = append(c.passes, compactionPass{upto: c.Upto, time: time})
	case c.tombstones > 0 && c.tombstonesPurgedTo == c.Upto:
		// The pass removed the last records of some transactions. Their markers age from now.
		c.passes[n-1].time = time
	}

	if len(c.passes) > maxCompactionPasses {
		i := selectPassToDiscard(c.passes)
		c.passes = slices.Delete(c.passes, i, i+1)
	}
}

// selectPassToDiscard returns the position of the pass whose neighbors are closest in time. Its
// tombstones then age from the next pass, a delay of at most 2/(len(passes)-2) of the history's span.
func selectPassToDiscard(passes []compactionPass) int {
	gap := func(i int) int64 { return passes[i+1].time - passes[i-1].time }
	position := 1
	for i := 2; i < len(passes)-1; i++ {
		if gap(i) < gap(position) {
			position = i
		}
	}
	return position
}

// trim discards retained entries below the log start offset.
func (c *compactionState) trim(start int64) {
	if start >= c.Upto {
		c.Retained = nil
		c.tombstones = 0
		return
	}
	c.Retained = c.Retained[max(c.FindEntry(start), 0):]
}

// FindEntry returns the position in Retained that covers offset, or -1 if offset is beyond the
// range or the range is empty.
func (c CompactedRange) FindEntry(offset int64) int {
	if offset >= c.Upto || len(c.Retained) == 0 {
		return -1
	}

	following := sort.Search(len(c.Retained), func(i int) bool { return c.Retained[i].Base > offset })
	return max(following-1, 0)
}

// retainedBytesFrom returns the size of the retained entries that cover offsets from onward.
func (c *compactionState) retainedBytesFrom(from int64) (n int64) {
	if i := c.FindEntry(from); i >= 0 {
		for _, k := range c.Retained[i:] {
			n += k.Bytes
		}
	}
	return n
}

// tombstoneHorizon returns the offset below which records were compacted more than ms milliseconds
// ago.
func (c *compactionState) tombstoneHorizon(now, ms int64) (offset int64) {
	for _, p := range c.passes {
		if now-p.time > ms {
			offset = p.upto
		}
	}
	return offset
}

// CompactedRange returns the compacted prefix of the log.
func (p *Partition) CompactedRange() CompactedRange { return p.compaction.CompactedRange }
