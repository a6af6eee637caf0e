package handler

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// submit has a command carried out whose result is only whether it was.
func submit(ctx context.Context, c MetadataStore, command metadata.Command) error {
	return commandError(c.Submit(ctx, command))
}

// commandError returns the failure or rejection of a metadata command, or nil if the command was applied.
func commandError(result metadata.Result, err error) error {
	if err != nil {
		return err
	}
	if result.Err != nil {
		return result.Err
	}
	return nil
}

// catchUp waits until this node's image has all that was committed before. Clients send some
// changes to any node, where Kafka hands them on to its controller: what is worked out from an old
// image would undo a change that another node has acknowledged, or be refused for lack of it.
//
// Without any time, with which clients validate, it does nothing: no change is made then either.
func catchUp(ctx context.Context, c MetadataStore) *protocol.Error {
	if ctx.Err() != nil {
		return nil
	}
	if err := submit(ctx, c, metadata.BarrierCommand()); err != nil {
		// not with the words of err, which may say that "the change" was made
		return protocol.Errorf(kerr.TypedErrorForCode(protocol.Code(err)),
			"nothing was changed, as this node could not catch up with the metadata: a majority of the nodes that hold it must be up")
	}
	return nil
}

// readyToAlter catches up for a client that may alter the cluster, and else tells why not. The
// right comes first: to catch up takes an entry of the log, which is not for everybody to make.
func (c *Call) readyToAlter(ctx context.Context) *protocol.Error {
	if denied := c.ClusterWide(authz.Alter); denied != nil {
		return denied
	}
	return catchUp(ctx, c.Cluster)
}

// catchUpForTopics is catchUp for a request that creates, deletes or grows topics, if the client
// may do so to any. Programs send those whenever they start, as a rule to the controller, which has
// all that was acknowledged unless it was just elected: there it takes no commit.
func (c *Call) catchUpForTopics(ctx context.Context, o authz.Operation) *protocol.Error {
	if c.Cluster.IsMetaLeader() {
		return nil
	}
	if !c.mayAll(o) && !c.Cluster.Authorizer().AllowsAny(c.From, o, authz.Topic) {
		return nil
	}
	return catchUp(ctx, c.Cluster)
}

// frugal is the cluster for a request with many changes: what is so already is not committed once
// more. A client whose time was up sends all of them again, and would never come to the end.
//
// This node's image may be old: then something seems to be so that somebody has changed since. The
// first changes are committed whatever it says, as the image has all that was before them then.
type frugal struct {
	Cluster
	current atomic.Bool // the image has all that was committed before the request came
}

func (f *frugal) Submit(ctx context.Context, command metadata.Command) (metadata.Result, error) {
	if f.current.Load() && command.IsNoop(f.Image()) {
		return metadata.Result{}, nil
	}
	r, err := f.Cluster.Submit(ctx, command)
	if err == nil && r.Err == nil {
		f.current.Store(true)
	}
	return r, err
}
