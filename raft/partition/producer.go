package partition

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// maxRecentBatches is the number of batches retained per producer for duplicate detection. It
// equals the in-flight limit of Kafka's idempotent producer.
const maxRecentBatches = 5

// producer is the immutable state of an idempotent producer.
//
// The staged state is derived from the applied state's values and can be discarded, so every update
// creates a copy.
type producer struct {
	epoch int16
	n     int8 // valid elements of recent; at least 1
	// coordinatorEpoch is the epoch in the last transaction marker, or -1.
	coordinatorEpoch int32
	idleSinceMS      int64 // see idleSince; notIdle after a write
	// txnStart is the first offset of the open transaction, which belongs to this epoch, or
	// noTransaction.
	txnStart int64
	recent   [maxRecentBatches]batchMetadata // latest batches of this epoch, oldest first
}

// batchMetadata contains a batch's sequence range and position. Both sequences are -1 for an
// unsequenced batch, which is retained only if the epoch has no sequenced batch.
type batchMetadata struct {
	first, last int32
	base        int64 // offset of its first record
	time        int64 // its largest timestamp, ms since the epoch
}

// nextOffset returns the offset after the batch. Sequences wrap to 0 after 2³¹-1.
func (m batchMetadata) nextOffset() int64 {
	lastOffsetDelta := (m.last - m.first) & 0x7fffffff
	return m.base + int64(lastOffsetDelta) + 1
}

// withBatch returns the state after b. p is nil for an unknown producer. It returns nil if b ends
// the transaction of a producer without sequences. Such producers only commit offsets, may be
// numerous, and are tracked by the group coordinator.
func (p *producer) withBatch(b batch.Batch) *producer {
	if b.Control() && !p.hasSequences() && p.openTxnStart() != noTransaction {
		return nil
	}

	next := &producer{
		epoch:            b.ProducerEpoch(),
		coordinatorEpoch: -1,
		idleSinceMS:      notIdle,
		txnStart:         noTransaction,
	}
	if p != nil {
		next.coordinatorEpoch = p.coordinatorEpoch
		next.txnStart = p.txnStart
		if p.epoch == next.epoch {
			next.n = p.n
			next.recent = p.recent
		}
	}

	next.addBatch(batchMetadata{
		first: b.BaseSequence(),
		last:  b.LastSequence(),
		base:  b.BaseOffset(),
		time:  b.MaxTimestamp(),
	})
	if b.Transactional() {
		next.updateTxnState(b)
	}
	return next
}

// hasSequences reports whether the current epoch has a sequenced batch. p may be nil.
func (p *producer) hasSequences() bool { return p != nil && p.n > 0 && p.recent[0].first >= 0 }

// hasOnlyMarkers reports whether epoch is the current epoch and has no batches other than markers.
func (p *producer) hasOnlyMarkers(epoch int16) bool {
	return p.epoch == epoch && !p.hasSequences() && p.txnStart == noTransaction
}

// addBatch appends s to the recent batches, evicting the oldest if necessary.
func (p *producer) addBatch(s batchMetadata) {
	hasSequences := p.hasSequences()
	switch {
	case s.first < 0 && hasSequences:
		// A marker must not displace the sequenced batches. The next batch of this epoch continues
		// their sequence, and their retries must still be detected.
		return
	case s.first < 0:
		s.last = -1
		p.n = 0
	case !hasSequences:
		p.n = 0
	case p.n == maxRecentBatches:
		copy(p.recent[:], p.recent[1:])
		p.n--
	}

	p.recent[p.n] = s
	p.n++
}

// updateTxnState opens a transaction on a data batch and closes it on a marker.
func (p *producer) updateTxnState(b batch.Batch) {
	switch m, marker := b.Marker(); {
	case marker:
		p.txnStart = noTransaction
		p.coordinatorEpoch = m.CoordinatorEpoch
	case !b.Control() && p.txnStart == noTransaction:
		p.txnStart = b.BaseOffset()
	}
}

// openTxnStart returns the first offset of the open transaction, or noTransaction. p may be nil.
func (p *producer) openTxnStart() int64 {
	if p == nil {
		return noTransaction
	}
	return p.txnStart
}

// notIdle marks a producer that has written since the last clock entry.
const notIdle = -1

// idleSince returns the time, in Unix milliseconds, of the first clock entry after the producer's
// last write. idle is false if no such entry exists.
func (p *producer) idleSince() (ms int64, idle bool) {
	return p.idleSinceMS, p.idleSinceMS != notIdle
}

// withIdleSince returns a copy of the producer marked as idle since at.
func (p *producer) withIdleSince(at int64) *producer {
	next := *p
	next.idleSinceMS = max(at, 0)
	return &next
}

// lastBatch returns the producer's most recent batch.
func (p *producer) lastBatch() batchMetadata { return p.recent[p.n-1] }

// findDuplicate returns the recent batch with the same epoch and sequence range as b.
func (p *producer) findDuplicate(b batch.Batch) (batchMetadata, bool) {
	if p == nil || p.epoch != b.ProducerEpoch() || b.BaseSequence() < 0 {
		return batchMetadata{}, false
	}

	for _, s := range p.recent[:p.n] {
		if s.first == b.BaseSequence() && s.last == b.LastSequence() {
			return s, true
		}
	}
	return batchMetadata{}, false
}

// validateBatch checks b's epoch, sequence and transaction state like Kafka's ProducerAppendInfo
// (KIP-98, KIP-360). An unknown producer may start at any sequence, a new epoch must start at 0,
// and sequences within an epoch must be contiguous.
func (p *producer) validateBatch(b batch.Batch) *protocol.Error {
	if p == nil {
		return nil
	}

	id := b.ProducerID()
	epoch := b.ProducerEpoch()
	first := b.BaseSequence()
	last := p.lastBatch().last

	switch {
	case epoch < p.epoch:
		return protocol.Errorf(kerr.InvalidProducerEpoch, "producer %d sent epoch %d after epoch %d",
			id, epoch, p.epoch)
	case p.txnStart != noTransaction && !b.Transactional():
		return protocol.Errorf(kerr.InvalidTxnState,
			"producer %d has an open transaction, and this batch is not part of it", id)
	case p.txnStart != noTransaction && epoch > p.epoch:
		return protocol.Errorf(kerr.ConcurrentTransactions,
			"producer %d still has an open transaction of epoch %d on this partition", id, p.epoch)
	case first < 0: // Coordinator batches have no sequence numbers.
		return nil
	case epoch > p.epoch && first != 0:
		return protocol.Errorf(kerr.OutOfOrderSequenceNumber, "producer %d began epoch %d with sequence %d",
			id, epoch, first)
	case epoch == p.epoch && first != nextSequence(last):
		return protocol.Errorf(kerr.OutOfOrderSequenceNumber, "producer %d sent sequence %d after %d", id, first, last)
	}
	return nil
}

// nextSequence returns s+1, wrapping to 0 after 2³¹-1.
func nextSequence(s int32) int32 { return int32((int64(s) + 1) & 0x7fffffff) }
