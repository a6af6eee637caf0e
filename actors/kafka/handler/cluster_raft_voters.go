package handler

import (
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// removeVoterTimeoutMS is the timeout for RemoveRaftVoter, which has no timeout field.
const removeVoterTimeoutMS = 30_000

// addRaftVoter handles AddRaftVoter (KIP-853). It adds a voter to the metadata Raft group if the
// group is below its target voter count.
func addRaftVoter(c *Call) {
	request := c.Body.(*kmsg.AddRaftVoterRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.AddRaftVoterResponse)
		ctx, cancel := c.contextWithTimeout(request.TimeoutMillis)
		defer cancel()

		err := c.authorizeAndChangeVoters(ctx, request.ClusterID, metadata.NodeID(request.VoterID),
			request.VoterDirectoryID, supervisor.AddVoter)
		r.ErrorCode = protocol.Code(err)
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
	})
}

// removeRaftVoter handles RemoveRaftVoter. It removes a voter from the metadata Raft group, and
// another node replaces it.
func removeRaftVoter(c *Call) {
	request := c.Body.(*kmsg.RemoveRaftVoterRequest)
	c.Go(func() {
		r := request.ResponseKind().(*kmsg.RemoveRaftVoterResponse)
		ctx, cancel := c.contextWithTimeout(removeVoterTimeoutMS)
		defer cancel()

		err := c.authorizeAndChangeVoters(ctx, request.ClusterID, metadata.NodeID(request.VoterID),
			request.VoterDirectoryID, supervisor.RemoveVoter)
		r.ErrorCode = protocol.Code(err)
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
	})
}

// voterChangeFunc computes the command that adds or removes node id as a voter of the metadata Raft
// group.
type voterChangeFunc func(image *metadata.Image, usable func(metadata.NodeID) bool,
	id metadata.NodeID) (metadata.AlterReplicas, error)

// authorizeAndChangeVoters checks the Alter permission on the cluster, syncs the metadata and calls
// changeVoters.
func (c *Call) authorizeAndChangeVoters(
	ctx context.Context, clusterID *string, id metadata.NodeID, directory [16]byte, change voterChangeFunc,
) error {
	if err := c.authorizeAlterAndSync(ctx); err != nil {
		return err
	}
	return changeVoters(ctx, c.Cluster, clusterID, id, directory, change)
}

// changeVoters validates the cluster and directory IDs, then commits a voter change for the
// metadata Raft group.
func changeVoters(
	ctx context.Context, c Cluster, clusterID *string, id metadata.NodeID, directory [16]byte, change voterChangeFunc,
) error {
	image := c.Image()
	node := image.Nodes[id]
	switch {
	case clusterID != nil && *clusterID != image.ClusterID:
		return protocol.Errorf(kerr.InconsistentClusterID,
			"cluster ID mismatch: this cluster is %s, but the request specifies %s", image.ClusterID, *clusterID)
	case node != nil && directory != [16]byte{} && directory != DirectoryID(node):
		return protocol.Errorf(kerr.VoterNotFound,
			"the directory ID in the request does not match the data directory of node %d", id)
	}

	alter, err := change(image, c.Alive, id)
	if err != nil {
		return err
	}
	return submitCommand(ctx, c, metadata.Command{AlterReplicas: &alter})
}

// DirectoryID derives a Kafka log directory ID from the node's incarnation.
func DirectoryID(n *metadata.Node) (id [16]byte) {
	// The high bit avoids the small IDs that Kafka reserves.
	binary.BigEndian.PutUint64(id[:], n.Incarnation|1<<63)
	binary.BigEndian.PutUint64(id[8:], n.Incarnation)
	return id
}
