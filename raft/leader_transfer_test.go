package raft

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// runTicks advances time, completing all writes and delivering all messages except to or from
// isolated members.
func (rs *reconfigSim) runTicks(ticks int, isolated ...storage.ReplicaID) {
	lost := func(p packet) bool {
		for _, c := range isolated {
			m, ok := p.payload.(*raftpb.Message)
			if p.to == c || ok && storage.ReplicaID(m.GetFrom()) == c {
				return true
			}
		}
		return false
	}

	for range ticks {
		for _, m := range rs.members {
			m.replica.Tick()
			rs.processReady(m)
		}
		rs.deliverAll(lost)
	}
}

func (rs *reconfigSim) deliverAll(lost func(packet) bool) {
	for busy := true; busy; {
		busy = len(rs.network) > 0
		all := rs.network
		rs.network = nil
		for _, p := range all {
			if lost(p) {
				continue
			}
			to := rs.members[p.to-1]
			if err := rs.receivePacket(to, p.payload); err != nil {
				rs.t.Fatal(err)
			}
			rs.processReady(to)
		}

		for _, m := range rs.members {
			for len(m.queue) > 0 {
				busy = true
				rs.sync(m)
				rs.processReady(m)
			}
		}
	}
}

// newGroupWithLeader creates a three-member group led by its first member.
func newGroupWithLeader(t *testing.T) (*reconfigSim, *member) {
	t.Helper()
	g := newReconfigSim(newSimGroup(t, 1, false))
	leader := g.members[0]
	g.runTicks(3)

	leader.replica.Campaign()
	g.processReady(leader)
	g.runTicks(5)

	if s := leader.replica.Status(); !s.Established {
		t.Fatalf("setup: got status %+v, want an established leader", s)
	}
	return g, leader
}

// requireNoTransfer ends the test unless m leads without a leadership transfer in progress.
func (rs *reconfigSim) requireNoTransfer(m *member) {
	rs.t.Helper()
	rs.requireRole(m, Leader)
	if got := m.replica.Status().Transferee; got != 0 {
		rs.t.Fatalf("replica %d is transferring leadership to %d, want no transfer", m.id, got)
	}
}

// proposeJointChange calls Reconfigure until the leader proposes the joint change.
func (rs *reconfigSim) proposeJointChange(leader *member) {
	rs.t.Helper()
	for range 100 {
		r := leader.replica.Reconfigure(rs.want)
		if r.Proposed && len(leader.replica.Members().GetLearners()) > 0 {
			return
		}
		rs.processReady(leader)
		rs.runTicks(2)
	}
	rs.t.Fatalf("no joint change proposed: %v", leader.replica.Members())
}

// etcd/raft drops its proposal to leave a joint configuration during a leadership transfer. The
// group must leave it even without further writes.
func TestReconfigureRetriesDroppedAutoLeave(t *testing.T) {
	g, leader := newGroupWithLeader(t)
	g.want = TargetMembers{Voters: ids{1, 2, g.addEmptyReplica()}}
	g.proposeJointChange(leader)

	// A transfer to an isolated replica blocks proposals until it times out.
	leader.replica.node.TransferLeader(2) // bypasses canTransferTo
	g.processReady(leader)
	g.runTicks(30, 2)
	g.requireNoTransfer(leader)
	if c := leader.replica.Members(); len(c.GetVotersOutgoing()) == 0 {
		t.Fatalf("setup: got members %v, want a joint configuration", c)
	}

	for range 20 {
		leader.replica.Reconfigure(g.want)
		g.processReady(leader)
		g.runTicks(2)
	}

	if c := leader.replica.Members(); !g.want.Matches(c) {
		t.Fatalf("got members %v, want %v", c, g.want)
	}
}

// A transfer requested during a membership change starts only after the change completes.
func TestTransferWaitsForMembershipChange(t *testing.T) {
	g, leader := newGroupWithLeader(t)
	g.want = TargetMembers{Voters: ids{1, 2, g.addEmptyReplica()}}
	g.proposeJointChange(leader)

	leader.replica.TransferLeadership(2)
	g.processReady(leader)
	if s := leader.replica.Status(); s.Transferee != 0 {
		t.Fatalf("transfer started during a membership change: %+v", s)
	}

	g.runTicks(2)
	g.requireRole(g.members[1], Leader)
	if got := g.members[1].replica.Members(); !g.want.Matches(got) {
		t.Fatalf("the new leader has members %v, want %v", got, g.want)
	}
}

// A replica receives MsgTimeoutNow in the same batch as the commit of its promotion. etcd/raft
// alone would ignore the message, blocking proposals for an election timeout.
func TestTimeoutNowDeferredUntilPromotionApplied(t *testing.T) {
	g, leader := newGroupWithLeader(t)
	four := g.addEmptyReplica()
	g.want = TargetMembers{Voters: ids{1, 2, four}}
	g.proposeJointChange(leader)
	g.processReady(leader)

	// Hold the messages that would notify the new voter of the commit.
	var held []*raftpb.Message
	hold := func(p packet) bool {
		m, ok := p.payload.(*raftpb.Message)
		later := ok && p.to == four && len(m.Entries) == 0
		if later {
			held = append(held, m)
		}
		return later
	}

	g.deliverAll(hold)
	promoted := g.members[four-1]
	if got := leader.replica.Members(); !g.want.Matches(got) {
		t.Fatalf("setup: the leader has members %v, want %v", got, g.want)
	}
	if got := promoted.replica.Members(); g.want.Matches(got) {
		t.Fatalf("setup: the new voter already has members %v, want its promotion unapplied", got)
	}

	leader.replica.TransferLeadership(four)
	g.processReady(leader)
	g.deliverAll(hold)
	if got := leader.replica.Status().Transferee; got != four {
		t.Fatalf("got transferee %d, want %d", got, four)
	}

	g.mustStep(promoted, held...)
	g.processReady(promoted)
	g.deliverAll(func(packet) bool { return false })

	g.requireRole(promoted, Leader)
}

// The transfer succeeds although the first MsgTimeoutNow is lost.
func TestTimeoutNowIsRetried(t *testing.T) {
	g, leader := newGroupWithLeader(t)

	leader.replica.TransferLeadership(2)
	g.processReady(leader)
	g.network = nil
	g.runTicks(2)

	g.requireRole(g.members[1], Leader)
}

// If the transferee has just crashed, the leader resumes accepting proposals well before an
// election timeout.
func TestTransferAbortsIfTransfereeUnresponsive(t *testing.T) {
	g, leader := newGroupWithLeader(t)

	leader.replica.TransferLeadership(2)
	g.processReady(leader)
	g.runTicks(timeoutNowTicks, 2)
	g.requireNoTransfer(leader)

	// The transferee's MsgTimeoutNow arrives after the leader has appended another entry.
	g.simGroup.propose(leader)
	g.processReady(leader)
	last := leader.replica.Status().Last
	stale := &raftpb.Message{
		Type:  raftpb.MsgTimeoutNow.Enum(),
		From:  new(uint64(1)),
		To:    new(uint64(2)),
		Term:  new(leader.replica.Status().Term),
		Index: new(last - 1),
	}
	g.runTicks(5)
	g.mustStep(g.members[1], stale)
	g.processReady(g.members[1])
	g.runTicks(5)

	if got := g.members[1].replica.Status().Elections; got != 0 {
		t.Errorf("the transferee started %d elections after a stale MsgTimeoutNow, want 0", got)
	}
	g.requireRole(leader, Leader)
	if got := leader.replica.Status().Applied; got != last {
		t.Fatalf("got applied index %d after the stale MsgTimeoutNow, want %d", got, last)
	}
}

// A stalled leader receives a transfer request and many ticks in one batch. It must not abort the
// transfer and accept proposals that the campaigning transferee lacks.
func TestTransferIgnoresBatchedTicks(t *testing.T) {
	g, leader := newGroupWithLeader(t)

	leader.replica.TransferLeadership(2)
	for range leader.replica.limits.ElectionTicks * 3 / 2 { // exceeds etcd/raft's own transfer timeout
		leader.replica.Tick()
	}
	g.simGroup.propose(leader)
	g.processReady(leader)

	if s := leader.replica.Status(); s.Transferee != 2 {
		t.Errorf("got transferee %d after the ticks, want 2", s.Transferee)
	}

	g.deliverAll(func(packet) bool { return false })
	g.requireRole(g.members[1], Leader)
}

// A stable replica receives its accumulated ticks in the same batch as MsgTimeoutNow. They must not
// expire the message.
func TestTimeoutNowIgnoresBatchedTicks(t *testing.T) {
	g, leader := newGroupWithLeader(t)

	leader.replica.TransferLeadership(2)
	g.processReady(leader)

	transferee := g.members[1]
	for _, p := range g.network {
		if m, ok := p.payload.(*raftpb.Message); ok && p.to == 2 {
			g.mustStep(transferee, m)
		}
	}
	for range timeoutNowTicks {
		transferee.replica.Tick()
	}
	g.processReady(transferee)

	g.requireRole(transferee, Candidate)
}

// The old leader learns of the new leader in the same batch as a tick. It must not request a
// transfer back to itself.
func TestTransferNotReversedByOldLeader(t *testing.T) {
	g, leader := newGroupWithLeader(t)

	// Complete the transfer while holding all messages to the old leader.
	leader.replica.TransferLeadership(2)
	g.processReady(leader)
	var held []*raftpb.Message
	g.deliverAll(func(p packet) bool {
		m, ok := p.payload.(*raftpb.Message)
		if ok && p.to == 1 {
			held = append(held, m)
		}
		return ok && p.to == 1
	})
	g.requireRole(g.members[1], Leader)

	g.mustStep(leader, held...)
	leader.replica.Tick()
	g.processReady(leader)
	g.deliverAll(func(packet) bool { return false })
	g.requireNoTransfer(g.members[1])
}
