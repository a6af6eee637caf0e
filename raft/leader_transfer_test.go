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
	d := newReconfigSim(newSimGroup(t, 1, false))
	leader := d.members[0]
	d.runTicks(3)
	leader.replica.Campaign()
	d.processReady(leader)
	d.runTicks(5)
	if s := leader.replica.Status(); !s.Established {
		t.Fatalf("%+v", s)
	}
	return d, leader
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
	d, leader := newGroupWithLeader(t)
	d.want = TargetMembers{Voters: ids{1, 2, d.addEmptyReplica()}}
	d.proposeJointChange(leader)
	leader.replica.node.TransferLeader(2) // bypasses canTransferTo
	d.processReady(leader)
	d.runTicks(30, 2)
	if s, c := leader.replica.Status(), leader.replica.Members(); s.Role != Leader || s.Transferee != 0 ||
		len(c.GetVotersOutgoing()) == 0 {
		t.Fatalf("setup failed: want a leader in a joint configuration, got %+v %v", s, c)
	}
	for range 20 {
		leader.replica.Reconfigure(d.want)
		d.processReady(leader)
		d.runTicks(2)
	}
	if c := leader.replica.Members(); !d.want.Matches(c) {
		t.Fatalf("got members %v, want %v", c, d.want)
	}
}

// A transfer requested during a membership change starts only after the change completes.
func TestTransferWaitsForMembershipChange(t *testing.T) {
	d, leader := newGroupWithLeader(t)
	d.want = TargetMembers{Voters: ids{1, 2, d.addEmptyReplica()}}
	d.proposeJointChange(leader)
	leader.replica.TransferLeadership(2)
	d.processReady(leader)
	if s := leader.replica.Status(); s.Transferee != 0 {
		t.Fatalf("transfer started during a membership change: %+v", s)
	}
	d.runTicks(2)
	if s := d.members[1].replica.Status(); s.Role != Leader || !d.want.Matches(d.members[1].replica.Members()) {
		t.Fatalf("%+v, %v", s, d.members[1].replica.Members())
	}
}

// A replica receives MsgTimeoutNow in the same batch as the commit of its promotion. etcd/raft
// alone would ignore the message, blocking proposals for an election timeout.
func TestTimeoutNowDeferredUntilPromotionApplied(t *testing.T) {
	d, leader := newGroupWithLeader(t)
	four := d.addEmptyReplica()
	d.want = TargetMembers{Voters: ids{1, 2, four}}
	d.proposeJointChange(leader)
	d.processReady(leader)
	var held []*raftpb.Message
	hold := func(p packet) bool {
		m, ok := p.payload.(*raftpb.Message)
		later := ok && p.to == four && len(m.Entries) == 0
		if later {
			held = append(held, m)
		}
		return later
	}
	d.deliverAll(hold)
	last := d.members[four-1].replica
	if !d.want.Matches(leader.replica.Members()) || d.want.Matches(last.Members()) {
		t.Fatalf("setup failed: leader has members %v, new voter has %v", leader.replica.Members(), last.Members())
	}
	leader.replica.TransferLeadership(four)
	d.processReady(leader)
	d.deliverAll(hold)
	if leader.replica.Status().Transferee != four {
		t.Fatalf("%+v", leader.replica.Status())
	}
	for _, m := range held {
		if err := last.Step(m); err != nil {
			t.Fatal(err)
		}
	}
	d.processReady(d.members[four-1])
	d.deliverAll(func(packet) bool { return false })
	if s := last.Status(); s.Role != Leader {
		t.Fatalf("transferee was not elected: %+v; old leader: %+v", s, leader.replica.Status())
	}
}

// The transfer succeeds although the first MsgTimeoutNow is lost.
func TestTimeoutNowIsRetried(t *testing.T) {
	d, leader := newGroupWithLeader(t)
	leader.replica.TransferLeadership(2)
	d.processReady(leader)
	d.network = nil
	d.runTicks(2)
	if s := d.members[1].replica.Status(); s.Role != Leader {
		t.Fatalf("%+v, %+v", s, leader.replica.Status())
	}
}

// If the transferee has just crashed, the leader resumes accepting proposals well before an
// election timeout.
func TestTransferAbortsIfTransfereeUnresponsive(t *testing.T) {
	d, leader := newGroupWithLeader(t)
	leader.replica.TransferLeadership(2)
	d.processReady(leader)
	d.runTicks(timeoutNowTicks, 2)
	if s := leader.replica.Status(); s.Role != Leader || s.Transferee != 0 {
		t.Fatalf("%+v", s)
	}
	d.simGroup.propose(leader)
	d.processReady(leader)
	last := leader.replica.Status().Last
	stale := &raftpb.Message{
		Type:  raftpb.MsgTimeoutNow.Enum(),
		From:  new(uint64(1)),
		To:    new(uint64(2)),
		Term:  new(leader.replica.Status().Term),
		Index: new(last - 1),
	}
	d.runTicks(5)
	if err := d.members[1].replica.Step(stale); err != nil { // delayed MsgTimeoutNow
		t.Fatal(err)
	}
	d.processReady(d.members[1])
	d.runTicks(5)
	if s := leader.replica.Status(); s.Role != Leader || s.Applied != last {
		t.Fatalf("stale MsgTimeoutNow deposed the leader: %+v", s)
	}
}

// A stalled leader receives a transfer request and many ticks in one batch. It must not abort the
// transfer and accept proposals that the campaigning transferee lacks.
func TestTransferIgnoresBatchedTicks(t *testing.T) {
	d, leader := newGroupWithLeader(t)
	leader.replica.TransferLeadership(2)
	for range leader.replica.limits.ElectionTicks * 3 / 2 { // exceeds etcd/raft's own transfer timeout
		leader.replica.Tick()
	}
	d.simGroup.propose(leader)
	d.processReady(leader)
	if s := leader.replica.Status(); s.Transferee != 2 {
		t.Errorf("leader aborted the transfer: %+v", s)
	}
	d.deliverAll(func(packet) bool { return false })
	if s := d.members[1].replica.Status(); s.Role != Leader {
		t.Errorf("transferee was not elected: %+v; old leader: %+v", s, leader.replica.Status())
	}
}

// A stable replica receives its accumulated ticks in the same batch as MsgTimeoutNow. They must not
// expire the message.
func TestTimeoutNowIgnoresBatchedTicks(t *testing.T) {
	d, leader := newGroupWithLeader(t)
	leader.replica.TransferLeadership(2)
	d.processReady(leader)
	transferee := d.members[1]
	for _, p := range d.network {
		if m, ok := p.payload.(*raftpb.Message); ok && p.to == 2 {
			if err := transferee.replica.Step(m); err != nil {
				t.Fatal(err)
			}
		}
	}
	for range timeoutNowTicks {
		transferee.replica.Tick()
	}
	d.processReady(transferee)
	if s := transferee.replica.Status(); s.Role != Candidate {
		t.Errorf("got transferee status %+v, want a candidate", s)
	}
}

// The old leader learns of the new leader in the same batch as a tick. It must not request a
// transfer back to itself.
func TestTransferNotReversedByOldLeader(t *testing.T) {
	d, leader := newGroupWithLeader(t)
	leader.replica.TransferLeadership(2)
	d.processReady(leader)
	var held []*raftpb.Message
	d.deliverAll(func(p packet) bool {
		m, ok := p.payload.(*raftpb.Message)
		if ok && p.to == 1 {
			held = append(held, m)
		}
		return ok && p.to == 1
	})
	if s := d.members[1].replica.Status(); s.Role != Leader {
		t.Fatalf("transferee was not elected: %+v", s)
	}
	for _, m := range held {
		if err := leader.replica.Step(m); err != nil {
			t.Fatal(err)
		}
	}
	leader.replica.Tick()
	d.processReady(leader)
	d.deliverAll(func(packet) bool { return false })
	if s := d.members[1].replica.Status(); s.Role != Leader || s.Transferee != 0 {
		t.Errorf("transfer was reversed: new leader %+v, old leader %+v", s, leader.replica.Status())
	}
}
