package cluster

import (
	"context"
	"os"
	"os/exec"
)

// Flavor is a broker implementation: Troupe or Apache Kafka.
type Flavor interface {
	// Name identifies the implementation in messages and implementation-specific tests.
	Name() string
	// Command returns the command that starts a node, after performing any one-time setup.
	Command(c *Cluster, n *Node) (*exec.Cmd, error)
	// Ready returns nil if the node accepts clients.
	Ready(ctx context.Context, c *Cluster, n *Node) error
	// Replica returns a summary of the node's replica of a partition.
	Replica(ctx context.Context, c *Cluster, n *Node, topic string, partition int32) (Replica, error)
}

// Replica summarizes a partition replica. Two replicas are identical if all fields are equal.
type Replica struct {
	// Applied is the last applied Raft index, or the high watermark for Kafka.
	Applied       uint64 `json:"applied"`
	LogStart      int64  `json:"log_start"`      // first retained offset
	HighWatermark int64  `json:"high_watermark"` // first offset not committed
	Hash          string `json:"hash"`           // covers all retained committed entries
}

// flavorFromEnv returns Kafka if E2E_KAFKA is set, and Troupe otherwise.
func flavorFromEnv() Flavor {
	if dir := os.Getenv("E2E_KAFKA"); dir != "" {
		return Kafka{Jars: dir}
	}
	return Troupe{}
}
