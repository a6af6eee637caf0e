package handler

import (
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
