package partition

import (
	"encoding/binary"
	"errors"
	"maps"
	"slices"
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

	r := &varintReader{b: b[1:]}
	p.index = uint64(r.next())
	p.next = r.next()
	p.start = r.next()
	p.maxTime = r.next()
	p.clockTime = r.next()

	for n := r.readCount(); n > 0; n-- {
		p.epochs = append(p.epochs, Epoch{Epoch: int32(r.next()), Start: r.next()})
	}
	for n := r.readCount(); n > 0; n-- {
		id := r.next()
		p.producers[id] = readProducer(r)
	}

	p.segments = readSegmentIndex(r)
	p.compaction = readCompactionState(r)
	p.readTransactions(r)
	p.transactions.abortedFrom = r.next()
	if err := p.readSections(r); err != nil {
		return err
	}
	p.transactions.limitAborted(p.limits.Aborted)

	if r.bad || len(r.b) > 0 {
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

func readProducer(r *varintReader) *producer {
	p := &producer{epoch: int16(r.next()), coordinatorEpoch: -1, idleSinceMS: r.next(), txnStart: noTransaction}

	n := r.readCount()
	if n < 1 || n > maxRecentBatches {
		r.bad = true
		n = 1
	}

	p.n = int8(n)
	for i := range p.n {
		p.recent[i] = batchMetadata{first: int32(r.next()), last: int32(r.next()), base: r.next(), time: r.next()}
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

func readSegmentIndex(r *varintReader) (m segmentIndex) {
	for n := r.readCount(); n > 0; n-- {
		m.closed = append(m.closed, segment{
			index:        uint64(r.next()),
			next:         r.next(),
			bytes:        r.next(),
			segmentTimes: segmentTimes{first: r.next(), largest: r.next()},
		})
	}

	m.targetBytes = r.next()
	m.bytes = r.next()
	m.activeBytes = r.next()
	m.activeTimes = segmentTimes{first: r.next(), largest: r.next()}
	m.lastRecordsIndex = uint64(r.next())
	m.reclaimable = uint64(r.next())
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

func readCompactionState(r *varintReader) (c compactionState) {
	c.Upto = r.next()
	c.Index = uint64(r.next())
	c.originalBytes = r.next()
	c.tombstones = r.next()
	c.tombstonesPurgedTo = r.next()
	c.Retained = readRetained(r)

	for n := r.readCount(); n > 0; n-- {
		c.passes = append(c.passes, compactionPass{upto: r.next(), time: r.next()})
	}

	c.pending.term = uint64(r.next())
	c.pending.retained = readRetained(r)

	for n := r.readCount(); n > 0; n-- {
		c.runs.closed = append(c.runs.closed, RetainedRun{From: uint64(r.next()), To: uint64(r.next())})
	}
	c.runs.open = RetainedRun{From: uint64(r.next()), To: uint64(r.next())}
	return c
}

func writeRetained(w *varintWriter, retained []RetainedEntry) {
	w.put(int64(len(retained)))
	for _, k := range retained {
		w.put(k.Base, int64(k.Index), k.Bytes)
	}
}

func readRetained(r *varintReader) (retained []RetainedEntry) {
	for n := r.readCount(); n > 0; n-- {
		retained = append(retained, RetainedEntry{Base: r.next(), Index: uint64(r.next()), Bytes: r.next()})
	}
	return retained
}

type varintWriter struct{ b []byte }

func (w *varintWriter) put(values ...int64) {
	for _, v := range values {
		w.b = binary.AppendVarint(w.b, v)
	}
}

// varintReader decodes varints and sets bad on truncated or invalid input.
type varintReader struct {
	b   []byte
	bad bool
}

func (r *varintReader) next() int64 {
	v, n := binary.Varint(r.b)
	if n <= 0 {
		r.bad = true
		return 0
	}
	r.b = r.b[n:]
	return v
}

// readCount reads a list length and checks it against the remaining input, at one byte per element.
func (r *varintReader) readCount() int64 {
	n := r.next()
	if n < 0 || n > int64(len(r.b)) {
		r.bad = true
		return 0
	}
	return n
}
