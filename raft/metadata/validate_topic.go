package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// ValidateCreateTopic returns an error if the topic cannot be created. It runs both on the request
// and on apply, so validate-only and real requests return the same errors.
func (i *Image) ValidateCreateTopic(c *CreateTopic) *protocol.Error {
	if err := i.CheckNewTopicName(c.Name, c.Internal); err != nil {
		return err
	}
	if len(c.Placement) == 0 {
		return protocol.Errorf(kerr.InvalidPartitions,
			"Number of partitions must be larger than 0, or -1 to use the default value.")
	}
	return i.ValidatePlacement(c.Placement, len(c.Placement[0]))
}

// CheckNewTopicName returns an error if name is invalid, is in use or collides with an existing topic name.
func (i *Image) CheckNewTopicName(name string, internal bool) *protocol.Error {
	if i.Topics[name] != nil {
		return protocol.Errorf(kerr.TopicAlreadyExists, "Topic '%s' already exists.", name)
	}
	if err := ValidateTopicName(name); err != nil {
		return err
	}

	// A client's topic must not prevent the creation of a topic that serves all clients.
	if other := i.findCollidingTopic(name); other != "" && !internal && name != Schemas {
		return protocol.Errorf(kerr.InvalidTopicException, "Topic '%s' collides with existing topic: %s", name, other)
	}
	return nil
}

// ValidatePlacement checks that each new partition has the given number of replicas on distinct
// eligible nodes. The messages match Kafka's.
func (i *Image) ValidatePlacement(placement [][]NodeID, replicas int) *protocol.Error {
	for _, nodes := range placement {
		if len(nodes) == 0 {
			return protocol.Errorf(kerr.InvalidReplicaAssignment,
				"The manual partition assignment includes an empty replica list.")
		}

		for at, n := range nodes {
			switch {
			case i.Nodes[n] == nil:
				return protocol.Errorf(kerr.InvalidReplicaAssignment,
					"The manual partition assignment includes broker %d, but no such broker is registered.", n)
			case slices.Contains(nodes[:at], n):
				return protocol.Errorf(kerr.InvalidReplicaAssignment,
					"The manual partition assignment includes the broker %d more than once.", n)
			}
			if err := i.CheckPlacementNode(n); err != nil {
				return err
			}
		}

		if len(nodes) != replicas {
			return protocol.Errorf(kerr.InvalidReplicaAssignment,
				"The manual partition assignment includes a partition with %d replica(s), but this is not "+
					"consistent with previous partitions, which have %d replica(s).", len(nodes), replicas)
		}
	}
	return nil
}

// NumEligibleNodes returns the number of nodes that can host replicas, including cordoned nodes.
// It omits unmatched nodes, which must not raise the replication factor that new topics need.
func (i *Image) NumEligibleNodes() (n int) {
	for id := range i.Nodes {
		if i.CheckNodeEligible(id) == nil && !i.IsUnmatched(id) {
			n++
		}
	}
	return n
}

// UnregisteredInitialNodes returns the sorted bootstrap nodes that have not yet registered. It is
// non-empty while the cluster is forming.
func (i *Image) UnregisteredInitialNodes() (nodes []NodeID) {
	if i.Meta == nil {
		return nil
	}

	for _, r := range i.Meta.Replicas {
		if r.Bootstrap && i.Nodes[r.Node] == nil {
			nodes = append(nodes, r.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// findCollidingTopic returns an existing topic whose name differs from name only in '.' versus '_',
// or "". As in Kafka, such names collide in metrics. It returns the smallest match for determinism.
func (i *Image) findCollidingTopic(name string) (colliding string) {
	if !slices.ContainsFunc([]byte(name), isCollisionChar) {
		return ""
	}

	for other := range i.Topics {
		if namesCollide(name, other) && (colliding == "" || other < colliding) {
			colliding = other
		}
	}
	return colliding
}

func isCollisionChar(c byte) bool { return c == '.' || c == '_' }

func namesCollide(a, b string) bool {
	if len(a) != len(b) {
		return false
	}
	for at := range len(a) {
		bothCollide := isCollisionChar(a[at]) && isCollisionChar(b[at])
		if a[at] != b[at] && !bothCollide {
			return false
		}
	}
	return true
}
