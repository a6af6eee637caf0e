package metadata

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage"
)

// fixture applies encoded commands to a Machine at consecutive indexes.
type fixture struct {
	t     testing.TB
	m     *Machine
	index uint64
}

// newFixture returns a cluster of registered nodes 1 to n with a single-partition topic "t" on all
// nodes.
func newFixture(t testing.TB, n int) *fixture {
	h := &fixture{t: t, m: NewMachine()}
	initialNodes := map[NodeID]uint64{}
	for id := range n {
		initialNodes[NodeID(id+1)] = initialIncarnation(NodeID(id + 1))
	}
	h.mustApply(Command{
		FormCluster: &FormCluster{ClusterID: "cluster", InitialNodes: initialNodes, Levels: LatestLevels()},
	})
	var nodes []NodeID
	for id := range n {
		h.mustApply(registerCommand(NodeID(id+1), initialIncarnation(NodeID(id+1))))
		nodes = append(nodes, NodeID(id+1))
	}
	h.mustApply(Command{CreateTopic: &CreateTopic{Name: "t", ID: TopicID{1}, Placement: [][]NodeID{nodes}}})
	return h
}

// initialIncarnation is the first incarnation of a node.
func initialIncarnation(n NodeID) uint64 { return uint64(n) * 100 }

func registerCommand(n NodeID, incarnation uint64) Command {
	return Command{
		RegisterNode: &RegisterNode{Node{
			ID: n, Incarnation: incarnation, Control: fmt.Sprintf("host%d:9093", n), Features: Features,
		}},
	}
}

// apply encodes and applies a command.
func (h *fixture) apply(c Command) Result {
	h.t.Helper()
	data, err := c.Encode()
	if err != nil {
		h.t.Fatal(err)
	}
	h.index++
	r, err := h.m.Apply(h.index, 1, data)
	if err != nil {
		h.t.Fatalf("%s: %v", data, err)
	}
	return r.(Result)
}

func (h *fixture) mustApply(c Command) *Image {
	h.t.Helper()
	if r := h.apply(c); r.Err != nil {
		h.t.Fatalf("command rejected: %v", r.Err)
	}
	return h.m.Image()
}

// mustReject verifies that c is rejected without changing the image, and returns the error.
func (h *fixture) mustReject(c Command) *protocol.Error {
	h.t.Helper()
	before := h.m.Image()
	r := h.apply(c)
	if r.Err == nil {
		h.t.Fatalf("command was accepted, want an error: %+v", c)
	}
	if !before.cloneAt(h.index).Equal(h.m.Image()) {
		h.t.Fatalf("rejected command (%v) changed the image", r.Err)
	}
	return r.Err
}

// partition returns partition 0 of topic "t".
func (h *fixture) partition() *Partition { return h.m.Image().Partition("t", 0) }

// reportMembers reports the members of the partition at the given index of its log.
func (h *fixture) reportMembers(index uint64, voters, learners []storage.ReplicaID) *Partition {
	h.t.Helper()
	p := h.partition()
	h.mustApply(Command{
		ReportMembership: &ReportMembership{[]MembershipReport{{p.RaftGroup, p.Version, index, voters, learners}}},
	})
	return h.partition()
}

func (h *fixture) reassign(nodes ...NodeID) *Partition {
	h.t.Helper()
	h.mustApply(Command{
		AlterReplicas: &AlterReplicas{RaftGroup: h.partition().RaftGroup, Targets: voterTargets(nodes...)},
	})
	return h.partition()
}

func voterTargets(nodes ...NodeID) (targets []Target) {
	for _, n := range nodes {
		targets = append(targets, Target{Node: n})
	}
	return targets
}

// formatReplicas lists replica nodes with the suffixes r (reader), ? (pending) and ! (lost).
// Leaving replicas follow a |.
func formatReplicas(p *Partition) string {
	s := ""
	for _, r := range p.Replicas {
		s += fmt.Sprintf(" %d", r.Node)
		if r.Role == Reader {
			s += "r"
		}
		if r.Pending {
			s += "?"
		}
	}
	for at, r := range p.Leaving {
		if at == 0 {
			s += " |"
		}
		s += fmt.Sprintf(" %d", r.Node)
		if r.Lost {
			s += "!"
		}
	}
	return s[1:]
}

func (h *fixture) expectReplicas(want string) {
	h.t.Helper()
	if got := formatReplicas(h.partition()); got != want {
		h.t.Fatalf("got replicas %q, want %q", got, want)
	}
}
