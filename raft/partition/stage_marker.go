package partition

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// bumped is the version of transactions from which on a marker has the epoch after that of the
// transaction's batches (KIP-890).
const bumped = 2

// StageMarker stages the end of a transaction, written at a time in ms since the epoch. version is
// that of transactions by which its producer works (KIP-1228). It returns the high watermark at
// which the marker is committed.
//
// Where the newest transaction is over by this very marker nothing is to be written. That may be
// committed already, as far as a replica knows that leads for sure. Any other marker is taken
// without an open transaction, too, so that no older one ends the next. For a producer that is not
// known that is needed by version 1 only, and done while fewer than most are remembered (0: any).
//
// Refused with INVALID_PRODUCER_EPOCH or TRANSACTION_COORDINATOR_FENCED it is old: what it would
// end has ended.
func (p *Partition) StageMarker(m batch.Marker, version int8, most int, now int64) (until int64, _ *protocol.Error) {
	if p.staged == nil {
		return 0, errNotLeading
	}
	known := p.producer(m.ProducerID)
	m = m.After(known.lastCoordinator())
	if err := known.ends(m, version); err != nil {
		return 0, err
	}
	crowded := most > 0 && len(p.producers)+len(p.staged.producers) >= most
	if known == nil && (version >= bumped || crowded) || known != nil && known.ended(m) {
		return p.staged.producers[m.ProducerID].next, nil
	}
	return p.staged.add(m.Batch(now), 1, StageOptions{AppendTime: -1}, p).Until, nil
}

// lastCoordinator is the epoch of who ended the producer's last transaction. p may be nil.
func (p *producer) lastCoordinator() int32 {
	if p == nil {
		return -1
	}
	return p.coordinatorEpoch
}

// ends tells why a marker does not end the producer's transaction, by the rules of Kafka's
// ProducerAppendInfo.
func (p *producer) ends(m batch.Marker, version int8) *protocol.Error {
	switch {
	case p == nil:
		return nil
	case m.CoordinatorEpoch < p.coordinatorEpoch:
		return protocol.Errorf(kerr.TransactionCoordinatorFenced, "the marker is of coordinator epoch %d, and one of %d came before", m.CoordinatorEpoch, p.coordinatorEpoch)
	case m.ProducerEpoch < p.epoch:
		return protocol.Errorf(kerr.InvalidProducerEpoch, "the marker is of epoch %d of producer %d, which is at %d", m.ProducerEpoch, m.ProducerID, p.epoch)
	case version >= bumped && m.ProducerEpoch == p.epoch && p.txnStart != noTransaction:
		return protocol.Errorf(kerr.InvalidProducerEpoch, "producer %d began its next transaction with epoch %d: the marker ended the one before", m.ProducerID, p.epoch)
	}
	return nil
}

// ended reports whether the producer's newest transaction is over by this very marker.
func (p *producer) ended(m batch.Marker) bool {
	return p.txnStart == noTransaction && p.epoch == m.ProducerEpoch && p.coordinatorEpoch == m.CoordinatorEpoch
}

// Begins reports whether a producer's batch of a transaction would begin the transaction here: then
// the coordinator has to say first that the partition belongs to it. Not so a batch that is
// refused, or the repetition of one in the log.
//
// One of a later epoch than that of the transaction that is open begins the next. The coordinator
// says so once the marker is committed that is on its way.
func (p *Partition) Begins(b batch.Batch) bool {
	if p.staged == nil {
		return false
	}
	known := p.producer(b.ProducerID())
	if _, again := known.findDuplicate(b); again {
		return false
	}
	if known.openTxnStart() != noTransaction {
		return b.ProducerEpoch() > known.epoch && b.BaseSequence() == 0
	}
	return known.validateBatch(b) == nil
}

// Continues reports whether a producer's batch would be a part of the transaction that is open
// here.
func (p *Partition) Continues(b batch.Batch) bool {
	if p.staged == nil {
		return false
	}
	known := p.producer(b.ProducerID())
	_, again := known.findDuplicate(b)
	return !again && known.openTxnStart() != noTransaction && known.validateBatch(b) == nil
}
