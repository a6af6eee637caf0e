package replica

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// maxLagHeartbeats is the default of raft.Limits.MaxLagTicks in heartbeat intervals.
const maxLagHeartbeats = 300 / raft.HeartbeatTicks

// laggingGroup has three healthy nodes. One follower completes its writes only on request.
type laggingGroup struct {
	*testGroup
	slow   *testNode
	health map[metadata.NodeID]nodehealth.Status
}

func newLaggingGroup(t *testing.T) *laggingGroup {
	g := &laggingGroup{testGroup: newThreeReplicaGroup(t)}
	g.health = g.reportHealthy()
	g.runUntilIdle()

	g.slow = g.nodes[g.leader().id%3]
	g.slow.delayWrites = true
	return g
}

// produce sends an idempotent batch to the leader. The returned function describes its responses.
func (g *laggingGroup) produce(sequence int32, minISR int) (outcome func() string) {
	b := batch.Build([]batch.Record{{Value: []byte("a")}})
	b.SetProducer(7, 0, sequence)

	responses := ""
	g.leader().ref.Append(&AppendRequest{Batches: b, Epoch: -1, MinISR: minISR, Done: func(r AppendResult) {
		if r.Err != nil {
			responses += r.Err.Kafka.Message
		} else {
			responses += acknowledged
		}
	}})
	g.run()
	return func() string { return responses }
}

// Outcomes of produce, other than the names of errors.
const (
	stillWaiting = ""
	acknowledged = "acknowledged"
)

func (g *laggingGroup) requireOutcome(outcome func() string, want string) {
	g.t.Helper()
	if got := outcome(); got != want {
		g.t.Fatalf("got response %q, want %q", got, want)
	}
}

// requireSlowFollower checks whether the slow follower is "caught up", "in sync" or "out of sync".
func (g *laggingGroup) requireSlowFollower(want string) {
	g.t.Helper()

	got := "out of sync"
	if view := g.leader().ref.View(); slices.Contains(view.CaughtUp, g.slow.ref.Replica) {
		got = "caught up"
	} else if slices.Contains(view.InSync, g.slow.ref.Replica) {
		got = "in sync"
	}

	if got != want {
		g.t.Fatalf("the slow follower is %s at heartbeat %d, want %s", got, g.now, want)
	}
}

func (g *laggingGroup) catchUp() {
	for g.completeOldestWrites() {
		g.run()
	}
}

// changeLeader transfers leadership, and gives the successor the current ISR.
func (g *laggingGroup) changeLeader() {
	g.t.Helper()

	previous := g.leader()
	view := previous.ref.View()
	for _, n := range g.nodes {
		n.actor.announcedISR = func(storage.RaftGroupID) (inSync, caughtUp []storage.ReplicaID) {
			return view.InSync, view.CaughtUp
		}
	}

	previous.ref.Send(&TransferLeadership{})
	g.run()
	if next := g.leader(); next == nil || next == previous || next == g.slow {
		g.t.Fatal("leadership did not move to the follower that is caught up")
	}
}

func TestISRToleratesLagUntilLimit(t *testing.T) {
	g := newLaggingGroup(t)
	g.requireOutcome(g.produce(0, 2), acknowledged)

	g.advanceHeartbeats(maxLagHeartbeats)
	g.requireSlowFollower("in sync")
	g.advanceHeartbeats(1)
	g.requireSlowFollower("out of sync")

	// Returning to the allowed lag is not enough, or a slow follower would leave and rejoin
	// constantly.
	g.requireOutcome(g.produce(1, 2), acknowledged)
	g.advanceHeartbeats(1)
	g.completeOldestWrites()
	g.advanceHeartbeats(2)
	g.requireSlowFollower("out of sync")

	g.catchUp()
	g.advanceHeartbeats(1)
	g.requireSlowFollower("caught up")
}

func TestISRRetainsFollowerWithConstantLag(t *testing.T) {
	g := newLaggingGroup(t)

	for sequence := range int32(3 * maxLagHeartbeats) {
		g.produce(sequence, 2)
		for len(g.slow.pendingWrites) > 20 {
			g.completeOldestWrites()
		}
		g.advanceHeartbeat()
	}

	g.requireSlowFollower("in sync")
}

func TestISRDropsFailedFollowerQuickly(t *testing.T) {
	for name, fail := range map[string]func(*laggingGroup){
		"silent": func(g *laggingGroup) { g.isolated = g.slow.id },
		"impaired": func(g *laggingGroup) {
			g.health[g.slow.id] = nodehealth.Status{State: nodehealth.Impaired}
		},
		"full disk": func(g *laggingGroup) {
			g.leader().actor.isDiskFull = func(id metadata.NodeID) bool { return id == g.slow.id }
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newLaggingGroup(t)
			write := g.produce(0, 3)
			g.advanceHeartbeats(3)
			g.requireSlowFollower("in sync")

			fail(g)
			g.advanceHeartbeats(4)
			g.requireSlowFollower("out of sync")
			g.requireOutcome(write, kerr.NotEnoughReplicasAfterAppend.Message)
			g.requireOutcome(g.produce(0, 3), kerr.NotEnoughReplicasAfterAppend.Message)
		})
	}
}

func TestISRSurvivesLeaderChange(t *testing.T) {
	g := newLaggingGroup(t)
	g.produce(0, 2)
	g.advanceHeartbeats(3)

	g.changeLeader()
	g.requireSlowFollower("in sync")
	g.advanceHeartbeats(3)
	g.requireSlowFollower("in sync")

	g.advanceHeartbeats(maxLagHeartbeats)
	g.changeLeader()
	g.requireSlowFollower("out of sync")
	g.advanceHeartbeats(3)
	g.requireSlowFollower("out of sync")
}

func TestMinISRDelaysResponseButNotCommit(t *testing.T) {
	g := newLaggingGroup(t)
	write := g.produce(0, 3)
	duplicate := g.produce(0, 3)
	g.advanceHeartbeats(10)

	g.requireOutcome(write, stillWaiting)
	g.requireOutcome(duplicate, stillWaiting)
	g.requireOutcome(g.produce(1, 2), acknowledged)

	g.catchUp()
	g.requireOutcome(write, acknowledged)
	g.requireOutcome(duplicate, acknowledged)
}

func TestMinISRAppliesToDuplicateOnNewLeader(t *testing.T) {
	g := newLaggingGroup(t)
	write := g.produce(0, 3)
	g.advanceHeartbeats(3)

	g.changeLeader()
	g.requireOutcome(write, kerr.NotLeaderForPartition.Message)
	duplicate := g.produce(0, 3)
	g.requireOutcome(duplicate, stillWaiting)

	g.catchUp()
	g.requireOutcome(duplicate, acknowledged)
}
