package topicadmin

import (
	"context"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Cluster provides the node services that topic administration uses. All methods are safe for
// concurrent use.
type Cluster interface {
	// Runtime returns the clock and scheduler.
	Runtime() actors.Runtime
	// Image returns the latest metadata applied on this node.
	Image() *metadata.Image
	// Submit commits a command and returns once the local Image reflects it.
	Submit(ctx context.Context, c metadata.Command) (metadata.Result, error)
	// Place sends r to the supervisor, which selects nodes for the new replicas and commits the
	// resulting command. Results and errors are the same as for Submit.
	Place(ctx context.Context, r supervisor.Request) (metadata.Result, error)
	// AwaitBootstrap blocks until the initial members have registered or their grace period has
	// expired, so that new topics get the full replication factor. It returns REQUEST_TIMED_OUT if
	// ctx is done first.
	AwaitBootstrap(ctx context.Context) error
	// SystemCreations returns this node's in-flight creations of system topics.
	SystemCreations() *SystemCreations
	// MaxReplicasPerNode returns the maximum average number of replicas per node, which is derived
	// from the memory limit.
	MaxReplicasPerNode() int
	// Setting returns the effective value of a broker setting.
	Setting(name string) configdef.Value
	// TopicSetting returns the topic's override for a setting, or else the broker default.
	TopicSetting(t *metadata.Topic, name string) configdef.Value
	// Leadership returns the leader and ISR of a Raft group.
	Leadership(s storage.RaftGroupID) clusterinfo.LeaderAndISR
	// AwaitLeaderships blocks until ok returns true or ctx is done.
	AwaitLeaderships(ctx context.Context, ok func() bool) error
	// CheckReplicaRemoval returns an error if a pending repair of p may need a replica whose node is
	// down. It blocks only if such a node exists.
	CheckReplicaRemoval(p *metadata.Partition) error
}
