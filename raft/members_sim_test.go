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
				d := newReconfigSim(newSimGroup(t, seed, compact))
				for range 12_000 {
					d.step(true)
				}
				d.heal()
				acked, changes, rejected = acked+len(d.acked), changes+d.changes, rejected+d.rejected
			})
		}
	}
	t.Logf("%d values acknowledged, %d membership changes proposed, %d rejected", acked, changes, rejected)
	if acked < 10_000 || changes < 500 {
		t.Fatal("insufficient coverage: too few writes or membership changes")
	}
}

// reconfigSim adds membership changes to a simGroup.
type reconfigSim struct {
	*simGroup
	want              TargetMembers
	changes, rejected int
}

func newReconfigSim(w *simGroup) *reconfigSim {
	d := &reconfigSim{simGroup: w}
	for _, m := range w.members {
		d.want.Voters = append(d.want.Voters, m.id)
	}
	return d
}

func (d *reconfigSim) step(faults bool) {
	switch p := d.rng.Intn(1000); {
	case p < 2 && faults && len(d.members) < 12:
		d.mutateTarget()
	case p < 40:
		d.reconfigure(d.members[d.rng.Intn(len(d.members))])
	default:
		d.simGroup.step(faults)
	}
}

// mutateTarget randomly adds, replaces, removes or promotes a target member.
func (d *reconfigSim) mutateTarget() {
	w := TargetMembers{slices.Clone(d.want.Voters), slices.Clone(d.want.Learners), nil}
	switch at := d.rng.Intn(len(w.Voters)); d.rng.Intn(6) {
	case 0, 1, 2:
		w.Voters[at] = d.addEmptyReplica()
	case 3:
		w.Learners = append(w.Learners, d.addEmptyReplica())
	case 4:
		if n := len(w.Learners); n > 0 {
			w.Voters, w.Learners = append(w.Voters, w.Learners[n-1]), w.Learners[:n-1]
		}
	case 5:
		if len(w.Voters) > 1 {
			w.Voters = slices.Delete(w.Voters, at, at+1)
		}
	}
	d.want = w
}

// addEmptyReplica starts an uninitialized replica and returns its ID.
func (d *reconfigSim) addEmptyReplica() storage.ReplicaID {
	id := storage.ReplicaID(len(d.members) + 1)
	m := d.addMember(Join(7, id))
	d.start(m)
	if s := m.replica.Status(); s.Role != Learner {
		d.t.Fatalf("got status %+v for an empty replica, want a learner", s)
	}
	return id
}

func (d *reconfigSim) reconfigure(m *member) {
	if m.replica == nil {
		return
	}
	r := m.replica.Reconfigure(d.want)
	if r.Proposed {
		d.changes++
	}
	if r.Rejected {
		d.rejected++
	}
	if r.Done && d.isMembershipDurable() {
		d.stopRemovedMembers()
	}
	d.processReady(m)
}

// isMembershipDurable reports whether a quorum has persisted the target membership.
func (d *reconfigSim) isMembershipDurable() bool {
	n := 0
	for _, v := range d.want.Voters {
		if m := d.members[v-1]; m.replica != nil {
			if g := m.replica.Membership(); g.Durable && d.want.Matches(g.Conf) {
				n++
			}
		}
	}
	return n > len(d.want.Voters)/2
}

// stopRemovedMembers permanently stops the replicas outside the target.
func (d *reconfigSim) stopRemovedMembers() {
	for _, m := range d.members {
		if !d.isTarget(m) {
			d.crash(m)
			m.removed = true
		}
	}
}

func (d *reconfigSim) isTarget(m *member) bool {
	return slices.Contains(d.want.Voters, m.id) || slices.Contains(d.want.Learners, m.id)
}

// heal runs without faults until the target members converge, then verifies their state.
func (d *reconfigSim) heal() {
	for range 400_000 {
		d.step(false)
		if d.converged() {
			break
		}
	}
	if !d.converged() {
		for _, m := range d.members {
			if m.replica == nil {
				d.t.Logf("replica %d is down, removed=%v", m.id, m.removed)
				continue
			}
			d.t.Logf("%d %+v %v, %d writes", m.id, m.replica.Status(), m.replica.Members(), len(m.queue))
		}
		d.t.Fatalf("group did not converge to %v; %d messages in flight", d.want, len(d.network))
	}
	var left []*member
	for _, m := range d.members {
		if !d.isTarget(m) {
			continue
		}
		left = append(left, m)
	}
	d.members = left
	d.checkAcked()
}

func (d *reconfigSim) converged() bool {
	index := uint64(0)
	for _, m := range d.members {
		switch {
		case !d.isTarget(m):
			continue
		case m.replica == nil || len(m.queue) > 0 || !d.want.Matches(m.replica.Members()) ||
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
	d := newReconfigSim(newSimGroup(t, 1, false))
	m := d.members[d.addEmptyReplica()-1]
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
		if err != nil || len(fx.Messages)+len(fx.Writes) > 0 {
			t.Fatalf("%s: got messages %v, writes %v, error %v; want none", kind, fx.Messages, fx.Writes, err)
		}
	}
	for range 200 {
		m.replica.Tick()
		m.replica.Campaign()
	}
	d.processReady(m)
	if s := m.replica.Status(); s.Term != 0 || s.Elections != 0 || len(d.network) > 0 {
		t.Fatalf("uninitialized replica campaigned: %+v", s)
	}
}
