package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/txn"
)

// TransactionCommand is something to do with the transactions of a partition.
type TransactionCommand = coordinator.Command[*txn.Coordinator]

// Transactions are the transaction coordinators of this node.
type Transactions interface {
	// Do, Sure and Each are as for Groups, with transactional ids.
	Do(id string, run TransactionCommand, reject func(*protocol.Error))
	DoLinearizable(id string, run TransactionCommand, reject func(*protocol.Error))
	DoAll(run TransactionCommand, reject func(*protocol.Error)) int
	// WaitForProducerIDs waits until there are producer ids to hand out, or none can be had soon.
	WaitForProducerIDs()
}

// initTransactional has a producer be the one of its transactional id.
func (c *Call) initTransactional(request *kmsg.InitProducerIDRequest) {
	c.transactions.WaitForProducerIDs()
	c.Transaction(*request.TransactionalID, authz.Write).Do(func(now int64, coord *txn.Coordinator) {
		coord.InitProducerID(now, request, c.Respond)
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.InitProducerIDResponse)
		r.ErrorCode, r.ProducerID, r.ProducerEpoch = err.Kafka.Code, -1, -1
		c.Respond(r)
	})
}

// Version notes
//
//	2  PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588)
//	5  every end raises the epoch, and the answer tells it (KIP-890)

// endTxn commits or aborts a transaction.
func endTxn(c *Call) {
	request := c.Body.(*kmsg.EndTxnRequest)
	c.Transaction(request.TransactionalID, authz.Write).Do(func(now int64, coord *txn.Coordinator) {
		coord.EndTxn(now, request, c.Respond)
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.EndTxnResponse)
		r.ErrorCode, r.ProducerID, r.ProducerEpoch = err.Kafka.Code, -1, -1
		c.Respond(r)
	})
}

// fencedBefore is what producers were told before there was PRODUCER_FENCED, in requests up to a
// version.
func fencedBefore(err *kerr.Error, version, since int16) int16 {
	if err == kerr.ProducerFenced && version < since {
		return kerr.InvalidProducerEpoch.Code
	}
	return err.Code
}
