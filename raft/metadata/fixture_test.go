package metadata

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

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

func mustEncode(t testing.TB, c Command) []byte {
	t.Helper()
	data, err := c.Encode()
	if err != nil {
		t.Fatalf("encode %+v: %v", c, err)
	}
	return data
}

// mustRestore returns a new machine with the state of the snapshot.
func mustRestore(t testing.TB, snapshot []byte) *Machine {
	t.Helper()
	m := NewMachine()
	if err := m.Restore(snapshot); err != nil {
		t.Fatalf("restore snapshot: %v", err)
	}
	return m
}

func expectSameImage(t testing.TB, restored, original *Machine) {
	t.Helper()
	if !restored.Image().Equal(original.Image()) {
		t.Errorf("restored image differs: got\n%s\nwant\n%s", restored.Snapshot(), original.Snapshot())
	}
}

// apply encodes and applies a command.
func (f *fixture) apply(c Command) Result {
	f.t.Helper()
	data := mustEncode(f.t, c)
	f.index++
	r, err := f.m.Apply(f.index, 1, data)
	if err != nil {
		f.t.Fatalf("%s: %v", data, err)
	}
	return r.(Result)
}

func (f *fixture) mustApply(c Command) *Image {
	f.t.Helper()
	if r := f.apply(c); r.Err != nil {
		f.t.Fatalf("command rejected: %v", r.Err)
	}
	return f.m.Image()
}

// mustReject verifies that c is rejected without changing the image, and returns the error.
func (f *fixture) mustReject(c Command) *protocol.Error {
	f.t.Helper()
	before := f.m.Image()
	r := f.apply(c)

	if r.Err == nil {
		f.t.Fatalf("command was accepted, want an error: %.500s", mustEncode(f.t, c)[1:]) // without the version
	}
	if !before.cloneAt(f.index).Equal(f.m.Image()) {
		f.t.Fatalf("rejected command (%v) changed the image", r.Err)
	}
	return r.Err
}

// mustRejectWithCode is mustReject for a specific Kafka error.
func (f *fixture) mustRejectWithCode(c Command, want *kerr.Error) {
	f.t.Helper()
	if err := f.mustReject(c); err.Kafka != want {
		f.t.Errorf("got rejection %q with code %v, want %v", err, err.Kafka, want)
	}
}

// mustRejectWithText is mustReject for an error whose message contains want.
func (f *fixture) mustRejectWithText(c Command, want string) {
	f.t.Helper()
	if err := f.mustReject(c); !strings.Contains(err.Error(), want) {
		f.t.Fatalf("got rejection %q, want it to contain %q", err, want)
	}
}

// partition returns partition 0 of topic "t".
func (f *fixture) partition() *Partition { return f.m.Image().Partition("t", 0) }

// reportMembers reports the members of the partition at the given index of its log.
func (f *fixture) reportMembers(index uint64, voters, learners []storage.ReplicaID) *Partition {
	f.t.Helper()
	p := f.partition()
	f.mustApply(Command{
		ReportMembership: &ReportMembership{[]MembershipReport{{p.RaftGroup, p.Version, index, voters, learners}}},
	})
	return f.partition()
}

func (f *fixture) reassign(nodes ...NodeID) *Partition {
	f.t.Helper()
	f.mustApply(Command{
		AlterReplicas: &AlterReplicas{RaftGroup: f.partition().RaftGroup, Targets: voterTargets(nodes...)},
	})
	return f.partition()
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

func (f *fixture) expectReplicas(want string) {
	f.t.Helper()
	if got := formatReplicas(f.partition()); got != want {
		f.t.Fatalf("got replicas %q, want %q", got, want)
	}
}
