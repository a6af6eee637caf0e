package handler

import (
	"hash/fnv"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// localPartition is a partition with its local replica and that replica's view.
type localPartition struct {
	partition *metadata.Partition
	topic     *metadata.Topic
	ref       *replica.Ref
	view      *replica.View
}

// errNotLeader returns NOT_LEADER_OR_FOLLOWER, which causes the client to refresh its metadata.
func errNotLeader(p *metadata.Partition) *protocol.Error {
	return protocol.Errorf(kerr.NotLeaderForPartition, "this node is not the leader of %s-%d", p.Topic, p.Index)
}

// lookupLeaderReplica returns the local replica of partition n if it is the leader. It validates
// the client's leader epoch (KIP-320) unless epoch is -1. On error, the result contains the fields
// that could be resolved.
func lookupLeaderReplica(c LocalStorage, t *metadata.Topic, n, epoch int32) (localPartition, *protocol.Error) {
	p, err := partitionOf(t, n)
	if err == nil {
		err = t.CheckAvailable()
	}
	if err != nil {
		return localPartition{}, err
	}

	ref := c.Replica(p.RaftGroup)
	if ref == nil {
		return localPartition{partition: p}, errNotLeader(p)
	}

	l := localPartition{partition: p, topic: t, ref: ref, view: ref.View()}
	hasLeader := l.view.Role == replica.Leader || l.view.Leader != 0
	switch {
	case epoch >= 0 && epoch < l.view.Epoch && hasLeader:
		return l, protocol.Errorf(kerr.FencedLeaderEpoch,
			"the request's leader epoch is older than the current epoch %d", l.view.Epoch)
	case epoch >= 0 && epoch > l.view.Epoch:
		return l, protocol.Errorf(kerr.UnknownLeaderEpoch,
			"the request's leader epoch is newer than this node's epoch %d", l.view.Epoch)
	case l.view.Role != replica.Leader:
		return l, errNotLeader(p)
	}
	return l, nil
}

// lookupAnyReplica is like lookupLeaderReplica, but also accepts a follower or learner that has a known leader.
func lookupAnyReplica(c LocalStorage, t *metadata.Topic, n, epoch int32) (localPartition, *protocol.Error) {
	l, err := lookupLeaderReplica(c, t, n, epoch)
	if err == nil || err.Kafka != kerr.NotLeaderForPartition || l.view == nil {
		return l, err
	}

	follows := l.view.Role == replica.Follower || l.view.Role == replica.Learner
	if l.view.Leader == 0 || !follows {
		return l, err // Without a leader, the replica may be stale and receives no updates.
	}
	l.ref.RecordFollowerRead()
	return l, nil
}

// leaderHint redirects a client to a partition's current leader (KIP-951).
type leaderHint struct {
	node     metadata.NodeID // -1 if no reachable leader is known
	epoch    int32           // latest known leader epoch, or -1
	endpoint metadata.Listener
	rack     *string
}

// leaderHintFor returns a redirect to the latest known leader of p, which may be nil. It never
// redirects to this node.
func (c *Call) leaderHintFor(p *metadata.Partition) leaderHint {
	if h := c.currentLeader(p); h.node != c.Cluster.Self() {
		return h
	}
	return leaderHint{node: -1, epoch: -1}
}

// currentLeader is like leaderHintFor, but can return this node, which may have won an election
// since it rejected the request.
func (c *Call) currentLeader(p *metadata.Partition) leaderHint {
	if p == nil {
		return leaderHint{node: -1, epoch: -1}
	}

	var localView *replica.View
	if ref := c.Cluster.Replica(p.RaftGroup); ref != nil {
		localView = ref.View()
	}
	leader, epoch := latestKnownLeader(p, c.Cluster.Leadership(p.RaftGroup), localView)

	node := c.Cluster.Image().Nodes[leader]
	if node == nil || !acceptsClients(c.Cluster.Health().Of(leader)) {
		return leaderHint{node: -1, epoch: epoch}
	}

	addr, ok := clientEndpoint(node, c.Listener)
	if !ok {
		return leaderHint{node: -1, epoch: epoch}
	}
	return leaderHint{node: leader, epoch: epoch, endpoint: addr, rack: rackOrNil(node)}
}

// latestKnownLeader returns the newer of the leader reported to this node and the leader that the
// local replica follows. The replica learns of an election first. node is -1 if the leader is
// unknown.
func latestKnownLeader(
	p *metadata.Partition, reported clusterinfo.LeaderAndISR, localView *replica.View,
) (node metadata.NodeID, epoch int32) {
	node, epoch = -1, -1
	if reported.Known {
		node, epoch = reported.Node, reported.Epoch
	}

	if localView == nil || localView.Role == replica.Leader || localView.Epoch <= epoch {
		return node, epoch
	}

	node, epoch = -1, localView.Epoch
	for _, r := range p.Members() {
		if r.ID == localView.Leader {
			node = r.Node
		}
	}
	return node, epoch
}

// selectReplicaInRack selects a healthy, sufficiently caught-up replica in the client's rack
// (KIP-392). It prefers read-only replicas and distributes clients by a hash of the client ID. It
// returns false if the leader is in that rack or no replica qualifies.
func selectReplicaInRack(
	image *metadata.Image, l localPartition, rack, client string, self metadata.NodeID,
	healthy func(metadata.NodeID) bool,
) (metadata.NodeID, bool) {
	if n := image.Nodes[self]; n == nil || n.Rack == rack {
		return 0, false
	}

	nodesWithRole := func(role metadata.Role) (nodes []metadata.NodeID) {
		for _, r := range l.partition.Replicas {
			n := image.Nodes[r.Node]
			inRack := n != nil && n.Rack == rack
			eligible := inRack && r.Role == role && r.Node != self
			if eligible && healthy(r.Node) && slices.Contains(l.view.Readers, r.ID) {
				nodes = append(nodes, r.Node)
			}
		}
		return nodes
	}

	candidates := nodesWithRole(metadata.Reader)
	if len(candidates) == 0 {
		candidates = nodesWithRole(metadata.Voter)
	}
	if len(candidates) == 0 {
		return 0, false
	}

	h := fnv.New32a()
	h.Write([]byte(client))
	return candidates[h.Sum32()%uint32(len(candidates))], true
}
