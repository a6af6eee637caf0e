package topicadmin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// maxReassignmentAttempts limits the retries after concurrent changes to a partition's replicas.
const maxReassignmentAttempts = 3

// Reassignment is a request to move the voters of one partition.
type Reassignment struct {
	Topic       string
	Partition   int32
	Nodes       []metadata.NodeID // nil cancels the reassignment in progress
	AllowResize bool              // permits a different replication factor
	Budget      *Budget           // shared by the partitions of one request; may be nil
}

// Reassign validates and commits a reassignment, and pins the result. It overrides a move that the
// supervisor started concurrently.
func Reassign(ctx context.Context, c Cluster, r Reassignment) error {
	return retryConcurrentChanges(func() error { return tryReassignment(ctx, c, r) })
}

// retryConcurrentChanges repeats attempt if it fails because the partition's replicas have changed.
func retryConcurrentChanges(attempt func() error) (err error) {
	for range maxReassignmentAttempts {
		// INVALID_REQUEST indicates that ExpectedReplicas did not match.
		err = attempt()
		if protocol.Code(err) != kerr.InvalidRequest.Code {
			break
		}
	}
	return err
}

func findPartition(image *metadata.Image, topic string, index int32) (*metadata.Partition, error) {
	if image.Topics[topic] == nil {
		return nil, errUnknownTopic(topic)
	}
	p := image.Partition(topic, index)
	if p == nil {
		return nil, protocol.Errorf(kerr.UnknownTopicOrPartition, "topic %q has no partition %d", topic, index)
	}
	return p, nil
}

// tryReassignment is one attempt of Reassign, based on the current image.
func tryReassignment(ctx context.Context, c Cluster, r Reassignment) error {
	p, err := findPartition(c.Image(), r.Topic, r.Partition)
	if err != nil {
		return err
	}

	if r.Nodes == nil {
		if err := p.CheckCancelable(); err != nil {
			return err
		}
		cancel := metadata.Command{CancelMove: &metadata.CancelMove{RaftGroup: p.RaftGroup}}
		return metadata.CommandError(c.Submit(ctx, cancel))
	}

	nodes := selectVoterNodes(p, r.Nodes)
	if err := validateReassignment(p, nodes, r.AllowResize); err != nil {
		return err
	}
	if err := c.Image().CheckSettingsMatch(nodes); err != nil {
		return err
	}
	if err := checkVoterCount(c, p, len(nodes)); err != nil {
		return err
	}
	added := len(p.TargetsForVoters(nodes)) - len(p.Replicas)
	if err := r.Budget.reserveReplicas(c, added); err != nil {
		return err
	}

	return metadata.CommandError(c.Submit(ctx, metadata.Command{
		AlterReplicas: &metadata.AlterReplicas{
			RaftGroup:        p.RaftGroup,
			ExpectedReplicas: p.ReplicaIDs(),
			Targets:          p.TargetsForVoters(nodes),
			TargetVoters:     len(nodes),
			Pin:              true,
		},
	}))
}

// checkVoterCount returns an error if the cluster's settings or a pending repair do not allow
// changing p to the given number of voters.
func checkVoterCount(c Cluster, p *metadata.Partition, voters int) error {
	original := len(p.OriginalVoters())
	if err := replicationFactor.check(c, p.Topic, int64(original), int64(voters)); err != nil {
		return err
	}

	// A tool that declared two replicas reads back the raised factor, and would undo it. A move can
	// still be redirected if its origin or its target has two voters.
	reducesToTwo := voters == 2 && min(original, p.ReplicationFactor()) > 2
	if reducesToTwo && c.Setting(configdef.RaiseTwoReplicas).Bool() {
		return protocol.Errorf(kerr.PolicyViolation, "cannot reduce topic %q to 2 replicas, because it would be "+
			"unavailable while either is down: declare replication factor 3, or set %s=false to allow 2",
			p.Topic, configdef.RaiseTwoReplicas)
	}

	// A move that adds a replica cannot finish without an intact copy, but a reduction can.
	if voters < p.ReplicationFactor() {
		return c.CheckReplicaRemoval(p)
	}
	return nil
}

// selectVoterNodes returns the nodes of a requested assignment that should be voters. Tools
// resubmit replica lists from Metadata, which include read-only replicas. These remain read-only if
// the list has enough other nodes, and are otherwise replaced by voters.
func selectVoterNodes(p *metadata.Partition, nodes []metadata.NodeID) []metadata.NodeID {
	readers := p.ReadOnlyNodes(p.Reassignment().Replicas)
	nonReaders := slices.DeleteFunc(slices.Clone(nodes), func(n metadata.NodeID) bool {
		return slices.Contains(readers, n)
	})
	if len(nonReaders) >= max(len(p.OriginalVoters()), p.ReplicationFactor()) {
		return nonReaders
	}
	return nodes
}

// validateReassignment checks the target nodes for errors that can be detected before submitting
// the command.
func validateReassignment(p *metadata.Partition, nodes []metadata.NodeID, allowResize bool) *protocol.Error {
	current := p.OriginalVoters()
	switch {
	case len(nodes) == 0:
		return protocol.Errorf(kerr.InvalidReplicaAssignment,
			"the replica list is empty: a partition requires at least one replica")
	case slices.ContainsFunc(nodes, func(n metadata.NodeID) bool { return n < 0 }):
		return protocol.Errorf(kerr.InvalidReplicaAssignment, "replica list %v contains a negative node ID", nodes)
	case !allowResize && len(nodes) != len(current):
		return protocol.Errorf(kerr.InvalidReplicationFactor, "The replication factor is changed from %d to %d",
			len(current), len(nodes))
	}
	return nil
}
