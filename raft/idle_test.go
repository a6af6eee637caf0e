package raft

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// handleIdleHeartbeat consumes m and returns true if it is an expected idle heartbeat. It randomly
// either steps m to verify that it is a no-op, or defers it and responds directly, as a node does.
func (g *simGroup) handleIdleHeartbeat(to *member, m *raftpb.Message) bool {
	for _, b := range to.idleHeartbeats {
		if !b.Expects(m) {
			continue
		}
		if g.rng.Intn(2) == 0 {
			g.checkHeartbeatIsNoop(to, b, m)
			return true
		}
		g.deferredHeartbeats++
		to.deferredHeartbeats = append(to.deferredHeartbeats, b.In)
		if to.replica.Status().Role != Leader {
			g.network = append(g.network, packet{b.Peer, b.Out})
		}
		return true
	}
	return false
}

func (g *simGroup) checkHeartbeatIsNoop(to *member, b IdleHeartbeat, m *raftpb.Message) {
	before := to.replica.Status()
	if err := to.replica.Step(m); err != nil {
		g.t.Fatalf("replica %d: %v", to.id, err)
	}

	fx, err := to.replica.Ready()
	if err != nil {
		g.t.Fatalf("idle replica %d: Ready after %v: %v", to.id, m, err)
	}
	if len(fx.Writes)+len(fx.Applied)+len(fx.ChunkRequests) > 0 {
		g.t.Fatalf("idle replica %d: got effects %+v for %v, want only messages", to.id, fx, m)
	}
	if after := to.replica.Status(); after != before {
		g.t.Fatalf("idle replica %d: got status %+v after %v, want %+v", to.id, after, m, before)
	}

	switch n := len(fx.Messages); {
	case before.Role == Leader && n == 0:
	case before.Role != Leader && n == 1 && proto.Equal(fx.Messages[0], b.Out):
		g.network = append(g.network, packet{b.Peer, b.Out})
	default:
		g.t.Fatalf("idle replica %d with status %+v: response to %v: got %v, want %v",
			to.id, before, m, fx.Messages, b.Out)
	}
}

// tick steps the member's deferred heartbeats and then ticks it.
func (g *simGroup) tick(m *member) {
	for _, h := range m.deferredHeartbeats {
		if err := m.replica.Step(h); err != nil {
			g.t.Fatalf("replica %d: %v", m.id, err)
		}
	}
	m.deferredHeartbeats = nil
	m.replica.Tick()
}

// runUntilIdle runs without faults or proposals until all members are idle.
func (g *simGroup) runUntilIdle() {
	for range 200_000 {
		g.step(false)
		idle := 0
		for _, m := range g.members {
			if m.replica != nil && m.idleHeartbeats != nil {
				idle++
			}
		}
		if idle == len(g.members) {
			return
		}
	}
	g.t.Fatalf("members did not become idle: %v", g.states())
}

func TestMembersBecomeIdle(t *testing.T) {
	heartbeats := 0
	for seed := range int64(20) {
		g := newSimGroup(t, seed, seed%2 == 0)
		for range 3000 {
			g.step(true)
		}

		g.heal()
		g.runUntilIdle()

		// The group returns to idle after further ticks and heartbeats.
		for range 3000 {
			g.step(false)
		}
		g.runUntilIdle()
		heartbeats += g.deferredHeartbeats
	}

	if heartbeats < 100 {
		t.Fatalf("got %d deferred heartbeats, want at least 100", heartbeats)
	}
}

// A leader stops being idle on a new entry or a missed heartbeat response.
func TestLeaderNotIdleWithPendingEntryOrMissedHeartbeat(t *testing.T) {
	g := newSimGroup(t, 1, false)
	g.runUntilIdle()
	var leader *member
	for _, m := range g.members {
		if m.replica.Status().Role == Leader {
			leader = m
		}
	}
	if n := len(leader.replica.IdleHeartbeats()); n != 2 {
		t.Fatalf("got %d idle heartbeats, want 2", n)
	}

	for range leader.replica.limits.HeartbeatTicks + 1 {
		g.tick(leader)
		g.processReady(leader)
	}
	if leader.idleHeartbeats != nil {
		t.Error("leader is idle despite missed heartbeat responses")
	}

	g.network = nil
	g.runUntilIdle()
	g.propose(leader)
	g.processReady(leader)
	if leader.idleHeartbeats != nil {
		t.Error("leader is idle despite an uncommitted entry")
	}
}

// Idle heartbeats to absent members match etcd/raft's, including the capped commit index. A leader
// without a quorum is not idle.
func TestIdleLeaderSendsHeartbeatsToAbsentMembers(t *testing.T) {
	for _, size := range []int{3, 5, 7} {
		g := newSimGroupOfSize(t, size, int64(size), false)
		g.runUntilIdle()
		i := slices.IndexFunc(g.members, func(m *member) bool { return m.replica.Status().Role == Leader })
		leader := g.members[i]
		others := slices.Delete(slices.Clone(g.members), i, i+1)

		// Remove members one by one while a quorum remains.
		for absent := 1; absent <= size/2; absent++ {
			others[absent-1].replica, others[absent-1].removed = nil, true
			g.propose(leader)
			g.processReady(leader)

			for steps := 0; countAbsent(leader.idleHeartbeats) != absent; steps++ {
				g.step(false)
				if steps > 200_000 {
					t.Fatalf("%d members, %d absent: leader did not become idle: %v", size, absent, g.states())
				}
			}
			g.checkIdleHeartbeats(leader)
		}

		// One more absent member costs the quorum.
		others[size/2].replica, others[size/2].removed = nil, true
		g.network, leader.deferredHeartbeats = nil, nil
		for range leader.replica.limits.ElectionTicks + 1 {
			g.tick(leader)
			g.processReady(leader)
		}
		if leader.idleHeartbeats != nil {
			t.Errorf("%d members: leader is idle without a quorum: %v", size, leader.idleHeartbeats)
		}
	}
}

func countAbsent(heartbeats []IdleHeartbeat) (n int) {
	for _, b := range heartbeats {
		if b.Absent() {
			n++
		}
	}
	return n
}

// checkIdleHeartbeats verifies that the leader's next heartbeats match IdleHeartbeats.
func (g *simGroup) checkIdleHeartbeats(leader *member) {
	heartbeats := leader.idleHeartbeats
	g.network = nil
	for range leader.replica.limits.HeartbeatTicks {
		g.tick(leader)
		g.processReady(leader)
	}

	for _, b := range heartbeats {
		if !slices.ContainsFunc(g.network, func(p packet) bool {
			m, _ := p.payload.(*raftpb.Message)
			return proto.Equal(m, b.Out)
		}) {
			g.t.Fatalf("idle heartbeat %v not found in sent messages %v", b.Out, g.network)
		}
	}
}
