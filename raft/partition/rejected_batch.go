package partition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// RejectedBatch identifies an unknown producer's first batch that failed with a retriable error. An
// unknown producer may normally start at any sequence, so a later pipelined batch could be accepted
// before the retry, which would then be rejected permanently. Tracking the rejection prevents this.
type RejectedBatch struct {
	id    int64
	epoch int16
	first int32 // sequence number
	since int64 // Unix ms; 0 until set by ExpireRejectedBatches
}

// maxRejectedBatches bounds the tracked rejections, because clients choose arbitrary producer IDs.
// See evictRejected.
const maxRejectedBatches = 128

// NewRejectedBatch describes the first batch of a request. ok is false if it has no producer ID or
// sequence.
func NewRejectedBatch(batches []byte) (t RejectedBatch, ok bool) {
	b, _, ok := batch.Next(batches)
	if !ok || b.ProducerID() < 0 || b.BaseSequence() < 0 {
		return t, false
	}
	return RejectedBatch{id: b.ProducerID(), epoch: b.ProducerEpoch(), first: b.BaseSequence()}, true
}

// RecordRejection records that a request failed with a retriable error. It accepts unvalidated
// input.
func (p *Partition) RecordRejection(batches []byte) {
	if t, ok := NewRejectedBatch(batches); ok {
		p.ExpectRetry(t)
	}
}

// ExpectRetry records a rejected batch so that later sequences cannot precede its retry.
func (p *Partition) ExpectRetry(t RejectedBatch) {
	if p.producer(t.id) != nil {
		return // normal sequence validation applies
	}
	if expired, ok := p.expired[t.id]; ok && expired.epoch == t.epoch && expired.containsSequence(t.first) {
		return // a duplicate is never staged, so the record would not be cleared
	}

	if at := p.findRejected(t.id); at >= 0 {
		// Retain the lowest rejected sequence, because the producer's retries begin there.
		if before := p.rejected[at]; before.epoch == t.epoch && before.first < t.first {
			return
		}
		p.rejected = slices.Delete(p.rejected, at, at+1)
	}

	if len(p.rejected) >= maxRejectedBatches {
		p.evictRejected()
	}
	p.rejected = append(p.rejected, t)
}

// evictRejected removes one rejection, normally the oldest.
//
// An empty log accepts no continued sequence until some producer's retry finds its rejection. Among
// thousands of producers, the oldest would always be evicted before that. The newest is therefore
// evicted instead, with rare exceptions that flush out the producers that never retry.
func (p *Partition) evictRejected() {
	p.rejectedEvictions++

	at := 0
	leadsEmptyLog := p.staged != nil && p.staged.next == 0
	if leadsEmptyLog && p.rejectedEvictions%maxRejectedBatches != 0 {
		at = len(p.rejected) - 1
	}
	p.rejected = slices.Delete(p.rejected, at, at+1)
}

func (p *Partition) findRejected(id int64) int {
	return slices.IndexFunc(p.rejected, func(t RejectedBatch) bool { return t.id == id })
}

// isExpectedRetry reports whether b repeats the lowest rejected sequence of its producer.
func (p *Partition) isExpectedRetry(b batch.Batch) bool {
	at := p.findRejected(b.ProducerID())
	return at >= 0 && p.rejected[at].epoch == b.ProducerEpoch() && p.rejected[at].first == b.BaseSequence()
}

// clearRejected removes a producer's rejection after any leader accepts one of its batches.
func (p *Partition) clearRejected(id int64) {
	if at := p.findRejected(id); at >= 0 {
		p.rejected = slices.Delete(p.rejected, at, at+1)
	}
}

// ExpireRejectedBatches discards rejections older than the client retry period. The producer has
// abandoned the batch or another leader has acknowledged it, and its later batches would otherwise
// fail indefinitely. Call it periodically on the leader. now may be local time, because this state
// is not replicated.
func (p *Partition) ExpireRejectedBatches(now int64) {
	p.rejected = slices.DeleteFunc(p.rejected, func(t RejectedBatch) bool {
		return t.since > 0 && now-t.since > minProducerExpirationMS
	})

	for at := range p.rejected {
		if t := &p.rejected[at]; t.since == 0 {
			t.since = now
		}
	}
}

// rejectUnstaged records rejections, in staging order, for staged batches that did not reach the
// log.
func (p *Partition) rejectUnstaged(discarded map[int64]stagedProducer) {
	ids := slices.SortedFunc(maps.Keys(discarded), func(a, b int64) int {
		return cmp.Compare(discarded[a].next, discarded[b].next)
	})
	for _, id := range ids {
		if known := discarded[id].producer; known.hasSequences() {
			p.ExpectRetry(RejectedBatch{id: id, epoch: known.epoch, first: known.recent[0].first})
		}
	}
}

// checkRetryOrder returns an error if an unknown producer's batch skips a rejected batch that
// awaits retry.
func (p *Partition) checkRetryOrder(b batch.Batch) *protocol.Error {
	at := p.findRejected(b.ProducerID())
	if at < 0 {
		return nil
	}

	rejected := p.rejected[at]
	if rejected.epoch != b.ProducerEpoch() || b.BaseSequence() <= rejected.first {
		return nil
	}
	return protocol.Errorf(kerr.OutOfOrderSequenceNumber,
		"producer %d sent sequence %d before retrying rejected sequence %d",
		b.ProducerID(), b.BaseSequence(), rejected.first)
}
