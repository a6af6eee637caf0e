package recovery

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

type ids = []storage.ReplicaID

func survivor(raftGroup storage.RaftGroupID, replica storage.ReplicaID, node metadata.NodeID, term, last uint64, voters, learners ids) Survivor {
	return Survivor{RaftGroup: raftGroup, Replica: replica, Node: node, Term: term, LastTerm: term, Last: last, Commit: last - 1, HighWatermark: int64(last) * 10, Voters: voters, Learners: learners}
}

// image has a topic t with partitions of the shards 300 on, one for each number of replicas.
func image() *metadata.Image {
	i := &metadata.Image{Topics: map[string]*metadata.Topic{}, RaftGroups: map[storage.RaftGroupID]metadata.RaftGroupRef{}, Meta: &metadata.Partition{RaftGroup: metadata.MetaRaftGroup}}
	t := &metadata.Topic{Name: "t"}
	for n := range int32(4) {
		raftGroup := storage.RaftGroupID(300 + n)
		t.Partitions = append(t.Partitions, &metadata.Partition{Topic: "t", Index: n, RaftGroup: raftGroup})
		i.RaftGroups[raftGroup] = metadata.RaftGroupRef{Topic: "t", Partition: n}
	}
	i.Topics["t"] = t
	return i
}

func TestMake(t *testing.T) {
	p := Make(image(), []metadata.NodeID{3, 2}, []Survivor{
		survivor(metadata.MetaRaftGroup, 2, 1, 7, 40, ids{2, 3, 4}, ids{5}), // nodes 2 and 3 had 3 and 4
		survivor(metadata.MetaRaftGroup, 5, 4, 7, 41, ids{2, 3, 4}, ids{5}), // a learner that has more
		survivor(300, 10, 1, 7, 100, ids{10, 20, 30}, nil),
		survivor(301, 11, 1, 9, 50, ids{11, 21, 41}, nil), // one of three is lost
		survivor(301, 41, 4, 9, 50, ids{11, 21, 41}, nil),
		// three of five are lost; the shorter log has the higher term
		survivor(302, 12, 1, 6, 90, ids{12, 22, 32, 42, 52}, nil),
		survivor(302, 42, 4, 8, 80, ids{12, 22, 32, 42, 52}, nil),
		// of a node that is said to be lost: it does not count
		survivor(303, 23, 2, 9, 10, ids{23, 33}, nil),
	})
	if fmt.Sprint(p.Lost, p.Gone, p.Intact) != "[2 3] [t-3] 1" {
		t.Errorf("lost %v, gone %v, intact %d", p.Lost, p.Gone, p.Intact)
	}
	want := []Step{
		{RaftGroup: metadata.MetaRaftGroup, Name: "__meta", Node: 4, Replica: 5, Lost: ids{3, 4}, Left: 2, Voters: 3, HighWatermark: 410, Uncommitted: 1, Term: 7 + storage.RecoveryTermGap},
		{RaftGroup: 300, Name: "t-0", Node: 1, Replica: 10, Lost: ids{20, 30}, Left: 1, Voters: 3, HighWatermark: 1000, Uncommitted: 1, Term: 7 + storage.RecoveryTermGap},
		{RaftGroup: 302, Name: "t-2", Node: 4, Replica: 42, Lost: ids{22, 32, 52}, Left: 2, Voters: 5, HighWatermark: 800, Uncommitted: 1, Term: 8 + storage.RecoveryTermGap},
	}
	if fmt.Sprint(p.Steps) != fmt.Sprint(want) {
		t.Errorf("steps\n%+v\nwant\n%+v", p.Steps, want)
	}
}

// While members were changed, both the old and the new ones have to have a majority.
func TestAChangeUnderWay(t *testing.T) {
	s := survivor(300, 10, 1, 7, 100, ids{10}, nil)
	if p := Make(image(), []metadata.NodeID{2, 3}, []Survivor{s}); len(p.Steps) != 0 {
		t.Errorf("a majority is left, and yet %+v", p.Steps)
	}
	s.OutgoingVoters = ids{20, 30, 10}
	if p := Make(image(), []metadata.NodeID{2, 3}, []Survivor{s}); len(p.Steps) != 1 {
		t.Errorf("the old members have no majority, and yet %+v", p)
	}
}

// A replica that was the last to leave stands in the log as gone, and raft needs its vote until
// that is committed.
func TestAChangeThatIsNotCommitted(t *testing.T) {
	s := survivor(300, 10, 1, 7, 100, ids{10}, nil)
	s.Asked = ids{10, 20}
	p := Make(image(), []metadata.NodeID{2}, []Survivor{s})
	if len(p.Steps) != 1 || fmt.Sprint(p.Steps[0].Lost) != "[20]" || p.Steps[0].Voters != 2 {
		t.Errorf("%+v", p)
	}
	s.Asked = ids{10}
	if p := Make(image(), []metadata.NodeID{2}, []Survivor{s}); len(p.Steps) != 0 {
		t.Errorf("a majority is left, and yet %+v", p.Steps)
	}
}

// Another state of the cluster is another plan, or an operator would agree to one thing and get
// another.
func TestPlansHaveNames(t *testing.T) {
	of := func(last uint64, lost ...metadata.NodeID) string {
		return Make(image(), lost, []Survivor{survivor(300, 10, 1, 7, last, ids{10, 20, 30}, nil)}).ID
	}
	if of(100, 2, 3) != of(100, 3, 2) || of(100, 2, 3) == of(101, 2, 3) || of(100, 2, 3) == of(100, 2, 4) {
		t.Error("names of plans do not tell them apart")
	}
}

// All that is left of a partition is a replica that was on its way to it and has nothing yet, not
// even the members: the partition is gone, and the operator is told so. Beside one that has the log
// such a replica counts for nothing.
func TestBlankReplicasAreNothing(t *testing.T) {
	blank := Survivor{RaftGroup: 300, Replica: 11, Node: 3}
	p := Make(image(), []metadata.NodeID{2}, []Survivor{blank, survivor(301, 12, 1, 3, 9, ids{12, 22, 32}, nil), {RaftGroup: 301, Replica: 32, Node: 3}})
	if fmt.Sprint(p.Gone) != "[__meta t-0 t-2 t-3]" || p.Intact > 0 {
		t.Errorf("gone %v, untouched %d", p.Gone, p.Intact)
	}
	if len(p.Steps) != 1 || p.Steps[0].Left != 1 || fmt.Sprint(p.Steps[0].Lost) != "[22 32]" {
		t.Errorf("%+v", p.Steps)
	}
}

// All nodes are there, and yet two partitions have no majority: a disk lost a replica of each. One
// is known to be lost; the other may only be late to tell.
func TestNoNodeIsLost(t *testing.T) {
	i := image()
	i.Nodes = map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}}
	for n, lost := range []bool{true, false} {
		part := i.Topics["t"].Partitions[n]
		part.Replicas = []metadata.Replica{{ID: storage.ReplicaID(10 + n), Node: 1}}
		part.Leaving = []metadata.Replica{{ID: storage.ReplicaID(20 + n), Node: 2, Lost: lost}}
	}
	// out of service, and kept
	i.Topics["t"].Partitions[3].Replicas = []metadata.Replica{{ID: 13, Node: 1}}
	p := Make(i, nil, []Survivor{survivor(300, 10, 1, 7, 100, ids{10, 20}, nil), survivor(301, 11, 1, 7, 100, ids{11, 21}, nil)})
	if len(p.Steps) != 1 || p.Steps[0].RaftGroup != 300 || fmt.Sprint(p.Steps[0].Lost) != "[20]" || p.Intact != 1 || fmt.Sprint(p.Gone) != "[__meta t-2]" {
		t.Errorf("%+v", p)
	}
}

// Bytes rotted on two of three disks: neither replica is given up while it is needed, and the third
// cannot go on alone. Its node's word that a replica is damaged is enough for an operator, but not
// where nobody is left but one that was on its way.
func TestDamagedReplicasAreGoneOnWithout(t *testing.T) {
	i := image()
	i.Nodes = map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}, 3: {ID: 3}}
	i.Topics["t"].Partitions[0].Replicas = []metadata.Replica{{ID: 10, Node: 1}, {ID: 20, Node: 2}, {ID: 30, Node: 3}}
	i.Topics["t"].Partitions[1].Replicas = []metadata.Replica{{ID: 11, Node: 1}, {ID: 21, Node: 2, Pending: true}}
	damaged := func(raftGroup storage.RaftGroupID, r storage.ReplicaID, n metadata.NodeID) Survivor {
		return Survivor{RaftGroup: raftGroup, Replica: r, Node: n, OutOfService: true}
	}
	whole, comes := survivor(300, 30, 3, 7, 100, ids{10, 20, 30}, nil), survivor(301, 21, 2, 7, 50, ids{11}, ids{21})
	p := Make(i, nil, []Survivor{damaged(300, 10, 1), damaged(300, 20, 2), whole, damaged(301, 11, 1), comes})
	if len(p.Steps) != 1 || p.Steps[0].Replica != 30 || p.Steps[0].Left != 1 || fmt.Sprint(p.Steps[0].Lost) != "[10 20]" {
		t.Errorf("%+v", p.Steps)
	}
	if p := Make(i, nil, []Survivor{damaged(300, 10, 1), whole}); len(p.Steps) != 0 {
		t.Errorf("node 2 has not told of its replica yet, and it is given up: %+v", p.Steps)
	}
}

// A disk lost two of three voters, and the third is on a node that does not tell of it yet. The one
// that took the first one's place has a part of the log: it does not go on in place of who has all.
func TestNobodyGoesOnBeforeAVoterThatIsLate(t *testing.T) {
	i := image()
	i.Nodes = map[metadata.NodeID]*metadata.Node{1: {ID: 1}, 2: {ID: 2}, 3: {ID: 3}}
	part := i.Topics["t"].Partitions[2]
	part.Replicas = []metadata.Replica{{ID: 42, Node: 1, Pending: true}, {ID: 52, Node: 2, Pending: true}, {ID: 32, Node: 3}}
	part.Leaving = []metadata.Replica{{ID: 12, Node: 1, Lost: true}, {ID: 22, Node: 2, Lost: true}}
	learner, whole := survivor(302, 42, 1, 7, 50, ids{12, 22, 32}, ids{42}), survivor(302, 32, 3, 7, 100, ids{12, 22, 32}, ids{42})
	if p := Make(i, nil, []Survivor{learner}); len(p.Steps) != 0 {
		t.Errorf("%+v", p.Steps)
	}
	// its log ends before the third voter came
	learner.Voters = ids{12, 22, 62}
	if p := Make(i, nil, []Survivor{learner}); len(p.Steps) != 0 {
		t.Errorf("with an old log: %+v", p.Steps)
	}
	if p := Make(i, nil, []Survivor{learner, whole}); len(p.Steps) != 1 || p.Steps[0].Replica != 32 || fmt.Sprint(p.Steps[0].Lost) != "[12 22]" {
		t.Errorf("once it has told: %+v", p.Steps)
	}
}

// Node 4 was let in, and has nothing of __meta yet. It is up: its replica stays, and is given the
// metadata by whoever leads next. One on a lost node goes.
func TestABlankReaderStays(t *testing.T) {
	i := &metadata.Image{Meta: &metadata.Partition{RaftGroup: metadata.MetaRaftGroup, Replicas: []metadata.Replica{
		{ID: 1, Node: 1}, {ID: 2, Node: 2}, {ID: 3, Node: 3}, {ID: 40, Node: 4, Role: metadata.Reader}, {ID: 50, Node: 5, Role: metadata.Reader},
	}}}
	left := []Survivor{survivor(metadata.MetaRaftGroup, 1, 1, 7, 40, ids{1, 2, 3}, ids{40, 50})}
	for name, p := range map[string]Plan{
		"of the metadata": MakeMeta(i, []metadata.NodeID{2, 3, 5}, []metadata.NodeID{4}, left),
		"of all":          Make(i, []metadata.NodeID{2, 3, 5}, left),
	} {
		if len(p.Steps) != 1 || fmt.Sprint(p.Steps[0].Lost) != "[2 3 50]" {
			t.Errorf("%s: %+v", name, p.Steps)
		}
	}
}
