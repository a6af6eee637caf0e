package handler

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// submitCommand commits a metadata command and returns its failure or rejection, if any.
func submitCommand(ctx context.Context, c MetadataStore, command metadata.Command) error {
	return metadata.CommandError(c.Submit(ctx, command))
}

// syncMetadata commits a barrier and waits until the local image includes all earlier changes.
// Clients send some admin requests to any broker, which Kafka forwards to its controller.
// Evaluating them against a stale image could undo an acknowledged change or reject a valid
// request.
//
// It does nothing if ctx has already expired. Clients use a zero timeout for validation, and no
// change is committed in that case.
func syncMetadata(ctx context.Context, c MetadataStore) *protocol.Error {
	if ctx.Err() != nil {
		return nil
	}

	if err := submitCommand(ctx, c, metadata.BarrierCommand()); err != nil {
		// Omit the message of err, which may suggest that the client's change was applied.
		return protocol.Errorf(kerr.TypedErrorForCode(protocol.Code(err)),
			"nothing was changed because this node could not catch up with the metadata: a "+
				"majority of the metadata voters must be available")
	}
	return nil
}

// authorizeAlterAndSync checks the Alter permission on the cluster, then calls syncMetadata. The
// order prevents unauthorized clients from appending barriers to the metadata log.
func (c *Call) authorizeAlterAndSync(ctx context.Context) *protocol.Error {
	if denied := c.AuthorizeCluster(authz.Alter); denied != nil {
		return denied
	}
	return syncMetadata(ctx, c.Cluster)
}

// syncMetadataForTopics calls syncMetadata if the client may perform o on any topic. It skips the
// barrier on a metadata leader that has applied all earlier terms, whose image is current. This is
// the common case, since applications send topic requests to the controller at every startup.
func (c *Call) syncMetadataForTopics(ctx context.Context, o authz.Operation) *protocol.Error {
	if c.Cluster.IsMetaLeader() {
		return nil
	}
	if !c.isAllowedOnCluster(o) && !c.Cluster.Authorizer().AllowsAny(c.From, o, authz.Topic) {
		return nil
	}
	return syncMetadata(ctx, c.Cluster)
}

// noopSkippingCluster wraps a Cluster for a request with many changes, and skips commands that
// would have no effect. Otherwise a client that resends all changes after a timeout might never
// finish.
//
// A command can wrongly appear to be a no-op in a stale image, so skipping starts only after one
// command has been committed, which brings the image up to date.
type noopSkippingCluster struct {
	Cluster
	synced atomic.Bool // the image includes all changes committed before the request arrived
}

func (c *noopSkippingCluster) Submit(ctx context.Context, command metadata.Command) (metadata.Result, error) {
	if c.synced.Load() && command.IsNoop(c.Image()) {
		return metadata.Result{}, nil
	}

	r, err := c.Cluster.Submit(ctx, command)
	if err == nil && r.Err == nil {
		c.synced.Store(true)
	}
	return r, err
}
