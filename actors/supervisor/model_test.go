package supervisor

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// model simulates Raft reconfiguration: changes need a quorum of current voters, and a replica is
// promoted only while its node is up.
type model struct {
	testCluster
	rt      *rapid.T
	planner *Supervisor
	confs   map[storage.RaftGroupID]*members
	disks   map[metadata.NodeID]uint64 // incarnation that the node runs with
	// rejecting holds the Raft groups whose commands fail for a reason unknown to the planner.
	rejecting map[storage.RaftGroupID]bool
	slow      bool // pause reconfiguration
	topics    int
}

// members is a non-joint Raft configuration.
type members struct{ voters, learners []metadata.Replica }

// Clusters of one to seven nodes undergo random failures, decommissions, disk replacements, manual
// reassignments and rejected commands. Replicas must be placed only on eligible nodes, and stalled
// moves must not block other moves. After recovery, all moves and decommissions must complete.
func TestReassignmentsConverge(t *testing.T) {
	longtest.Require(t)
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		m := &model{
			testCluster: testCluster{t: t},
			rt:          t,
			confs:       map[storage.RaftGroupID]*members{},
			disks:       map[metadata.NodeID]uint64{},
			rejecting:   map[storage.RaftGroupID]bool{},
		}
		m.bootstrap(testNodes(rapid.IntRange(1, 7).Draw(t, "nodes"),
			rapid.SampledFrom([]int{0, 0, 3}).Draw(t, "racks")))
		for id, n := range m.image().Nodes {
			m.disks[id] = n.Incarnation
		}
		m.planner = New(Limits{Moves: 2, PerNode: 1, Bytes: 1 << 30, LeaderChanges: 2, StallSeconds: 10})

		for range rapid.IntRange(1, 25).Draw(t, "events") {
			m.randomEvent()
			m.slow = rapid.IntRange(0, 3).Draw(t, "slow") == 0
			m.runRounds(rapid.IntRange(0, 12).Draw(t, "looks"))
		}

		// While the faults persist, everything that does not depend on them must finish.
		m.slow = false
		m.runRounds(300)
		m.checkUnblockedMovesDone()

		// Without faults, everything must finish.
		m.clearFaults()
		m.runRounds(600)
		m.checkConverged()
	})
}

// runRounds runs n one-second planning rounds and applies their commands, like the actor.
func (m *model) runRounds(n int) {
	for range n {
		out := m.planner.RunRound(Input{Image: m.image(), Usable: m.usable, Seconds: 1})
		for _, c := range out.Commands {
			m.planner.RecordResult(c, m.submitCommand(c))
		}
		m.reconfigureAll()
	}
}

// submitCommand applies c and verifies that all new replicas are on eligible nodes.
func (m *model) submitCommand(c metadata.Command) error {
	if c.AlterReplicas != nil && m.rejecting[c.AlterReplicas.RaftGroup] {
		return errors.New("no")
	}

	before := m.image().NextReplica
	if r := m.applyCommand(c); r.Err != nil {
		return r.Err
	}

	image := m.image()
	for p := range allPartitions(image) {
		for _, r := range p.Replicas {
			if rejected := image.CheckNodeEligible(r.Node); r.ID >= before && rejected != nil {
				m.rt.Fatalf("command %s placed replica %+v on an ineligible node: %v", formatCommands(c), r, rejected)
			}
		}
	}
	return nil
}

func (m *model) randomEvent() {
	image := m.image()
	ids := slices.Sorted(maps.Keys(image.Nodes))
	node := rapid.SampledFrom(ids).Draw(m.rt, "node")

	switch rapid.IntRange(0, 9).Draw(m.rt, "event") {
	case 0, 1:
		m.down[node] = true

	case 2:
		delete(m.down, node)

	case 3:
		_ = m.submitCommand(metadata.Command{
			DrainNode: &metadata.DrainNode{Node: node, Cancel: rapid.IntRange(0, 3).Draw(m.rt, "cancel") == 0},
		})

	case 4: // lose a disk if every Raft group retains a quorum
		if !m.canLoseNode(node) {
			return
		}
		err := m.submitCommand(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: node}})
		if err == nil {
			m.down[node] = true
		}

	case 5:
		m.rejoinWithNewDisk(node)

	case 6:
		if next := metadata.NodeID(len(m.disks) + 1); next <= 7 {
			m.disks[next] = uint64(next)
			_ = m.submitCommand(metadata.Command{
				RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: next, Incarnation: uint64(next)}},
			})
		}

	case 7, 8:
		m.randomAdminAction()

	case 9:
		for p := range allPartitions(image) {
			m.rejecting[p.RaftGroup] = rapid.IntRange(0, 7).Draw(m.rt, "poisoned") == 0
		}
	}
}

// rejoinWithNewDisk restarts a node that is being replaced with an empty disk.
func (m *model) rejoinWithNewDisk(id metadata.NodeID) {
	if n := m.image().Nodes[id]; n != nil && n.State == metadata.Replacing {
		m.disks[id] += 100
		m.mustApply(metadata.Command{
			RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: id, Incarnation: m.disks[id], Rack: n.Rack}},
		})
		delete(m.down, id)
	}
}

// randomAdminAction creates a topic or reassigns partitions.
func (m *model) randomAdminAction() {
	image := m.image()
	var eligible []metadata.NodeID
	for id := range image.Nodes {
		if image.CheckNodeEligible(id) == nil {
			eligible = append(eligible, id)
		}
	}
	slices.Sort(eligible)
	if len(eligible) == 0 {
		return
	}
	randomNodes := func() []metadata.NodeID {
		order := rapid.Permutation(eligible).Draw(m.rt, "order")
		return order[:rapid.IntRange(1, min(4, len(eligible))).Draw(m.rt, "replicas")]
	}

	if rapid.IntRange(0, 2).Draw(m.rt, "make") == 0 || len(image.Topics) == 0 {
		var placement [][]metadata.NodeID
		all := randomNodes()
		for range rapid.IntRange(1, 6).Draw(m.rt, "partitions") {
			placement = append(placement, all)
		}
		m.topics++
		c := &metadata.CreateTopic{
			Name:      fmt.Sprint("m", m.topics),
			ID:        metadata.TopicID{byte(m.topics), 7},
			Placement: placement,
		}
		c.TargetVoters = rapid.SampledFrom([]int{0, 0, 3, 5}).Draw(m.rt, "wanted")
		_ = m.submitCommand(metadata.Command{CreateTopic: c})
		return
	}

	nodes := randomNodes()
	for p := range allPartitions(image) {
		if rapid.Bool().Draw(m.rt, "this") {
			_ = m.submitCommand(metadata.Command{
				AlterReplicas: &metadata.AlterReplicas{
					RaftGroup: p.RaftGroup, Targets: p.TargetsForVoters(nodes), TargetVoters: len(nodes),
				},
			})
		}
	}
}

// canLoseNode reports whether every Raft group has a running quorum without node id.
func (m *model) canLoseNode(id metadata.NodeID) bool {
	m.reconfigureAll()
	for _, c := range m.confs {
		rest := 0
		for _, r := range c.voters {
			if r.Node != id && m.isRunning(r) {
				rest++
			}
		}
		if rest <= len(c.voters)/2 {
			return false
		}
	}
	return true
}

// isRunning reports whether the replica's node is up with its original disk.
func (m *model) isRunning(r metadata.Replica) bool {
	return !m.down[r.Node] && m.disks[r.Node] == r.Incarnation && !m.image().IsReplicaLost(r)
}

// reconfigureAll advances every Raft group toward its target membership and reports the result.
func (m *model) reconfigureAll() {
	image := m.image()
	all := slices.Collect(allPartitions(image))
	for _, p := range append(all, image.Meta) {
		c := m.confs[p.RaftGroup]
		if c == nil {
			c = &members{}
			for _, r := range p.Members() {
				if slices.Contains(p.InitialReplicas, r.ID) && r.Role == metadata.Voter {
					c.voters = append(c.voters, r)
				}
			}
			m.confs[p.RaftGroup] = c
		}
		if !m.slow {
			m.reconfigure(p, c)
		}
	}
}

// reconfigure models a leader's membership change without delays.
func (m *model) reconfigure(p *metadata.Partition, c *members) {
	if !m.hasQuorum(c.voters) {
		return
	}
	has := func(all []metadata.Replica, r metadata.Replica) bool {
		return slices.ContainsFunc(all, func(o metadata.Replica) bool { return o.ID == r.ID })
	}

	// Only running replicas can be promoted.
	var want, promote, drop []metadata.Replica
	missing := 0
	for _, r := range p.Replicas {
		if r.Role != metadata.Voter {
			continue
		}
		want = append(want, r)
		switch {
		case has(c.voters, r):
		case m.isRunning(r):
			promote = append(promote, r)
		default:
			missing++
		}
	}

	// Stopped voters are dropped first, and a voter stays for each replacement that is missing.
	for _, r := range c.voters {
		if !has(want, r) {
			drop = append(drop, r)
		}
	}
	slices.SortStableFunc(drop, func(a, b metadata.Replica) int {
		if m.isRunning(a) == m.isRunning(b) {
			return 0
		} else if m.isRunning(a) {
			return 1
		}
		return -1
	})
	if missing > 0 {
		drop = drop[:min(len(drop), max(0, len(c.voters)+len(promote)-len(want)))]
	}

	// The change commits only if the new voters also have a quorum.
	next := slices.DeleteFunc(append(slices.Clone(c.voters), promote...),
		func(r metadata.Replica) bool { return has(drop, r) })
	if m.hasQuorum(next) {
		c.voters = next
	}
	c.learners = nil
	for _, r := range p.Replicas {
		if !has(c.voters, r) {
			c.learners = append(c.learners, r)
		}
	}

	report := metadata.MembershipReport{
		RaftGroup: p.RaftGroup,
		Version:   p.Version,
		Index:     p.ReportedIndex + 1,
		Voters:    replicaIDs(c.voters),
		Learners:  replicaIDs(c.learners),
	}
	if p.NeedsMembershipReport(report.Voters, report.Learners) {
		m.mustApply(metadata.Command{
			ReportMembership: &metadata.ReportMembership{RaftGroups: []metadata.MembershipReport{report}},
		})
	}
}

func replicaIDs(replicas []metadata.Replica) (ids []storage.ReplicaID) {
	for _, r := range replicas {
		ids = append(ids, r.ID)
	}
	return ids
}

func (m *model) hasQuorum(voters []metadata.Replica) bool {
	up := 0
	for _, r := range voters {
		if m.isRunning(r) {
			up++
		}
	}
	return up > len(voters)/2
}

// checkUnblockedMovesDone verifies that all moves that do not depend on a failed node have
// completed.
func (m *model) checkUnblockedMovesDone() {
	image := m.image()
	if !m.hasQuorum(m.confs[metadata.MetaRaftGroup].voters) {
		return // no metadata quorum
	}
	isBlocked := func(p *metadata.Partition) bool { // A failed replica or rejected commands block a partition.
		return m.rejecting[p.RaftGroup] || !m.hasQuorum(m.confs[p.RaftGroup].voters) ||
			slices.ContainsFunc(p.Members(), func(r metadata.Replica) bool { return !m.isRunning(r) })
	}

	out := m.planner.RunRound(Input{Image: image, Usable: m.usable, Seconds: 1})
	for p := range allPartitions(image) {
		if p.IsReconfiguring() && !isBlocked(p) {
			m.rt.Fatalf("unblocked reassignment of %s-%d did not finish: %+v", p.Topic, p.Index, p)
		}
	}
	m.checkRedirected(out)

	for _, v := range out.Status.Planned {
		if p := image.RaftGroup(v.RaftGroup); !m.rejecting[v.RaftGroup] && v.Reason <= ReasonFill && !isBlocked(p) {
			m.rt.Fatalf("move %+v did not start; running moves: %+v", v, out.Status.Running)
		}
	}
}

// checkRedirected verifies that no automatic move waits for a failed node while an alternative
// exists.
func (m *model) checkRedirected(out Output) {
	image := m.image()
	free := func(p *metadata.Partition) (n int) { // Count the possible destinations.
		for id := range image.Nodes {
			if image.CheckNodeEligible(id) == nil && m.usable(id) && !slices.ContainsFunc(p.Replicas,
				func(r metadata.Replica) bool { return r.Node == id && r.Role == metadata.Voter }) {
				n++
			}
		}
		return n
	}

	for p := range allPartitions(image) {
		for _, r := range p.Replicas {
			rebuilt := slices.ContainsFunc(p.Leaving, func(l metadata.Replica) bool { return l.Node == r.Node })
			isNewVoter := r.Pending && !r.Reinstated && r.Role == metadata.Voter && !rebuilt
			isStalled := isNewVoter && m.down[r.Node] && !isOperatorTarget(p, r.Node)
			if isStalled && m.hasQuorum(m.confs[p.RaftGroup].voters) && !m.rejecting[p.RaftGroup] && free(p) > 0 {
				m.rt.Fatalf("%+v was not redirected from failed node %d; running moves: %+v",
					p, r.Node, out.Status.Running)
			}
		}
	}

	for _, r := range image.Meta.Replicas {
		if r.Pending && r.Role == metadata.Voter && !m.isRunning(r) && free(image.Meta) > 0 {
			m.rt.Fatalf("__meta waits for node %d: %+v", r.Node, image.Meta)
		}
	}
}

// clearFaults starts all nodes, replaces lost disks and stops rejecting commands.
func (m *model) clearFaults() {
	clear(m.rejecting)
	clear(m.down)
	for _, id := range slices.Sorted(maps.Keys(m.image().Nodes)) {
		m.rejoinWithNewDisk(id)
	}
}

// checkConverged verifies that all moves and decommissions are complete.
func (m *model) checkConverged() {
	image := m.image()
	out := m.planner.RunRound(Input{Image: image, Usable: m.usable, Seconds: 1})

	if len(out.Status.Running) > 0 {
		m.rt.Fatalf("got running moves %+v, want none", out.Status.Running)
	}
	if len(out.Status.Planned) > 0 {
		m.rt.Fatalf("got planned moves %+v, want none", out.Status.Planned)
	}
	if len(out.Commands) > 0 {
		m.rt.Fatalf("got commands [%s], want none", formatCommands(out.Commands...))
	}
	if image.Meta.IsReconfiguring() {
		m.rt.Fatalf("the metadata group is still reconfiguring: %+v", image.Meta)
	}
	for id, n := range image.Nodes {
		if n.State == metadata.Draining {
			m.rt.Fatalf("node %d is still being decommissioned", id)
		}
	}

	// Every partition has as many of its target voters as the nodes allow.
	eligible := 0
	for id := range image.Nodes {
		if image.CheckNodeEligible(id) == nil {
			eligible++
		}
	}
	for p := range allPartitions(image) {
		if p.ReplicationFactor() < min(p.TargetVoters, eligible) {
			m.rt.Fatalf("%s-%d has %d voters, want %d (%d eligible nodes)",
				p.Topic, p.Index, p.ReplicationFactor(), p.TargetVoters, eligible)
		}
	}
}
