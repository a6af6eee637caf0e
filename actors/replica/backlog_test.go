package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// otherRaftGroup fills the links, and has no replica in these tests.
const otherRaftGroup storage.RaftGroupID = 1000

// testLinks has one window per node.
type testLinks map[metadata.NodeID]*transport.Window

func (l testLinks) Window(to metadata.NodeID) *transport.Window { return l[to] }
func (testLinks) IsUrgent(storage.RaftGroupID) bool             { return false }

// pausedGroup is a group whose leader has committed a record that does not fit on the link to one
// follower.
type pausedGroup struct {
	*testGroup
	follower *testNode
	window   *transport.Window // to the follower
}

func newPausedGroup(t *testing.T) *pausedGroup {
	t.Helper()

	g := newGroupWithLinks(t)
	g.window.Charge(&transport.BulkMessage{RaftGroup: otherRaftGroup, Bytes: 2 << 20})

	g.produceRecord()
	g.advanceHeartbeat()
	return g
}

// newGroupWithLinks returns a group that is not paused yet, because its windows are empty.
func newGroupWithLinks(t *testing.T) *pausedGroup {
	t.Helper()

	g := &pausedGroup{testGroup: newThreeReplicaGroup(t)}
	g.runUntilIdle()
	g.follower = g.nodes[g.leader().id%3]

	links := testLinks{}
	for _, n := range g.nodes {
		links[n.id] = transport.NewWindow(1 << 20)
	}
	g.leader().actor.links = links
	g.window = links[g.follower.id]
	return g
}

// produceRecord writes one record, which must be acknowledged without further ticks.
func (g *testGroup) produceRecord() {
	g.t.Helper()

	isAcknowledged := false
	g.leader().ref.Append(&AppendRequest{
		Batches: batch.Build([]batch.Record{{Value: []byte("a")}}),
		Epoch:   -1,
		Done:    func(r AppendResult) { isAcknowledged = r.Err == nil },
	})
	g.run()

	if !isAcknowledged {
		g.t.Fatal("the record was not acknowledged")
	}
}

// missingEntries returns the number of the leader's entries that a node lacks.
func (g *testGroup) missingEntries(n *testNode) uint64 {
	return g.leader().actor.status.Last - n.actor.status.Last
}

// drainLink credits everything that was charged to the follower's window.
func (g *pausedGroup) drainLink() {
	g.window.ApplyCredit(transport.Credit{Received: g.window.InFlightBytes()})
	g.run()
}

func TestBacklogResumesWhenLinkDrains(t *testing.T) {
	g := newPausedGroup(t)
	if got := g.missingEntries(g.follower); got != 1 {
		t.Fatalf("the follower behind the full link lacks %d entries, want 1", got)
	}

	g.drainLink()

	if got := g.missingEntries(g.follower); got != 0 {
		t.Errorf("the follower still lacks %d entries, although no heartbeat should be needed", got)
	}
}

func TestBacklogWaitsWhileFollowerDiskIsFull(t *testing.T) {
	g := newPausedGroup(t)
	isFull := true
	g.leader().actor.isDiskFull = func(n metadata.NodeID) bool { return isFull && n == g.follower.id }

	g.drainLink()
	g.advanceHeartbeat()
	if got := g.missingEntries(g.follower); got != 1 {
		t.Errorf("the follower with the full disk lacks %d entries, want 1", got)
	}

	isFull = false
	g.advanceHeartbeat()
	if got := g.missingEntries(g.follower); got != 0 {
		t.Errorf("the follower still lacks %d entries after space was freed", got)
	}
}

func TestBusyFollowerReceivesOnlyEssentialEntries(t *testing.T) {
	tests := []struct {
		name           string
		hasCoordinator bool
		wantMissing    uint64
	}{
		{name: "partition", wantMissing: 1},
		{name: "coordinator", hasCoordinator: true, wantMissing: 0},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			g := newGroupWithLinks(t)
			g.leader().actor.hasCoordinator = test.hasCoordinator
			g.window.ApplyCredit(transport.Credit{Busy: true})

			g.produceRecord()
			g.advanceHeartbeat()
			if got := g.missingEntries(g.follower); got != test.wantMissing {
				t.Errorf("the busy follower lacks %d entries, want %d", got, test.wantMissing)
			}

			g.drainLink()
			if got := g.missingEntries(g.follower); got != 0 {
				t.Errorf("the follower lacks %d entries after its disk has caught up, want 0", got)
			}
		})
	}
}

func TestBusyFollowerAcceptsMetadata(t *testing.T) {
	window := transport.NewWindow(1 << 20)
	window.ApplyCredit(transport.Credit{Busy: true})
	leader := &Actor{
		ref:     &Ref{RaftGroup: metadata.MetaRaftGroup},
		members: Members{{Replica: 2, Node: 2}},
		links:   testLinks{2: window},
	}

	if !leader.hasRoom(2, 100) {
		t.Error("the metadata leader pauses its entries for a busy follower")
	}
}

// A permit that is never released would permanently reduce the link's capacity.
func TestBacklogPermitIsReleased(t *testing.T) {
	tests := []struct {
		name string
		end  func(*pausedGroup, *testNode)
	}{
		{name: "stopped", end: func(_ *pausedGroup, leader *testNode) { leader.actor.Stopped() }},
		{name: "quarantined", end: func(g *pausedGroup, leader *testNode) {
			leader.expectQuarantine = true
			leader.ref.Send(&CorruptionDetected{Cause: storage.ErrCorrupt})
			g.run()
		}},
		{name: "deposed", end: func(g *pausedGroup, leader *testNode) {
			leader.ref.Send(&TransferLeadership{})
			g.run()
		}},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			g := newPausedGroup(t)
			capacity := countGrantablePermits(transport.NewWindow(1 << 20))

			test.end(g, g.leader())
			g.window.Reset()

			if got := countGrantablePermits(g.window); got != capacity {
				t.Errorf("the window grants %d permits, want %d", got, capacity)
			}
		})
	}
}

func countGrantablePermits(w *transport.Window) (granted int) {
	for range 100 {
		w.RequestPermit(0, false, func(*transport.Permit) { granted++ })
	}
	return granted
}
