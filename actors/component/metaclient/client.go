package metaclient

import (
	"context"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Submitter is the part of Client that commits commands.
type Submitter interface {
	Submit(context.Context, metadata.Command) (metadata.Result, error)
}

// Client is a node's access to the metadata Raft group. It is safe for concurrent use.
type Client struct {
	node        *nodectx.Node
	proposals   proposalBudget
	sizeLimiter sizeLimiter
	replicas    replicaLimiter
	idsSkipped  atomic.Bool   // see skip.go
	skipped     chan struct{} // closed when idsSkipped is set
}

// New returns the Client of a node. proposalBytes is the memory budget for pending proposals. maxReplicas is the
// maximum average number of replicas per node, or 0 for no limit.
func New(node *nodectx.Node, proposalBytes int64, maxReplicas int) *Client {
	return &Client{
		node:      node,
		proposals: proposalBudget{maxBytes: proposalBytes},
		skipped:   make(chan struct{}),
		replicas:  replicaLimiter{maxPerNode: maxReplicas},
	}
}

// RegisterRPCs registers the handlers for forwarded commands and read index requests.
func (cl *Client) RegisterRPCs(t *rpc.Registry) {
	submitRPC.HandleAsync(t, cl.handleSubmit)
	readIndexRPC.HandleInGoroutine(t, func(metadata.NodeID, rpc.Empty) (uint64, error) { return cl.directReadIndex() })
}

// Image returns the latest metadata applied by this node. It is never nil.
func (cl *Client) Image() *metadata.Image { return cl.node.Image() }
