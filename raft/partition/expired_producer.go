package partition

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// expiredProducer retains enough state to detect duplicates from an expired producer, because some
// clients retry indefinitely. It is best effort: snapshots omit it, and replicated state never
// depends on it.
type expiredProducer struct {
	epoch     int16
	oldest    int32 // first sequence of the range known to be in the log
	newest    batchMetadata
	idleSince int64 // Unix ms
}

// toExpired returns the state to retain after expiration, or false if the producer has no sequence
// numbers.
func (p *producer) toExpired() (expiredProducer, bool) {
	since, _ := p.idleSince()
	expired := expiredProducer{epoch: p.epoch, oldest: p.recent[0].first, newest: p.lastBatch(), idleSince: since}
	return expired, p.hasSequences()
}

// containsBatch reports whether all records of b are known to be in the log.
func (p expiredProducer) containsBatch(b batch.Batch) bool {
	if b.ProducerEpoch() != p.epoch || b.BaseSequence() < 0 {
		return false
	}
	return p.containsSequence(b.BaseSequence()) &&
		p.distanceFromLast(b.BaseSequence()) >= p.distanceFromLast(b.LastSequence())
}

// containsSequence reports whether the sequence number is known to be in the log.
func (p expiredProducer) containsSequence(sequence int32) bool {
	return p.distanceFromLast(p.oldest) >= p.distanceFromLast(sequence)
}

// distanceFromLast returns the last sequence number minus sequence, allowing for wraparound.
func (p expiredProducer) distanceFromLast(sequence int32) int32 {
	return (p.newest.last - sequence) & 0x7fffffff
}

// duplicateResult returns the original offsets for a retry of the latest batch. The offsets of
// earlier batches are unknown, so they yield DUPLICATE_SEQUENCE_NUMBER, which clients treat as
// success.
func (p expiredProducer) duplicateResult(b batch.Batch, o StageOptions) (Staged, *protocol.Error) {
	if b.BaseSequence() == p.newest.first && b.LastSequence() == p.newest.last {
		return p.newest.duplicateResult(o), nil
	}
	return Staged{}, protocol.Errorf(kerr.DuplicateSequenceNumber,
		"producer %d sent duplicate sequence %d, which is already in the log", b.ProducerID(), b.BaseSequence())
}

// expireProducer moves an idle producer to the expired set.
func (p *Partition) expireProducer(id int64) {
	if expired, hasSequences := p.producers[id].toExpired(); hasSequences {
		p.expired[id] = expired
	}
	delete(p.producers, id)
}

// limitExpiredProducers evicts the longest-idle expired producers until they no longer outnumber
// the active producers.
func (p *Partition) limitExpiredProducers() {
	surplus := len(p.expired) - len(p.producers)
	if surplus <= 0 {
		return
	}

	type candidate struct{ since, id int64 }
	var all []candidate
	for id, expired := range p.expired {
		all = append(all, candidate{since: expired.idleSince, id: id})
	}
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.since, b.since), cmp.Compare(a.id, b.id))
	})

	for _, s := range all[:surplus] {
		delete(p.expired, s.id)
	}
}
