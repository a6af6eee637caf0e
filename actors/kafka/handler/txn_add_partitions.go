package handler

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	2  PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588)
//	4  inter-broker only; multiple transactions and verify-only mode (KIP-890)

// addPartitionsToTxn handles AddPartitionsToTxn, which producers using transaction version 1 send
// before their first write to a partition.
func addPartitionsToTxn(c *Call) {
	request := c.Body.(*kmsg.AddPartitionsToTxnRequest)
	r := request.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if request.Version >= 4 {
		c.addTxnPartitionsForBroker(request, r)
		return
	}

	topics := make([]txn.Topic, 0, len(request.Topics))
	for _, t := range request.Topics {
		topics = append(topics, txn.Topic{Name: t.Topic, Partitions: t.Partitions})
	}
	add := txn.AddPartitionsRequest{
		TransactionalID: request.TransactionalID,
		ProducerID:      request.ProducerID,
		ProducerEpoch:   request.ProducerEpoch,
		Topics:          topics,
	}

	c.addTxnPartitionsForClient(add, func(errorFor partitionErrorFunc) {
		for _, t := range topics {
			out := kmsg.NewAddPartitionsToTxnResponseTopic()
			out.Topic = t.Name
			for _, p := range t.Partitions {
				part := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
				part.Partition = p
				if err := errorFor(t.Name, p); err != nil {
					part.ErrorCode = txn.CompatibleErrorCode(err, request.Version >= 2)
				}
				out.Partitions = append(out.Partitions, part)
			}
			r.Topics = append(r.Topics, out)
		}
		c.Respond(r)
	})
}

// addTxnPartitionsForBroker handles the inter-broker versions (4 and later) for compatibility.
// Troupe nodes use an internal RPC instead.
func (c *Call) addTxnPartitionsForBroker(request *kmsg.AddPartitionsToTxnRequest, r *kmsg.AddPartitionsToTxnResponse) {
	if err := c.AuthorizeCluster(authz.ClusterAction); err != nil {
		r.ErrorCode = err.Kafka.Code
		c.Respond(r)
		return
	}

	findTopic := func(name string) (*metadata.Topic, *protocol.Error) { return topicByName(c.Cluster.Image(), name) }
	r.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(request.Transactions))
	all := &resultCollector{remaining: len(request.Transactions) + 1, done: func() { c.Respond(r) }}
	for i, t := range request.Transactions {
		out := &r.Transactions[i]
		*out = kmsg.NewAddPartitionsToTxnResponseTransaction()
		out.TransactionalID = t.TransactionalID

		add := txn.AddPartitionsRequest{
			TransactionalID: t.TransactionalID,
			ProducerID:      t.ProducerID,
			ProducerEpoch:   t.ProducerEpoch,
			Version:         2,
		}
		for _, topic := range t.Topics {
			add.Topics = append(add.Topics, txn.Topic{Name: topic.Topic, Partitions: topic.Partitions})
		}

		c.addExistingTxnPartitions(add, t.VerifyOnly, findTopic, func(errorFor partitionErrorFunc) {
			all.collect(func() {
				for _, t := range add.Topics {
					topic := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
					topic.Topic = t.Name
					for _, p := range t.Partitions {
						part := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
						part.Partition = p
						if err := errorFor(t.Name, p); err != nil {
							part.ErrorCode = err.Code
						}
						topic.Partitions = append(topic.Partitions, part)
					}
					out.Topics = append(out.Topics, topic)
				}
			})
		})
	}

	all.collect(func() {})
}

// partitionErrorFunc returns the result of adding one partition: nil if it is part of the
// transaction.
type partitionErrorFunc func(topic string, partition int32) *kerr.Error

func failAllPartitions(err *protocol.Error) partitionErrorFunc {
	return func(string, int32) *kerr.Error { return err.Kafka }
}

// addTxnPartitionsForClient authorizes a producer's request and adds its partitions atomically.
func (c *Call) addTxnPartitionsForClient(add txn.AddPartitionsRequest, done func(partitionErrorFunc)) {
	if err := c.AuthorizeTransactionalID(add.TransactionalID, authz.Write); err != nil {
		done(failAllPartitions(err))
		return
	}

	findTopic := func(name string) (*metadata.Topic, *protocol.Error) {
		topic, err := c.Topic(name, metadata.TopicID{}, false, authz.Write)
		if err != nil {
			return nil, err
		}
		return topic, c.Cluster.Image().CheckOperation(topic, metadata.OpAddToTransaction)
	}
	c.addExistingTxnPartitions(add, false, findTopic, done)
}

// addExistingTxnPartitions adds all partitions, or none if findTopic rejects a topic or a partition
// does not exist. A marker for a missing partition would block the transaction's completion.
func (c *Call) addExistingTxnPartitions(
	add txn.AddPartitionsRequest, verifyOnly bool, findTopic func(string) (*metadata.Topic, *protocol.Error),
	done func(partitionErrorFunc),
) {
	rejected := make(map[topicPartition]*kerr.Error)
	for _, t := range add.Topics {
		topic, err := findTopic(t.Name)
		for _, p := range t.Partitions {
			missing := err
			if missing == nil {
				_, missing = partitionOf(topic, p)
			}
			if missing != nil {
				rejected[topicPartition{topic: t.Name, partition: p}] = missing.Kafka
			}
		}
	}

	if len(rejected) == 0 {
		c.addOrVerifyTxnPartitions(add, verifyOnly, done)
		return
	}
	done(func(topic string, partition int32) *kerr.Error {
		return cmp.Or(rejected[topicPartition{topic: topic, partition: partition}], kerr.OperationNotAttempted)
	})
}

// addOrVerifyTxnPartitions adds partitions to a transaction or, with verifyOnly, checks that it
// contains them. The caller must have authorized the request.
func (c *Call) addOrVerifyTxnPartitions(add txn.AddPartitionsRequest, verifyOnly bool, done func(partitionErrorFunc)) {
	handle := TxnHandle{id: add.TransactionalID, coordinators: c.transactions, tenant: c.Tenant}
	image := c.Cluster.Image()
	for _, t := range add.Topics { // Recording the Raft group now saves a coordinator write on the first batch.
		topic, _ := topicByName(image, t.Name)
		add.RaftGroup = max(add.RaftGroup, firstRaftGroup(topic))
	}

	handle.Do(func(now int64, coord *txn.Coordinator) {
		if !verifyOnly {
			coord.AddPartitions(now, add, func(err *kerr.Error) {
				done(func(string, int32) *kerr.Error { return err })
			})
			return
		}

		coord.VerifyPartitions(now, add, func(has func(string, int32) bool, err *kerr.Error) {
			done(func(topic string, partition int32) *kerr.Error {
				if err == nil && !has(topic, partition) {
					return kerr.TransactionAbortable
				}
				return err
			})
		})
	}, func(err *protocol.Error) { done(failAllPartitions(err)) })
}
