package raft

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// beat takes a message that an idle member expects, as a node does: now and then it is stepped, to
// see that it changes nothing and is answered with what Idle said; else it is noted, and the answer
// sent.
func (w *world) beat(to *member, m *raftpb.Message) bool {
	for _, b := range to.beats {
		if !b.Expects(m) {
			continue
		}
		if w.rng.Intn(2) == 0 {
			w.changesNothing(to, b, m)
			return true
		}
		w.beats++
		to.heard = append(to.heard, b.In)
		if to.replica.Status().Role != Leader {
			w.network = append(w.network, packet{b.Peer, b.Out})
		}
		return true
	}
	return false
}

func (w *world) changesNothing(to *member, b IdleHeartbeat, m *raftpb.Message) {
	before := to.replica.Status()
	if err := to.replica.Step(m); err != nil {
		w.t.Fatalf("replica %d: %v", to.id, err)
	}
	fx, err := to.replica.Ready()
	if err != nil || len(fx.Writes)+len(fx.Applied)+len(fx.ChunkRequests) > 0 || to.replica.Status() != before {
		w.t.Fatalf("replica %d was idle as %+v, and %v led to %+v, %+v, %v", to.id, before, m, to.replica.Status(), fx, err)
	}
	switch n := len(fx.Messages); {
	case before.Role == Leader && n == 0:
	case before.Role != Leader && n == 1 && proto.Equal(fx.Messages[0], b.Out):
		w.network = append(w.network, packet{b.Peer, b.Out})
	default:
		w.t.Fatalf("replica %d was idle as %+v, and answers %v with %v, not with %v", to.id, before, m, fx.Messages, b.Out)
	}
}

// tick has time go on, and the member hear before of what was only noted.
func (w *world) tick(m *member) {
	for _, h := range m.heard {
		if err := m.replica.Step(h); err != nil {
			w.t.Fatalf("replica %d: %v", m.id, err)
		}
	}
	m.heard = nil
	m.replica.Tick()
}

// quiet runs the shard without faults and proposals until every member is idle.
func (w *world) quiet() {
	for range 200_000 {
		w.step(false)
		idle := 0
		for _, m := range w.members {
			if m.replica != nil && m.beats != nil {
				idle++
			}
		}
		if idle == len(w.members) {
			return
		}
	}
	w.t.Fatalf("the members do not become idle: %v", w.states())
}

func TestMembersBecomeIdle(t *testing.T) {
	beats := 0
	for seed := range int64(20) {
		w := newWorld(t, seed, seed%2 == 0)
		for range 3000 {
			w.step(true)
		}
		w.heal()
		w.quiet()
		for range 3000 {
			w.step(false)
		}
		w.quiet()
		beats += w.beats
	}
	if beats < 100 {
		t.Fatalf("%d beats were not stepped: that proves little", beats)
	}
}

// An idle leader that a new entry finds is idle no more, nor is one whose follower was not heard
// of.
func TestWhoIsNotIdle(t *testing.T) {
	w := newWorld(t, 1, false)
	w.quiet()
	var leader *member
	for _, m := range w.members {
		if m.replica.Status().Role == Leader {
			leader = m
		}
	}
	if n := len(leader.replica.IdleHeartbeats()); n != 2 {
		t.Fatalf("the idle leader has %d beats", n)
	}
	for range leader.replica.limits.HeartbeatTicks + 1 {
		w.tick(leader)
		w.settle(leader)
	}
	if leader.beats != nil {
		t.Error("a leader that heard of nobody since the heartbeat before the last is idle")
	}
	w.network = nil
	w.quiet()
	w.propose(leader)
	w.settle(leader)
	if leader.beats != nil {
		t.Error("a leader with an entry that is not committed is idle")
	}
}

// What an idle leader says to a member that is absent is what raft would say: no commit of which
// that one has no entry. Without a majority it is not idle.
func TestAnIdleLeaderCallsWhoIsAbsent(t *testing.T) {
	for _, size := range []int{3, 5, 7} {
		w := newWorldOf(t, size, int64(size), false)
		w.quiet()
		i := slices.IndexFunc(w.members, func(m *member) bool { return m.replica.Status().Role == Leader })
		leader, others := w.members[i], slices.Delete(slices.Clone(w.members), i, i+1)
		for absent := 1; absent <= size/2; absent++ {
			others[absent-1].replica, others[absent-1].gone = nil, true
			w.propose(leader)
			w.settle(leader)
			for steps := 0; countAbsent(leader.beats) != absent; steps++ {
				if w.step(false); steps > 200_000 {
					t.Fatalf("of %d, %d are absent, and the leader is not idle: %v", size, absent, w.states())
				}
			}
			w.saysItsBeats(leader)
		}
		others[size/2].replica, others[size/2].gone = nil, true
		w.network, leader.heard = nil, nil
		for range leader.replica.limits.ElectionTicks + 1 {
			w.tick(leader)
			w.settle(leader)
		}
		if leader.beats != nil {
			t.Errorf("of %d the leader is idle without a majority: %v", size, leader.beats)
		}
	}
}

func countAbsent(beats []IdleHeartbeat) (n int) {
	for _, b := range beats {
		if b.Absent() {
			n++
		}
	}
	return n
}

// saysItsBeats fails unless the next heartbeats of an idle leader are those that Idle told.
func (w *world) saysItsBeats(leader *member) {
	beats := leader.beats
	w.network = nil
	for range leader.replica.limits.HeartbeatTicks {
		w.tick(leader)
		w.settle(leader)
	}
	for _, b := range beats {
		if !slices.ContainsFunc(w.network, func(p packet) bool { m, _ := p.what.(*raftpb.Message); return proto.Equal(m, b.Out) }) {
			w.t.Fatalf("the idle leader would say %v, raft says %v", b.Out, w.network)
		}
	}
}
