package raft

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// classifyAfterHeartbeat runs a heartbeat interval in which only the given members sync their
// writes.
func (g *simGroup) classifyAfterHeartbeat(leader *member, syncing ...*member) {
	for range HeartbeatTicks {
		leader.replica.Tick()
		g.processReady(leader)

		for moved := true; moved; {
			moved = len(g.network) > 0
			g.deliver(false)
			for _, m := range syncing {
				for len(m.queue) > 0 {
					g.sync(m)
					g.processReady(m)
					moved = true
				}
			}
		}
	}
	leader.replica.ClassifyMembers()
}

// A few large entries can be minutes of lag, so counting entries does not suffice.
func TestReadableFollowersExcludeOverdueMember(t *testing.T) {
	const maxLagIntervals = 10

	g := newSimGroup(t, 1, false)
	leader := g.elect()
	leader.replica.limits.MaxLagTicks = maxLagIntervals * HeartbeatTicks
	g.classifyAfterHeartbeat(leader, g.members...)

	// Member 3 responds to heartbeats, but does not sync.
	for interval := range 3 * maxLagIntervals {
		leader.replica.Propose([]byte("12345678"))
		g.classifyAfterHeartbeat(leader, g.members[:2]...)

		readable := slices.Contains(leader.replica.ReadableFollowers(), 3)
		if want := interval < maxLagIntervals; readable != want {
			t.Fatalf("readable = %t after lagging for %d heartbeats, want %t", readable, interval, want)
		}
	}

	g.classifyAfterHeartbeat(leader, g.members...)
	if got := leader.replica.ReadableFollowers(); len(got) != 2 {
		t.Errorf("got readable followers %v after catching up, want both", got)
	}
}

// A node can return with an empty disk, so its health says nothing about its former replica. An
// idle leader receives no ticks, so the replica's last message can still appear recent.
func TestMemberOfFailedNodeRejoinsOnlyAfterResponding(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	g.classifyAfterHeartbeat(leader, g.members...)

	health := PeerDown
	leader.replica.peerHealth = func(id storage.ReplicaID) PeerHealth {
		if id == 3 {
			return health
		}
		return PeerHealthy
	}
	g.crash(g.members[2])
	g.classifyAfterHeartbeat(leader, g.members[:2]...)
	if got := leader.replica.InSync(); len(got) != 2 {
		t.Fatalf("got ISR %v while the node is down, want 2 replicas", got)
	}

	health = PeerHealthy
	leader.replica.ClassifyMembers()
	if got := leader.replica.InSync(); len(got) != 2 {
		t.Errorf("got ISR %v before the replica has responded, want 2 replicas", got)
	}
	if got := leader.replica.CaughtUp(); len(got) != 2 {
		t.Errorf("got caught-up voters %v before the replica has responded, want 2", got)
	}

	g.start(g.members[2])
	g.classifyAfterHeartbeat(leader, g.members...)
	if got := leader.replica.CaughtUp(); len(got) != 3 {
		t.Errorf("got caught-up voters %v after the restart, want 3", got)
	}
}
