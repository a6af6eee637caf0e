package topicadmin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Resize is a request to change the replication factor of one partition. The supervisor selects
// the nodes.
type Resize struct {
	Topic     string
	Partition int32
	Voters    int
	Budget    *Budget // shared by the partitions of one request; may be nil
}

// Commit validates and commits r, and pins the result. It returns the voters before and after the
// change.
func (r Resize) Commit(ctx context.Context, c Cluster) (from, to []metadata.NodeID, err error) {
	p, request, err := r.validate(c, c.Image())
	if err != nil {
		return nil, nil, err
	}

	// A client that repeats a large request after a timeout must not commit every partition again.
	if p.Pinned && p.ReplicationFactor() == r.Voters && p.TargetVoters == r.Voters {
		return p.VoterNodes(), p.VoterNodes(), nil
	}

	err = retryConcurrentChanges(func() error { return metadata.CommandError(c.Place(ctx, request)) })
	if err != nil {
		return nil, nil, err
	}

	resized, err := findPartition(c.Image(), r.Topic, r.Partition)
	if err != nil {
		return nil, nil, err
	}
	return p.VoterNodes(), resized.VoterNodes(), nil
}

// Preview is like Commit, but changes nothing. It runs the supervisor's algorithm on placer, which
// the partitions of one request must share. usable reports whether a node can receive a replica.
func (r Resize) Preview(
	c Cluster, placer *supervisor.Placer, usable func(metadata.NodeID) bool,
) (from, to []metadata.NodeID, err error) {
	image := c.Image()
	p, request, err := r.validate(c, image)
	if err != nil {
		return nil, nil, err
	}

	command, err := placer.Place(image, usable, request)
	if err != nil {
		return nil, nil, err
	}

	for _, t := range command.AlterReplicas.Targets {
		if t.Role == metadata.Voter {
			to = append(to, t.Node)
		}
	}
	return p.VoterNodes(), to, nil
}

// validate checks r against the topic policy and the budget. It returns the partition and the
// request for the supervisor.
func (r Resize) validate(c Cluster, image *metadata.Image) (*metadata.Partition, supervisor.Request, error) {
	p, err := findPartition(image, r.Topic, r.Partition)
	if err != nil {
		return nil, supervisor.Request{}, err
	}

	if r.Voters < 1 {
		return nil, supervisor.Request{}, protocol.Errorf(kerr.InvalidReplicationFactor,
			"invalid replication factor %d: a partition requires at least one replica", r.Voters)
	}
	if err := checkVoterCount(c, p, r.Voters); err != nil {
		return nil, supervisor.Request{}, err
	}

	// The supervisor rejects more voters than nodes, with a better explanation than the budget.
	added := min(r.Voters, len(image.Nodes)) - p.ReplicationFactor()
	if err := r.Budget.reserveReplicas(c, added); err != nil {
		return nil, supervisor.Request{}, err
	}

	resize := &supervisor.Resize{RaftGroup: p.RaftGroup, Voters: r.Voters}
	if leader := c.Leadership(p.RaftGroup); leader.Known {
		resize.Leader = leader.Node
		resize.InSync = leader.InSync
		resize.CaughtUp = leader.CaughtUp
	}
	return p, supervisor.Request{Resize: resize}, nil
}
