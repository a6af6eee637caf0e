package replica

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// reportHealthy gives all replicas a health view in which every node is healthy, and returns its
// entries.
func (g *testGroup) reportHealthy() map[metadata.NodeID]nodehealth.Status {
	view := &nodehealth.View{Nodes: map[metadata.NodeID]nodehealth.Status{}}
	for _, n := range g.nodes {
		view.Nodes[n.id] = nodehealth.Status{State: nodehealth.Healthy}
		n.ref.health = func() *nodehealth.View { return view }
	}
	return view.Nodes
}

func TestTimeoutExtensionIsBounded(t *testing.T) {
	g := newThreeReplicaGroup(t)
	g.reportHealthy()
	g.runUntilIdle()
	slow := g.leader()
	batches := g.totalBatches()

	// While the leader's node is healthy, late heartbeats do not even wake the replicas.
	g.isolated = slow.id
	g.advanceHeartbeats(maxSilentIntervals - skippedIntervals)
	checkEqual(t, "mailbox batches caused by late heartbeats", g.totalBatches()-batches, 0)

	// The leader retains its role beyond the usual election timeout, but shrinks the ISR.
	g.advanceHeartbeats(16)
	for _, n := range g.nodes {
		if got := n.ref.View().Leader; got != slow.ref.Replica {
			t.Fatalf("node %d has leader %d after 8 s of silence, want %d", n.id, got, slow.ref.Replica)
		}
	}
	if isr := slow.ref.View().InSync; len(isr) != 1 {
		t.Errorf("ISR = %v, want no silent follower", isr)
	}

	// The extension ends eventually.
	g.advanceHeartbeats(12)
	if g.leader() == nil {
		t.Error("no new leader after 13 s of silence")
	}
	if slow.ref.View().Role == Leader {
		t.Error("the old leader did not step down after 13 s of silence")
	}
}

func TestTimeoutExtensionEndsWhenLeaderFails(t *testing.T) {
	for name, fail := range map[string]func(*testNode){
		"quarantined": func(n *testNode) {
			n.expectQuarantine = true
			n.ref.Send(&CorruptionDetected{Cause: storage.ErrCorrupt})
		},
		"stopped":  func(n *testNode) { n.actor.Stopped() },
		"impaired": func(n *testNode) { n.ref.health().Nodes[n.id] = nodehealth.Status{State: nodehealth.Impaired} },
	} {
		g := newThreeReplicaGroup(t)
		g.reportHealthy()
		g.runUntilIdle()
		old := g.leader()

		fail(old)
		g.run()
		g.isolated = old.id
		g.advanceHeartbeats(10)

		if g.leader() == nil {
			t.Errorf("%s leader was not replaced within 4 s", name)
		}
	}
}

func TestQueuedResponsesPrecedeQuorumCheck(t *testing.T) {
	g := newThreeReplicaGroup(t)
	g.runUntilIdle()
	l := g.leader()
	peer := &l.actor.idle.peers[0]

	timeout := &Tick{3 * raft.HeartbeatTicks}
	l.actor.HandleBatch([]any{timeout})
	l.actor.HandleBatch([]any{timeout, &Step{From: metadata.NodeID(peer.Peer), Message: peer.In}})

	if l.ref.View().Role != Leader {
		t.Error("the leader stepped down although a response was in its mailbox")
	}
}

func TestFollowerFailureWakesIdleLeaderOnce(t *testing.T) {
	g := newThreeReplicaGroup(t)
	health := g.reportHealthy()
	g.runUntilIdle()
	g.advanceHeartbeats(2)
	l := g.leader()
	batches := l.batches

	g.isolated = l.id%3 + 1
	health[g.isolated] = nodehealth.Status{}
	g.advanceHeartbeats(10)

	checkEqual(t, "mailbox batches of the leader", l.batches-batches, 1)
	checkEqual(t, "ISR size", len(l.ref.View().InSync), 2)
}

// newLimitedGroup returns an unstarted group whose preferred leader uses the limiter.
func newLimitedGroup(t *testing.T, l *ElectionLimiter) *testGroup {
	g := newThreeReplicaGroup(t)
	g.nodes[0].actor.elections = l
	return g
}

func TestElectionLimiterServesCoordinatorsFirst(t *testing.T) {
	limiter, holder := NewElectionLimiter(1), &Ref{}
	limiter.acquire(holder, preferredElection)

	// Three groups wait for the only permit. The last one has a coordinator.
	var groups []*testGroup
	for i := range 3 {
		g := newLimitedGroup(t, limiter)
		g.nodes[0].actor.hasCoordinator = i == 2
		g.run()
		if g.leader() != nil {
			t.Fatal("a replica campaigned without a permit")
		}
		groups = append(groups, g)
	}

	limiter.release(holder)
	var order []int
	for range groups {
		for i, g := range groups {
			g.run()
			if g.leader() != nil && !slices.Contains(order, i) {
				order = append(order, i)
			}
		}
	}

	if want := []int{2, 0, 1}; !slices.Equal(order, want) {
		t.Errorf("got election order %v, want %v", order, want)
	}
	checkEqual(t, "free permits", limiter.free, 1)
}

func TestElectionPermitPassesFromUnsuccessfulReplica(t *testing.T) {
	for name, end := range map[string]func(*testNode){
		"expired": func(n *testNode) { n.ref.Send(&Tick{permitTicks}) },
		"stopped": func(n *testNode) { n.actor.Stopped() },
		"quarantined": func(n *testNode) {
			n.expectQuarantine = true
			n.ref.Send(&CorruptionDetected{Cause: storage.ErrCorrupt})
		},
		"no quorum": func(n *testNode) {
			health := n.group.reportHealthy()
			health[2], health[3] = nodehealth.Status{}, nodehealth.Status{}
			n.ref.Send(&Tick{1})
		},
	} {
		limiter := NewElectionLimiter(1)
		stuck, next := newLimitedGroup(t, limiter), newLimitedGroup(t, limiter)
		stuck.isolated = 1
		stuck.run()
		next.run()

		end(stuck.nodes[0])
		stuck.run()
		next.run()

		if next.leader() == nil {
			t.Errorf("%s: the waiting group has no leader", name)
		}
	}
}

func TestReplicaVotesWithoutElectionPermit(t *testing.T) {
	limiter := NewElectionLimiter(0)
	g := newLimitedGroup(t, limiter)

	g.isolated = 3
	g.advanceHeartbeats(2)

	checkEqual(t, "the second replica leads", g.leader() == g.nodes[1], true)
	checkEqual(t, "permit requests that the first replica did not cancel", limiter.waiting[preferredElection].Len(), 0)
}

// electWithPendingFirstEntry returns a group with a new leader, and the only reachable voter, whose
// write of the leader's first entry is pending.
func electWithPendingFirstEntry(t *testing.T) (*testGroup, *testNode) {
	g := newThreeReplicaGroup(t)
	g.isolated = 3
	voter := g.nodes[1]
	voter.delayWrites = true

	g.run()
	for voter.actor.status.Leader == 0 && g.completeOldestWrites() {
		g.run()
	}

	if got := voter.actor.status.Leader; got != 1 {
		t.Fatalf("the voter follows replica %d, want 1", got)
	}
	if g.nodes[0].actor.status.Established {
		t.Fatal("the first entry committed without the voter")
	}
	return g, voter
}

func TestVoterIsUrgentUntilFirstEntryIsAcknowledged(t *testing.T) {
	g, voter := electWithPendingFirstEntry(t)
	if !voter.actor.IsUrgent() {
		t.Error("before the first entry is durable: IsUrgent() = false, want true")
	}

	for g.completeOldestWrites() {
		g.run()
	}

	if !g.nodes[0].actor.status.Established {
		t.Error("the first entry did not commit")
	}
	if voter.actor.IsUrgent() {
		t.Error("after the acknowledgement: IsUrgent() = true, want false")
	}
}

func TestVoterUrgencyExpiresWithPermit(t *testing.T) {
	g, voter := electWithPendingFirstEntry(t)

	// Heartbeats preserve the leadership, although the voter's write never completes.
	for tick := 1; tick <= permitTicks; tick++ {
		g.nodes[0].ref.Send(&Tick{1})
		voter.ref.Send(&Tick{1})
		g.run()

		if got, want := voter.actor.IsUrgent(), tick < permitTicks; got != want {
			t.Fatalf("after %d ticks: IsUrgent() = %t, want %t", tick, got, want)
		}
	}
}

func TestIdleLeaderSkipsHeartbeatsOnlyWhileHealthy(t *testing.T) {
	for state, want := range map[nodehealth.State]int{nodehealth.Healthy: 10, nodehealth.Impaired: 40} {
		g := newThreeReplicaGroup(t)
		g.reportHealthy()[1] = nodehealth.Status{State: state}
		g.runUntilIdle()

		batches, rounds := g.totalBatches(), 0
		for range 40 {
			g.advanceHeartbeat()
			if g.nodes[1].actor.idle.peers[0].receivedRecently.Load() {
				rounds++
			}
		}

		if rounds != want {
			t.Errorf("state %v: got %d heartbeats, want %d", state, rounds, want)
		}
		if got := g.totalBatches() - batches; got != 0 {
			t.Errorf("state %v: got %d mailbox batches, want 0", state, got)
		}
	}
}

func TestStartDelayEndsWhenPreferredLeaderIsDown(t *testing.T) {
	for state, want := range map[nodehealth.State]int{nodehealth.Healthy: 10, nodehealth.Down: 1} {
		g := newThreeReplicaGroup(t)
		g.reportHealthy()[1] = nodehealth.Status{State: state}
		g.isolated = 1
		ref := g.nodes[1].ref
		ref.startDelay.Store(10 * raft.HeartbeatTicks)
		g.run()

		intervals := 0
		for due := 0; due == 0 && !ref.NeedsEveryTick() && intervals < 100; intervals++ {
			due, _ = ref.AdvanceTicks(raft.HeartbeatTicks)
		}
		if intervals != want {
			t.Errorf("state %v: first tick after %d intervals, want %d", state, intervals, want)
		}

		g.advanceHeartbeats(2)
		if g.leader() != g.nodes[1] {
			t.Errorf("state %v: the second replica does not lead after its start delay", state)
		}
	}
}
