package node

import (
	"context"

	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/node/lagtrend"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// What those who look at a node are told.
type (
	Observation    = status.Observation
	Status         = status.Status
	ReplicaReading = status.ReplicaReading
	GroupReading   = status.GroupReading
	LagReading     = status.LagReading
	Digest         = status.Digest
	Throttled      = status.Throttled
)

// MetaTopic is what observers call the shard of the metadata.
const MetaTopic = nodectx.MetaTopic

// ErrNoReplica is returned for a partition that has no replica on this node.
var ErrNoReplica = status.ErrNoReplica

// Observe gathers an observation. One is made at a time.
func (n *Node) Observe(ctx context.Context) *Observation { return n.observer.Observe(ctx) }

// Status returns how the node is.
func (n *Node) Status() Status { return n.observer.Status() }

// Unready returns why the node should not get new clients now, nil if it should.
func (n *Node) Unready() error { return n.observer.Unready() }

// Health returns how the cluster is, as this node sees it and the others report.
func (n *Node) Health(ctx context.Context) health.Cluster { return n.observer.Health(ctx) }

// Throttled returns whom the nodes keep waiting for quotas now; the error names those that did
// not say.
func (n *Node) Throttled(ctx context.Context) ([]Throttled, error) { return n.observer.Throttled(ctx) }

// Trends returns how far groups were behind, as their coordinator remembers it; nil if it does
// not.
func (n *Node) Trends(ctx context.Context, coordinator metadata.NodeID, of []lagtrend.Group) []lagtrend.Series {
	return n.observer.Trends(ctx, coordinator, of)
}

// MayStop returns what speaks against stopping a node now: nothing if it is safe.
func (n *Node) MayStop(ctx context.Context, id metadata.NodeID) []string {
	return n.observer.MayStop(ctx, id)
}

// Digest computes the digest of a replica on this node. It reads the whole log.
func (n *Node) Digest(topic string, partition int32) (Digest, error) {
	return n.observer.Digest(topic, partition)
}

// Ends implements handler.LeaderClient.
func (n *Node) Ends(ctx context.Context, raftGroups []storage.RaftGroupID) map[storage.RaftGroupID]int64 {
	return n.observer.Ends(ctx, raftGroups)
}

// QuorumStatus implements handler.LeaderClient.
func (n *Node) QuorumStatus(ctx context.Context, s storage.RaftGroupID) (clusterinfo.QuorumStatus, error) {
	return n.observer.QuorumStatus(ctx, s)
}
