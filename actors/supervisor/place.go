package supervisor

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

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
// replicas, preferred leaders and failover leaders (the second node of each partition) across all topics, and spreads
// each partition over as many racks as possible. It selects unusable nodes only if too few other nodes exist.
func (l *clusterLoad) placePartitions(n, replicationFactor int) ([][]metadata.NodeID, error) {
	if err := CheckReplicationFactor(replicationFactor, len(l.nodes)); err != nil {
		return nil, err
	}
	if n < 1 || n > MaxPartitionsPerRequest {
		return nil, protocol.Errorf(kerr.InvalidPartitions,
			"cannot place %d partitions: the count must be between 1 and %d", n, MaxPartitionsPerRequest)
	}
	placement := make([][]metadata.NodeID, n)
	for i := range placement {
		placement[i] = l.placePartition(replicationFactor)
	}
	for _, nodes := range slices.Backward(placement) {
		l.balanceFollowers(nodes)
	}
	return placement, nil
}

// balanceFollowers replaces each follower of a new partition if a usable node in the same rack has at least two fewer
// replicas. Placement can leave such a difference, because it selects leaders by their leader counts.
func (l *clusterLoad) balanceFollowers(nodes []metadata.NodeID) {
	for i := 1; i < len(nodes); i++ {
		for _, to := range l.nodes {
			from := l.byNode[nodes[i]]
			if to.replicas+2 > from.replicas || to.rack != from.rack || !to.usable || slices.Contains(nodes, to.node) {
				continue
			}
			l.countFollowers(nodes, -1)
			nodes[i] = to.node
			l.countFollowers(nodes, 1)
			from.replicas--
			to.replicas++
		}
	}
}

// clusterLoad holds per-node replica counts and is updated during placement.
type clusterLoad struct {
	nodes  []*nodeLoad
	byNode map[metadata.NodeID]*nodeLoad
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
}

func newClusterLoad(image *metadata.Image, usable func(metadata.NodeID) bool) *clusterLoad {
	byNode := make(map[metadata.NodeID]*nodeLoad, len(image.Nodes))
	l := &clusterLoad{byNode: byNode, failoverCounts: make(map[nodePair]int), followerCounts: make(map[nodePair]int)}
	for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
		if image.CheckPlacementNode(id) != nil {
			continue
		}
		b := &nodeLoad{node: id, rack: image.Nodes[id].Rack, usable: usable(id)}
		byNode[id] = b
		l.nodes = append(l.nodes, b)
	}
	for _, t := range image.Topics {
		for _, p := range t.Partitions {
			l.countFollowers(p.Nodes(), 1)
			for i, r := range p.Replicas {
				if b := byNode[r.Node]; b != nil {
					b.replicas++
					if i == 0 {
						b.leaders++
					}
				}
			}
		}
	}
	return l
}

// placePartition selects the nodes for one partition. The leader goes to the node with the fewest
// leaders. Followers prefer unused racks, then nodes with the fewest replicas.
func (l *clusterLoad) placePartition(replicas int) []metadata.NodeID {
	taken := make(map[metadata.NodeID]bool, replicas)
	racks := make(map[string]int)
	nodes := make([]*nodeLoad, 0, replicas)
	for i := range replicas {
		best := l.selectNode(func(a, b *nodeLoad) int {
			order := preferUsable(a, b)
			if i == 0 {
				return cmp.Or(order, cmp.Compare(a.leaders, b.leaders), cmp.Compare(a.replicas, b.replicas),
					cmp.Compare(a.node, b.node))
			}
			return cmp.Or(order, cmp.Compare(racks[a.rack], racks[b.rack]), cmp.Compare(a.replicas, b.replicas),
				cmp.Compare(l.followerCounts[nodePair{nodes[0].node, a.node}],
					l.followerCounts[nodePair{nodes[0].node, b.node}]), cmp.Compare(a.leaders, b.leaders),
				cmp.Compare(a.node, b.node))
		}, taken)
		taken[best.node] = true
		racks[best.rack]++
		best.replicas++
		if i == 0 {
			best.leaders++
		}
		nodes = append(nodes, best)
	}
	return l.orderFollowers(nodes)
}

// orderFollowers sorts followers so that the leader's least used failover node comes first.
// Otherwise one node could inherit all partitions of a failed node.
func (l *clusterLoad) orderFollowers(nodes []*nodeLoad) []metadata.NodeID {
	first := nodes[0].node
	slices.SortStableFunc(nodes[1:], func(a, b *nodeLoad) int {
		return cmp.Or(preferUsable(a, b),
			cmp.Compare(l.failoverCounts[nodePair{first, a.node}], l.failoverCounts[nodePair{first, b.node}]))
	})
	ids := make([]metadata.NodeID, len(nodes))
	for i, b := range nodes {
		ids[i] = b.node
	}
	l.countFollowers(ids, 1)
	return ids
}

// countFollowers adds delta to the failover and follower counts of one partition's nodes.
func (l *clusterLoad) countFollowers(nodes []metadata.NodeID, delta int) {
	for i, n := range nodes {
		if i == 1 {
			l.failoverCounts[nodePair{nodes[0], n}] += delta
		}
		if i > 0 {
			l.followerCounts[nodePair{nodes[0], n}] += delta
		}
	}
}

func preferUsable(a, b *nodeLoad) int {
	switch {
	case a.usable == b.usable:
		return 0
	case a.usable:
		return -1
	}
	return 1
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
