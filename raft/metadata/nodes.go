package metadata

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

func (c *FormCluster) apply(i *Image, _ *Result) *protocol.Error {
	if i.ClusterID != "" {
		return nil
	}

	i.ClusterID = c.ClusterID
	if len(c.Levels) > 0 {
		i.Levels = maps.Clone(c.Levels)
		i.LevelsAt = i.Index
	}

	i.Meta = &Partition{RaftGroup: MetaRaftGroup, Version: i.Index}

	// The lowest node IDs vote, regardless of their racks. Otherwise, a node that restarts with
	// another rack during the bootstrap could give its peers different initial configurations. The
	// supervisor spreads the voters later (ADR 15).
	for at, n := range slices.Sorted(maps.Keys(c.InitialNodes)) {
		r := Replica{ID: MetaReplica(n), Node: n, Incarnation: c.InitialNodes[n], Bootstrap: true}
		if at >= MetaVoters(len(c.InitialNodes)) {
			r.Role = Reader
		}
		i.Meta.Replicas = append(i.Meta.Replicas, r)
		i.Meta.InitialReplicas = append(i.Meta.InitialReplicas, r.ID)
	}
	return nil
}

// RetiredDirectoryRemedy tells an operator how to reuse a node whose data directory is retired.
const RetiredDirectoryRemedy = "join again with an empty directory, but keep this one if the cluster lost records, " +
	"because it may have their only copy"

func (n *RegisterNode) apply(i *Image, _ *Result) *protocol.Error {
	node := n.Node
	existing := i.Nodes[node.ID]
	hasOtherDisk := existing != nil && existing.Incarnation != node.Incarnation

	switch {
	case i.IsRetired(node.ID, node.Incarnation):
		return protocol.Errorf(kerr.DuplicateBrokerRegistration,
			"node %d with this data directory was removed from the cluster or declared lost, and cannot come back "+
				"under its old identity: %s", node.ID, RetiredDirectoryRemedy)
	case existing != nil && existing.State == Replacing:
		node.State = Active
	case hasOtherDisk && existing.State == Draining && i.IsRetired(existing.ID, existing.Incarnation):
		return protocol.Errorf(kerr.DuplicateBrokerRegistration,
			"node %d is being decommissioned and its disk was declared lost: start this node with "+
				"a different ID or, to replace the lost node, cancel the decommission first (troupe "+
				"cluster decommission %d --cancel)", node.ID, node.ID)
	case hasOtherDisk:
		return protocol.Errorf(kerr.DuplicateBrokerRegistration,
			"node id %d is taken by a node with another data directory: start this node with its "+
				"original data or a different ID or, if the disk is lost, declare the loss first "+
				"(troupe cluster replace %d)", node.ID, node.ID)
	case existing != nil:
		node.State = existing.State
	default:
		node.State = Active
	}

	if err := i.checkNodeCompatible(&node); err != nil {
		return err
	}

	i.Nodes = maps.Clone(i.Nodes)
	i.Nodes[node.ID] = &node
	i.assignMetaReplica(&node)
	if existing == nil || !maps.Equal(existing.Settings, node.Settings) {
		i.resolveAllSettings()
	}
	return nil
}

// IsRetired reports whether a node incarnation is permanently barred from the cluster.
func (i *Image) IsRetired(n NodeID, incarnation uint64) bool {
	return slices.Contains(i.RetiredIncarnations[n], incarnation)
}

// assignMetaReplica ensures that the node's current incarnation has a metadata replica. A replica
// of a previous incarnation is marked as lost.
func (i *Image) assignMetaReplica(n *Node) {
	if i.Meta == nil {
		return
	}

	meta := *i.Meta
	meta.Version = i.Index
	meta.Replicas = slices.Clone(meta.Replicas)

	at := slices.IndexFunc(meta.Replicas, func(r Replica) bool { return r.Node == n.ID })
	switch {
	case at < 0:
		meta.Replicas = append(meta.Replicas, i.allocateReplica(n, Reader))
	case meta.Replicas[at].Incarnation == n.Incarnation:
		return
	default:
		meta.addLeaving(meta.Replicas[at], true)
		meta.Replicas[at] = i.allocateReplica(n, meta.Replicas[at].Role)
	}
	i.Meta = &meta
}

// allocateReplica returns a pending replica on n with a new ID.
func (i *Image) allocateReplica(n *Node, role Role) Replica {
	r := Replica{ID: i.NextReplica, Node: n.ID, Incarnation: n.Incarnation, Role: role, Pending: true}
	i.NextReplica++
	return r
}

func errNodeNotFound(n NodeID) *protocol.Error {
	return protocol.Errorf(kerr.BrokerIDNotRegistered, "there is no node %d in the cluster", n)
}

// setState changes the state of a node.
func (i *Image) setState(n NodeID, s NodeState) {
	node := *i.Nodes[n]
	node.State = s
	i.Nodes = maps.Clone(i.Nodes)
	i.Nodes[n] = &node
}

func (m *SetMaintenance) apply(i *Image, _ *Result) *protocol.Error {
	node := i.Nodes[m.Node]
	switch {
	case node == nil:
		return errNodeNotFound(m.Node)
	case !node.AcceptsReplicas():
		return protocol.Errorf(kerr.InvalidRequest, "cannot change maintenance mode: node %d is %s", m.Node, node.State)
	case m.On:
		i.setState(m.Node, Maintenance)
	default:
		i.setState(m.Node, Active)
	}
	return nil
}

func (n *DrainNode) apply(i *Image, _ *Result) *protocol.Error {
	node := i.Nodes[n.Node]
	switch {
	case node == nil:
		return errNodeNotFound(n.Node)
	case n.Cancel && node.State != Draining:
		return protocol.Errorf(kerr.InvalidRequest, "node %d is not being decommissioned, it is %s", n.Node, node.State)
	case n.Cancel && i.IsRetired(n.Node, node.Incarnation):
		// The disk was declared lost, so the node can return only with an empty disk.
		i.setState(n.Node, Replacing)
		return nil
	case n.Cancel:
		i.setState(n.Node, Active)
		return nil
	}

	if err := i.CheckCapacityWithout(n.Node); err != nil {
		return err
	}
	i.setState(n.Node, Draining)
	return nil
}

// CheckCapacityWithout returns an error if too few eligible nodes would remain without n.
func (i *Image) CheckCapacityWithout(n NodeID) *protocol.Error {
	eligible := 0
	for id, node := range i.Nodes {
		if id != n && node.AcceptsReplicas() {
			eligible++
		}
	}

	if eligible == 0 {
		return protocol.Errorf(kerr.InvalidReplicationFactor,
			"cannot decommission node %d: no other node can host its replicas; add a node first", n)
	}

	for _, name := range slices.Sorted(maps.Keys(i.Topics)) {
		for _, p := range i.Topics[name].Partitions {
			if len(p.Replicas) > eligible {
				return protocol.Errorf(kerr.InvalidReplicationFactor,
					"topic %q has %d replicas per partition, but removing node %d leaves only %d nodes: "+
						"add a node first, or %s", name, len(p.Replicas), n, eligible, describeShrinking(p, eligible))
			}
			if i.countHostsWithout(p, n) < len(p.Replicas) && slices.Contains(p.Nodes(), n) {
				return protocol.Errorf(kerr.InvalidReplicationFactor, "cannot decommission node %d: only cordoned "+
					"nodes could receive its replica of %s-%d; add or uncordon a node first", n, name, p.Index)
			}
		}
	}
	return nil
}

// describeShrinking returns the remedy that fits the replicas of p on the given number of nodes.
func describeShrinking(p *Partition, nodes int) string {
	maxReaders := nodes - p.ReplicationFactor()
	if maxReaders < 0 {
		return "lower the topic's replication factor"
	}
	return fmt.Sprintf("remove read replicas with `troupe topic alter %s --read-replicas %d`", p.Topic, maxReaders)
}

// countHostsWithout returns the number of nodes other than n that can retain or receive a replica
// of p.
func (i *Image) countHostsWithout(p *Partition, n NodeID) (hosts int) {
	for id, node := range i.Nodes {
		if id == n || !node.AcceptsReplicas() {
			continue
		}
		if !i.IsCordoned(id) || slices.Contains(p.Nodes(), id) {
			hosts++
		}
	}
	return hosts
}

func (n *ReplaceNode) apply(i *Image, _ *Result) *protocol.Error {
	node := i.Nodes[n.Node]
	switch {
	case node == nil:
		return errNodeNotFound(n.Node)
	case node.State == Replacing:
		return nil
	case n.Incarnation != 0 && n.Incarnation != node.Incarnation:
		return protocol.Errorf(kerr.InvalidRequest,
			"node %d has registered with another data directory: check its status before declaring it lost", n.Node)
	case len(i.Nodes) == 1:
		return protocol.Errorf(kerr.InvalidRequest,
			"cannot replace node %d: it is the only node, so no other copy of its data exists", n.Node)
	}

	staysDraining := node.State == Draining
	if staysDraining && i.IsRetired(n.Node, node.Incarnation) {
		return nil
	}

	i.retireIncarnation(n.Node, node.Incarnation)
	if !staysDraining { // A draining node is not expected to return.
		i.setState(n.Node, Replacing)
	}
	return nil
}

// retireIncarnation permanently bars an incarnation from the cluster.
func (i *Image) retireIncarnation(n NodeID, incarnation uint64) {
	i.RetiredIncarnations = maps.Clone(i.RetiredIncarnations)
	i.RetiredIncarnations[n] = append(slices.Clone(i.RetiredIncarnations[n]), incarnation)
}

func (n *RemoveNode) apply(i *Image, _ *Result) *protocol.Error {
	node := i.Nodes[n.Node]
	switch {
	case node == nil:
		return errNodeNotFound(n.Node)
	case node.State != Draining:
		return protocol.Errorf(kerr.InvalidRequest, "node %d is %s: decommission it first", n.Node, node.State)
	}
	if err := i.checkDrained(n.Node); err != nil {
		return err
	}

	i.removeMetaReplica(n.Node)
	i.Nodes = maps.Clone(i.Nodes)
	delete(i.Nodes, n.Node)
	i.setNodeConfigs(n.Node, nil)
	i.resolveAllSettings()
	if !i.IsRetired(n.Node, node.Incarnation) {
		i.retireIncarnation(n.Node, node.Incarnation)
	}
	return nil
}

// IsDrained reports whether a draining node is ready for removal.
func (i *Image) IsDrained(n NodeID) bool {
	node := i.Nodes[n]
	return node != nil && node.State == Draining && i.checkDrained(n) == nil
}

// checkDrained returns an error if the node still has partition replicas or is a metadata voter.
func (i *Image) checkDrained(n NodeID) *protocol.Error {
	for _, t := range i.Topics {
		for _, p := range t.Partitions {
			if slices.ContainsFunc(p.Members(), func(r Replica) bool { return r.Node == n && !r.Lost }) {
				return protocol.Errorf(kerr.InvalidRequest, "node %d still has replicas", n)
			}
		}
	}

	if i.Meta == nil {
		return nil
	}
	for _, r := range i.Meta.Replicas {
		// A pending reader can be a voter whose demotion has not been reported yet.
		mayVote := r.Role == Voter || (r.Pending && !i.IsReplicaLost(r))
		if r.Node == n && mayVote {
			return protocol.Errorf(kerr.InvalidRequest, "node %d still votes in the metadata", n)
		}
	}
	return nil
}

// removeMetaReplica marks the node's metadata replica as leaving.
func (i *Image) removeMetaReplica(n NodeID) {
	if i.Meta == nil {
		return
	}

	meta := *i.Meta
	meta.Version = i.Index
	meta.Replicas = nil
	for _, r := range i.Meta.Replicas {
		if r.Node == n {
			meta.addLeaving(r, i.IsReplicaLost(r))
		} else {
			meta.Replicas = append(meta.Replicas, r)
		}
	}
	i.Meta = &meta
}
