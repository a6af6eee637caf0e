package partition

import (
	"encoding/binary"
	"fmt"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// Partition is the partition state machine and implements raft.Machine. It is not safe for
// concurrent use.
//
// It maintains three cumulative states: the applied state; the appended state, which adds the
// uncommitted tail; and, on the leader, the staged state, which adds entries not yet proposed.
//
// The leader assigns offsets and checks sequence numbers before it proposes, so that an entry
// contains the batches exactly as consumers read them. The applied state is not sufficient for
// this, because producers send further batches before the earlier ones are committed. Raft can
// still reject staged entries and replace the tail, however, so consumers and snapshots use only
// the applied state.
type Partition struct {
	limits Limits
	appliedState
	tail     []tailEntry               // unapplied entries, contiguous after the applied index
	staged   *stagedState              // nil unless leading
	expired  map[int64]expiredProducer // producers expired since the last restore
	rejected rejectionTable
}

// Limits bound a partition's entries. Zero fields take the default.
type Limits struct {
	EntryBytes int // maximum size of a multi-request entry; default 1 MiB
	Aborted    int // maximum tracked aborted transactions, at 32 bytes each; default 131,072
	// Keys is the maximum number of keys that log compaction holds in memory, at about 64 bytes
	// each. Default 1,048,576.
	Keys int
}

func (l *Limits) setDefaults() {
	if l.EntryBytes == 0 {
		l.EntryBytes = 1 << 20
	}
	if l.Aborted == 0 {
		l.Aborted = 1 << 17
	}
	if l.Keys == 0 {
		l.Keys = 1 << 20
	}
}

// appliedState is the state as of the last applied entry. Snapshots serialize it.
type appliedState struct {
	index      uint64
	next       int64 // high watermark
	start      int64 // log start offset
	maxTime    int64 // largest timestamp so far, -1 before the first record
	epochs     []Epoch
	producers  map[int64]*producer
	clockTime  int64 // time of the latest clock entry, Unix ms
	untimedEnd int64 // offset below which a batch may have no timestamp, or 0
	segments   segmentIndex
	compaction compactionState

	transactions txnState
	imports      ImportState
	remote       RemoteState
}

func emptyState() appliedState {
	return appliedState{
		maxTime:   -1,
		producers: map[int64]*producer{},
		segments:  segmentIndex{targetBytes: minSegmentBytes},
	}
}

// Epoch is the start offset of a leader epoch.
type Epoch struct {
	Epoch int32
	Start int64
}

// tailEntry is an entry that is not committed.
type tailEntry struct {
	index, term uint64
	data        []byte
	header      Header
	hasRecords  bool  // KindRecords
	next        int64 // log end offset after the entry
	maxTime     int64
	imports     *ImportState  // set for KindImport
	remote      *RemoteUpdate // set for KindRemote
}

// Applied is the result of applying an entry.
type Applied struct {
	Next  int64 // high watermark
	Start int64 // log start offset
}

// New returns an empty partition.
func New(l Limits) *Partition {
	l.setDefaults()
	return &Partition{limits: l, appliedState: emptyState(), expired: make(map[int64]expiredProducer)}
}

// HighWatermark is the first offset that is not committed.
func (p *Partition) HighWatermark() int64 { return p.next }

// Start returns the log start offset.
func (p *Partition) Start() int64 { return p.start }

// MaxTimestamp is the largest timestamp of committed records in ms since the epoch, -1 before the
// first.
func (p *Partition) MaxTimestamp() int64 { return p.maxTime }

// End returns the log end offset, including uncommitted records.
func (p *Partition) End() int64 {
	if n := len(p.tail); n > 0 {
		return p.tail[n-1].next
	}
	return p.next
}

// Epochs returns the leader epochs of committed records in order. The slice is immutable.
func (p *Partition) Epochs() []Epoch { return p.epochs }

// endTime is the largest timestamp of the log, committed or not.
func (p *Partition) endTime() int64 {
	if n := len(p.tail); n > 0 {
		return p.tail[n-1].maxTime
	}
	return p.maxTime
}

// Append implements raft.Machine.
func (p *Partition) Append(index, term uint64, data []byte) error {
	if index <= p.index {
		return fmt.Errorf("partition: cannot append entry %d at or below applied index %d", index, p.index)
	}

	// Truncate first, so that parseEntry validates the offsets against the preceding entry and not against
	// the suffix that this entry replaces.
	p.truncate(index)
	if last := p.lastIndex(); last > 0 && index != last+1 {
		return fmt.Errorf("partition: entry %d does not follow entry %d", index, last)
	}

	e, err := p.parseEntry(index, term, data)
	if err != nil {
		return err
	}
	p.tail = append(p.tail, e)
	return nil
}

// truncate discards unapplied entries with index >= from.
func (p *Partition) truncate(from uint64) {
	for n := len(p.tail); n > 0 && p.tail[n-1].index >= from; n = len(p.tail) {
		p.tail[n-1] = tailEntry{}
		p.tail = p.tail[:n-1]
	}
}

// lastIndex is the index of the last entry of the log, 0 before the first.
func (p *Partition) lastIndex() uint64 {
	if n := len(p.tail); n > 0 {
		return p.tail[n-1].index
	}
	return p.index
}

// parseEntry decodes an entry and verifies that its offsets and timestamp continue the log.
func (p *Partition) parseEntry(index, term uint64, data []byte) (tailEntry, error) {
	e := tailEntry{index: index, term: term, data: data, next: p.End(), maxTime: p.endTime()}
	h, ok, err := ParseHeader(data)
	if err != nil || !ok {
		return e, err
	}
	e.header = h

	if h.Kind == KindClock && len(data) < clockBytes {
		return e, errInvalidEntry
	}
	if h.Kind == KindImport {
		return e.parseImport()
	}
	if h.Kind == KindRemote {
		return e.parseRemote()
	}
	if h.Kind != KindRecords {
		return e, nil
	}

	if h.BaseOffset != e.next {
		return e, fmt.Errorf("partition: entry %d has base offset %d, expected log end offset %d",
			index, h.BaseOffset, e.next)
	}

	// Readers locate a timestamp by binary search over the entry headers (ADR 1).
	if h.MaxTimestamp < e.maxTime {
		return e, fmt.Errorf("partition: entry %d lowers the maximum timestamp from %d to %d",
			index, e.maxTime, h.MaxTimestamp)
	}

	e.hasRecords = true
	e.maxTime = h.MaxTimestamp
	e.next, err = h.forEachBatch(data, func(batch.Batch) {})
	return e, err
}

// Apply implements raft.Machine. The result is an Applied.
func (p *Partition) Apply(index, term uint64, _ []byte) (any, error) {
	if len(p.tail) == 0 || p.tail[0].index != index || p.tail[0].term != term {
		return nil, fmt.Errorf("partition: entry %d of term %d is applied, but it was not appended", index, term)
	}

	e := p.tail[0]
	p.tail[0] = tailEntry{}
	p.tail = p.tail[1:]
	p.index = index

	switch e.header.Kind {
	case KindRecords:
		p.applyRecords(e)

		// An import can set a log start above the high watermark, at which trim caps it. The log
		// start then follows as the records are applied.
		p.trim(p.imports.LogStart)
	case KindImport:
		p.applyImport(e)
	case KindRemote:
		p.applyRemote(e)
	case KindTrim:
		p.trim(e.header.BaseOffset)
		if len(e.data) == releaseBytes {
			p.releaseEntries(min(binary.BigEndian.Uint64(Payload(e.data)), index))
		}
	case KindClock:
		p.applyClock(parseClock(e.data))
	case KindRetained, KindCompactionEnd:
		if err := p.applyCompactionEntry(e); err != nil {
			return nil, err
		}
	}

	return Applied{Next: p.next, Start: p.start}, nil
}

// applyRecords applies a KindRecords entry.
func (p *Partition) applyRecords(e tailEntry) {
	if n := len(p.epochs); n == 0 || p.epochs[n-1].Epoch < int32(e.term) {
		p.epochs = append(p.epochs, Epoch{Epoch: int32(e.term), Start: e.header.BaseOffset})
	}

	// Advance the high watermark before applying the batches. applyProducerBatch uses it to release staged
	// producer state, which would otherwise continue to override the applied state.
	p.next = e.next
	p.maxTime = e.maxTime

	largest := int64(-1)
	untimed := false
	e.header.forEachBatch(e.data, func(b batch.Batch) {
		largest = max(largest, b.MaxTimestamp())
		untimed = untimed || isUntimed(b)
		if id := b.ProducerID(); id >= 0 {
			p.applyProducerBatch(id, b)
		}
	})

	// One batch without a timestamp makes the age of the whole entry unknown. The timestamps of the
	// other batches could expire it early, so the next clock entry dates it instead.
	if untimed {
		largest = -1
		p.untimedEnd = e.next
	}

	times := segmentTimes{first: largest, largest: largest}
	p.segments.addEntry(e.index, e.header.BaseOffset, e.next, len(e.data)-HeaderBytes, times)
	p.segments.limitDirtySegments(p.compaction.Upto)
}

// applyProducerBatch updates producer and transaction state for an applied batch.
func (p *Partition) applyProducerBatch(id int64, b batch.Batch) {
	p.staged.releaseApplied(id, p.next)

	before := p.producers[id]
	after := p.imports.producerAfter(before, b)
	if after == nil {
		delete(p.producers, id)
	} else {
		p.producers[id] = after
		delete(p.expired, id)
		p.rejected.remove(id)
	}

	if b.Transactional() {
		p.transactions.applyBatch(before, after, b)
		p.transactions.limitAborted(p.limits.Aborted)
	}
}

// trim advances the log start offset, capped at the high watermark.
func (p *Partition) trim(to int64) {
	to = min(to, p.next)
	if to <= p.start {
		return
	}

	p.start = to
	p.remote.Manifest = p.remote.Manifest.From(to)
	p.releaseRecords(to)
	p.trimEpochs()
}

// releaseRecords makes the entries below an offset reclaimable and discards their indexes.
func (p *Partition) releaseRecords(to int64) {
	p.segments.trim(to, p.index, to == p.next, p.compaction.originalBytes)
	p.compaction.trim(to)
	p.compaction.runs.dropReclaimed(p.segments.reclaimable)
	p.transactions.dropAbortedBefore(to)
}

// trimEpochs discards epochs with no remaining records. It copies the slice, so earlier results of
// Epochs remain valid.
func (p *Partition) trimEpochs() {
	if len(p.epochs) == 0 {
		return
	}

	first := 0
	for first+1 < len(p.epochs) && p.epochs[first+1].Start <= p.start {
		first++
	}

	retained := append([]Epoch(nil), p.epochs[first:]...)
	retained[0].Start = max(retained[0].Start, p.start)
	p.epochs = retained
}
