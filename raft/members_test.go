package raft

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/confchange"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// formatStep formats a step as +lN (add learner), +vN (add voter), -N (remove) or >N (transfer
// leadership).
func formatStep(m reconfigStep) string {
	switch {
	case m.change != nil && len(m.change.Changes) == 0:
		return "leave"
	case m.change != nil:
		var parts []string
		for _, c := range m.change.Changes {
			sign := map[raftpb.ConfChangeType]string{
				raftpb.ConfChangeAddLearnerNode: "+l",
				raftpb.ConfChangeAddNode:        "+v",
				raftpb.ConfChangeRemoveNode:     "-",
			}
			parts = append(parts, fmt.Sprint(sign[c.GetType()], c.GetNodeId()))
		}
		return strings.Join(parts, " ")
	case m.transfer != 0:
		return fmt.Sprint(">", m.transfer)
	case m.waitReason != "":
		return "wait: " + m.waitReason
	}
	return "done"
}

type ids = []storage.ReplicaID

func newConf(voters, learners []uint64) *raftpb.ConfState {
	return &raftpb.ConfState{Voters: voters, Learners: learners}
}

func TestNextReconfigStep(t *testing.T) {
	near, ready := MemberHealth{Reachable: true}, MemberHealth{Reachable: true, Promotable: true}
	all := func(s MemberHealth, members ...storage.ReplicaID) map[storage.ReplicaID]MemberHealth {
		m := map[storage.ReplicaID]MemberHealth{}
		for _, r := range members {
			m[r] = s
		}
		return m
	}
	racks := map[storage.ReplicaID]string{1: "a", 2: "b", 3: "c", 4: "a", 5: "b", 6: "c"}

	for name, c := range map[string]struct {
		conf   *raftpb.ConfState
		target TargetMembers
		health map[storage.ReplicaID]MemberHealth
		want   string
	}{
		"target reached": {
			conf:   newConf([]uint64{1, 2, 3}, nil),
			target: TargetMembers{Voters: ids{3, 1, 2}},
			want:   "done",
		},
		"new member joins as learner": {
			conf:   newConf([]uint64{1, 2, 3}, nil),
			target: TargetMembers{Voters: ids{1, 2, 4}},
			health: all(ready, 2, 3),
			want:   "+l4",
		},
		"learner is catching up": {
			conf:   newConf([]uint64{1, 2, 3}, []uint64{4}),
			target: TargetMembers{Voters: ids{1, 2, 4}},
			health: all(near, 2, 3, 4),
			want:   "wait: the new replicas catch up (1 remaining)",
		},
		"learner replaces voter": {
			conf:   newConf([]uint64{1, 2, 3}, []uint64{4}),
			target: TargetMembers{Voters: ids{1, 2, 4}},
			health: all(ready, 2, 3, 4),
			want:   "+v4 -3",
		},
		"one of two learners is ready": {
			conf:   newConf([]uint64{1, 2, 3}, []uint64{4, 5}),
			target: TargetMembers{Voters: ids{1, 4, 5}},
			health: all(ready, 2, 4),
			want:   "wait: the new replicas catch up (1 remaining)",
		},
		"lost voter replaced early": {
			conf:   newConf([]uint64{1, 2, 3}, []uint64{4, 5}),
			target: TargetMembers{Voters: ids{1, 4, 5}, Lost: ids{3}},
			health: all(ready, 2, 4),
			want:   "+v4 -3",
		},
		"lost voter replaced in its rack": {
			conf:   newConf([]uint64{1, 2, 3}, []uint64{4, 5, 6}),
			target: TargetMembers{Voters: ids{4, 5, 6}, Lost: ids{3}, Racks: racks},
			health: all(ready, 2, 5, 6),
			want:   "+v6 -3",
		},
		"lost voter replaced in any rack": {
			conf:   newConf([]uint64{1, 2, 3}, []uint64{4, 5, 6}),
			target: TargetMembers{Voters: ids{4, 5, 6}, Lost: ids{3}, Racks: racks},
			health: all(ready, 2, 5),
			want:   "+v5 -3",
		},
		"crowded rack relieved early": {
			conf:   newConf([]uint64{1, 2, 5}, []uint64{4, 6}),
			target: TargetMembers{Voters: ids{4, 5, 6}, Lost: ids{3}, Racks: racks},
			health: all(ready, 2, 5, 6),
			want:   "+v6 -2",
		},
		"crowding not moved to another rack": {
			conf:   newConf([]uint64{1, 2, 5}, []uint64{4, 6}),
			target: TargetMembers{Voters: ids{4, 5, 6}, Lost: ids{3}, Racks: racks},
			health: all(ready, 2, 4, 5),
			want:   "wait: the new replicas catch up (1 remaining)",
		},
		"spread voters replaced together": {
			conf:   newConf([]uint64{1, 2, 3}, []uint64{4, 5, 6}),
			target: TargetMembers{Voters: ids{4, 5, 6}, Racks: racks},
			health: all(ready, 2, 3, 5, 6),
			want:   "wait: the new replicas catch up (1 remaining)",
		},
		"single voter joined early": {
			conf:   newConf([]uint64{1}, []uint64{2, 3}),
			target: TargetMembers{Voters: ids{1, 2, 3}},
			health: all(ready, 2),
			want:   "+v2",
		},
		"outgoing leader transfers": {
			conf:   &raftpb.ConfState{Voters: []uint64{2}, VotersOutgoing: []uint64{1}},
			target: TargetMembers{Voters: ids{2}},
			health: all(ready, 2),
			want:   ">2",
		},
		"fewer replicas": {
			conf:   newConf([]uint64{1, 2, 3}, nil),
			target: TargetMembers{Voters: ids{1, 2}},
			health: all(ready, 2, 3),
			want:   "-3",
		},
		"voter demoted": {
			conf:   newConf([]uint64{1, 2, 3}, nil),
			target: TargetMembers{Voters: ids{1, 2}, Learners: ids{3}},
			health: all(ready, 2, 3),
			want:   "+l3",
		},
		"learner promoted": {
			conf:   newConf([]uint64{1, 2}, []uint64{3}),
			target: TargetMembers{Voters: ids{1, 2, 3}},
			health: all(ready, 2, 3),
			want:   "+v3",
		},
		"removed voter not re-added": {
			conf:   newConf([]uint64{1, 2, 4}, nil),
			target: TargetMembers{Voters: ids{1, 2, 3}, Joined: ids{3}},
			health: all(ready, 2, 4),
			want:   "wait: the new replicas catch up (1 remaining)",
		},
		"removed learner not re-added": {
			conf:   newConf([]uint64{1, 2}, nil),
			target: TargetMembers{Voters: ids{1, 2}, Learners: ids{3}, Joined: ids{3}},
			health: all(ready, 2),
			want:   "wait: the metadata assigns a replacement for a removed replica",
		},
		"removal canceled in time": {
			conf:   newConf([]uint64{1, 2, 3}, []uint64{4}),
			target: TargetMembers{Voters: ids{1, 2, 3}, Joined: ids{3}},
			health: all(ready, 2, 3, 4),
			want:   "-4",
		},
		"unwanted learner": {
			conf:   newConf([]uint64{1, 2}, []uint64{9}),
			target: TargetMembers{Voters: ids{1, 2}},
			health: all(ready, 2),
			want:   "-9",
		},
		"departing leader transfers": {
			conf:   newConf([]uint64{1, 2, 3}, nil),
			target: TargetMembers{Voters: ids{3, 2}},
			health: all(near, 2, 3),
			want:   ">3",
		},
		"transfer precedes removals": {
			conf:   newConf([]uint64{1, 2, 3, 4}, nil),
			target: TargetMembers{Voters: ids{4}},
			health: all(ready, 2, 3, 4),
			want:   ">4",
		},
		"removed leader": {
			conf:   newConf([]uint64{2, 3}, nil),
			target: TargetMembers{Voters: ids{4, 5}},
			health: all(ready, 2, 3),
			want:   ">2",
		},
		"no reachable transferee": {
			conf:   newConf([]uint64{2}, nil),
			target: TargetMembers{Voters: ids{2}},
			want:   "wait: another voter is reachable for leadership transfer",
		},
		"single voter promotes successor": {
			conf:   newConf([]uint64{1}, []uint64{2}),
			target: TargetMembers{Voters: ids{2}},
			health: all(ready, 2),
			want:   "+v2 -1",
		},
		"no majority of the new voters": {
			conf:   newConf([]uint64{1, 2, 3}, []uint64{4}),
			target: TargetMembers{Voters: ids{2, 3, 4}},
			health: all(ready, 4),
			want:   "wait: a quorum of the new voters is reachable (currently 1 of 3)",
		},
		"joint with auto-leave": {
			conf:   &raftpb.ConfState{Voters: []uint64{1}, VotersOutgoing: []uint64{2}, AutoLeave: new(true)},
			target: TargetMembers{Voters: ids{1}},
			want:   "wait: the joint configuration ends",
		},
		"joint without auto-leave": {
			conf:   &raftpb.ConfState{Voters: []uint64{1}, VotersOutgoing: []uint64{2}},
			target: TargetMembers{Voters: ids{1}},
			want:   "leave",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := formatStep(nextReconfigStep(c.conf, c.target, 1, c.health)); got != c.want {
				t.Fatalf("got step %q, want %q", got, c.want)
			}
		})
	}
}

// Reconfiguration converges between any two memberships. Every step is valid for etcd/raft, and no
// step removes the leader, promotes a lagging learner or leaves fewer voters than both the old and
// new memberships. A fault-tolerant group never mixes old and new voters, which could share a rack.
func TestReconfigurationConverges(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		drawIDs := func(label string, minCount int) ids {
			return rapid.SliceOfNDistinct(rapid.Map(rapid.IntRange(1, 9),
				func(n int) storage.ReplicaID { return storage.ReplicaID(n) }), minCount, 5, rapid.ID).Draw(t, label)
		}
		without := func(list, other ids) ids {
			return slices.DeleteFunc(slices.Clone(list), func(r storage.ReplicaID) bool {
				return slices.Contains(other, r)
			})
		}

		before := TargetMembers{Voters: drawIDs("voters", 1)}
		before.Learners = without(drawIDs("learners", 0), before.Voters)
		want := TargetMembers{Voters: drawIDs("wanted voters", 1)}
		want.Learners = without(drawIDs("wanted learners", 0), want.Voters)
		slow := drawIDs("slow", 0)

		now := toConfState(t, before)
		leader := before.Voters[0]
		for n := 0; ; n++ {
			if n > 40 {
				t.Fatalf("change from %v to %v did not converge: %v", before, want, now)
			}
			if n > 20 {
				slow = nil
			}

			health := map[storage.ReplicaID]MemberHealth{}
			for r := storage.ReplicaID(1); r < 10; r++ {
				health[r] = MemberHealth{Reachable: true, Promotable: !slices.Contains(slow, r)}
			}

			next := nextReconfigStep(now, want, leader, health)
			switch {
			case next.transfer != 0:
				if !slices.Contains(now.Voters, uint64(next.transfer)) {
					t.Fatalf("transferee %d is not a voter: %v", next.transfer, now)
				}
				leader = next.transfer
			case next.change != nil:
				now = applyChange(t, now, next.change, health)
			case next.waitReason == "":
				if !want.Matches(now) {
					t.Fatalf("from %v to %v ended at %v", before, want, now)
				}
				return
			}
			// Check the intermediate configuration.
			where := fmt.Sprintf("change from %v to %v, at %v", before, want, now)
			if minCount := min(len(before.Voters), len(want.Voters)); len(now.Voters) < minCount {
				t.Fatalf("%s: got %d voters, want at least %d", where, len(now.Voters), minCount)
			}
			mixed := !sameReplicas(before.Voters, now.Voters) && !sameReplicas(want.Voters, now.Voters)
			if len(before.Voters) >= 3 && mixed {
				t.Fatalf("%s: got voters %v, want either the old or the new voters", where, now.Voters)
			}
			if !slices.Contains(slices.Concat(now.Voters, now.VotersOutgoing), uint64(leader)) {
				t.Fatalf("%s: leader %d is not a voter", where, leader)
			}
		}
	})
}

func toConfState(t *rapid.T, w TargetMembers) *raftpb.ConfState {
	c := &raftpb.ConfState{}
	for _, r := range w.Voters {
		c.Voters = append(c.Voters, uint64(r))
	}
	for _, r := range w.Learners {
		c.Learners = append(c.Learners, uint64(r))
	}
	return c
}

// applyChange applies c with etcd/raft's Changer and leaves a joint configuration that ends
// automatically.
func applyChange(
	t *rapid.T, now *raftpb.ConfState, c *raftpb.ConfChangeV2, health map[storage.ReplicaID]MemberHealth,
) *raftpb.ConfState {
	for _, s := range c.Changes {
		if s.GetType() == raftpb.ConfChangeAddNode && !health[storage.ReplicaID(s.GetNodeId())].Promotable {
			t.Fatalf("replica %d was promoted before it caught up", s.GetNodeId())
		}
	}

	changer := confchange.Changer{Tracker: tracker.MakeProgressTracker(1, 0), LastIndex: 10}
	config, progress, err := confchange.Restore(changer, now)
	if err != nil {
		t.Fatal(err)
	}
	changer.Tracker.Config, changer.Tracker.Progress = config, progress

	if c.LeaveJoint() {
		config, _, err = changer.LeaveJoint()
	} else if auto, joint := c.EnterJoint(); joint {
		if config, progress, err = changer.EnterJoint(auto, c.Changes...); err == nil && auto {
			changer.Tracker.Config, changer.Tracker.Progress = config, progress
			config, _, err = changer.LeaveJoint()
		}
	} else {
		config, _, err = changer.Simple(c.Changes...)
	}

	if err != nil {
		t.Fatalf("invalid change %v for configuration %v: %v", c, now, err)
	}
	changer.Tracker.Config = config
	return changer.Tracker.ConfState()
}
