package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	2  PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588)
//	4  for brokers only: several transactions, which may only be looked at (KIP-890)

// addPartitionsToTxn adds partitions to a transaction before a producer of version 1 writes to
// them.
func addPartitionsToTxn(c *Call) {
	request := c.Body.(*kmsg.AddPartitionsToTxnRequest)
	r := request.ResponseKind().(*kmsg.AddPartitionsToTxnResponse)
	if request.Version >= 4 {
		c.addForBrokers(request, r)
		return
	}
	topics := make([]txn.Topic, 0, len(request.Topics))
	for _, t := range request.Topics {
		topics = append(topics, txn.Topic{Name: t.Topic, Partitions: t.Partitions})
	}
	a := txn.AddPartitionsRequest{TransactionalID: request.TransactionalID, ProducerID: request.ProducerID, ProducerEpoch: request.ProducerEpoch, Topics: topics}
	c.add(a, false, func(outcome outcomes) {
		for _, t := range topics {
			out := kmsg.NewAddPartitionsToTxnResponseTopic()
			out.Topic = t.Name
			for _, p := range t.Partitions {
				part := kmsg.NewAddPartitionsToTxnResponseTopicPartition()
				part.Partition = p
				if err := outcome(t.Name, p); err != nil {
					part.ErrorCode = fencedBefore(err, request.Version, 2)
				}
				out.Partitions = append(out.Partitions, part)
			}
			r.Topics = append(r.Topics, out)
		}
		c.Respond(r)
	})
}

// addForBrokers is for brokers that are no nodes of this cluster's build: nodes ask each other.
func (c *Call) addForBrokers(request *kmsg.AddPartitionsToTxnRequest, r *kmsg.AddPartitionsToTxnResponse) {
	if err := c.AuthorizeCluster(authz.ClusterAction); err != nil {
		r.ErrorCode = err.Kafka.Code
		c.Respond(r)
		return
	}
	r.Transactions = make([]kmsg.AddPartitionsToTxnResponseTransaction, len(request.Transactions))
	all := &resultCollector{remaining: len(request.Transactions) + 1, done: func() { c.Respond(r) }}
	for i, t := range request.Transactions {
		out := &r.Transactions[i]
		*out = kmsg.NewAddPartitionsToTxnResponseTransaction()
		out.TransactionalID = t.TransactionalID
		a := txn.AddPartitionsRequest{TransactionalID: t.TransactionalID, ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, Version: 2}
		for _, topic := range t.Topics {
			a.Topics = append(a.Topics, txn.Topic{Name: topic.Topic, Partitions: topic.Partitions})
		}
		c.addKnown(a, t.VerifyOnly, func(outcome outcomes) {
			all.collect(func() {
				for _, t := range a.Topics {
					topic := kmsg.NewAddPartitionsToTxnResponseTransactionTopic()
					topic.Topic = t.Name
					for _, p := range t.Partitions {
						part := kmsg.NewAddPartitionsToTxnResponseTransactionTopicPartition()
						if part.Partition = p; outcome(t.Name, p) != nil {
							part.ErrorCode = outcome(t.Name, p).Code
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

// addKnown adds partitions for a broker, all or none. A marker for one that is not there would keep
// the transaction's end waiting.
func (c *Call) addKnown(a txn.AddPartitionsRequest, verify bool, done func(outcomes)) {
	image := c.Cluster.Image()
	for _, t := range a.Topics {
		for _, p := range t.Partitions {
			if _, err := partitionByName(image, t.Name, p); err != nil {
				done(allRefused(err))
				return
			}
		}
	}
	c.addAllowed(a, verify, done)
}

// outcomes are what became of partitions that were to be added, nil if they are in the transaction.
type outcomes func(topic string, partition int32) *kerr.Error

func allRefused(err *protocol.Error) outcomes {
	return func(string, int32) *kerr.Error { return err.Kafka }
}

// add adds partitions for a client, all or none.
func (c *Call) add(a txn.AddPartitionsRequest, verify bool, done func(outcomes)) {
	if err := c.AuthorizeTransactionalID(a.TransactionalID, authz.Write); err != nil {
		done(allRefused(err))
		return
	}
	rejected := make(map[string]map[int32]*kerr.Error)
	for _, t := range a.Topics {
		topic, err := c.Topic(t.Name, metadata.TopicID{}, false, authz.Write)
		if err == nil && topic.Internal {
			err = errTopicDenied // as Kafka: a marker there is no client's to have written
		}
		for _, p := range t.Partitions {
			missing := err
			if missing == nil {
				_, missing = partitionOf(topic, p)
			}
			if missing != nil {
				if rejected[t.Name] == nil {
					rejected[t.Name] = make(map[int32]*kerr.Error)
				}
				rejected[t.Name][p] = missing.Kafka
			}
		}
	}
	if len(rejected) == 0 {
		c.addAllowed(a, verify, done)
		return
	}
	done(func(topic string, partition int32) *kerr.Error {
		if err := rejected[topic][partition]; err != nil {
			return err
		}
		return kerr.OperationNotAttempted
	})
}

// addAllowed adds partitions to a transaction, or only looks whether they are in it.
func (c *Call) addAllowed(a txn.AddPartitionsRequest, verify bool, done func(outcomes)) {
	to := TxnHandle{id: a.TransactionalID, transactions: c.transactions}
	image := c.Cluster.Image()
	if !image.AtLevelExtended() {
		to = TxnHandle{err: errNoTransactions}
	}
	for _, t := range a.Topics { // or the first batch for each would have to wait for another write
		topic, _ := topicByName(image, t.Name)
		a.RaftGroup = max(a.RaftGroup, firstRaftGroup(topic))
	}
	to.Do(func(now int64, coord *txn.Coordinator) {
		if !verify {
			coord.AddPartitions(now, a, func(err *kerr.Error) { done(func(string, int32) *kerr.Error { return err }) })
			return
		}
		coord.VerifyPartitions(now, a, func(has func(string, int32) bool, err *kerr.Error) {
			done(func(topic string, partition int32) *kerr.Error {
				if err == nil && !has(topic, partition) {
					return kerr.TransactionAbortable
				}
				return err
			})
		})
	}, func(err *protocol.Error) { done(allRefused(err)) })
}
