package handler

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

// initProducerID handles InitProducerID. As in Kafka, a producer without a transactional ID always
// receives a new ID with epoch 0, even when it requests an epoch bump.
func initProducerID(c *Call) {
	c.Go(func() {
		request := c.Body.(*kmsg.InitProducerIDRequest)
		r := request.ResponseKind().(*kmsg.InitProducerIDResponse)
		r.ProducerID = -1
		r.ProducerEpoch = -1

		if request.TransactionalID != nil {
			c.initTransactionalProducer(request)
			return
		}
		if err := c.authorizeIdempotentProducer(); err != nil {
			r.ErrorCode = err.Kafka.Code
			c.Respond(r)
			return
		}

		if id, ok := c.allocateProducerID(); ok {
			r.ProducerID = id
			r.ProducerEpoch = 0
		} else {
			r.ErrorCode = kerr.CoordinatorNotAvailable.Code
			c.disconnectIfUnhealthy()
		}
		c.Respond(r)
	})
}

// authorizeIdempotentProducer requires Write on at least one topic, or IdempotentWrite on the
// cluster.
func (c *Call) authorizeIdempotentProducer() *protocol.Error {
	if !c.Cluster.Authorizer().AllowsAny(c.From, authz.Write, authz.Topic) {
		return c.AuthorizeCluster(authz.IdempotentWrite)
	}
	return nil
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
