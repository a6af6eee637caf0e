package node

import (
	"context"

	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/history"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/actors/node/lagtrend"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Types returned by the monitoring API.
type (
	Observation  = status.Observation
	Status       = status.Status
	ReplicaStats = status.ReplicaStats
	GroupStats   = status.GroupStats
	PartitionLag = status.PartitionLag
	Digest       = status.Digest
	Throttled    = status.Throttled
)

// MetaTopic is the display name of the metadata Raft group.
const MetaTopic = nodectx.MetaTopic

// ErrNoReplica is returned for a partition that has no replica on this node.
var ErrNoReplica = status.ErrNoReplica

// Observe collects a snapshot of the node's metrics. Concurrent calls are serialized.
func (n *Node) Observe(ctx context.Context) *Observation {
	o := n.observer.Observe(ctx)
	o.Mirrors = n.mirrors.Stats()
	return o
}

// Status returns the status of the local node.
func (n *Node) Status() Status { return n.observer.Status() }

// CheckReady returns nil if the node can accept new clients, and the reason otherwise.
func (n *Node) CheckReady() error { return n.observer.CheckReady() }

// Health assesses cluster health from local state and the reports of the other nodes.
func (n *Node) Health(ctx context.Context) health.Cluster { return n.observer.Health(ctx) }

// Throttled returns the clients currently throttled by quotas on any node. The error lists the
// nodes that did not respond.
func (n *Node) Throttled(ctx context.Context) ([]Throttled, error) { return n.observer.Throttled(ctx) }

// Trends returns the consumer lag history that the coordinator holds for the groups, or nil if it
// is unavailable.
func (n *Node) Trends(ctx context.Context, coordinator metadata.NodeID, groups []lagtrend.Group) []lagtrend.Series {
	return n.observer.Trends(ctx, coordinator, groups)
}

// History returns the recent samples and events of all nodes, and the nodes that provided no report.
func (n *Node) History(ctx context.Context, q history.Query) ([]history.Report, []metadata.NodeID) {
	return n.observer.History(ctx, q)
}

// StopBlockers returns the reasons why stopping the node is currently unsafe. An empty result means
// it is safe.
func (n *Node) StopBlockers(ctx context.Context, id metadata.NodeID) []string {
	return n.observer.StopBlockers(ctx, id)
}

// Digest computes the digest of a replica on this node. It reads the whole log.
func (n *Node) Digest(topic string, partition int32) (Digest, error) {
	return n.observer.Digest(topic, partition)
}

// HighWatermarks implements handler.LeaderClient.
func (n *Node) HighWatermarks(ctx context.Context, raftGroups []storage.RaftGroupID) map[storage.RaftGroupID]int64 {
	return n.observer.Ends(ctx, raftGroups)
}

// QuorumStatus implements handler.LeaderClient.
func (n *Node) QuorumStatus(ctx context.Context, s storage.RaftGroupID) (clusterinfo.QuorumStatus, error) {
	return n.observer.QuorumStatus(ctx, s)
}
