package supervisor

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The cluster determines the number of metadata voters, spreads them over racks and excludes
// draining nodes. Operators may choose within these rules. AddVoter and RemoveVoter accept only
// changes that planMeta would not revert. Any other change would report success, and the supervisor
// would then silently undo it (ADR 15). They reject such a change with INVALID_REQUEST, and the
// message states the remedy.

// AddVoter returns the command that promotes node id to a metadata voter.
func AddVoter(
	image *metadata.Image, usable func(metadata.NodeID) bool, id metadata.NodeID,
) (metadata.AlterReplicas, error) {
	r, err := metaReplica(image, id)
	if err != nil {
		return metadata.AlterReplicas{}, err
	}

	target := metadata.MetaVoters(eligibleNodeCount(image))
	voters := []metadata.NodeID{id}
	for _, v := range image.Meta.Replicas {
		if v.Role == metadata.Voter && image.Nodes[v.Node] != nil && image.Nodes[v.Node].AcceptsReplicas() {
			voters = append(voters, v.Node)
		}
	}

	switch node := image.Nodes[id]; {
	case r.Role == metadata.Voter:
		return metadata.AlterReplicas{}, protocol.Errorf(kerr.DuplicateVoter, "node %d is already a voter", id)
	case !node.AcceptsReplicas():
		return metadata.AlterReplicas{}, protocol.Errorf(kerr.InvalidRequest, "node %d is %s and cannot become a voter",
			id, node.State)
	case !usable(id) || image.IsReplicaLost(r):
		return metadata.AlterReplicas{}, protocol.Errorf(kerr.InvalidRequest,
			"node %d is down: it must be running with an intact metadata replica to become a voter", id)
	case len(voters) > target:
		return metadata.AlterReplicas{}, protocol.Errorf(kerr.InvalidRequest,
			"cluster of %d nodes already has its target of %d metadata voters: remove a voter to "+
				"make node %d a candidate for replacing it", eligibleNodeCount(image), target, id)
	case !slices.Contains(chooseVotersFrom(image, voters, usable), id):
		return metadata.AlterReplicas{}, protocol.Errorf(kerr.InvalidRequest,
			"cannot add voter %d: rack %q would have too many metadata voters; choose a node in another rack",
			id, node.Rack)
	}
	return withVoters(image, voters), nil
}

// RemoveVoter returns the command that demotes metadata voter id and, if necessary, promotes a
// replacement.
func RemoveVoter(
	image *metadata.Image, usable func(metadata.NodeID) bool, id metadata.NodeID,
) (metadata.AlterReplicas, error) {
	r, err := metaReplica(image, id)
	if err != nil {
		return metadata.AlterReplicas{}, err
	}
	if r.Role != metadata.Voter {
		return metadata.AlterReplicas{}, protocol.Errorf(kerr.VoterNotFound, "node %d is not a voter", id)
	}

	target := metadata.MetaVoters(eligibleNodeCount(image))
	isCandidate := func(n metadata.NodeID) bool { return n != id && usable(n) }
	remaining := slices.DeleteFunc(image.Meta.VoterNodes(), func(n metadata.NodeID) bool { return n == id })
	voters := chooseVotersFrom(image, remaining, isCandidate)

	staying := func(n metadata.NodeID) bool { return image.Nodes[n].AcceptsReplicas() }
	if countNodes(voters, staying) < target { // Draining nodes vote only until they can be replaced.
		return metadata.AlterReplicas{}, protocol.Errorf(kerr.InvalidRequest,
			"cannot remove voter %d: a cluster of %d nodes needs %d metadata voters and no "+
				"replacement is available; add a node first", id, eligibleNodeCount(image), target)
	}

	if slices.Contains(chooseVotersFrom(image, voters, usable), id) {
		return metadata.AlterReplicas{}, protocol.Errorf(kerr.InvalidRequest,
			"cannot remove voter %d: rack %q would have too few metadata voters; add a node to that rack first",
			id, image.Nodes[id].Rack)
	}
	return withVoters(image, voters), nil
}

// checkMatchingCapacity is like Image.CheckCapacityWithout, but does not count unmatched nodes.
func checkMatchingCapacity(image *metadata.Image, id metadata.NodeID) *protocol.Error {
	if err := image.CheckCapacityWithout(id); err != nil {
		return err
	}

	matching := *image // Images are shared and immutable.
	matching.Nodes = maps.Clone(image.Nodes)
	maps.DeleteFunc(matching.Nodes, func(n metadata.NodeID, _ *metadata.Node) bool { return image.IsUnmatched(n) })
	if matching.CheckCapacityWithout(id) != nil {
		return protocol.Errorf(kerr.InvalidReplicationFactor, "cannot decommission node %d: its replicas need a new "+
			"node whose cluster-wide settings match no member; correct the differences in troupe cluster status; %s",
			id, metadata.DynamicDefaultRemedy)
	}
	return nil
}

// CheckDecommission returns an error if the cluster cannot continue without node id: too few nodes
// would remain for the replicas, a setting that protects data would end, or the remaining metadata
// voters would lack a live majority. Raft could neither complete nor cancel a change to such
// voters. isLive reports whether a node is running with its data. An unknown node passes, because
// DrainNode rejects it.
func CheckDecommission(image *metadata.Image, isLive func(metadata.NodeID) bool, id metadata.NodeID) error {
	if image.Nodes[id] == nil {
		return nil
	}
	if err := checkMatchingCapacity(image, id); err != nil {
		return err
	}
	if image.Meta == nil || image.Nodes[id].State == metadata.Draining {
		return nil // A repeated request changes nothing.
	}

	if ending := image.SettingsEndingWith(id, image.NodesRemainingWithout(id)); len(ending) > 0 {
		return protocol.Errorf(kerr.InvalidRequest, "cannot decommission node %d: only its value of %s protects the "+
			"data; first restart a remaining node with that value, or node %[1]d with the value of the other nodes",
			id, ending[0].Name)
	}

	// Images are shared and immutable, so change copies.
	draining := *image.Nodes[id]
	draining.State = metadata.Draining
	changed := *image
	changed.Nodes = maps.Clone(image.Nodes)
	changed.Nodes[id] = &draining

	down := map[metadata.NodeID]bool{}
	for n := range image.Nodes {
		if n != id && !isLive(n) {
			down[n] = true
		}
	}

	voters := chooseVotersFrom(&changed, image.Meta.VoterNodes(), isLive)
	voters = slices.DeleteFunc(voters, func(n metadata.NodeID) bool { return n == id })
	if len(down) == 0 || hasAvailableQuorum(image, down, voters) {
		return nil
	}
	return protocol.Errorf(kerr.InvalidRequest,
		"cannot decommission node %d: the remaining metadata voters %v would have no quorum, because nodes %v "+
			"are down; check the node ID in troupe cluster status, or first start, replace or decommission "+
			"the nodes that are down", id, voters, slices.Sorted(maps.Keys(down)))
}

// chooseVotersFrom returns the voters that the planner would select if the given nodes were the
// current voters.
func chooseVotersFrom(
	image *metadata.Image, voters []metadata.NodeID, usable func(metadata.NodeID) bool,
) []metadata.NodeID {
	// Images are shared and immutable, so change copies.
	meta := *image.Meta
	meta.Replicas = slices.Clone(meta.Replicas)
	changed := *image
	changed.Meta = &meta

	for i, r := range meta.Replicas {
		meta.Replicas[i].Role = metadata.Reader
		if slices.Contains(voters, r.Node) {
			meta.Replicas[i].Role = metadata.Voter
		}
	}

	target := metadata.MetaVoters(eligibleNodeCount(image))
	return chooseVoters(&changed, target, usable, func(metadata.Replica) bool { return false })
}

// metaReplica returns a node's metadata replica, or VOTER_NOT_FOUND.
func metaReplica(image *metadata.Image, id metadata.NodeID) (metadata.Replica, error) {
	if image.Meta == nil || image.Nodes[id] == nil {
		return metadata.Replica{}, protocol.Errorf(kerr.VoterNotFound, "node %d is not a member of the cluster", id)
	}

	for _, r := range image.Meta.Replicas {
		if r.Node == id {
			return r, nil
		}
	}
	return metadata.Replica{}, protocol.Errorf(kerr.VoterNotFound, "node %d has no metadata replica yet", id)
}

// eligibleNodeCount returns the number of nodes eligible to vote.
func eligibleNodeCount(image *metadata.Image) int {
	return countNodes(slices.Collect(maps.Keys(image.Nodes)), func(n metadata.NodeID) bool {
		return image.Nodes[n].AcceptsReplicas()
	})
}

func countNodes(nodes []metadata.NodeID, matches func(metadata.NodeID) bool) (n int) {
	for _, id := range nodes {
		if matches(id) {
			n++
		}
	}
	return n
}

// withVoters returns the command that sets the metadata voters and makes all other replicas
// learners. Voters are listed first, as required.
func withVoters(image *metadata.Image, voters []metadata.NodeID) metadata.AlterReplicas {
	c := metadata.AlterReplicas{RaftGroup: metadata.MetaRaftGroup}
	for _, role := range []metadata.Role{metadata.Voter, metadata.Reader} {
		for _, r := range image.Meta.Replicas {
			if slices.Contains(voters, r.Node) == (role == metadata.Voter) {
				c.Targets = append(c.Targets, metadata.Target{Node: r.Node, Role: role})
			}
		}
	}

	c.ExpectedReplicas = image.Meta.ReplicaIDs()
	return c
}
