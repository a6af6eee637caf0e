package handler

import (
	"time"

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

		id, err := i.allocate(c)
		if err != nil {
			r.ErrorCode = protocol.Code(err)
			c.disconnectIfUnhealthy()
		} else {
			r.ProducerID = id
			r.ProducerEpoch = 0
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

// producerIDTimeout limits the wait for earlier requests, and then the reservation of a block.
const producerIDTimeout = 10 * time.Second

// allocate returns an unused producer ID. An unhealthy node may be unable to reserve a block, so it
// waits only until disconnectIfUnhealthy can send the client to another node.
func (i *producerIDAllocator) allocate(c *Call) (int64, error) {
	timeout := producerIDTimeout
	if !c.Cluster.Health().Local().Serving() {
		timeout = minDisconnectAge
	}

	// This wait needs its own timeout. On a node with a hung disk, each request would otherwise
	// wait for the timeouts of all earlier requests.
	if c.Cluster.Runtime().Wait(timeout, i.sem) < 0 {
		return 0, protocol.Errorf(kerr.CoordinatorNotAvailable, "timed out waiting for a block of producer IDs")
	}
	defer i.sem.Release()

	if i.next == i.end {
		ctx, cancel := c.contextWithTimeout(int32(timeout.Milliseconds()))
		defer cancel()

		// Blocks begin at random IDs, so that a producer that was redirected from another cluster
		// is unlikely to share its ID with a local producer, whose records would be discarded as
		// duplicates (ADR 19).
		result, err := i.cluster.Submit(ctx, metadata.ProducerIDBlockCommand(actors.Random()))
		if err != nil {
			return 0, protocol.Errorf(kerr.CoordinatorNotAvailable, "%v", err)
		}
		if result.Err != nil {
			return 0, result.Err
		}
		i.next = result.FirstProducerID
		i.end = result.FirstProducerID + metadata.ProducerIDBlockSize
	}

	id := i.next
	i.next++
	return id, nil
}
