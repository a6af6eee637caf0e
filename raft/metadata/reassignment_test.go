package metadata

import (
	"fmt"
	"testing"
)

// newReassignmentMachine returns a four-node cluster with partition t-0 on nodes 1, 2 and 3.
func newReassignmentMachine(t *testing.T) *Machine {
	t.Helper()
	m := NewMachine()
	must := func(c Command) {
		t.Helper()
		if r := applyCommand(t, m, c); r.Err != nil {
			t.Fatal(r.Err)
		}
	}

	must(Command{FormCluster: &FormCluster{ClusterID: "c", InitialNodes: map[NodeID]uint64{1: 1, 2: 2, 3: 3}}})
	for n := range NodeID(4) {
		must(Command{RegisterNode: &RegisterNode{Node: Node{ID: n + 1, Incarnation: uint64(n) + 1}}})
	}
	must(Command{CreateTopic: &CreateTopic{Name: "t", ID: TopicID{1}, Placement: [][]NodeID{{1, 2, 3}}}})
	return m
}

func alterReplicas(t *testing.T, m *Machine, targets []Target) *Partition {
	t.Helper()
	p := m.Image().Partition("t", 0)
	r := applyCommand(t, m, Command{AlterReplicas: &AlterReplicas{RaftGroup: p.RaftGroup, Targets: targets}})
	if r.Err != nil {
		t.Fatalf("alter replicas to %v: %v", targets, r.Err)
	}
	return m.Image().Partition("t", 0)
}

func TestReassignmentKafkaView(t *testing.T) {
	m := newReassignmentMachine(t)
	// A reassignment is formatted as {replicas adding removing}.
	expect := func(p *Partition, reassignment string, moving bool) {
		t.Helper()
		if got := fmt.Sprint(p.Reassignment()); got != reassignment {
			t.Errorf("got reassignment %v, want %v", got, reassignment)
		}
		if got := fmt.Sprint(p.OriginalVoters()); got != "[1 2 3]" {
			t.Errorf("got original voters %q, want %q", got, "[1 2 3]")
		}
		if got := p.Move != nil; got != moving {
			t.Errorf("got move %+v, want moving = %t", p.Move, moving)
		}
	}
	p := m.Image().Partition("t", 0)
	expect(p, "{[1 2 3] [] []}", false)

	p = alterReplicas(t, m, p.TargetsForVoters([]NodeID{4, 2, 1}))
	expect(p, "{[4 2 1 3] [4] [3]}", true)
	if got := p.ReplicationFactor(); got != 3 {
		t.Errorf("got replication factor %v, want 3", got)
	}

	// Moving back to the original voters cancels the reassignment.
	p = alterReplicas(t, m, p.TargetsForVoters(p.OriginalVoters()))
	if got := p.Reassignment().Adding; got != nil {
		t.Errorf("got added replicas %+v, want nil", got)
	}
	if got := p.Replicas[2].Node; got != 3 {
		t.Errorf("got the third replica on node %v, want 3", got)
	}

	// Reassignments neither list nor move readers.
	m = newReassignmentMachine(t)
	p = m.Image().Partition("t", 0)
	p = alterReplicas(t, m, append(p.TargetsForVoters([]NodeID{1, 2, 3}), Target{4, Reader}))
	expect(p, "{[1 2 3] [] []}", false)
	p = alterReplicas(t, m, p.TargetsForVoters([]NodeID{2, 1}))
	expect(p, "{[2 1 3] [] [3]}", true)
	reader := p.Replicas[len(p.Replicas)-1]
	if reader.Node != 4 {
		t.Errorf("got the last replica on node %v, want 4", reader.Node)
	}
	if reader.Role != Reader {
		t.Errorf("got role %v, want %v", reader.Role, Reader)
	}

	// Assigning a voter to a reader's node promotes the reader.
	p = alterReplicas(t, m, p.TargetsForVoters([]NodeID{2, 4}))
	if got := formatReplicas(&Partition{Replicas: p.Replicas}); got != "2 4?" {
		t.Errorf("got target replicas %q, want %q", got, "2 4?")
	}
	if got := p.Replicas[1].Role; got != Voter {
		t.Errorf("got role %v, want %v", got, Voter)
	}
}

// Canceling a reassignment restores the replication factor even if a replica was lost meanwhile.
func TestReassignmentCancelPreservesReplicationFactor(t *testing.T) {
	for name, lose := range map[string]func(*Partition) Replica{
		"leaving replica":  func(p *Partition) Replica { return p.Leaving[0] },
		"joining replica":  func(p *Partition) Replica { return p.Replicas[2] },
		"retained replica": func(p *Partition) Replica { return p.Replicas[1] },
	} {
		m := newReassignmentMachine(t)
		p := alterReplicas(t, m, m.Image().Partition("t", 0).TargetsForVoters([]NodeID{1, 2, 4}))

		replace := &ReplaceReplica{RaftGroup: p.RaftGroup, Replica: lose(p).ID}
		r := applyCommand(t, m, Command{ReplaceReplica: replace})
		if r.Err != nil {
			t.Fatalf("%s lost: replace it: %v", name, r.Err)
		}
		p = m.Image().Partition("t", 0)
		original := p.OriginalVoters()
		if fmt.Sprint(original) != "[1 2 3]" {
			t.Errorf("%s lost: got original voters %v, want [1 2 3]", name, original)
		}
		if p.Move == nil {
			t.Errorf("%s lost: got no move, want it to continue", name)
		}

		p = alterReplicas(t, m, p.TargetsForVoters(original))
		if got, want := fmt.Sprint(p.Reassignment()), "{[1 2 3] [] []}"; got != want {
			t.Errorf("%s lost: got reassignment %s after the cancellation, want %s", name, got, want)
		}
	}
}

func TestMinISRIsNotRaisedDuringMove(t *testing.T) {
	for name, test := range map[string]struct {
		target []NodeID
		want   int
	}{
		"more replicas":  {target: []NodeID{1, 2, 3, 4}, want: 3},
		"other replicas": {target: []NodeID{1, 2, 4}, want: 3},
		"fewer replicas": {target: []NodeID{1, 2}, want: 2},
	} {
		m := newReassignmentMachine(t)
		alter := &AlterConfigs{Topic: &TopicID{1}, Set: map[string]*string{"min.insync.replicas": new("4")}}
		if r := applyCommand(t, m, Command{AlterConfigs: alter}); r.Err != nil {
			t.Fatal(r.Err)
		}

		p := alterReplicas(t, m, m.Image().Partition("t", 0).TargetsForVoters(test.target))
		topic := m.Image().Topics["t"]
		if got := topic.MinISR(p); got != test.want {
			t.Errorf("%s: got minimum ISR %d during the move, want %d", name, got, test.want)
		}

		finished := *p
		finished.Move = nil
		if got := topic.MinISR(&finished); got != len(test.target) {
			t.Errorf("%s: got minimum ISR %d after the move, want %d", name, got, len(test.target))
		}
	}
}
