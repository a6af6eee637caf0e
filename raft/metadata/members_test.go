package metadata

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

func TestAMoveIsALearnerThenAVoterThenTheOtherLeaves(t *testing.T) {
	h := newHouse(t, 4)
	h.alter(1, 2, 3)
	old := h.settle(20, replicaIDs(h.partition().Replicas), nil)
	p := h.alter(1, 2, 4)
	h.want("1 2 4? | 3")
	joining, leaving := p.Replicas[2].ID, p.Leaving[0].ID
	if joining <= old.Replicas[2].ID {
		t.Fatalf("the new replica has id %d, not one of its own", joining)
	}
	one, two := p.Replicas[0].ID, p.Replicas[1].ID
	h.settle(21, []storage.ReplicaID{one, two, leaving}, []storage.ReplicaID{joining})
	h.want("1 2 4? | 3")
	h.settle(23, []storage.ReplicaID{one, two, joining}, nil)
	h.want("1 2 4")
	if h.partition().Moving() {
		t.Fatal("still moving")
	}
}

func TestWhatWasSeenEarlierDoesNotCount(t *testing.T) {
	h := newHouse(t, 3)
	p := h.partition()
	all := replicaIDs(p.Replicas)
	h.settle(30, all, nil)
	h.settle(20, all[:2], nil) // an older report comes late: it would say that replica 3 has left
	if got := replicaIDs(h.partition().Replicas); got[2] != all[2] {
		t.Fatalf("replica %d became %d by an old report", all[2], got[2])
	}
	h.must(Command{SettleMembers: &SettleMembers{[]MembershipReport{{p.RaftGroup, p.Version + 7, 40, all[:2], nil}}}})
	if got := replicaIDs(h.partition().Replicas); got[2] != all[2] {
		t.Fatalf("replica %d became %d by a report about another version", all[2], got[2])
	}
}

func TestAMoveIsTakenBack(t *testing.T) {
	h := newHouse(t, 4)
	h.alter(1, 2, 3)
	h.settle(20, replicaIDs(h.partition().Replicas), nil)
	p := h.alter(1, 2, 4)
	third, fourth := p.Leaving[0].ID, p.Replicas[2].ID
	p = h.alter(1, 2, 3)
	h.want("1 2 3? | 4")
	if p.Replicas[2].ID != third {
		t.Fatalf("the replica that stays was given the id %d instead of %d", p.Replicas[2].ID, third)
	}
	one, two := p.Replicas[0].ID, p.Replicas[1].ID

	// too late: it has left, and its id is used up
	h.settle(24, []storage.ReplicaID{one, two, fourth}, nil)
	h.want("1 2 3? | 4")
	if got := h.partition().Replicas[2].ID; got <= fourth {
		t.Fatalf("the replica that had left was taken back as %d", got)
	}
}

func TestALostReplicaIsReplacedUnderAnotherID(t *testing.T) {
	h := newHouse(t, 3)
	p := h.partition()
	lost := p.Replicas[1]
	replace := Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, lost.ID}}
	h.must(replace)
	h.want("1 2? 3 | 2!")
	after := h.partition()
	h.must(replace) // once more, from a node that lost the answer
	if got := h.partition(); shape(got) != shape(after) || got.Replicas[1] != after.Replicas[1] {
		t.Fatalf("the same command once more changed %q to %q", shape(after), shape(got))
	}
	if _, ok := h.m.Image().On(2, life(2))[p.RaftGroup]; !ok {
		t.Fatal("node 2 is to run nothing")
	}
	if got := h.m.Image().On(2, life(2))[p.RaftGroup].Replica.ID; got != after.Replicas[1].ID {
		t.Fatalf("node 2 is to run replica %d, want the new one, %d", got, after.Replicas[1].ID)
	}
}

func TestTheLastWholeReplicaIsNotReplaced(t *testing.T) {
	h := newHouse(t, 2)
	p := h.partition()
	h.must(Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, p.Replicas[0].ID}})
	err := h.refused(Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, p.Replicas[1].ID}})
	if !strings.Contains(err.Error(), "last one") {
		t.Fatal(err)
	}
}

// While a partition moves, the one that it leaves may be the only one that has the log.
func TestWhatLeavesIsReplaceableOnceAnotherHasTheLog(t *testing.T) {
	h := newHouse(t, 3)
	before := h.alter(1)
	h.settle(20, replicaIDs(before.Replicas), nil)
	p := h.alter(2)
	h.want("2? | 1")
	old, next := p.Leaving[0].ID, p.Replicas[0].ID
	if err := h.m.Image().CheckReplaceable(p, old); err == nil || !strings.Contains(err.Error(), "last one") {
		t.Errorf("the only replica that has the log may be given up: %v", err)
	}
	if err := h.m.Image().CheckReplaceable(p, next); err != nil {
		t.Errorf("the one that has nothing yet may not: %v", err)
	}
	h.settle(24, []storage.ReplicaID{old, next}, nil)
	h.want("2 | 1")
	if err := h.m.Image().CheckReplaceable(h.partition(), old); err != nil {
		t.Errorf("both have the log, and yet %v", err)
	}
}

// From Level4 on it is not given up even if whoever asks for that has not looked, or with an old
// image.
func TestTheLastOneThatHasTheLogStaysWhileItLeaves(t *testing.T) {
	h := newHouseAtLevel4(t, 3)
	h.settle(20, replicaIDs(h.alter(1).Replicas), nil)
	p := h.alter(2)
	replace := Command{ReplaceReplica: &ReplaceReplica{p.RaftGroup, p.Leaving[0].ID}}
	if err := h.refused(replace); !strings.Contains(err.Error(), "last one") {
		t.Error(err)
	}
	h.settle(24, []storage.ReplicaID{p.Leaving[0].ID, p.Replicas[0].ID}, nil)
	h.must(replace)
	h.want("2 | 1!")
}

// A shard that was recovered may go on with a log that ends before the entry as of which its
// members were seen last; what was seen before, and comes late, does not count.
func TestMembersAreSeenAnewAfterARecovery(t *testing.T) {
	h := newHouseAtLevel4(t, 3)
	p := h.settle(1000, replicaIDs(h.alter(1, 2, 3).Replicas[:2]), nil)
	late := MembershipReport{RaftGroup: p.RaftGroup, Version: p.Version, Index: 2000, Voters: replicaIDs(p.Replicas)[:1]}
	h.must(Command{RecordRecovery: &RecordRecovery{Recovery{Lost: []NodeID{2}, RaftGroups: []RecoveredRaftGroup{{RaftGroup: p.RaftGroup, Node: 1}}}}})
	before := shape(h.partition())
	h.must(Command{SettleMembers: &SettleMembers{[]MembershipReport{late}}})
	if got := shape(h.partition()); got != before {
		t.Errorf("%q became %q by what was seen before", before, got)
	}
	if h.settle(20, replicaIDs(h.partition().Replicas), nil).Moving() {
		t.Errorf("what was seen after it does not count: %q", shape(h.partition()))
	}
}

func TestReadersNeverCountAsVoters(t *testing.T) {
	h := newHouse(t, 3)
	raftGroup := h.partition().RaftGroup
	h.must(Command{AlterReplicas: &AlterReplicas{RaftGroup: raftGroup, Targets: []Target{{Node: 1}, {Node: 2}, {Node: 3, Role: Reader}}}})
	h.want("1 2 3r?")
	p := h.partition()
	h.settle(20, replicaIDs(p.Replicas), nil) // still a voter
	h.want("1 2 3r?")
	h.settle(22, replicaIDs(p.Replicas)[:2], replicaIDs(p.Replicas)[2:])
	h.want("1 2 3r")
}

func TestReplicasThatCannotBe(t *testing.T) {
	h := newHouse(t, 3)
	raftGroup := h.partition().RaftGroup
	h.must(Command{RegisterNode: &RegisterNode{Node{ID: 4, Incarnation: 400}}})
	h.must(Command{DrainNode: &DrainNode{Node: 4}})
	for name, c := range map[string]AlterReplicas{
		"a node that is not there":  {RaftGroup: raftGroup, Targets: voters(1, 9)},
		"one node twice":            {RaftGroup: raftGroup, Targets: voters(1, 1)},
		"none":                      {RaftGroup: raftGroup},
		"only readers":              {RaftGroup: raftGroup, Targets: []Target{{Node: 1, Role: Reader}}},
		"a reader in front":         {RaftGroup: raftGroup, Targets: []Target{{Node: 1, Role: Reader}, {Node: 2}}},
		"a role that is none":       {RaftGroup: raftGroup, Targets: []Target{{Node: 1}, {Node: 2, Role: 7}}},
		"a node that is emptied":    {RaftGroup: raftGroup, Targets: voters(1, 4)},
		"a shard that is not there": {RaftGroup: 99, Targets: voters(1)},
		"replicas seen long ago":    {RaftGroup: raftGroup, ExpectedReplicas: []storage.ReplicaID{1, 2, 3}, Targets: voters(1, 2)},
		"metadata not on all nodes": {RaftGroup: MetaRaftGroup, Targets: voters(1, 2)},
	} {
		t.Run(name, func(t *testing.T) { h.t = t; h.refused(Command{AlterReplicas: &c}) })
	}
}

// A move that is asked for again is no news, unless the node that gives its replica up has lost it
// meanwhile: then that is to be known.
func TestAMoveIsAskedForTwice(t *testing.T) {
	h := newHouse(t, 3)
	raftGroup := h.m.Image().Partition("t", 0).RaftGroup
	move := Command{AlterReplicas: &AlterReplicas{RaftGroup: raftGroup, Targets: []Target{{Node: 1}, {Node: 2}}}}
	if image := h.must(move); !move.Done(image) {
		t.Error("it is to be done again")
	}
	h.must(Command{ReplaceNode: &ReplaceNode{Node: 3, Incarnation: life(3)}})
	if image := h.must(register(3, 301)); move.Done(image) {
		t.Error("nobody is told that node 3 has lost its replica")
	}
}
