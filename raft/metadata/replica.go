package metadata

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// Replica is a current or future member of a Raft group. Replica IDs are never reused.
type Replica struct {
	ID          storage.ReplicaID `json:"ID"`
	Node        NodeID            `json:"Node"`
	Incarnation uint64            `json:"Incarnation"` // node's incarnation when the replica was placed
	// Bootstrap replicas start with the partition's initial membership. Other replicas start empty
	// and join through a membership change.
	Bootstrap bool `json:"Bootstrap,omitempty"`
	Role      Role `json:"Role,omitempty"`
	// Pending is set until a MembershipReport shows the replica in its assigned role.
	Pending bool `json:"Pending,omitempty"`
	// Reinstated is set on a pending replica whose removal was canceled. If a report omits it, the
	// removal has already happened and its ID is retired.
	Reinstated bool `json:"Reinstated,omitempty"`
	// Lost marks a leaving replica whose data must not be used. It never votes again, and its node
	// deletes any remaining data.
	Lost bool `json:"Lost,omitempty"`

	Unknown Unknown `json:"-"`
}

// HasJoined reports whether r is known to have joined its Raft group.
func (r Replica) HasJoined() bool { return !r.Pending || r.Reinstated }

// Role specifies whether a replica votes.
type Role uint8

const (
	// Voter is a replica that counts towards the quorum and may become leader.
	Voter Role = iota
	// Reader is a permanent learner. It replicates the log and serves reads without affecting
	// commits or elections.
	Reader
)

// NodeState is a node's administrative state.
type NodeState uint8

const (
	// Active nodes hold replicas and leaderships.
	Active NodeState = iota
	// Maintenance moves leaderships off a node but retains its replicas.
	Maintenance
	// Draining moves all replicas and leaderships off a node before it is removed.
	Draining
	// Replacing means that the node's disk was declared lost and the node is expected to rejoin
	// with an empty disk.
	Replacing
)

var nodeStates = [...]string{"active", "maintenance", "draining", "replacing"}

func (s NodeState) String() string { return nodeStates[s] }

// AcceptsReplicas reports whether the node's state allows new replicas.
func (n *Node) AcceptsReplicas() bool { return n.State == Active || n.State == Maintenance }

// CheckNodeEligible returns an error if the state of n allows no new replicas. CheckPlacementNode
// also considers cordons.
func (i *Image) CheckNodeEligible(n NodeID) *protocol.Error {
	switch node := i.Nodes[n]; {
	case node == nil:
		return protocol.Errorf(kerr.InvalidReplicaAssignment, "node %d is not in the cluster", n)
	case !node.AcceptsReplicas():
		return protocol.Errorf(kerr.InvalidReplicaAssignment, "node %d is %s and cannot accept new replicas",
			n, node.State)
	case i.IsRetired(n, node.Incarnation):
		return protocol.Errorf(kerr.InvalidReplicaAssignment,
			"node %d has lost its disk and cannot accept new replicas", n)
	}
	return nil
}

// CurrentVoters returns the voters that are known to have joined, including leaving voters.
func (p *Partition) CurrentVoters() (voters []Replica) {
	for _, r := range p.Members() {
		if r.Role == Voter && r.HasJoined() {
			voters = append(voters, r)
		}
	}
	return voters
}

// Members returns the target replicas followed by the leaving replicas. The caller must not modify
// the result.
func (p *Partition) Members() []Replica {
	if len(p.Leaving) == 0 {
		return p.Replicas
	}
	return append(slices.Clone(p.Replicas), p.Leaving...)
}

// Nodes returns the nodes with a replica that is not lost, in preference order, with leaving
// replicas last.
func (p *Partition) Nodes() []NodeID {
	nodes := make([]NodeID, 0, len(p.Replicas)+len(p.Leaving))
	for _, r := range p.Members() {
		if !r.Lost && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// ReplicaIDs returns the IDs of the target replicas, for use as AlterReplicas.ExpectedReplicas.
func (p *Partition) ReplicaIDs() []storage.ReplicaID {
	ids := make([]storage.ReplicaID, len(p.Replicas))
	for i, r := range p.Replicas {
		ids[i] = r.ID
	}
	return ids
}

// ReadOnlyNodes returns the nodes that host a read-only replica and are not among voters.
func (p *Partition) ReadOnlyNodes(voters []NodeID) (nodes []NodeID) {
	for _, r := range p.Replicas {
		if r.Role == Reader && !slices.Contains(voters, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// IsReconfiguring reports whether any replica is pending or leaving.
func (p *Partition) IsReconfiguring() bool {
	return len(p.Leaving) > 0 || slices.ContainsFunc(p.Replicas, func(r Replica) bool { return r.Pending })
}

// ReplicasOnNode returns the partition replicas assigned to a node incarnation, excluding its
// metadata replica.
func (i *Image) ReplicasOnNode(n NodeID, incarnation uint64) map[storage.RaftGroupID]PlacedReplica {
	placed := make(map[storage.RaftGroupID]PlacedReplica)
	for _, t := range i.Topics {
		for _, p := range t.Partitions {
			if r, ok := p.ReplicaOnNode(n, incarnation); ok {
				placed[p.RaftGroup] = PlacedReplica{Partition: p, Replica: r}
			}
		}
	}
	return placed
}

// MetaReplicaOnNode returns the metadata replica assigned to a node incarnation.
func (i *Image) MetaReplicaOnNode(n NodeID, incarnation uint64) (PlacedReplica, bool) {
	if i.Meta == nil {
		return PlacedReplica{}, false
	}
	r, ok := i.Meta.ReplicaOnNode(n, incarnation)
	return PlacedReplica{Partition: i.Meta, Replica: r}, ok
}

// ReplicaOnNode returns the replica assigned to a node incarnation, ignoring lost replicas.
func (p *Partition) ReplicaOnNode(n NodeID, incarnation uint64) (Replica, bool) {
	for _, list := range [][]Replica{p.Replicas, p.Leaving} {
		for _, r := range list {
			if r.Node == n && r.Incarnation == incarnation && !r.Lost {
				return r, true
			}
		}
	}
	return Replica{}, false
}

// IsReplicaLost reports whether r is marked as lost or belongs to a disk that is no longer in the
// cluster.
func (i *Image) IsReplicaLost(r Replica) bool {
	n := i.Nodes[r.Node]
	return r.Lost || n == nil || n.Incarnation != r.Incarnation || i.IsRetired(r.Node, r.Incarnation)
}

// MetaVoters returns the number of metadata voters for n nodes: five or three if possible,
// otherwise n.
func MetaVoters(n int) int {
	switch {
	case n >= 5:
		return 5
	case n >= 3:
		return 3
	}
	return n
}
