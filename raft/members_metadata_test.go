package raft

import (
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// reassignmentModel models a Raft group on up to four nodes, with arbitrary delays between its
// leader and the metadata.
type reassignmentModel struct {
	t          *rapid.T
	meta       *metadata.Machine
	index      uint64 // last applied metadata index
	raftGroup  storage.RaftGroupID
	conf       *raftpb.ConfState
	applied    uint64
	leaderView *metadata.Partition         // the leader's possibly stale copy
	reports    []metadata.MembershipReport // in flight
}

func (rm *reassignmentModel) applyCommand(c metadata.Command) metadata.Result {
	data, err := c.Encode()
	if err != nil {
		rm.t.Fatal(err)
	}

	rm.index++
	r, err := rm.meta.Apply(rm.index, 1, data)
	if err != nil {
		rm.t.Fatal(err)
	}
	return r.(metadata.Result)
}

func (rm *reassignmentModel) partition() *metadata.Partition {
	return rm.meta.Image().RaftGroup(rm.raftGroup)
}

// targetMembers derives the target from the leader's view of the metadata.
func (rm *reassignmentModel) targetMembers() (w TargetMembers) {
	for _, r := range rm.leaderView.Replicas {
		w.Voters = append(w.Voters, r.ID)
		if !r.Pending || r.Reinstated {
			w.Joined = append(w.Joined, r.ID)
		}
	}
	return w
}

// stepLeader performs one reconfiguration step. All members are reachable and changes commit
// immediately.
func (rm *reassignmentModel) stepLeader() {
	health := map[storage.ReplicaID]MemberHealth{}
	for _, r := range append(toReplicaIDs(rm.conf.Voters), toReplicaIDs(rm.conf.Learners)...) {
		health[r] = MemberHealth{Reachable: true, Promotable: true}
	}

	rm.applied++
	leader := storage.ReplicaID(rm.conf.Voters[0])
	switch next := nextReconfigStep(rm.conf, rm.targetMembers(), leader, health); {
	case next.change != nil:
		rm.conf = applyChange(rm.t, rm.conf, next.change, health)
	case next.transfer != 0:
		at := slices.Index(rm.conf.Voters, uint64(next.transfer))
		rm.conf.Voters[0], rm.conf.Voters[at] = rm.conf.Voters[at], rm.conf.Voters[0]
	}
}

func (rm *reassignmentModel) queueReport() {
	voters, learners := toReplicaIDs(rm.conf.Voters), toReplicaIDs(rm.conf.Learners)
	if len(rm.conf.VotersOutgoing) == 0 && rm.leaderView.NeedsMembershipReport(voters, learners) {
		rm.reports = append(rm.reports, metadata.MembershipReport{
			RaftGroup: rm.raftGroup,
			Version:   rm.leaderView.Version,
			Index:     rm.applied,
			Voters:    voters,
			Learners:  learners,
		})
	}
}

// The metadata must never drop a current member, because its node would delete the replica. The
// leader and the metadata must eventually agree, regardless of delays.
func TestMetadataNeverDropsActiveMember(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		model := &reassignmentModel{t: t, meta: metadata.NewMachine(), conf: &raftpb.ConfState{}}
		initialNodes := map[metadata.NodeID]uint64{1: 100, 2: 200, 3: 300, 4: 400}
		model.applyCommand(metadata.Command{
			FormCluster: &metadata.FormCluster{ClusterID: "c", InitialNodes: initialNodes},
		})
		for n, incarnation := range initialNodes {
			model.applyCommand(metadata.Command{
				RegisterNode: &metadata.RegisterNode{
					Node: metadata.Node{ID: n, Incarnation: incarnation, Control: fmt.Sprint(n)},
				},
			})
		}

		model.applyCommand(metadata.Command{
			CreateTopic: &metadata.CreateTopic{
				Name: "t", ID: metadata.TopicID{1}, Placement: [][]metadata.NodeID{{1, 2, 3}},
			},
		})
		model.leaderView = model.meta.Image().Partition("t", 0)
		model.raftGroup = model.leaderView.RaftGroup
		for _, r := range model.leaderView.Replicas {
			model.conf.Voters = append(model.conf.Voters, uint64(r.ID))
		}

		// Interleave the operator's commands with the steps of the leader and the metadata.
		t.Repeat(map[string]func(*rapid.T){
			"move": func(t *rapid.T) {
				nodes := rapid.Permutation([]metadata.NodeID{1, 2, 3, 4}).Draw(t, "nodes")
				replicas := rapid.IntRange(1, 4).Draw(t, "replicas")
				var targets []metadata.Target
				for _, n := range nodes[:replicas] {
					targets = append(targets, metadata.Target{Node: n})
				}
				model.applyCommand(metadata.Command{
					AlterReplicas: &metadata.AlterReplicas{RaftGroup: model.raftGroup, Targets: targets},
				})
			},

			"cancel": func(t *rapid.T) {
				origin := model.partition().OriginalVoters()
				model.applyCommand(metadata.Command{CancelMove: &metadata.CancelMove{RaftGroup: model.raftGroup}})
				if got := model.partition().VoterNodes(); !slices.Equal(got, origin) {
					t.Fatalf("got voters %v after a cancellation, want %v", got, origin)
				}
			},

			"hear":   func(*rapid.T) { model.leaderView = model.partition() },
			"lead":   func(*rapid.T) { model.stepLeader() },
			"report": func(*rapid.T) { model.queueReport() },

			"settle": func(t *rapid.T) {
				if len(model.reports) == 0 {
					return // no report is in flight
				}
				at := rapid.IntRange(0, len(model.reports)-1).Draw(t, "report")
				model.applyCommand(metadata.Command{
					ReportMembership: &metadata.ReportMembership{RaftGroups: model.reports[at : at+1]},
				})
				model.reports = slices.Delete(model.reports, at, at+1)
			},

			"": func(t *rapid.T) { model.checkMembersInMetadata(t) },
		})

		// Without further commands or delays, both sides must converge.
		for range 30 {
			model.leaderView = model.partition()
			model.stepLeader()
			model.queueReport()
			if len(model.reports) > 0 {
				model.applyCommand(metadata.Command{
					ReportMembership: &metadata.ReportMembership{RaftGroups: model.reports},
				})
				model.reports = nil
			}
			model.checkMembersInMetadata(t)
		}

		p := model.partition()
		if p.IsReconfiguring() {
			t.Fatalf("the partition is still reconfiguring: %+v; members %v", p, model.conf)
		}
		if p.Move != nil {
			t.Fatalf("got move %+v, want none; members %v", p.Move, model.conf)
		}
		if want := model.targetMembers(); !want.Matches(model.conf) {
			t.Fatalf("got final members %v, want %+v", model.conf, want)
		}
	})
}

func (rm *reassignmentModel) checkMembersInMetadata(t *rapid.T) {
	members := rm.partition().Members()
	for _, r := range append(toReplicaIDs(rm.conf.Voters), toReplicaIDs(rm.conf.Learners)...) {
		if !slices.ContainsFunc(members, func(m metadata.Replica) bool { return m.ID == r }) {
			t.Fatalf("replica %d is a member of %v but missing from metadata %+v", r, rm.conf, members)
		}
	}
}
