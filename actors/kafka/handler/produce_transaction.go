package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Versions of Produce from which on a producer knows TRANSACTION_ABORTABLE, and leaves it to the
// broker to add partitions to its transaction (KIP-890).
const (
	abortableFrom = 11
	addsFrom      = 12
)

// checkTransaction tells why no part of a request can be carried out that brings batches of a
// transaction. One that brings none may name a transactional id all the same.
func (c *Call) checkTransaction(r *kmsg.ProduceRequest) *protocol.Error {
	switch {
	case !transactional(r):
		return nil
	case r.TransactionID == nil:
		return protocol.Errorf(kerr.TransactionalIDAuthorizationFailed, "a transactional batch needs the transactional id of its producer in the request")
	}
	return c.Transaction(*r.TransactionID, authz.Write).err
}

// transactional reports whether a batch of the request says that it is part of a transaction.
func transactional(r *kmsg.ProduceRequest) bool {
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

// firstBatches counts the batches of a request that are the first of their transaction in their
// partitions. By version 2 those have sequence number 0, as each transaction has its own epoch.
// Those count, too, that will be refused or were taken before: they cost a wait of some ms.
func firstBatches(r *kmsg.ProduceRequest) (n int) {
	if r.TransactionID == nil || r.Version < addsFrom {
		return 0
	}
	for i := range r.Topics {
		for k := range r.Topics[i].Partitions {
			if b, _, ok := batch.Next(r.Topics[i].Partitions[k].Records); ok && b.Transactional() && b.BaseSequence() == 0 {
				n++
			}
		}
	}
	return n
}

// transactionOf is what the coordinator of a batch's transaction is asked; nil for a batch that is
// part of none.
func (p *producing) transactionOf(b batch.Batch, topic *metadata.Topic, partition int32) *txn.JoinRequest {
	if !b.Transactional() {
		return nil
	}
	r := p.call.Body.(*kmsg.ProduceRequest)
	return &txn.JoinRequest{
		TransactionalID: *r.TransactionID, ProducerID: b.ProducerID(), ProducerEpoch: b.ProducerEpoch(),
		Topic: topic.Name, Partition: partition, VerifyOnly: r.Version < addsFrom, RaftGroup: firstRaftGroup(topic), BatchSizeHint: p.firsts,
	}
}

// firstShard tells a topic from those that had its name before: theirs is lower. t may be nil.
func firstRaftGroup(t *metadata.Topic) uint64 {
	if t == nil || len(t.Partitions) == 0 {
		return 0
	}
	return uint64(t.Partitions[0].RaftGroup)
}

// producerError is an error as the request's version knows it.
func producerError(err *protocol.Error, version int16) *protocol.Error {
	if err.Kafka == kerr.TransactionAbortable && version < abortableFrom {
		return protocol.Errorf(kerr.InvalidTxnState, "%v", err)
	}
	return err
}
