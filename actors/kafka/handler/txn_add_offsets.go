package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	2  PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588)
//	4  final version; for newer producers, the group coordinator adds the partition (KIP-890)

// addOffsetsToTxn adds the group's __consumer_offsets partition to a transaction.
func addOffsetsToTxn(c *Call) {
	request := c.Body.(*kmsg.AddOffsetsToTxnRequest)
	respond := func(err *kerr.Error) {
		r := request.ResponseKind().(*kmsg.AddOffsetsToTxnResponse)
		if err != nil {
			r.ErrorCode = txn.CompatibleErrorCode(err, request.Version >= 2)
		}
		c.Respond(r)
	}

	if err := c.AuthorizeTransactionalID(request.TransactionalID, authz.Write); err != nil {
		respond(err.Kafka)
		return
	}
	if !c.authorize(authz.Read, authz.Group, request.Group) {
		respond(errGroupDenied.Kafka)
		return
	}

	c.withCoordinatorTopic(groupCoordinators, func(t *metadata.Topic) {
		if t == nil {
			respond(kerr.CoordinatorNotAvailable)
			return
		}

		add := txn.AddPartitionsRequest{
			TransactionalID: request.TransactionalID,
			ProducerID:      request.ProducerID,
			ProducerEpoch:   request.ProducerEpoch,
			Topics: []txn.Topic{
				{Name: t.Name, Partitions: []int32{coordination.PartitionOf(request.Group, len(t.Partitions))}},
			},
		}

		c.Transaction(request.TransactionalID, authz.Write).Do(func(now int64, coord *txn.Coordinator) {
			coord.AddPartitions(now, add, respond)
		}, func(err *protocol.Error) { respond(err.Kafka) })
	})
}
