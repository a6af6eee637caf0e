package recovery

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

type ids = []storage.ReplicaID

func survivor(
	raftGroup storage.RaftGroupID, replica storage.ReplicaID, node metadata.NodeID, term, last uint64,
	voters, learners ids,
) Survivor {
	return Survivor{
		RaftGroup:     raftGroup,
		Replica:       replica,
		Node:          node,
		Term:          term,
		LastTerm:      term,
		Last:          last,
		Commit:        last - 1,
		HighWatermark: int64(last) * 10,
		Voters:        voters,
		Learners:      learners,
	}
}

// testImage returns an image with topic t, whose four partitions are Raft groups 300 to 303.
func testImage() *metadata.Image {
	i := &metadata.Image{
		Topics:     map[string]*metadata.Topic{},
		RaftGroups: map[storage.RaftGroupID]metadata.RaftGroupRef{},
		Meta:       &metadata.Partition{RaftGroup: metadata.MetaRaftGroup},
	}
	t := &metadata.Topic{Name: "t"}
	for n := range int32(4) {
		raftGroup := storage.RaftGroupID(300 + n)
		t.Partitions = append(t.Partitions, &metadata.Partition{Topic: "t", Index: n, RaftGroup: raftGroup})
		i.RaftGroups[raftGroup] = metadata.RaftGroupRef{Topic: "t", Partition: n}
	}
	i.Topics["t"] = t
	return i
}

func TestNewPlan(t *testing.T) {
	p := NewPlan(testImage(), []metadata.NodeID{3, 2}, []Survivor{
		survivor(metadata.MetaRaftGroup, 2, 1, 7, 40, ids{2, 3, 4}, ids{5}), // nodes 2 and 3 had 3 and 4
		survivor(metadata.MetaRaftGroup, 5, 4, 7, 41, ids{2, 3, 4}, ids{5}), // a learner with a longer log
		survivor(300, 10, 1, 7, 100, ids{10, 20, 30}, nil),
		survivor(301, 11, 1, 9, 50, ids{11, 21, 41}, nil), // one of three is lost
		survivor(301, 41, 4, 9, 50, ids{11, 21, 41}, nil),
		// three of five are lost; the shorter log has the higher term
		survivor(302, 12, 1, 6, 90, ids{12, 22, 32, 42, 52}, nil),
		survivor(302, 42, 4, 8, 80, ids{12, 22, 32, 42, 52}, nil),
		// ignored, because its node is lost
		survivor(303, 23, 2, 9, 10, ids{23, 33}, nil),
	})
	if fmt.Sprint(p.Lost, p.RecreatedNames(), p.Intact) != "[2 3] [t-3] 1" {
		t.Errorf("got lost %v, recreated %v, intact %d; want [2 3], [t-3], 1", p.Lost, p.RecreatedNames(), p.Intact)
	}
	want := []Step{
		{
			RaftGroup:     metadata.MetaRaftGroup,
			Name:          "__meta",
			Node:          4,
			Replica:       5,
			Lost:          ids{3, 4},
			Survivors:     2,
			Voters:        3,
			HighWatermark: 410,
			Uncommitted:   1,
			Term:          7 + storage.RecoveryTermGap,
		},
		{
			RaftGroup:     300,
			Name:          "t-0",
			Node:          1,
			Replica:       10,
			Lost:          ids{20, 30},
			Survivors:     1,
			Voters:        3,
			HighWatermark: 1000,
			Uncommitted:   1,
			Term:          7 + storage.RecoveryTermGap,
		},
		{
			RaftGroup:     302,
			Name:          "t-2",
			Node:          4,
			Replica:       42,
			Lost:          ids{22, 32, 52},
			Survivors:     2,
			Voters:        5,
			HighWatermark: 800,
			Uncommitted:   1,
			Term:          8 + storage.RecoveryTermGap,
		},
	}
	if fmt.Sprint(p.Steps) != fmt.Sprint(want) {
		t.Errorf("steps\n%+v\nwant\n%+v", p.Steps, want)
	}
}

// During joint consensus, both voter sets need a majority.
func TestPlanDuringJointConsensus(t *testing.T) {
	s := survivor(300, 10, 1, 7, 100, ids{10}, nil)
	if p := NewPlan(testImage(), []metadata.NodeID{2, 3}, []Survivor{s}); len(p.Steps) != 0 {
		t.Errorf("got steps %+v, want none with a surviving majority", p.Steps)
	}
	s.OutgoingVoters = ids{20, 30, 10}
	if p := NewPlan(testImage(), []metadata.NodeID{2, 3}, []Survivor{s}); len(p.Steps) != 1 {
		t.Errorf("got %+v, want one step for the outgoing voters", p)
	}
}

// Raft needs a removed replica's vote until its removal is committed.
func TestPlanWithUncommittedConfChange(t *testing.T) {
	s := survivor(300, 10, 1, 7, 100, ids{10}, nil)
	s.CommittedVoters = ids{10, 20}
	p := NewPlan(testImage(), []metadata.NodeID{2}, []Survivor{s})
	if len(p.Steps) != 1 || fmt.Sprint(p.Steps[0].Lost) != "[20]" || p.Steps[0].Voters != 2 {
		t.Errorf("%+v", p)
	}
	s.CommittedVoters = ids{10}
	if p := NewPlan(testImage(), []metadata.NodeID{2}, []Survivor{s}); len(p.Steps) != 0 {
		t.Errorf("got steps %+v, want none with a surviving majority", p.Steps)
	}
}

// A different cluster state must yield a different ID, so that only the reviewed plan is executed.
func TestPlanIDDependsOnState(t *testing.T) {
	planID := func(last uint64, lost ...metadata.NodeID) string {
		return NewPlan(testImage(), lost, []Survivor{survivor(300, 10, 1, 7, last, ids{10, 20, 30}, nil)}).ID
	}
	if planID(100, 2, 3) != planID(100, 3, 2) || planID(100, 2, 3) == planID(101, 2, 3) ||
		planID(100, 2, 3) == planID(100, 2, 4) {
		t.Error("plan IDs must be equal exactly when the plans are equal")
	}
}

// A partition with only a blank replica is recreated. A blank replica never counts as a survivor.
func TestPlanIgnoresBlankReplicas(t *testing.T) {
	blank := Survivor{RaftGroup: 300, Replica: 11, Node: 3}
	p := NewPlan(testImage(), []metadata.NodeID{2}, []Survivor{
		blank, survivor(301, 12, 1, 3, 9, ids{12, 22, 32}, nil), {RaftGroup: 301, Replica: 32, Node: 3},
	})
	if fmt.Sprint(p.Unrecoverable, p.RecreatedNames()) != "[__meta] [t-0 t-2 t-3]" || p.Intact > 0 {
		t.Errorf("unexpected unrecoverable %v, recreated %v, intact %d", p.Unrecoverable, p.RecreatedNames(), p.Intact)
	}
	if len(p.Steps) != 1 || p.Steps[0].Survivors != 1 || fmt.Sprint(p.Steps[0].Lost) != "[22 32]" {
		t.Errorf("%+v", p.Steps)
	}
}

// All nodes are up, but two partitions each lack a replica. Only the replica that is known to be
// lost is removed; the other may not have reported yet.
func TestPlanWithoutLostNodes(t *testing.T) {
	i := testImage()
	i.Nodes = map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}}
	for n, lost := range []bool{true, false} {
		part := i.Topics["t"].Partitions[n]
		part.Replicas = []metadata.Replica{{ID: storage.ReplicaID(10 + n), Node: 1}}
		part.Leaving = []metadata.Replica{{ID: storage.ReplicaID(20 + n), Node: 2, Lost: lost}}
	}
	// This replica is out of service but retained.
	i.Topics["t"].Partitions[3].Replicas = []metadata.Replica{{ID: 13, Node: 1}}
	p := NewPlan(i, nil, []Survivor{
		survivor(300, 10, 1, 7, 100, ids{10, 20}, nil), survivor(301, 11, 1, 7, 100, ids{11, 21}, nil),
	})
	if len(p.Steps) != 1 || p.Steps[0].RaftGroup != 300 || fmt.Sprint(p.Steps[0].Lost) != "[20]" || p.Intact != 1 ||
		fmt.Sprint(p.Unrecoverable, p.RecreatedNames()) != "[__meta] [t-2]" {
		t.Errorf("%+v", p)
	}
}

// With two of three replicas corrupt, neither is replaced automatically and the third has no
// quorum. A recovery may discard replicas reported as corrupt, unless only a pending replica would
// remain.
func TestPlanDiscardsCorruptReplicas(t *testing.T) {
	i := testImage()
	i.Nodes = map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}, 3: {ID: 3}}
	i.Topics["t"].Partitions[0].Replicas = []metadata.Replica{{ID: 10, Node: 1}, {ID: 20, Node: 2}, {ID: 30, Node: 3}}
	i.Topics["t"].Partitions[1].Replicas = []metadata.Replica{{ID: 11, Node: 1}, {ID: 21, Node: 2, Pending: true}}
	corrupt := func(raftGroup storage.RaftGroupID, r storage.ReplicaID, n metadata.NodeID) Survivor {
		return Survivor{RaftGroup: raftGroup, Replica: r, Node: n, OutOfService: true}
	}
	intact, pending := survivor(300, 30, 3, 7, 100, ids{10, 20, 30}, nil), survivor(301, 21, 2, 7, 50, ids{11}, ids{21})
	p := NewPlan(i, nil, []Survivor{corrupt(300, 10, 1), corrupt(300, 20, 2), intact, corrupt(301, 11, 1), pending})
	if len(p.Steps) != 1 || p.Steps[0].Replica != 30 || p.Steps[0].Survivors != 1 ||
		fmt.Sprint(p.Steps[0].Lost) != "[10 20]" {
		t.Errorf("%+v", p.Steps)
	}
	if p := NewPlan(i, nil, []Survivor{corrupt(300, 10, 1), intact}); len(p.Steps) != 0 {
		t.Errorf("plan discards the unreported replica of node 2: %+v", p.Steps)
	}
}

// Two of three voters are lost and the third has not reported. A replacement with a partial log
// must not be chosen over it.
func TestPlanWaitsForUnreportedVoter(t *testing.T) {
	i := testImage()
	i.Nodes = map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}, 3: {ID: 3}}
	part := i.Topics["t"].Partitions[2]
	part.Replicas = []metadata.Replica{
		{ID: 42, Node: 1, Pending: true}, {ID: 52, Node: 2, Pending: true}, {ID: 32, Node: 3},
	}
	part.Leaving = []metadata.Replica{{ID: 12, Node: 1, Lost: true}, {ID: 22, Node: 2, Lost: true}}
	learner, intact :=
		survivor(302, 42, 1, 7, 50, ids{12, 22, 32}, ids{42}), survivor(302, 32, 3, 7, 100, ids{12, 22, 32}, ids{42})
	if p := NewPlan(i, nil, []Survivor{learner}); len(p.Steps) != 0 {
		t.Errorf("%+v", p.Steps)
	}
	// The learner's log ends before the third voter was added.
	learner.Voters = ids{12, 22, 62}
	if p := NewPlan(i, nil, []Survivor{learner}); len(p.Steps) != 0 {
		t.Errorf("with an old log: %+v", p.Steps)
	}
	if p := NewPlan(i, nil, []Survivor{learner, intact}); len(p.Steps) != 1 || p.Steps[0].Replica != 32 ||
		fmt.Sprint(p.Steps[0].Lost) != "[12 22]" {
		t.Errorf("after the voter reported: got %+v, want recovery from replica 32", p.Steps)
	}
}

// The blank metadata learner on live node 4 is retained, so that the next leader can rebuild it.
// The learner on a lost node is removed.
func TestPlanRetainsBlankLearnerOnLiveNode(t *testing.T) {
	i := &metadata.Image{Meta: &metadata.Partition{RaftGroup: metadata.MetaRaftGroup, Replicas: []metadata.Replica{
		{ID: 1, Node: 1}, {ID: 2, Node: 2}, {ID: 3, Node: 3}, {ID: 40, Node: 4, Role: metadata.Reader},
		{ID: 50, Node: 5, Role: metadata.Reader},
	}}}
	survivors := []Survivor{survivor(metadata.MetaRaftGroup, 1, 1, 7, 40, ids{1, 2, 3}, ids{40, 50})}
	for name, p := range map[string]Plan{
		"metadata plan": NewMetaPlan(i, []metadata.NodeID{2, 3, 5}, []metadata.NodeID{4}, survivors),
		"full plan":     NewPlan(i, []metadata.NodeID{2, 3, 5}, survivors),
	} {
		if len(p.Steps) != 1 || fmt.Sprint(p.Steps[0].Lost) != "[2 3 50]" {
			t.Errorf("%s: %+v", name, p.Steps)
		}
	}
}
