package metadata

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// TestRandomCommands checks the image invariants after each random command. Membership reports
// follow realistic Raft group behavior.
func TestRandomCommands(t *testing.T) {
	proptest.Check(t, longtest.Size(10, 100), func(t *rapid.T) {
		w := newClusterModel(t)
		for range rapid.IntRange(1, 60).Draw(t, "commands") {
			w.step()
		}
	})
}

// clusterModel is a Machine and the simulated membership of each Raft group.
type clusterModel struct {
	t           *rapid.T
	m           *Machine
	index       uint64
	memberships map[storage.RaftGroupID]*MembershipReport // current members
	// owners records the Raft group, node and incarnation of every allocated replica ID.
	owners       map[storage.ReplicaID]string
	incarnations map[NodeID]uint64 // the newest incarnation that was tried
	topics       int
}

func newClusterModel(t *rapid.T) *clusterModel {
	w := &clusterModel{
		t:            t,
		m:            NewMachine(),
		memberships:  map[storage.RaftGroupID]*MembershipReport{},
		owners:       map[storage.ReplicaID]string{},
		incarnations: map[NodeID]uint64{},
	}

	initialNodes := map[NodeID]uint64{}
	for n := range NodeID(3) {
		w.incarnations[n], initialNodes[n] = uint64(n)+1, uint64(n)+1
	}
	w.apply(Command{FormCluster: &FormCluster{ClusterID: "c", InitialNodes: initialNodes, Levels: LatestLevels()}})
	for n := range NodeID(3) {
		w.apply(registerCommand(n, w.incarnations[n]))
	}
	return w
}

func (m *clusterModel) step() {
	i := m.m.Image()
	node := func() NodeID { return NodeID(rapid.IntRange(0, 6).Draw(m.t, "node")) }

	switch rapid.IntRange(0, 11).Draw(m.t, "action") {
	case 0:
		n := node()
		if rapid.IntRange(0, 3).Draw(m.t, "another disk") == 0 {
			m.incarnations[n] += 10
		}
		m.apply(registerCommand(n, max(m.incarnations[n], uint64(n)+1)))

	case 1:
		m.topics++
		m.apply(Command{
			CreateTopic: &CreateTopic{
				Name:      fmt.Sprint("t", m.topics),
				ID:        TopicID{byte(m.topics)},
				Placement: [][]NodeID{m.drawNodes("placement")},
			},
		})

	case 2, 3, 4:
		targets := voterTargets(m.drawNodes("targets")...)
		for at := range targets {
			targets[at].Role = Role(rapid.SampledFrom([]int{0, 0, 0, 1}).Draw(m.t, "role"))
		}
		m.apply(Command{AlterReplicas: &AlterReplicas{RaftGroup: m.drawRaftGroup(), Targets: targets}})

	case 5, 6, 7:
		m.advanceMembership()

	case 8:
		if p := i.RaftGroup(m.drawRaftGroup()); p != nil && len(p.Replicas) > 0 {
			r := rapid.SampledFrom(p.Members()).Draw(m.t, "lost")
			m.apply(Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, r.ID}})
		}

	case 9:
		m.apply(Command{DrainNode: &DrainNode{node(), rapid.Bool().Draw(m.t, "cancel")}})

	case 10:
		m.apply(Command{ReplaceNode: &ReplaceNode{Node: node()}})

	case 11:
		m.apply(Command{RemoveNode: &RemoveNode{node()}})
	}
}

func (m *clusterModel) drawNodes(label string) []NodeID {
	return rapid.SliceOfNDistinct(rapid.Map(rapid.IntRange(0, 6), func(n int) NodeID { return NodeID(n) }), 1, 4,
		rapid.ID).Draw(m.t, label)
}

func (m *clusterModel) drawRaftGroup() storage.RaftGroupID {
	return FirstRaftGroup + storage.RaftGroupID(rapid.IntRange(0, 4).Draw(m.t, "group"))
}

// advanceMembership moves a group one step towards its target and reports its new or previous
// membership.
func (m *clusterModel) advanceMembership() {
	p := m.m.Image().RaftGroup(m.drawRaftGroup())
	if p == nil {
		return
	}

	now := m.memberships[p.RaftGroup]
	before := *now
	next := MembershipReport{RaftGroup: p.RaftGroup, Version: p.Version, Index: now.Index + 1}
	for _, r := range p.Replicas {
		if r.Role == Voter && (slices.Contains(now.Voters, r.ID) || slices.Contains(now.Learners, r.ID)) {
			next.Voters = append(next.Voters, r.ID)
		} else {
			next.Learners = append(next.Learners, r.ID)
		}
	}
	if len(next.Voters) == 0 {
		next.Voters = now.Voters
	}
	*now = next

	report := next
	if rapid.Bool().Draw(m.t, "late") {
		report = before
	}
	m.apply(Command{ReportMembership: &ReportMembership{[]MembershipReport{report}}})
}

// apply applies a command and checks the invariants common to all commands.
func (m *clusterModel) apply(c Command) {
	data, err := c.Encode()
	if err != nil {
		m.t.Fatal(err)
	}

	before, snapshotBefore := m.m.Image(), m.m.Snapshot()
	m.index++
	result, err := m.m.Apply(m.index, 1, data)
	if err != nil {
		m.t.Fatal(err)
	}
	after := m.m.Image()

	if old := (&Machine{image: before}).Snapshot(); !bytes.Equal(old, snapshotBefore) {
		m.t.Fatalf("%s mutated the previous image", data)
	}
	if c.IsNoop(before) && !before.cloneAt(m.index).Equal(after) {
		m.t.Fatalf("%s changed the image although IsNoop was true", data)
	}
	if r := result.(Result); r.Err != nil && !before.cloneAt(m.index).Equal(after) {
		m.t.Fatalf("%s was rejected (%v) but changed the image", data, r.Err)
	}
	if c.CreateTopic != nil && result.(Result).Err == nil {
		for _, r := range after.Topics[c.CreateTopic.Name].Partitions[0].Replicas {
			if after.CheckNodeEligible(r.Node) != nil {
				m.t.Fatalf("%s placed a replica on an ineligible node", data)
			}
		}
	}

	restored := NewMachine()
	if err := restored.Restore(m.m.Snapshot()); err != nil {
		m.t.Fatalf("after %s: restore snapshot: %v", data, err)
	}
	if !restored.Image().Equal(after) {
		m.t.Fatalf("after %s: restored image differs: got\n%s\nwant\n%s", data, restored.Snapshot(), m.m.Snapshot())
	}

	m.checkImage(after, data)
	m.checkDiff(before, after, data)
	m.checkDiff(after, before, data)
	m.checkDiff(before, restored.Image(), data)
}

// checkDiff checks that applying DiffPartitions to the partitions of before yields those of after.
func (m *clusterModel) checkDiff(before, after *Image, last []byte) {
	partitions := make(map[storage.RaftGroupID]*Partition)
	for s := range before.RaftGroups {
		partitions[s] = before.RaftGroup(s)
	}

	removed, added := DiffPartitions(before, after)
	for _, p := range removed {
		delete(partitions, p.RaftGroup)
	}
	for _, p := range added {
		if before.RaftGroup(p.RaftGroup) == p {
			m.t.Fatalf("after %s: the diff contains the unchanged Raft group %d", last, p.RaftGroup)
		}
		partitions[p.RaftGroup] = p
	}

	if got, want := len(partitions), len(after.RaftGroups); got != want {
		m.t.Fatalf("after %s: the diff yields %d partitions, want %d", last, got, want)
	}
	for s, got := range partitions {
		if want := after.RaftGroup(s); got != want {
			m.t.Fatalf("after %s: the diff yields %+v, want %+v", last, got, want)
		}
	}
}

// checkImage checks the topic, partition and node invariants.
func (m *clusterModel) checkImage(i *Image, last []byte) {
	for _, t := range i.Topics {
		if want := i.local.topicSettings(i, t); *t.settings != *want {
			m.t.Fatalf("after %s topic %s has the settings %+v, want %+v", last, t.Name, *t.settings, *want)
		}
		for _, p := range t.Partitions {
			m.checkPartition(i, p, last)
		}
	}
	m.checkPartition(i, i.Meta, last)

	for id, n := range i.Nodes {
		if _, ok := i.MetaReplicaOnNode(id, n.Incarnation); !ok && n.State != Replacing {
			m.t.Fatalf("after %s node %d has no replica of the metadata", last, id)
		}
		if i.IsRetired(id, n.Incarnation) && n.State != Replacing && n.State != Draining {
			m.t.Fatalf("after %s: node %d is %s with a retired incarnation", last, id, n.State)
		}
	}
}

func (m *clusterModel) checkPartition(i *Image, p *Partition, last []byte) {
	if m.memberships[p.RaftGroup] == nil {
		m.memberships[p.RaftGroup] = &MembershipReport{RaftGroup: p.RaftGroup, Index: 10, Voters: p.InitialReplicas}
	}

	// The target has a voter, no lost replica and at most one replica per node.
	taken := map[NodeID]bool{}
	votes := 0
	for _, r := range p.Replicas {
		if taken[r.Node] {
			m.t.Fatalf("after %s: %s has two replicas on node %d: %+v", last, p.Topic, r.Node, p.Replicas)
		}
		if r.Lost {
			m.t.Fatalf("after %s: %s has the lost target replica %+v", last, p.Topic, r)
		}
		taken[r.Node] = true
		if r.Role == Voter {
			votes++
		}
	}
	if votes == 0 {
		m.t.Fatalf("after %s: no voters: %+v", last, p.Replicas)
	}

	// Replica IDs are allocated before use and never reused.
	seen := map[storage.ReplicaID]bool{}
	for _, r := range p.Members() {
		owner := fmt.Sprint(p.RaftGroup, r.Node, r.Incarnation)
		if seen[r.ID] {
			m.t.Fatalf("after %s: replica ID %d is listed twice: %+v", last, r.ID, p.Members())
		}
		if previous := m.owners[r.ID]; previous != "" && previous != owner {
			m.t.Fatalf("after %s: replica ID %d belongs to %q, want %q", last, r.ID, owner, previous)
		}
		if r.ID >= i.NextReplica && p.RaftGroup != MetaRaftGroup {
			m.t.Fatalf("after %s: got replica ID %d, want an ID below %d", last, r.ID, i.NextReplica)
		}
		seen[r.ID], m.owners[r.ID] = true, owner
	}

	// In a stable partition, every replica is a Raft member.
	if p.IsReconfiguring() || !m.memberships[p.RaftGroup].isAppliedTo(p) {
		return
	}
	for _, r := range p.Replicas {
		if !slices.Contains(m.memberships[p.RaftGroup].Voters, r.ID) &&
			!slices.Contains(m.memberships[p.RaftGroup].Learners, r.ID) {
			m.t.Fatalf("after %s: replica %d is neither pending nor a member", last, r.ID)
		}
	}
}

// isAppliedTo reports whether r is the latest report applied to p's current version.
func (r *MembershipReport) isAppliedTo(p *Partition) bool {
	return r.Version == p.Version && r.Index == p.ReportedIndex
}
