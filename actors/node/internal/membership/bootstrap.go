package membership

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// handshake is the JSON request and response with which two nodes identify themselves.
type handshake struct {
	Node        metadata.NodeID `json:"Node"`
	Incarnation uint64          `json:"Incarnation"`
	RunID       uint64          `json:"RunID,omitempty"` // identifies the sender's process
	Peers       string          `json:"Peers"`           // configured peer list; see formatPeerList
	// BootstrapMembers maps the initial members to their incarnations. It is nil until the node has
	// bootstrapped or joined.
	BootstrapMembers map[metadata.NodeID]uint64 `json:"BootstrapMembers"`
	// Retired is true if the sender has retired a disk. A cluster may then exist even if
	// BootstrapMembers is nil.
	Retired bool `json:"Retired,omitempty"`
	// Removed, in a response, notifies the caller that it is no longer a member.
	Removed bool `json:"Removed,omitempty"`
	// RemovedIncarnation, in a request, notifies the receiver that this disk incarnation is no
	// longer a member. Zero means unset.
	RemovedIncarnation uint64 `json:"RemovedIncarnation,omitempty"`
	// ReceiverIsMember, in a request, means that the sender's current metadata lists the receiver's
	// node ID. A node that only has the receiver in peers or join does not set it.
	ReceiverIsMember bool `json:"ReceiverIsMember,omitempty"`
	// HasQuorum, in a request, means that the sender knows a metadata leader. Otherwise, its
	// metadata can be of any age, and its cluster may no longer exist.
	HasQuorum bool `json:"HasQuorum,omitempty"`
	// Restores is the number of times that the sender's data directory was marked as restored.
	Restores uint64 `json:"Restores,omitempty"`
	// Features lists the feature levels that the sender supports.
	Features map[string]metadata.LevelRange `json:"Features,omitempty"`
	// Control and Bulk are the sender's advertised peer addresses.
	Control string `json:"Control,omitempty"`
	Bulk    string `json:"Bulk,omitempty"`
}

// bootstrapDecision is the result of decideBootstrap.
type bootstrapDecision struct {
	bootstrap      bool
	clusterExists  bool // a responder has bootstrapped or joined
	initialMembers map[metadata.NodeID]uint64
	missing        []metadata.NodeID // expected nodes that have not reported a new disk
	missingSeeds   []string          // join addresses that have not reported a new disk
}

// decideBootstrap determines whether a new node may bootstrap its metadata replica. It may if all
// expected nodes responded that they have a new disk, in which case they become the initial
// members, or if a bootstrapped node lists its current incarnation as an initial member. This
// prevents a node that lost its disk from voting again under its old replica ID.
//
// An empty disk does not show whether the cluster is new or the node has lost its data. A majority
// of empty disks proves nothing either: the node that did not respond may hold the existing
// cluster, and the others would form a second one. The wait for all nodes therefore has no time
// limit (invariant 8).
func decideBootstrap(
	self handshake, expected []metadata.NodeID, responses map[metadata.NodeID]handshake,
) (bootstrapDecision, error) {
	for _, n := range slices.Sorted(maps.Keys(responses)) {
		if err := checkCompatible(self, responses[n]); err != nil {
			return bootstrapDecision{}, err
		}
	}

	if self.BootstrapMembers != nil {
		return bootstrapDecision{bootstrap: true, initialMembers: self.BootstrapMembers}, nil
	}

	// If the cluster exists, this disk must be one of those that formed it.
	var initialMembers map[metadata.NodeID]uint64
	for _, n := range slices.Sorted(maps.Keys(responses)) {
		if members := responses[n].BootstrapMembers; members != nil {
			if members[self.Node] != self.Incarnation {
				return bootstrapDecision{}, errForeignDisk{node: self.Node, peer: n}
			}
			initialMembers = members
		}
	}
	if initialMembers != nil {
		return bootstrapDecision{bootstrap: true, initialMembers: initialMembers}, nil
	}

	// No responder belongs to a cluster. A retired disk once did, so it does not count as new.
	initialMembers = map[metadata.NodeID]uint64{self.Node: self.Incarnation}
	var missing []metadata.NodeID
	for _, n := range expected {
		if resp, ok := responses[n]; ok && !resp.Retired {
			initialMembers[n] = resp.Incarnation
		} else if n != self.Node {
			missing = append(missing, n)
		}
	}
	return bootstrapDecision{bootstrap: len(missing) == 0, initialMembers: initialMembers, missing: missing}, nil
}

// decideBootstrapWithSeeds extends decideBootstrap to the join addresses. A cluster that has grown
// can outlive the disks of all its initial members, so a new cluster also requires every seed to
// report a new disk. seeds has nil for an address that did not respond.
func decideBootstrapWithSeeds(
	self handshake, expected []metadata.NodeID, peers map[metadata.NodeID]handshake, seeds map[string]*handshake,
) (bootstrapDecision, error) {
	responses := make(map[metadata.NodeID]handshake)
	maps.Copy(responses, peers)
	var missing []string
	for _, address := range slices.Sorted(maps.Keys(seeds)) {
		switch seed := seeds[address]; {
		case seed != nil && seed.BootstrapMembers != nil:
			responses[seed.Node] = *seed
		case seed == nil || seed.Retired:
			missing = append(missing, address)
		}
	}

	clusterExists := false
	for _, resp := range responses {
		clusterExists = clusterExists || resp.BootstrapMembers != nil
	}

	decision, err := decideBootstrap(self, expected, responses)
	decision.clusterExists = clusterExists
	if !clusterExists && len(missing) > 0 {
		decision.bootstrap = false
		decision.missingSeeds = missing
	}
	return decision, err
}

// checkCompatible returns an error if the two nodes cannot belong to the same cluster.
func checkCompatible(self, other handshake) error {
	switch {
	case other.isForeignTo(self.BootstrapMembers):
		return fmt.Errorf(
			"node %d belongs to another cluster than the data directory of this node %d: check the peers of both",
			other.Node, self.Node)
	case self.BootstrapMembers == nil && self.Peers != other.Peers && !other.isJoinedPeerOf(self.Node):
		return errPeerListMismatch(self, other)
	}
	return nil
}

// isForeignTo reports whether the sender belongs to another cluster than a disk with the given
// initial members. A disk without a cluster is foreign to none.
func (h *handshake) isForeignTo(initialMembers map[metadata.NodeID]uint64) bool {
	return h.BootstrapMembers != nil && initialMembers != nil && !maps.Equal(h.BootstrapMembers, initialMembers)
}

// hasNewDisk reports whether the sender's disk has never belonged to a cluster.
func (h *handshake) hasNewDisk() bool { return h.BootstrapMembers == nil && !h.Retired }

// isJoinedPeerOf reports whether the sender has no peer list and belongs to a cluster with the
// given initial member. Such a node runs with `join`, because it joined later or an initial member
// was removed, so peer lists are not compared.
func (h *handshake) isJoinedPeerOf(initialMember metadata.NodeID) bool {
	_, ok := h.BootstrapMembers[initialMember]
	return h.Peers == "" && ok
}

func errPeerListMismatch(self, other handshake) error {
	return fmt.Errorf(
		"the peer lists of node %d and node %d differ, so they will not form a cluster: node %d was started with [%s], node %d with [%s]; "+
			"start both with the same list", self.Node, other.Node, self.Node, self.Peers, other.Node, other.Peers)
}

// errForeignDisk means that the cluster was bootstrapped without this data directory, so the node
// can only join as a new member.
type errForeignDisk struct{ node, peer metadata.NodeID }

func (e errForeignDisk) Error() string {
	return fmt.Sprintf("node %d recorded node %d with a different data directory, and this directory is empty: "+
		"a node that lost its data must not vote under its old ID",
		e.peer, e.node)
}

// formatPeerList returns the canonical form of a peer list for comparison and display.
func formatPeerList(peers map[metadata.NodeID]transport.Address) string {
	var all []string
	for _, n := range slices.Sorted(maps.Keys(peers)) {
		all = append(all, fmt.Sprintf("%d@%s", n, peers[n].Control))
	}
	return strings.Join(all, ",")
}

// bootstrapMetaAppend returns the write that bootstraps the metadata replica of node n. All nodes
// must derive the same voters, so it ignores racks, which can change between two handshakes. The
// supervisor spreads the voters as soon as the initial members have registered.
func bootstrapMetaAppend(n metadata.NodeID, initialMembers map[metadata.NodeID]uint64) storage.Append {
	var voters, learners []storage.ReplicaID
	for _, m := range nodectx.MetaMembers(initialMembers) {
		if len(voters) < metadata.MetaVoters(len(initialMembers)) {
			voters = append(voters, m.Replica)
		} else {
			learners = append(learners, m.Replica)
		}
	}
	return raft.Bootstrap(metadata.MetaRaftGroup, metadata.MetaReplica(n), voters, learners)
}
