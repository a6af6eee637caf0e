package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// producerIDAllocator assigns producer IDs from a block reserved for this node.
type producerIDAllocator struct {
	cluster Cluster

	// sem guards next and end. It is held while reserving a block, so that concurrent requests
	// share the new block.
	sem       actors.Semaphore
	next, end int64
}

func newProducerIDAllocator(c Cluster) *producerIDAllocator {
	return &producerIDAllocator{cluster: c, sem: actors.NewSemaphore()}
}

// initProducerID handles InitProducerID. As in Kafka, a producer without a transactional ID always
// receives a new ID with epoch 0, even when it requests an epoch bump.
func (i *producerIDAllocator) initProducerID(c *Call) {
	c.Go(func() {
		request := c.Body.(*kmsg.InitProducerIDRequest)
		r := request.ResponseKind().(*kmsg.InitProducerIDResponse)
		r.ProducerID, r.ProducerEpoch = -1, -1
		if request.TransactionalID != nil {
			c.initTransactionalProducer(request)
			return
		}
		if err := c.authorizeIdempotentProducer(); err != nil {
			r.ErrorCode = err.Kafka.Code
			c.Respond(r)
			return
		}
		id, err := i.allocate(c)
		if err != nil {
			r.ErrorCode = protocol.Code(err)
		} else {
			r.ProducerID, r.ProducerEpoch = id, 0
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

// producerIDTimeoutMS is the timeout for reserving a block of producer IDs, in milliseconds.
const producerIDTimeoutMS = 10_000

func (i *producerIDAllocator) allocate(c *Call) (int64, error) {
	i.sem.AcquireBlocking(c.Cluster.Runtime())
	defer i.sem.Release()
	if i.next == i.end {
		ctx, cancel := c.contextWithTimeout(producerIDTimeoutMS)
		defer cancel()
		result, err := i.cluster.Submit(ctx, metadata.ProducerIDBlockCommand(actors.Random()))
		if err != nil {
			return 0, protocol.Errorf(kerr.CoordinatorNotAvailable, "%v", err)
		}
		if result.Err != nil {
			return 0, result.Err
		}
		i.next, i.end = result.FirstProducerID, result.FirstProducerID+metadata.ProducerIDBlockSize
	}
	i.next++
	return i.next - 1, nil
}
