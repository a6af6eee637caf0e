package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The first Produce versions in which the producer understands TRANSACTION_ABORTABLE, and in which
// the broker adds partitions to the transaction (KIP-890).
const (
	minAbortableVersion   = 11
	minImplicitAddVersion = 12
)

// checkTransaction authorizes the transactional ID of a request that contains transactional
// batches. Other requests may carry a transactional ID, which is ignored.
func (c *Call) checkTransaction(r *kmsg.ProduceRequest) *protocol.Error {
	switch {
	case !hasTransactionalBatch(r):
		return nil
	case r.TransactionID == nil:
		return protocol.Errorf(kerr.TransactionalIDAuthorizationFailed,
			"a request with a transactional batch must include a transactional id")
	}
	return c.Transaction(*r.TransactionID, authz.Write).err
}

// hasTransactionalBatch reports whether any batch in r has the transactional flag.
func hasTransactionalBatch(r *kmsg.ProduceRequest) bool {
	for i := range r.Topics {
		for k := range r.Topics[i].Partitions {
			b, _, ok := batch.Next(r.Topics[i].Partitions[k].Records)
			if ok && b.Transactional() {
				return true
			}
		}
	}
	return false
}

// countFirstTxnBatches counts the batches that are their transaction's first write to a partition.
// With transaction version 2 they have sequence 0, because each transaction has a new epoch. The
// count includes invalid and duplicate batches, which only adds a few milliseconds of waiting.
func countFirstTxnBatches(r *kmsg.ProduceRequest) (n int) {
	if r.TransactionID == nil || r.Version < minImplicitAddVersion {
		return 0
	}

	for i := range r.Topics {
		for k := range r.Topics[i].Partitions {
			b, _, ok := batch.Next(r.Topics[i].Partitions[k].Records)
			if ok && b.Transactional() && b.BaseSequence() == 0 {
				n++
			}
		}
	}
	return n
}

// newTxnJoinRequest returns the coordinator request that adds or verifies the batch's partition, or
// nil if the batch is not transactional.
func (p *produceState) newTxnJoinRequest(b batch.Batch, topic *metadata.Topic, partition int32) *txn.JoinRequest {
	if !b.Transactional() {
		return nil
	}

	r := p.call.Body.(*kmsg.ProduceRequest)
	return &txn.JoinRequest{
		TransactionalID: *r.TransactionID,
		ProducerID:      b.ProducerID(),
		ProducerEpoch:   b.ProducerEpoch(),
		Topic:           topic.Name,
		Partition:       partition,
		VerifyOnly:      r.Version < minImplicitAddVersion,
		RaftGroup:       firstRaftGroup(topic),
		BatchSizeHint:   p.firstTxnBatches,
	}
}

// firstRaftGroup returns the Raft group ID of partition 0, or 0 if t is nil. It distinguishes t
// from deleted topics of the same name, which have lower IDs.
func firstRaftGroup(t *metadata.Topic) uint64 {
	if t == nil || len(t.Partitions) == 0 {
		return 0
	}
	return uint64(t.Partitions[0].RaftGroup)
}

// producerError converts TRANSACTION_ABORTABLE to INVALID_TXN_STATE for request versions that
// predate it.
func producerError(err *protocol.Error, version int16) *protocol.Error {
	if err.Kafka == kerr.TransactionAbortable && version < minAbortableVersion {
		return protocol.Errorf(kerr.InvalidTxnState, "%v", err)
	}
	return err
}
