package partition

import (
	"errors"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/varint"
)

// snapshotVersion is the first byte of a snapshot.
const snapshotVersion = 1

var errInvalidSnapshot = errors.New("partition: malformed snapshot")

// Snapshot implements raft.Machine. The encoding is a version byte followed by varints, where [...]
// is a count-prefixed list:
//
//	header      index, next, start, maxTime, clockTime
//	epochs      [epoch, start]
//	producers   [id, epoch, idle since, [first and last sequence, base offset, max timestamp]]
//	segments    [index, next, bytes, first and largest timestamp], targetBytes, bytes,
//	            activeBytes, activeTimes (two values), lastRecordsIndex, reclaimable
//	compaction  upto, index, originalBytes, tombstones, tombstonesPurgedTo,
//	            retained [base, index, bytes], passes [upto, time],
//	            pending term, pending retained [base, index, bytes],
//	            runs [from, to], open run (from, to)
//	txn state   [producer, coordinator epoch, first offset of the open transaction]
//	aborted     [producer, first offset, last offset, last stable offset],
//	            offset from which this list is complete
//	sections    optional and tagged; see writeSections
//
// Producers are sorted by ID, so replicas at the same index produce identical snapshots. The
// producer limit in StageOptions bounds the size.
func (p *Partition) Snapshot() []byte {
	w := &varintWriter{b: []byte{snapshotVersion}}
	w.put(int64(p.index), p.next, p.start, p.maxTime, p.clockTime)

	w.put(int64(len(p.epochs)))
	for _, e := range p.epochs {
		w.put(int64(e.Epoch), e.Start)
	}

	w.put(int64(len(p.producers)))
	for _, id := range slices.Sorted(maps.Keys(p.producers)) {
		w.put(id)
		p.producers[id].write(w)
	}

	p.segments.write(w)
	p.compaction.write(w)
	p.writeTransactions(w, p.transactionalProducerIDs())
	w.put(p.transactions.abortedFrom)
	p.writeSections(w)
	return w.b
}

// Restore implements raft.Machine. The error for a newer version or section matches
// storage.ErrUpgradeRequired.
func (p *Partition) Restore(b []byte) error {
	p.appliedState = emptyState()
	p.tail = nil
	p.staged = nil
	clear(p.expired)
	p.rejected.dropAll() // the snapshot may contain their retries

	if len(b) == 0 {
		return nil
	}
	if b[0] > snapshotVersion {
		return errNewerFormat("snapshot version", int64(b[0]))
	}
	if b[0] != snapshotVersion {
		return errInvalidSnapshot
	}

	r := &varint.Reader{Rest: b[1:]}
	p.index = uint64(r.Int())
	p.next = r.Int()
	p.start = r.Int()
	p.maxTime = r.Int()
	p.clockTime = r.Int()

	for n := r.Count(1); n > 0; n-- {
		p.epochs = append(p.epochs, Epoch{Epoch: int32(r.Int()), Start: r.Int()})
	}
	for n := r.Count(1); n > 0; n-- {
		id := r.Int()
		p.producers[id] = readProducer(r)
	}

	p.segments = readSegmentIndex(r)
	p.compaction = readCompactionState(r)
	p.readTransactions(r)
	p.transactions.abortedFrom = r.Int()
	if err := p.readSections(r); err != nil {
		return err
	}
	p.transactions.limitAborted(p.limits.Aborted)

	if r.Failed || len(r.Rest) > 0 {
		return errInvalidSnapshot
	}
	return nil
}

func (p *producer) write(w *varintWriter) {
	w.put(int64(p.epoch), p.idleSinceMS, int64(p.n))
	for _, s := range p.recent[:p.n] {
		w.put(int64(s.first), int64(s.last), s.base, s.time)
	}
}

func readProducer(r *varint.Reader) *producer {
	p := &producer{epoch: int16(r.Int()), coordinatorEpoch: -1, idleSinceMS: r.Int(), txnStart: noTransaction}

	n := r.Count(1)
	if n < 1 || n > maxRecentBatches {
		r.Failed = true
		n = 1
	}

	p.n = int8(n)
	for i := range p.n {
		p.recent[i] = batchMetadata{first: int32(r.Int()), last: int32(r.Int()), base: r.Int(), time: r.Int()}
	}
	return p
}

func (s *segmentIndex) write(w *varintWriter) {
	w.put(int64(len(s.closed)))
	for _, at := range s.closed {
		w.put(int64(at.index), at.next, at.bytes, at.first, at.largest)
	}
	w.put(s.targetBytes, s.bytes, s.activeBytes, s.activeTimes.first, s.activeTimes.largest, int64(s.lastRecordsIndex),
		int64(s.reclaimable))
}

func readSegmentIndex(r *varint.Reader) (m segmentIndex) {
	for n := r.Count(1); n > 0; n-- {
		m.closed = append(m.closed, segment{
			index:        uint64(r.Int()),
			next:         r.Int(),
			bytes:        r.Int(),
			segmentTimes: segmentTimes{first: r.Int(), largest: r.Int()},
		})
	}

	m.targetBytes = r.Int()
	m.bytes = r.Int()
	m.activeBytes = r.Int()
	m.activeTimes = segmentTimes{first: r.Int(), largest: r.Int()}
	m.lastRecordsIndex = uint64(r.Int())
	m.reclaimable = uint64(r.Int())
	return m
}

func (c *compactionState) write(w *varintWriter) {
	w.put(c.Upto, int64(c.Index), c.originalBytes, c.tombstones, c.tombstonesPurgedTo)
	writeRetained(w, c.Retained)

	w.put(int64(len(c.passes)))
	for _, p := range c.passes {
		w.put(p.upto, p.time)
	}

	w.put(int64(c.pending.term))
	writeRetained(w, c.pending.retained)

	w.put(int64(len(c.runs.closed)))
	for _, run := range append(slices.Clip(c.runs.closed), c.runs.open) {
		w.put(int64(run.From), int64(run.To))
	}
}

func readCompactionState(r *varint.Reader) (c compactionState) {
	c.Upto = r.Int()
	c.Index = uint64(r.Int())
	c.originalBytes = r.Int()
	c.tombstones = r.Int()
	c.tombstonesPurgedTo = r.Int()
	c.Retained = readRetained(r)

	for n := r.Count(1); n > 0; n-- {
		c.passes = append(c.passes, compactionPass{upto: r.Int(), time: r.Int()})
	}

	c.pending.term = uint64(r.Int())
	c.pending.retained = readRetained(r)

	for n := r.Count(1); n > 0; n-- {
		c.runs.closed = append(c.runs.closed, RetainedRun{From: uint64(r.Int()), To: uint64(r.Int())})
	}
	c.runs.open = RetainedRun{From: uint64(r.Int()), To: uint64(r.Int())}
	return c
}

func writeRetained(w *varintWriter, retained []RetainedEntry) {
	w.put(int64(len(retained)))
	for _, k := range retained {
		w.put(k.Base, int64(k.Index), k.Bytes)
	}
}

func readRetained(r *varint.Reader) (retained []RetainedEntry) {
	for n := r.Count(1); n > 0; n-- {
		retained = append(retained, RetainedEntry{Base: r.Int(), Index: uint64(r.Int()), Bytes: r.Int()})
	}
	return retained
}

type varintWriter struct{ b []byte }

func (w *varintWriter) put(values ...int64) { w.b = varint.Append(w.b, values...) }
