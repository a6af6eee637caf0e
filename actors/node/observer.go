package node

import (
	"context"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/monitoring/lagtrend"
	"github.com/troupe-mq/troupe/actors/monitoring/tracebuffer"
	"github.com/troupe-mq/troupe/actors/node/internal/status"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Types returned by the monitoring API.
type (
	Observation  = status.Observation
	Assessment   = status.Assessment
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

// Monitor reports the state of the node and the cluster. status.Observer documents the methods.
type Monitor interface {
	Observe(context.Context) *Observation
	Status() Status
	CheckReady() error
	LeaderlessPartitions(topic string) []int32
	Health(context.Context) clusterhealth.Cluster
	Throttled(context.Context) ([]Throttled, error)
	Trends(ctx context.Context, coordinator metadata.NodeID, groups []lagtrend.Group) []lagtrend.Series
	History(context.Context, history.Query) (reports []history.Report, missing []metadata.NodeID)
	Traces(ctx context.Context, q tracebuffer.Query, allows func(topic string) bool) tracebuffer.Report
	StopBlockers(context.Context, metadata.NodeID) []string
	Digest(topic string, partition int32) (Digest, error)
	Progress() adminapi.Progress
	Versions() adminapi.Versions
}
