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
	if r := applyCommand(t, m, Command{
		AlterReplicas: &AlterReplicas{RaftGroup: p.RaftGroup, Targets: targets},
	}); r.Err != nil {
		t.Fatal(r.Err)
	}
	return m.Image().Partition("t", 0)
}

func TestReassignmentKafkaView(t *testing.T) {
	m := newReassignmentMachine(t)
	want := func(p *Partition, want string) {
		t.Helper()
		if got := fmt.Sprint(p.Reassignment(), p.OriginalVoters(), p.Move != nil); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	p := m.Image().Partition("t", 0)
	want(p, "{[1 2 3] [] []} [1 2 3] false")
	p = alterReplicas(t, m, p.TargetsForVoters([]NodeID{4, 2, 1}))
	want(p, "{[4 2 1 3] [4] [3]} [1 2 3] true")
	if p.ReplicationFactor() != 3 {
		t.Errorf("%d voters, want 3", p.ReplicationFactor())
	}

	p = alterReplicas(t, m, p.TargetsForVoters(p.OriginalVoters()))
	if p.Reassignment().Adding != nil || fmt.Sprint(p.Replicas[2].Node) != "3" {
		t.Errorf("cancel did not restore the assignment: %+v", p)
	}

	// Reassignments neither list nor move readers.
	m = newReassignmentMachine(t)
	p = m.Image().Partition("t", 0)
	p = alterReplicas(t, m, append(p.TargetsForVoters([]NodeID{1, 2, 3}), Target{4, Reader}))
	want(p, "{[1 2 3] [] []} [1 2 3] false")
	p = alterReplicas(t, m, p.TargetsForVoters([]NodeID{2, 1}))
	want(p, "{[2 1 3] [] [3]} [1 2 3] true")
	if last := p.Replicas[len(p.Replicas)-1]; last.Node != 4 || last.Role != Reader {
		t.Errorf("got %+v, want a reader on node 4", last)
	}
	// Assigning a voter to a reader's node promotes the reader.
	p = alterReplicas(t, m, p.TargetsForVoters([]NodeID{2, 4}))
	if r := p.Replicas[1]; r.Node != 4 || r.Role != Voter || !r.Pending || len(p.Replicas) != 2 {
		t.Errorf("replicas %+v", p.Replicas)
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
		if r := applyCommand(t, m, Command{
			ReplaceReplica: &ReplaceReplica{RaftGroup: p.RaftGroup, Replica: lose(p).ID},
		}); r.Err != nil {
			t.Fatal(r.Err)
		}
		p = m.Image().Partition("t", 0)
		before, moving := p.OriginalVoters(), p.Move != nil
		if fmt.Sprint(before, moving) != "[1 2 3] true" {
			t.Errorf("%s lost: got original voters %v, %v; want [1 2 3], true", name, before, moving)
		}
		if p = alterReplicas(t, m, p.TargetsForVoters(before)); fmt.Sprint(p.Reassignment()) != "{[1 2 3] [] []}" {
			t.Errorf("%s lost: unexpected state after cancel: %+v", name, p.Reassignment())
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
