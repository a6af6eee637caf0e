package raft

import (
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The target membership changes repeatedly under message loss, reordering, crashes and leadership
// transfers. New replicas start empty and removed replicas stop permanently. The group must reach
// the final target with every acknowledged value.
func TestSimMembershipChangesLoseNoWrites(t *testing.T) {
	longtest.Require(t)
	acked, changes, rejected := 0, 0, 0
	for seed := range seeds(60) {
		for _, compact := range []bool{false, true} {
			t.Run(fmt.Sprintf("seed=%d,compact=%v", seed, compact), func(t *testing.T) {
				g := newReconfigSim(newSimGroup(t, seed, compact))
				for range 12_000 {
					g.step(true)
				}

				g.heal()
				acked += len(g.acked)
				changes += g.changes
				rejected += g.rejected
			})
		}
	}

	t.Logf("%d values acknowledged, %d membership changes proposed, %d rejected", acked, changes, rejected)
	if acked < 10_000 {
		t.Errorf("insufficient coverage: %d values acknowledged, want at least 10000", acked)
	}
	if changes < 500 {
		t.Errorf("insufficient coverage: %d membership changes, want at least 500", changes)
	}
}

// reconfigSim adds membership changes to a simGroup.
type reconfigSim struct {
	*simGroup
	want              TargetMembers
	changes, rejected int
}

func newReconfigSim(w *simGroup) *reconfigSim {
	g := &reconfigSim{simGroup: w}
	for _, m := range w.members {
		g.want.Voters = append(g.want.Voters, m.id)
	}
	return g
}

func (rs *reconfigSim) step(faults bool) {
	switch p := rs.rng.Intn(1000); {
	case p < 2 && faults && len(rs.members) < 12:
		rs.mutateTarget()
	case p < 40:
		rs.reconfigure(rs.members[rs.rng.Intn(len(rs.members))])
	default:
		rs.simGroup.step(faults)
	}
}

// mutateTarget randomly adds, replaces, removes or promotes a target member.
func (rs *reconfigSim) mutateTarget() {
	w := TargetMembers{Voters: slices.Clone(rs.want.Voters), Learners: slices.Clone(rs.want.Learners)}
	switch at := rs.rng.Intn(len(w.Voters)); rs.rng.Intn(6) {
	case 0, 1, 2:
		w.Voters[at] = rs.addEmptyReplica()
	case 3:
		w.Learners = append(w.Learners, rs.addEmptyReplica())
	case 4:
		if n := len(w.Learners); n > 0 {
			w.Voters, w.Learners = append(w.Voters, w.Learners[n-1]), w.Learners[:n-1]
		}
	case 5:
		if len(w.Voters) > 1 {
			w.Voters = slices.Delete(w.Voters, at, at+1)
		}
	}
	rs.want = w
}

// addEmptyReplica starts an uninitialized replica and returns its ID.
func (rs *reconfigSim) addEmptyReplica() storage.ReplicaID {
	id := storage.ReplicaID(len(rs.members) + 1)
	m := rs.addMember(Join(7, id))
	rs.start(m)
	if s := m.replica.Status(); s.Role != Learner {
		rs.t.Fatalf("got status %+v for an empty replica, want a learner", s)
	}
	return id
}

func (rs *reconfigSim) reconfigure(m *member) {
	if m.replica == nil {
		return
	}
	r := m.replica.Reconfigure(rs.want)
	if r.Proposed {
		rs.changes++
	}
	if r.Rejected {
		rs.rejected++
	}
	if r.Done && rs.isMembershipDurable() {
		rs.stopRemovedMembers()
	}
	rs.processReady(m)
}

// isMembershipDurable reports whether a quorum has persisted the target membership.
func (rs *reconfigSim) isMembershipDurable() bool {
	n := 0
	for _, v := range rs.want.Voters {
		if m := rs.members[v-1]; m.replica != nil {
			if g := m.replica.Membership(); g.Durable && rs.want.Matches(g.Conf) {
				n++
			}
		}
	}
	return n > len(rs.want.Voters)/2
}

// stopRemovedMembers permanently stops the replicas outside the target.
func (rs *reconfigSim) stopRemovedMembers() {
	for _, m := range rs.members {
		if !rs.isTarget(m) {
			rs.crash(m)
			m.removed = true
		}
	}
}

func (rs *reconfigSim) isTarget(m *member) bool {
	return slices.Contains(rs.want.Voters, m.id) || slices.Contains(rs.want.Learners, m.id)
}

// heal runs without faults until the target members converge, then verifies their state.
func (rs *reconfigSim) heal() {
	for range 400_000 {
		rs.step(false)
		if rs.converged() {
			break
		}
	}

	if !rs.converged() {
		for _, m := range rs.members {
			if m.replica == nil {
				rs.t.Logf("replica %d is down, removed=%v", m.id, m.removed)
				continue
			}
			rs.t.Logf("%d %+v %v, %d writes", m.id, m.replica.Status(), m.replica.Members(), len(m.queue))
		}
		rs.t.Fatalf("group did not converge to %v; %d messages in flight", rs.want, len(rs.network))
	}

	var left []*member
	for _, m := range rs.members {
		if !rs.isTarget(m) {
			continue
		}
		left = append(left, m)
	}
	rs.members = left
	rs.checkAcked()
}

func (rs *reconfigSim) converged() bool {
	index := uint64(0)
	for _, m := range rs.members {
		switch {
		case !rs.isTarget(m):
			continue
		case m.replica == nil || len(m.queue) > 0 || !rs.want.Matches(m.replica.Members()) ||
			m.replica.Status().Last != m.machine.index:
			return false
		case index != 0 && index != m.machine.index:
			return false
		}
		index = m.machine.index
	}
	return true
}

// An uninitialized replica ignores vote requests and never campaigns.
func TestUninitializedReplicaDoesNotVoteOrCampaign(t *testing.T) {
	g := newReconfigSim(newSimGroup(t, 1, false))
	m := g.members[g.addEmptyReplica()-1]

	for _, kind := range []raftpb.MessageType{raftpb.MsgVote, raftpb.MsgPreVote} {
		err := m.replica.Step(&raftpb.Message{
			Type:    kind.Enum(),
			To:      new(uint64(m.id)),
			From:    new(uint64(2)),
			Term:    new(uint64(99)),
			LogTerm: new(uint64(50)),
			Index:   new(uint64(500)),
		})
		if err != nil {
			t.Fatal(err)
		}

		fx, err := m.replica.Ready()
		if err != nil {
			t.Fatalf("%s: Ready: %v", kind, err)
		}
		if len(fx.Messages) > 0 {
			t.Fatalf("%s: got messages %v, want none", kind, fx.Messages)
		}
		if len(fx.Writes) > 0 {
			t.Fatalf("%s: got writes %v, want none", kind, fx.Writes)
		}
	}

	for range 200 {
		m.replica.Tick()
		m.replica.Campaign()
	}
	g.processReady(m)

	status := m.replica.Status()
	if status.Term != 0 {
		t.Errorf("got term %d, want 0", status.Term)
	}
	if status.Elections != 0 {
		t.Errorf("got %d elections, want 0", status.Elections)
	}
	if len(g.network) > 0 {
		t.Errorf("got messages %v, want none", g.network)
	}
}
