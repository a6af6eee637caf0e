package txn

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// AddPartitionsRequest lists partitions to add to a producer's transaction.
type AddPartitionsRequest struct {
	TransactionalID string
	ProducerID      int64
	ProducerEpoch   int16
	// Version is the transaction protocol version: 2 for requests from a partition leader, 0 for
	// requests from the producer.
	Version int16
	Topics  []Topic
	// RaftGroup is the highest Raft group ID among the topics' first partitions, or 0 if unknown.
	// IDs increase monotonically, so a node whose metadata has reached this ID cannot resolve a
	// name to an older, deleted topic.
	RaftGroup uint64
}

// AddPartitions adds partitions to a transaction, starting the transaction if necessary. It calls
// done with nil after the change commits, or with an error.
func (c *Coordinator) AddPartitions(now int64, req AddPartitionsRequest, done func(*kerr.Error)) {
	switch {
	case req.TransactionalID == "":
		done(kerr.InvalidRequest)
		return
	case countPartitions(req.Topics) > MaxPartitions:
		done(tooManyPartitionsError(req.Version))
		return
	}

	t := c.transactions[req.TransactionalID]
	if t != nil && t.isPrepared() {
		c.waiters.enqueue(now, t.id, func(now int64) { c.AddPartitions(now, req, done) }, done)
		return
	}

	err := t.validateProducer(req.ProducerID, req.ProducerEpoch)
	if err == nil && countPartitions(req.Topics) > 0 {
		// Every record repeats the entire partition list, so avoid a write that changes nothing.
		alreadyAdded := t.state == ongoing && t.hasAllPartitions(req.Topics) && req.RaftGroup <= t.raftGroup
		if !alreadyAdded {
			err = c.addPartitions(now, t, req)
		}
	}
	c.respondAfterCommit(req.TransactionalID, err, done)
}

func (c *Coordinator) addPartitions(now int64, t *transaction, req AddPartitionsRequest) *kerr.Error {
	updated := t.prepareAddPartitions(now, req.Version, req.Topics).withMinRaftGroup(req.RaftGroup)
	if countPartitions(updated.topics) > MaxPartitions {
		return tooManyPartitionsError(req.Version)
	}

	grown := transaction{id: t.id, txnMetadata: updated}
	if !c.ensureMemoryForPartitions(now, t, grown.memoryBytes()-t.memoryBytes()) {
		return kerr.CoordinatorNotAvailable
	}
	return c.writeMetadata(t.id, updated)
}

// tooManyPartitionsError returns the error for exceeding MaxPartitions. V1 producers do not support
// TRANSACTION_ABORTABLE.
func tooManyPartitionsError(version int16) *kerr.Error {
	if version < 2 {
		return kerr.InvalidTxnState
	}
	return kerr.TransactionAbortable
}

// validateProducer returns an error unless producer and epoch currently own the transactional ID. t
// may be nil.
func (t *transaction) validateProducer(producer int64, epoch int16) *kerr.Error {
	switch {
	case t == nil || t.producerID != producer:
		return kerr.InvalidProducerIDMapping
	case t.epoch != epoch:
		return kerr.ProducerFenced
	}
	return nil
}

// respondAfterCommit calls done with err after the pending writes for id commit. A commit failure
// overrides err.
func (c *Coordinator) respondAfterCommit(id string, err *kerr.Error, done func(*kerr.Error)) {
	c.AfterCommit(id, func(commitErr *kerr.Error) {
		if commitErr != nil {
			err = commitErr
		}
		done(err)
	})
}

// VerifyPartitions calls done with an error or a predicate that reports whether a partition belongs
// to the producer's ongoing transaction. The predicate is valid until done returns.
func (c *Coordinator) VerifyPartitions(
	now int64, req AddPartitionsRequest, done func(has func(topic string, partition int32) bool, err *kerr.Error),
) {
	t := c.transactions[req.TransactionalID]
	if t != nil && t.isPrepared() {
		c.waiters.enqueue(now, t.id, func(now int64) { c.VerifyPartitions(now, req, done) },
			func(err *kerr.Error) { done(nil, err) })
		return
	}

	err := t.validateProducer(req.ProducerID, req.ProducerEpoch)
	if err == nil && t.state == ongoing && req.RaftGroup > t.raftGroup && t.hasAllPartitions(req.Topics) {
		err = c.writeMetadata(t.id, t.withMinRaftGroup(req.RaftGroup)) // the topic was recreated after it was added
	}

	// Capture the metadata now. When the callback runs, t may hold later, uncommitted metadata.
	var metadata *txnMetadata
	if err == nil {
		metadata = t.txnMetadata
	}
	c.respondAfterCommit(req.TransactionalID, err, func(err *kerr.Error) {
		done(func(topic string, partition int32) bool {
			return metadata.state == ongoing && metadata.hasPartition(topic, partition)
		}, err)
	})
}

// JoinPartition adds a partition to a transaction, or verifies its membership, on behalf of the
// partition leader.
func (c *Coordinator) JoinPartition(now int64, j JoinRequest, done func(*kerr.Error)) {
	req := AddPartitionsRequest{
		TransactionalID: j.TransactionalID,
		ProducerID:      j.ProducerID,
		ProducerEpoch:   j.ProducerEpoch,
		Version:         2,
		Topics:          []Topic{{Name: j.Topic, Partitions: []int32{j.Partition}}},
		RaftGroup:       j.RaftGroup,
	}
	if !j.VerifyOnly {
		c.AddPartitions(now, req, done)
		return
	}

	c.VerifyPartitions(now, req, func(has func(string, int32) bool, err *kerr.Error) {
		if err == nil && !has(j.Topic, j.Partition) {
			err = kerr.TransactionAbortable
		}
		done(err)
	})
}

// JoinPartitions atomically adds several partitions to a transaction on behalf of their leaders.
func (c *Coordinator) JoinPartitions(now int64, j JoinBatchRequest, done func(*kerr.Error)) {
	req := AddPartitionsRequest{
		TransactionalID: j.TransactionalID,
		ProducerID:      j.ProducerID,
		ProducerEpoch:   j.ProducerEpoch,
		Version:         2,
		RaftGroup:       j.RaftGroup,
	}
	for _, name := range slices.Sorted(maps.Keys(j.Topics)) {
		req.Topics = append(req.Topics, Topic{Name: name, Partitions: j.Topics[name]})
	}

	c.AddPartitions(now, req, done)
}
