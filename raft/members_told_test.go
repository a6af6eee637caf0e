package raft

import (
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// toldShard is a shard on up to four nodes. Its leader hears late of the metadata, which hears late
// of the shard's members.
type toldRaftGroup struct {
	t         *rapid.T
	meta      *metadata.Machine
	index     uint64 // last command of the metadata
	raftGroup storage.RaftGroupID
	conf      *raftpb.ConfState
	applied   uint64
	heard     *metadata.Partition // as the leader knows it
	reports   []metadata.Settled  // on their way
}

func (s *toldRaftGroup) do(c metadata.Command) metadata.Result {
	data, err := c.Encode()
	if err != nil {
		s.t.Fatal(err)
	}
	s.index++
	r, err := s.meta.Apply(s.index, 1, data)
	if err != nil {
		s.t.Fatal(err)
	}
	return r.(metadata.Result)
}

func (s *toldRaftGroup) partition() *metadata.Partition { return s.meta.Image().RaftGroup(s.raftGroup) }

// wanted is what a leader takes from the metadata.
func (s *toldRaftGroup) wanted() (w TargetMembers) {
	for _, r := range s.heard.Replicas {
		w.Voters = append(w.Voters, r.ID)
		if !r.Pending || r.Back {
			w.Joined = append(w.Joined, r.ID)
		}
	}
	return w
}

// lead takes the next step with the members; all are in reach, and a step is committed at once.
func (s *toldRaftGroup) lead() {
	standing := map[storage.ReplicaID]MemberHealth{}
	for _, r := range append(toReplicaIDs(s.conf.Voters), toReplicaIDs(s.conf.Learners)...) {
		standing[r] = MemberHealth{Reachable: true, Promotable: true}
	}
	s.applied++
	leader := storage.ReplicaID(s.conf.Voters[0])
	switch next := nextReconfigStep(s.conf, s.wanted(), leader, standing); {
	case next.change != nil:
		s.conf = changed(s.t, s.conf, next.change, standing)
	case next.transfer != 0:
		at := slices.Index(s.conf.Voters, uint64(next.transfer))
		s.conf.Voters[0], s.conf.Voters[at] = s.conf.Voters[at], s.conf.Voters[0]
	}
}

func (s *toldRaftGroup) report() {
	voters, learners := toReplicaIDs(s.conf.Voters), toReplicaIDs(s.conf.Learners)
	if s.heard.Settles(voters, learners) {
		s.reports = append(s.reports, metadata.Settled{RaftGroup: s.raftGroup, Version: s.heard.Version, Index: s.applied, Voters: voters, Learners: learners})
	}
}

// TestNoMemberIsGivenUp holds that a replica that the metadata has no use for any more, so that its
// node deletes it, is no member of the shard, however late leader and metadata hear of each other;
// and that they agree in the end.
func TestNoMemberIsGivenUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := &toldRaftGroup{t: t, meta: metadata.NewMachine(), conf: &raftpb.ConfState{}}
		founders := map[metadata.NodeID]uint64{1: 100, 2: 200, 3: 300, 4: 400}
		s.do(metadata.Command{FormCluster: &metadata.FormCluster{ClusterID: "c", Founders: founders}})
		for n, life := range founders {
			s.do(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: n, Incarnation: life, Control: fmt.Sprint(n)}}})
		}
		s.do(metadata.Command{CreateTopic: &metadata.CreateTopic{Name: "t", ID: metadata.TopicID{1}, Placement: [][]metadata.NodeID{{1, 2, 3}}}})
		s.heard = s.meta.Image().Partition("t", 0)
		s.raftGroup = s.heard.RaftGroup
		for _, r := range s.heard.Replicas {
			s.conf.Voters = append(s.conf.Voters, uint64(r.ID))
		}
		t.Repeat(map[string]func(*rapid.T){
			"move": func(t *rapid.T) {
				var targets []metadata.Target
				for _, n := range rapid.Permutation([]metadata.NodeID{1, 2, 3, 4}).Draw(t, "nodes")[:rapid.IntRange(1, 4).Draw(t, "replicas")] {
					targets = append(targets, metadata.Target{Node: n})
				}
				s.do(metadata.Command{AlterReplicas: &metadata.AlterReplicas{RaftGroup: s.raftGroup, Targets: targets}})
			},
			"hear":   func(*rapid.T) { s.heard = s.partition() },
			"lead":   func(*rapid.T) { s.lead() },
			"report": func(*rapid.T) { s.report() },
			"settle": func(t *rapid.T) {
				if len(s.reports) == 0 {
					return // nothing was told
				}
				at := rapid.IntRange(0, len(s.reports)-1).Draw(t, "report")
				s.do(metadata.Command{SettleMembers: &metadata.SettleMembers{RaftGroups: s.reports[at : at+1]}})
				s.reports = slices.Delete(s.reports, at, at+1)
			},
			"": func(t *rapid.T) { s.noneGivenUp(t) },
		})
		for range 30 {
			s.heard = s.partition()
			s.lead()
			if s.report(); len(s.reports) > 0 {
				s.do(metadata.Command{SettleMembers: &metadata.SettleMembers{RaftGroups: s.reports}})
				s.reports = nil
			}
			s.noneGivenUp(t)
		}
		if p := s.partition(); p.Moving() || !s.wanted().Is(s.conf) {
			t.Fatalf("the members are %v in the end, and the metadata has %+v", s.conf, p)
		}
	})
}

func (s *toldRaftGroup) noneGivenUp(t *rapid.T) {
	members := s.partition().Members()
	for _, r := range append(toReplicaIDs(s.conf.Voters), toReplicaIDs(s.conf.Learners)...) {
		if !slices.ContainsFunc(members, func(m metadata.Replica) bool { return m.ID == r }) {
			t.Fatalf("replica %d is a member of %v, and the metadata gives it up: %+v", r, s.conf, members)
		}
	}
}
