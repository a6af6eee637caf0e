package supervisor

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/internal/ordering"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// CheckReplicationFactor returns INVALID_REPLICATION_FACTOR unless a cluster with the given number of eligible nodes
// can provide replicationFactor replicas. The message matches Kafka's.
func CheckReplicationFactor(replicationFactor, nodes int) error {
	if replicationFactor < 1 || replicationFactor > nodes {
		return protocol.Errorf(kerr.InvalidReplicationFactor, "Unable to replicate the partition %d time(s): "+
			"The target replication factor of %d cannot be reached because only %d broker(s) are registered "+
			"or some brokers have all their log directories cordoned.",
			replicationFactor, replicationFactor, nodes)
	}
	return nil
}

// placePartitions selects the nodes for n new partitions, preferred leader first, and adds them to l. It balances
// replicas and preferred leaders within the topic, including its existing partitions, and then across all topics. It
// also balances failover leaders (the second node of each partition) and spreads each partition over as many racks as
// possible. It selects unusable nodes only if too few other nodes exist. leaderRacks affects only
// the order of each partition's nodes.
func (l *clusterLoad) placePartitions(
	n, replicationFactor int, leaderRacks metadata.LeaderRacks, existing ...*metadata.Partition,
) ([][]metadata.NodeID, error) {
	if err := CheckReplicationFactor(replicationFactor, len(l.nodes)); err != nil {
		return nil, err
	}
	if n < 1 || n > MaxPartitionsPerRequest {
		return nil, protocol.Errorf(kerr.InvalidPartitions,
			"cannot place %d partitions: the count must be between 1 and %d", n, MaxPartitionsPerRequest)
	}

	l.selectTopic(existing)
	placement := make([][]metadata.NodeID, n)
	for i := range placement {
		placement[i] = l.placePartition(replicationFactor)
	}

	l.rebalance(placement, leaderRacks)
	return placement, nil
}

// selectTopic sets the per-topic counts of the nodes to those of the given partitions.
func (l *clusterLoad) selectTopic(partitions []*metadata.Partition) {
	for _, node := range l.nodes {
		node.topicReplicas = 0
		node.topicLeaders = 0
	}

	for _, p := range partitions {
		for i, r := range p.Replicas {
			if node := l.byNode[r.Node]; node != nil {
				node.topicReplicas++
				if i == 0 {
					node.topicLeaders++
				}
			}
		}
	}
}

// rebalance applies the planner's rules to new partitions, which l must already include. Placing one partition at a
// time can leave an imbalance that the planner would otherwise correct by copying data.
func (l *clusterLoad) rebalance(placement [][]metadata.NodeID, leaderRacks metadata.LeaderRacks) {
	s := &planState{byID: make(map[metadata.NodeID]*planNode)}
	for _, n := range l.nodes {
		s.addNode(&planNode{id: n.node, rack: n.rack, usable: n.usable, replicas: n.replicas, leaders: n.leaders})
	}

	topic := s.addTopic(false)
	topic.leaderRacks = leaderRacks
	for i, n := range l.nodes {
		topic.replicas[i] = n.topicReplicas
		topic.leaders[i] = n.topicLeaders
	}

	empty := new(metadata.Partition)
	for _, nodes := range placement {
		p := &planPartition{current: empty, topic: topic, stable: true}
		for _, id := range nodes {
			p.targets = append(p.targets, metadata.Target{Node: id, Role: metadata.Voter})
		}
		topic.partitions = append(topic.partitions, p)
	}

	s.balanceReplicas()
	s.balanceLeaders()

	for i, n := range l.nodes {
		n.replicas = s.nodes[i].replicas
		n.leaders = s.nodes[i].leaders
	}
	for i, p := range topic.partitions {
		if !p.changed {
			continue
		}

		nodes := make([]*nodeLoad, len(p.targets))
		for j, t := range p.targets {
			nodes[j] = l.byNode[t.Node]
		}
		l.countFollowers(placement[i], -1)
		placement[i] = l.orderFollowers(nodes, leaderRacks)
	}
}

// clusterLoad holds per-node replica counts and is updated during placement.
type clusterLoad struct {
	nodes  []*nodeLoad
	byNode map[metadata.NodeID]*nodeLoad
	followerPairs
	// resizedTopics caches the results of replicasOfTopic.
	resizedTopics map[string]map[metadata.NodeID]int
}

// followerPairs counts the partitions that pairs of nodes share.
type followerPairs struct {
	// failoverCounts counts partitions by preferred leader and first failover node.
	failoverCounts map[nodePair]int
	// followerCounts counts partitions by preferred leader and follower.
	followerCounts map[nodePair]int
}

type nodePair struct{ first, second metadata.NodeID }

// nodeLoad holds one node's replica and leader counts.
type nodeLoad struct {
	node     metadata.NodeID
	rack     string
	usable   bool
	replicas int
	leaders  int // partitions that prefer the node as leader

	topicReplicas, topicLeaders int32 // counts for the topic being placed
}

// imageCounts holds the replica counts of a metadata image, including those of nodes that accept no
// new replicas. The zero value describes an empty image.
type imageCounts struct {
	image             *metadata.Image
	replicas, leaders map[metadata.NodeID]int
	followers         followerPairs
}

// advance updates the counts from the partitions that differ from the previous image.
func (c *imageCounts) advance(image *metadata.Image) {
	if c.image == nil {
		c.replicas = make(map[metadata.NodeID]int)
		c.leaders = make(map[metadata.NodeID]int)
		c.followers = followerPairs{failoverCounts: make(map[nodePair]int), followerCounts: make(map[nodePair]int)}
	}

	removed, added := metadata.DiffPartitions(c.image, image)
	c.image = image
	c.count(removed, -1)
	c.count(added, 1)
}

func (c *imageCounts) count(partitions []*metadata.Partition, delta int) {
	for _, p := range partitions {
		c.followers.countFollowers(p.Nodes(), delta)
		for i, r := range p.Replicas {
			c.replicas[r.Node] += delta
			if i == 0 {
				c.leaders[r.Node] += delta
			}
		}
	}
}

// newClusterLoad counts all partitions of image.
func newClusterLoad(image *metadata.Image, usable func(metadata.NodeID) bool) *clusterLoad {
	return new(imageCounts).loadOf(image, usable)
}

// loadOf advances c to image and returns its load, which the caller may modify.
func (c *imageCounts) loadOf(image *metadata.Image, usable func(metadata.NodeID) bool) *clusterLoad {
	c.advance(image)

	l := &clusterLoad{
		byNode: make(map[metadata.NodeID]*nodeLoad, len(image.Nodes)),
		followerPairs: followerPairs{
			failoverCounts: maps.Clone(c.followers.failoverCounts),
			followerCounts: maps.Clone(c.followers.followerCounts),
		},
		resizedTopics: make(map[string]map[metadata.NodeID]int),
	}

	for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
		if !image.IsPlacementNode(id) {
			continue
		}

		node := &nodeLoad{
			node: id, rack: image.Nodes[id].Rack, usable: usable(id), replicas: c.replicas[id], leaders: c.leaders[id],
		}
		l.byNode[id] = node
		l.nodes = append(l.nodes, node)
	}
	return l
}

// placePartition selects the nodes for one partition. The leader goes to the node with the fewest
// leaders. Followers prefer unused racks, then nodes with the fewest replicas. The counts of the topic
// take precedence over the totals.
func (l *clusterLoad) placePartition(replicas int) []metadata.NodeID {
	taken := make(map[metadata.NodeID]bool, replicas)
	racks := make(map[string]int)
	nodes := make([]*nodeLoad, 0, replicas)

	for i := range replicas {
		best := l.selectNode(func(a, b *nodeLoad) int {
			order := ordering.TrueFirst(a.usable, b.usable)
			if i == 0 {
				return cmp.Or(
					order,
					cmp.Compare(a.topicLeaders, b.topicLeaders),
					cmp.Compare(a.leaders, b.leaders),
					cmp.Compare(a.topicReplicas, b.topicReplicas),
					cmp.Compare(a.replicas, b.replicas),
					cmp.Compare(a.node, b.node),
				)
			}

			leader := nodes[0].node
			followedByA := l.followerCounts[nodePair{first: leader, second: a.node}]
			followedByB := l.followerCounts[nodePair{first: leader, second: b.node}]
			return cmp.Or(
				order,
				cmp.Compare(racks[a.rack], racks[b.rack]),
				cmp.Compare(a.topicReplicas, b.topicReplicas),
				cmp.Compare(a.replicas, b.replicas),
				cmp.Compare(followedByA, followedByB),
				cmp.Compare(a.leaders, b.leaders),
				cmp.Compare(a.node, b.node),
			)
		}, taken)

		taken[best.node] = true
		racks[best.rack]++
		best.replicas++
		best.topicReplicas++
		if i == 0 {
			best.leaders++
			best.topicLeaders++
		}

		nodes = append(nodes, best)
	}
	return l.orderFollowers(nodes, nil) // rebalance applies the preferred leader racks
}

// orderFollowers sorts followers so that the leader's least used failover node comes first.
// Otherwise one node could inherit all partitions of a failed node. Followers in leaderRacks
// precede all other nodes.
func (l *clusterLoad) orderFollowers(nodes []*nodeLoad, leaderRacks metadata.LeaderRacks) []metadata.NodeID {
	leader := nodes[0].node
	failovers := func(n *nodeLoad) int { return l.failoverCounts[nodePair{first: leader, second: n.node}] }
	slices.SortStableFunc(nodes[1:], func(a, b *nodeLoad) int {
		return cmp.Or(
			ordering.TrueFirst(slices.Contains(leaderRacks, a.rack), slices.Contains(leaderRacks, b.rack)),
			ordering.TrueFirst(a.usable, b.usable),
			cmp.Compare(failovers(a), failovers(b)),
		)
	})

	ids := make([]metadata.NodeID, len(nodes))
	for i, b := range nodes {
		ids[i] = b.node
	}

	l.countFollowers(ids, 1)
	return ids
}

// countFollowers adds delta to the failover and follower counts of one partition's nodes.
func (f *followerPairs) countFollowers(nodes []metadata.NodeID, delta int) {
	for i, n := range nodes {
		pair := nodePair{first: nodes[0], second: n}
		if i == 1 {
			f.failoverCounts[pair] += delta
		}
		if i > 0 {
			f.followerCounts[pair] += delta
		}
	}
}

func (l *clusterLoad) selectNode(compare func(a, b *nodeLoad) int, taken map[metadata.NodeID]bool) *nodeLoad {
	var best *nodeLoad
	for _, b := range l.nodes {
		if !taken[b.node] && (best == nil || compare(b, best) < 0) {
			best = b
		}
	}
	return best
}
