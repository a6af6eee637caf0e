package supervisor

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/internal/ordering"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Resize sets the number of voters of an existing partition and pins it. The number of read
// replicas does not change.
type Resize struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Voters    int                 `json:"Voters"`

	// The remaining fields are the partition leader's latest announcement, which determines the
	// voters to retain. InSync is empty if the leader is unknown.
	Leader   metadata.NodeID   `json:"Leader"`
	InSync   []metadata.NodeID `json:"InSync,omitempty"`
	CaughtUp []metadata.NodeID `json:"CaughtUp,omitempty"`
}

// placeResized returns the command for r and adds its new replicas to l.
func (l *clusterLoad) placeResized(image *metadata.Image, r *Resize) (*metadata.AlterReplicas, error) {
	p := image.RaftGroup(r.RaftGroup)
	if p == nil || p.RaftGroup == metadata.MetaRaftGroup {
		return nil, protocol.Errorf(kerr.UnknownTopicOrPartition,
			"cannot change the replication factor: topic was deleted")
	}

	var voters []metadata.NodeID
	var err error
	if r.Voters < p.ReplicationFactor() {
		voters, err = l.retainVoters(image, p, r)
	} else {
		voters, err = l.addVoters(image, p, r.Voters)
	}
	if err != nil {
		return nil, err
	}

	// A new voter can take the node of a read replica, which then needs another node.
	resized := metadata.Partition{Topic: p.Topic, Index: p.Index}
	for _, t := range p.TargetsForVoters(voters) {
		resized.Replicas = append(resized.Replicas, metadata.Replica{Node: t.Node, Role: t.Role})
	}
	targets, _, err := l.placeReadReplicas(image, &resized, len(p.Replicas)-p.ReplicationFactor())
	if err != nil {
		return nil, err
	}

	return &metadata.AlterReplicas{
		RaftGroup:        p.RaftGroup,
		ExpectedReplicas: p.ReplicaIDs(),
		Targets:          targets,
		TargetVoters:     r.Voters,
		Pin:              true,
	}, nil
}

// retainVoters selects r.Voters of the voters of p, and returns them in their current order. It
// ignores node load, so that a dry run names the replicas that the real request removes.
func (l *clusterLoad) retainVoters(image *metadata.Image, p *metadata.Partition, r *Resize) ([]metadata.NodeID, error) {
	if len(r.InSync) == 0 {
		return nil, protocol.Errorf(kerr.LeaderNotAvailable, "cannot remove replicas of %s-%d: it has no leader, "+
			"so its in-sync replicas are unknown; check `troupe cluster status`", p.Topic, p.Index)
	}

	racks := make(map[string]int)
	compare := func(a, b metadata.NodeID) int {
		return cmp.Or(
			ordering.TrueFirst(a == r.Leader, b == r.Leader),
			ordering.TrueFirst(slices.Contains(r.InSync, a), slices.Contains(r.InSync, b)),
			cmp.Compare(racks[rackOf(image, a)], racks[rackOf(image, b)]),
			// Writes would pause if the quorum needed a lagging member of the ISR.
			ordering.TrueFirst(slices.Contains(r.CaughtUp, a), slices.Contains(r.CaughtUp, b)),
			// The operator intends to empty a draining or cordoned node.
			ordering.TrueFirst(l.byNode[a] != nil, l.byNode[b] != nil),
		)
	}

	removed := p.VoterNodes()
	for range r.Voters {
		best := slices.MinFunc(removed, compare)
		removed = slices.DeleteFunc(removed, func(n metadata.NodeID) bool { return n == best })
		racks[rackOf(image, best)]++
	}
	return slices.DeleteFunc(p.VoterNodes(), func(n metadata.NodeID) bool { return slices.Contains(removed, n) }), nil
}

// addVoters returns the voters of p, followed by enough new voters to reach count.
//
// It fails if the best rack has only unusable nodes. A move to such a node would stall, and nothing
// would spread the voters of the pinned partition after a move to a worse rack.
func (l *clusterLoad) addVoters(image *metadata.Image, p *metadata.Partition, count int) ([]metadata.NodeID, error) {
	if err := l.checkFreeNodes(p, count); err != nil {
		return nil, err
	}

	voters := p.VoterNodes()
	readers := p.ReadOnlyNodes(voters)
	topicReplicas := l.replicasOfTopic(image, p.Topic)
	taken := make(map[metadata.NodeID]bool)
	racks := make(map[string]int)
	for _, n := range voters {
		taken[n] = true
		racks[rackOf(image, n)]++
	}

	for len(voters) < count {
		best := l.selectNode(func(a, b *nodeLoad) int {
			return cmp.Or(
				cmp.Compare(racks[a.rack], racks[b.rack]),
				ordering.TrueFirst(a.usable, b.usable),
				ordering.TrueFirst(!slices.Contains(readers, a.node), !slices.Contains(readers, b.node)),
				cmp.Compare(topicReplicas[a.node], topicReplicas[b.node]),
				cmp.Compare(a.replicas, b.replicas),
				cmp.Compare(a.node, b.node),
			)
		}, taken)
		if !best.usable {
			return nil, protocol.Errorf(kerr.InvalidReplicationFactor,
				"%s-%d needs node %d for %d replicas in as many racks as possible, but that node is down, impaired, "+
					"in maintenance or low on disk space: restore or cordon it, or assign the replicas with --to",
				p.Topic, p.Index, best.node, count)
		}

		voters = append(voters, best.node)
		taken[best.node] = true
		racks[best.rack]++
		if !slices.Contains(readers, best.node) {
			best.replicas++
			topicReplicas[best.node]++
		}
	}
	return voters, nil
}

// checkFreeNodes returns an error if too few nodes can receive a replica for p to have count voters
// in addition to its read replicas.
func (l *clusterLoad) checkFreeNodes(p *metadata.Partition, count int) error {
	hosts := p.Nodes()
	limit := p.ReplicationFactor()
	for _, n := range l.nodes {
		if !slices.Contains(hosts, n.node) {
			limit++
		}
	}
	if count <= limit {
		return nil
	}

	remedy := "add or uncordon a node"
	if hasReaders := len(p.Replicas) > p.ReplicationFactor(); hasReaders {
		remedy += ", or promote a read replica with `troupe topic promote`"
	}
	return protocol.Errorf(kerr.InvalidReplicationFactor,
		"%s-%d cannot have %d replicas: the cluster has nodes for at most %d; %s",
		p.Topic, p.Index, count, limit, remedy)
}

// replicasOfTopic returns the number of a topic's replicas on each node. The caller adds the
// replicas that it places, so that the requests for the topic's other partitions see them.
func (l *clusterLoad) replicasOfTopic(image *metadata.Image, topic string) map[metadata.NodeID]int {
	if counts := l.resizedTopics[topic]; counts != nil {
		return counts
	}

	counts := make(map[metadata.NodeID]int)
	for _, p := range image.Topics[topic].Partitions {
		for _, r := range p.Replicas {
			counts[r.Node]++
		}
	}
	l.resizedTopics[topic] = counts
	return counts
}

// rackOf returns the rack of a node, even if it is down, cordoned or draining.
func rackOf(image *metadata.Image, id metadata.NodeID) string {
	if n := image.Nodes[id]; n != nil {
		return n.Rack
	}
	return ""
}
