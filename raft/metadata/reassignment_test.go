package metadata

import (
	"fmt"
	"testing"
)

// moving is partition 0 of a topic in a cluster of four, whose replicas 1, 2, 3 shall be moved.
func moving(t *testing.T) *Machine {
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

func alter(t *testing.T, m *Machine, targets []Target) *Partition {
	t.Helper()
	p := m.Image().Partition("t", 0)
	if r := applyCommand(t, m, Command{AlterReplicas: &AlterReplicas{RaftGroup: p.RaftGroup, Targets: targets}}); r.Err != nil {
		t.Fatal(r.Err)
	}
	return m.Image().Partition("t", 0)
}

func TestReassignmentsAsKafkaSeesThem(t *testing.T) {
	m := moving(t)
	want := func(p *Partition, want string) {
		t.Helper()
		before, moving := p.OriginalVoters()
		if got := fmt.Sprint(p.Reassignment(), before, moving); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	p := m.Image().Partition("t", 0)
	want(p, "{[1 2 3] [] []} [] false")
	p = alter(t, m, p.TargetsForVoters([]NodeID{4, 2, 1}))
	want(p, "{[4 2 1 3] [4] [3]} [2 1 3] true")
	if p.ReplicationFactor() != 3 {
		t.Errorf("%d voters, want 3", p.ReplicationFactor())
	}

	before, _ := p.OriginalVoters()
	p = alter(t, m, p.TargetsForVoters(before))
	if p.Reassignment().Adding != nil || fmt.Sprint(p.Replicas[2].Node) != "3" {
		t.Errorf("called off, and yet %+v", p)
	}

	// A reader is no part of a reassignment, and stays where it is while voters are moved around it.
	m = moving(t)
	p = m.Image().Partition("t", 0)
	p = alter(t, m, append(p.TargetsForVoters([]NodeID{1, 2, 3}), Target{4, Reader}))
	want(p, "{[1 2 3] [] []} [] false")
	p = alter(t, m, p.TargetsForVoters([]NodeID{2, 1}))
	want(p, "{[2 1 3] [] [3]} [2 1 3] true")
	if last := p.Replicas[len(p.Replicas)-1]; last.Node != 4 || last.Role != Reader {
		t.Errorf("the reader is %+v", last)
	}
	// A reader that a voter shall be moved to becomes the voter.
	p = alter(t, m, p.TargetsForVoters([]NodeID{2, 4}))
	if r := p.Replicas[1]; r.Node != 4 || r.Role != Voter || !r.Pending || len(p.Replicas) != 2 {
		t.Errorf("replicas %+v", p.Replicas)
	}
}

// A partition has as many replicas after a move that was called off as it had before, though the
// data of one was lost meanwhile, or one that was on its way was replaced.
func TestCallingOffKeepsTheNumberOfReplicas(t *testing.T) {
	for name, lose := range map[string]func(*Partition) Replica{
		"one that leaves": func(p *Partition) Replica { return p.Leaving[0] },
		"one that comes":  func(p *Partition) Replica { return p.Replicas[2] },
		"one that stays":  func(p *Partition) Replica { return p.Replicas[1] },
	} {
		m := moving(t)
		p := alter(t, m, m.Image().Partition("t", 0).TargetsForVoters([]NodeID{1, 2, 4}))
		if r := applyCommand(t, m, Command{ReplaceReplica: &ReplaceReplica{RaftGroup: p.RaftGroup, Replica: lose(p).ID}}); r.Err != nil {
			t.Fatal(r.Err)
		}
		p = m.Image().Partition("t", 0)
		before, moving := p.OriginalVoters()
		if fmt.Sprint(before, moving) != "[1 2 3] true" {
			t.Errorf("%s is lost: it goes back to %v, %v", name, before, moving)
		}
		if p = alter(t, m, p.TargetsForVoters(before)); fmt.Sprint(p.Reassignment()) != "{[1 2 3] [] []}" {
			t.Errorf("%s is lost, and the move called off: %+v", name, p.Reassignment())
		}
	}
}

// A leader that is to leave hands over while its successor votes already. The one voter more is not
// told of: it would seem to have been there before.
func TestAVoterMoreForAMomentIsNotTold(t *testing.T) {
	m := moving(t)
	p := alter(t, m, m.Image().Partition("t", 0).TargetsForVoters([]NodeID{1, 2, 4}))
	came, leaves := replicaIDs(p.Replicas), p.Leaving[0].ID
	if p.NeedsMembershipReport(append(came, leaves), nil) {
		t.Error("four voters are told of")
	}
	if !p.NeedsMembershipReport(came, nil) {
		t.Error("the end of the move is not told")
	}
	p = alter(t, m, p.TargetsForVoters([]NodeID{1, 2, 3, 4}))
	if !p.NeedsMembershipReport(append(came, leaves), nil) {
		t.Error("four voters that are wanted are not told of")
	}
}
