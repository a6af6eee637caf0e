package partition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// An unknown producer may start at any sequence. If its first batch fails with a retriable error,
// its next pipelined batch could therefore be accepted before the retry. librdkafka takes that
// success as proof that the first batch is stored too, and never sends it again.
//
// A replica prevents this by tracking each such producer's lowest rejected sequence, and rejecting
// the higher ones. If a rejection may be missing from that table, the producer must confirm where
// its sequence starts instead: the batch fails once, and is accepted when it is sent again. Clients
// retry their oldest batch first, so an older batch would have arrived in between.

// RejectedBatch identifies an unknown producer's first batch that failed with a retriable error.
type RejectedBatch struct {
	id    int64
	epoch int16
	first int32 // sequence number
}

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
	if p.producer(t.id).hasSequences() {
		return // normal sequence validation applies
	}
	if expired, ok := p.expired[t.id]; ok && expired.epoch == t.epoch && expired.containsSequence(t.first) {
		return // a duplicate is never staged, so the record would not be cleared
	}

	p.rejected.add(t)
}

// ExpireRejectedBatches discards the rejections whose retry is overdue. The leader calls it before
// it stages requests, which include its periodic maintenance. now returns Unix ms, and may be local
// time, because this state is not replicated.
func (p *Partition) ExpireRejectedBatches(now func() int64) {
	if len(p.rejected.entries) > 0 || p.rejected.incomplete {
		p.rejected.expire(now())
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

// CheckRetryOrder returns an error if b skips a rejected batch that awaits retry. Stage includes
// this check.
func (p *Partition) CheckRetryOrder(b batch.Batch) *protocol.Error {
	first, ok := p.rejected.lowestSequence(b.ProducerID(), b.ProducerEpoch())
	if !ok || b.BaseSequence() <= first || p.producer(b.ProducerID()).hasSequences() {
		return nil
	}
	return protocol.Errorf(kerr.OutOfOrderSequenceNumber,
		"producer %d sent sequence %d before retrying rejected sequence %d", b.ProducerID(), b.BaseSequence(), first)
}

// checkFirstBatch returns an error if b, the first batch of a producer without sequences, may have
// overtaken an earlier batch.
func (p *Partition) checkFirstBatch(b batch.Batch, o StageOptions) *protocol.Error {
	if err := p.CheckRetryOrder(b); err != nil {
		return err
	}
	if p.rejected.incomplete || o.MayFollowRejection {
		return p.confirmFirstSequence(b)
	}
	return nil
}

// confirmFirstSequence rejects b unless it has sequence 0 or repeats its producer's lowest rejected
// sequence.
func (p *Partition) confirmFirstSequence(b batch.Batch) *protocol.Error {
	first, ok := p.rejected.lowestSequence(b.ProducerID(), b.ProducerEpoch())
	isRetry := ok && first == b.BaseSequence()
	if b.BaseSequence() <= 0 || isRetry {
		return nil
	}

	p.RecordRejection(b)
	return errUnconfirmedSequence
}

// errUnconfirmedSequence makes a producer resend its unacknowledged batches with the same
// sequences.
//
// OUT_OF_ORDER_SEQUENCE_NUMBER is fatal to librdkafka, as is UNKNOWN_PRODUCER_ID for a batch that
// it has already retried. Sarama and KafkaJS fail the batch after either. Other retriable errors
// make franz-go wait for its next metadata refresh.
var errUnconfirmedSequence = protocol.Errorf(kerr.RequestTimedOut,
	"the partition does not know the producer, which did not start at sequence 0: "+
		"retry, starting with the oldest unacknowledged batch")
