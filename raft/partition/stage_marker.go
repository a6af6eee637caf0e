package partition

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// txnVersion2 is the first transaction version in which a marker bumps the producer epoch
// (KIP-890).
const txnVersion2 = 2

// StageMarker stages a transaction marker with the timestamp now (Unix ms). version is the
// producer's transaction version (KIP-1228). It returns the high watermark at which the marker is
// committed.
//
// A duplicate marker stages nothing and may already be committed, which only a confirmed leader can
// rely on. Other markers are staged even without an open transaction, so that an older marker
// cannot end the next transaction. For an unknown producer, this is needed only in version 1 and
// only done below limit producers (0 is unlimited).
//
// INVALID_PRODUCER_EPOCH and TRANSACTION_COORDINATOR_FENCED mean that the marker is stale and its
// transaction has already ended.
func (p *Partition) StageMarker(m batch.Marker, version int8, limit int, now int64) (int64, *protocol.Error) {
	if p.staged == nil {
		return 0, errNotLeader
	}
	if p.staged.imports.ReadOnly() {
		return 0, ErrReadOnlyMarker
	}

	known := p.producer(m.ProducerID)
	m = m.ResolveCoordinatorEpoch(known.lastCoordinatorEpoch())
	if err := known.validateMarker(m, version); err != nil {
		return 0, err
	}

	atLimit := limit > 0 && len(p.producers)+len(p.staged.producers) >= limit
	isUnnecessary := known == nil && (version >= txnVersion2 || atLimit)
	isDuplicate := known != nil && known.isDuplicateMarker(m)
	if isUnnecessary || isDuplicate {
		// The original marker may not be committed yet, so the caller must wait for the producer's
		// staged batches. Without any, the result is 0.
		return p.staged.producers[m.ProducerID].next, nil
	}

	staged := p.staged.appendBatches(m.Batch(now), 1, StageOptions{AppendTime: -1}, p)
	return staged.EndOffset, nil
}

// lastCoordinatorEpoch returns the coordinator epoch of the last marker, or -1. p may be nil.
func (p *producer) lastCoordinatorEpoch() int32 {
	if p == nil {
		return -1
	}
	return p.coordinatorEpoch
}

// validateMarker checks a marker's coordinator and producer epochs like Kafka's ProducerAppendInfo.
func (p *producer) validateMarker(m batch.Marker, version int8) *protocol.Error {
	switch {
	case p == nil:
		return nil
	case m.CoordinatorEpoch < p.coordinatorEpoch:
		return protocol.Errorf(kerr.TransactionCoordinatorFenced,
			"marker has coordinator epoch %d, older than the current epoch %d", m.CoordinatorEpoch, p.coordinatorEpoch)
	case m.ProducerEpoch < p.epoch:
		return protocol.Errorf(kerr.InvalidProducerEpoch,
			"marker has epoch %d for producer %d, whose current epoch is %d", m.ProducerEpoch, m.ProducerID, p.epoch)
	case version >= txnVersion2 && m.ProducerEpoch == p.epoch && p.txnStart != noTransaction:
		return protocol.Errorf(kerr.InvalidProducerEpoch,
			"stale marker: producer %d has already started its next transaction with epoch %d", m.ProducerID, p.epoch)
	}
	return nil
}

// isDuplicateMarker reports whether a marker with m's epochs already ended the producer's latest
// transaction.
func (p *producer) isDuplicateMarker(m batch.Marker) bool {
	return p.txnStart == noTransaction && p.epoch == m.ProducerEpoch && p.coordinatorEpoch == m.CoordinatorEpoch
}

// BeginsTransaction reports whether the transactional batch b would open a transaction on this
// partition, which the coordinator must verify first. It returns false for invalid and duplicate
// batches.
//
// A batch with a higher epoch than the open transaction begins the next transaction. The
// coordinator verifies it after the in-flight marker is committed.
func (p *Partition) BeginsTransaction(b batch.Batch) bool {
	if p.staged == nil {
		return false
	}

	known := p.producer(b.ProducerID())
	if _, duplicate := known.findDuplicate(b); duplicate {
		return false
	}
	if known.openTxnStart() != noTransaction {
		return b.ProducerEpoch() > known.epoch && b.BaseSequence() == 0
	}
	return known.validateBatch(b) == nil
}

// ContinuesTransaction reports whether b is a valid new batch of its producer's open transaction.
func (p *Partition) ContinuesTransaction(b batch.Batch) bool {
	if p.staged == nil {
		return false
	}

	known := p.producer(b.ProducerID())
	_, duplicate := known.findDuplicate(b)
	return !duplicate && known.openTxnStart() != noTransaction && known.validateBatch(b) == nil
}
