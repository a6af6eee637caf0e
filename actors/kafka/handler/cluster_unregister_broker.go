package handler

import (
	"context"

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

		err := c.decommission(ctx, metadata.NodeID(request.BrokerID))
		r.ErrorCode = protocol.Code(err)
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
	})
}

// decommission authorizes, checks and starts the decommission of a node.
func (c *Call) decommission(ctx context.Context, id metadata.NodeID) error {
	if rejected := c.authorizeAlterAndSync(ctx); rejected != nil {
		return rejected
	}

	if c.Cluster.Image().Nodes[id] == nil {
		return protocol.Errorf(kerr.BrokerIDNotRegistered, "Broker ID %d is not currently registered", id)
	}
	if err := c.Cluster.CheckDecommission(id); err != nil {
		return err
	}
	return submitCommand(ctx, c.Cluster, metadata.Command{DrainNode: &metadata.DrainNode{Node: id}})
}
