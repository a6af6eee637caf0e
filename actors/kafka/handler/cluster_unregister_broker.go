package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// unregisterTimeoutMS is the timeout for UnregisterBroker, which has no timeout field.
const unregisterTimeoutMS = 30_000

// unregisterBroker handles UnregisterBroker (KIP-631). Unlike Kafka, which removes the broker
// immediately, it decommissions the node: whether the node is live or not, it is removed only after
// all its replicas are reassigned.
func unregisterBroker(c *Call) {
	request := c.Body.(*kmsg.UnregisterBrokerRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.UnregisterBrokerResponse)
		ctx, cancel := c.contextWithTimeout(unregisterTimeoutMS)
		defer cancel()

		var err error
		if rejected := c.authorizeAlterAndSync(ctx); rejected != nil {
			err = rejected
		} else if c.Cluster.Image().Nodes[metadata.NodeID(request.BrokerID)] == nil {
			err = protocol.Errorf(kerr.BrokerIDNotRegistered, "Broker ID %d is not currently registered",
				request.BrokerID)
		} else {
			err = submitCommand(ctx, c.Cluster, metadata.Command{
				DrainNode: &metadata.DrainNode{Node: metadata.NodeID(request.BrokerID)},
			})
		}

		r.ErrorCode = protocol.Code(err)
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
	})
}
