package leadership

import (
	"context"
	"maps"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// manualClock is a runtime whose time advances only when the test changes it.
type manualClock struct {
	actors.Goroutines
	now time.Time
}

func (c *manualClock) Now() time.Time { return c.now }

type nodeStatuses = map[metadata.NodeID]nodehealth.Status

// electionFixture is node 1's view of a partition on nodes 1 to 3.
type electionFixture struct {
	*Manager
	clock *manualClock
	group storage.RaftGroupID
	epoch int32 // term of the local replica
}

func newElectionFixture(t *testing.T) *electionFixture {
	assignment := testAssignment(1, 2, 3)
	clock := &manualClock{now: time.Unix(1000, 0)}
	node := nodectx.New(nodectx.Options{ID: 1, Runtime: clock})
	node.SetImage(&metadata.Image{
		Topics:     map[string]*metadata.Topic{"t": {Partitions: []*metadata.Partition{assignment}}},
		RaftGroups: map[storage.RaftGroupID]metadata.RaftGroupRef{assignment.RaftGroup: {Topic: "t"}},
	})

	p := newTestPartition(t, assignment)
	f := &electionFixture{Manager: New(node, p, p), clock: clock, group: assignment.RaftGroup}
	f.epoch = p.ref.View().Epoch
	f.setHealth(nil)
	return f
}

// setHealth makes all nodes healthy, except for the given nodes.
func (f *electionFixture) setHealth(exceptions nodeStatuses) {
	view := nodehealth.HealthyView(1, 2, 3)
	maps.Copy(view.Nodes, exceptions)
	f.nodeCtx.SetHealth(view)
}

func (f *electionFixture) announce(leader metadata.NodeID, epoch int32) {
	all := []storage.ReplicaID{replicaOn(1), replicaOn(2), replicaOn(3)}
	f.cache.updateRemote(leader, []announcement{{raftGroup: f.group, epoch: epoch, inSync: all, caughtUp: all}})
}

func (f *electionFixture) advance(d time.Duration) { f.clock.now = f.clock.now.Add(d) }

func TestIsElecting(t *testing.T) {
	down := nodehealth.Status{State: nodehealth.Down}
	stopping := nodehealth.Status{State: nodehealth.Healthy, Stopping: true}

	for name, test := range map[string]struct {
		unannounced bool
		termsBehind int32 // of node 2's announcement, compared with the local replica
		health      nodeStatuses
		want        bool
	}{
		"stable leader":           {want: false},
		"failed follower":         {health: nodeStatuses{3: down}, want: false},
		"new partition":           {unannounced: true, want: true},
		"failed leader":           {health: nodeStatuses{2: down}, want: true},
		"no majority":             {health: nodeStatuses{2: down, 3: down}, want: false},
		"superseded leader":       {termsBehind: 1, want: true},
		"fenced leader":           {health: nodeStatuses{2: {State: nodehealth.Stale}}, want: true},
		"stopping leader":         {health: nodeStatuses{2: stopping}, want: true},
		"all nodes stop together": {health: nodeStatuses{1: stopping, 2: stopping, 3: stopping}, want: false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newElectionFixture(t)
			f.setHealth(test.health)
			if !test.unannounced {
				f.announce(2, f.epoch-test.termsBehind)
			}

			if got := f.IsElecting(f.group); got != test.want {
				t.Errorf("IsElecting = %t, want %t", got, test.want)
			}
		})
	}
}

func TestFailingElectionDelaysResponsesOnce(t *testing.T) {
	f := newElectionFixture(t)
	if !f.IsElecting(f.group) {
		t.Fatal("a new partition is not electing")
	}

	for second := 1; second <= 120; second++ {
		f.advance(time.Second)
		f.pruneElections()
		if f.IsElecting(f.group) {
			t.Fatalf("the partition is electing after %d s without a leader", second)
		}
	}

	// No request observes this leader, but its failure starts a new election.
	f.announce(2, f.epoch)
	f.pruneElections()
	f.setHealth(nodeStatuses{2: {State: nodehealth.Down}})
	if !f.IsElecting(f.group) {
		t.Error("the partition is not electing after its next leader failed")
	}
}

func TestFlappingPartitionRarelyDelaysResponses(t *testing.T) {
	const step, duration = 10 * time.Millisecond, 10 * time.Minute
	f := newElectionFixture(t)
	f.announce(2, f.epoch)

	// The leader is down for the first 900 ms of every second.
	var electing time.Duration
	for elapsed := time.Duration(0); elapsed < duration; elapsed += step {
		f.setHealth(nil)
		if elapsed%time.Second < 900*time.Millisecond {
			f.setHealth(nodeStatuses{2: {State: nodehealth.Down}})
		}
		if f.IsElecting(f.group) {
			electing += step
		}
		f.advance(step)
	}

	if limit := duration / 15; electing > limit {
		t.Errorf("the partition was electing for %s of %s, want at most %s", electing, duration, limit)
	}
}

// The clock stands still, so only the event can end each wait.
func TestAwaitElectionEnds(t *testing.T) {
	for name, test := range map[string]struct {
		event   func(f *electionFixture, cancel func())
		wantErr error
	}{
		"new leader":   {event: func(f *electionFixture, _ func()) { f.announce(2, f.epoch) }},
		"cancellation": {event: func(_ *electionFixture, cancel func()) { cancel() }, wantErr: context.Canceled},
		"shutdown":     {event: func(f *electionFixture, _ func()) { f.nodeCtx.Stop() }, wantErr: context.Canceled},
	} {
		t.Run(name, func(t *testing.T) {
			f := newElectionFixture(t)
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()

			go test.event(f, cancel)
			if err := f.AwaitElection(ctx, f.group); err != test.wantErr {
				t.Errorf("got error %v, want %v", err, test.wantErr)
			}
		})
	}
}

// Two nodes that are cut off from the majority must not send their clients to each other.
func TestIsolatedLeaderCountsOnlyWithLiveMajority(t *testing.T) {
	isolated := nodehealth.Status{State: nodehealth.Isolated}
	down := nodehealth.Status{State: nodehealth.Down}
	f := newElectionFixture(t)
	f.announce(2, f.epoch)

	f.setHealth(nodeStatuses{2: isolated, 3: down})
	if !f.LeaderOf(f.group).Known {
		t.Error("with two of three voters alive: got no leader, want node 2")
	}

	// The local node is the only live voter besides the leader, and five voters need three.
	p := f.nodeCtx.Image().RaftGroup(f.group)
	p.Replicas = testAssignment(1, 2, 3, 4, 5).Replicas
	if got := f.LeaderOf(f.group); got.Known {
		t.Errorf("with two of five voters alive: got leader %d, want none", got.Node)
	}
}
