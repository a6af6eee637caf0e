package handler

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
)

// TransactionCommand is a function that runs on the coordinator of one __transaction_state
// partition.
type TransactionCommand = coordinator.Command[*txn.Coordinator]

// Transactions provides access to this node's transaction coordinators.
type Transactions interface {
	Coordinators[*txn.Coordinator]
	// WaitForProducerIDs blocks until producer IDs are available, and returns false if their
	// reservation fails or exceeds timeout. Other callers can use them up in the meantime.
	WaitForProducerIDs(timeout time.Duration) bool
	// NextProducerID returns an unused producer ID, or false if none is available.
	NextProducerID() (int64, bool)
}

// producerIDTimeout limits the wait for a block of producer IDs.
const producerIDTimeout = 10 * time.Second

// allocateProducerID returns an unused producer ID. An unhealthy node may be unable to reserve a
// block, so it waits only until disconnectIfUnhealthy can send the client to another node.
func (c *Call) allocateProducerID() (int64, bool) {
	timeout := producerIDTimeout
	if !c.Cluster.Health().Local().Serving() {
		timeout = minDisconnectAge
	}

	// Another attempt follows only if other clients have used up a whole block.
	for c.transactions.WaitForProducerIDs(timeout) {
		if id, ok := c.transactions.NextProducerID(); ok {
			return id, true
		}
	}
	return 0, false
}

// initTransactionalProducer handles InitProducerID for a transactional ID, fencing any previous
// producer.
func (c *Call) initTransactionalProducer(request *kmsg.InitProducerIDRequest) {
	c.transactions.WaitForProducerIDs(producerIDTimeout)
	c.Transaction(*request.TransactionalID, authz.Write).Do(func(now int64, coord *txn.Coordinator) {
		id := adminlog.Label(*request.TransactionalID)
		from := c.requester()
		before := coord.Describe(*request.TransactionalID)
		coord.InitProducerID(now, request, c.Respond)
		if before.State == "Ongoing" && coord.Describe(before.TransactionalID).State != before.State {
			from.LogChange(transactionAborted(id, before))
		}
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.InitProducerIDResponse)
		r.ErrorCode = err.Kafka.Code
		r.ProducerID = -1
		r.ProducerEpoch = -1
		c.Respond(r)
	})
}

// Version notes
//
//	2  PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH (KIP-588)
//	5  each commit or abort bumps the epoch and returns the new value (KIP-890)

// endTxn commits or aborts a transaction.
func endTxn(c *Call) {
	request := c.Body.(*kmsg.EndTxnRequest)
	c.Transaction(request.TransactionalID, authz.Write).Do(func(now int64, coord *txn.Coordinator) {
		coord.EndTxn(now, request, c.Respond)
	}, func(err *protocol.Error) {
		r := request.ResponseKind().(*kmsg.EndTxnResponse)
		r.ErrorCode = err.Kafka.Code
		r.ProducerID = -1
		r.ProducerEpoch = -1
		c.Respond(r)
	})
}
