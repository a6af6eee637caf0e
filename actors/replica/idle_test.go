package replica

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// testGroup is a Raft group whose message delivery is controlled by the test.
type testGroup struct {
	t        testing.TB
	nodes    []*testNode
	isolated metadata.NodeID // all messages to and from this node are dropped
	now      int
	// members is the RefreshMembers response. If nil, no response is sent.
	members Members
	version uint64
}

// testNode hosts one replica of a testGroup.
type testNode struct {
	group            *testGroup
	id               metadata.NodeID
	store            *memory.Store
	ref              *Ref
	actor            *Actor
	mailbox          []any
	batches          int
	sent             []sentMessage
	refreshRequests  int
	expectQuarantine bool
	delayWrites      bool // queue write completions in pendingWrites
	pendingWrites    []func()
}

type sentMessage struct {
	to metadata.NodeID
	m  *raftpb.Message
}

func (n *testNode) Write(w groupcommit.Write) {
	if err := n.store.Write([]storage.Append{w.Append}); err != nil {
		n.group.t.Fatal(err)
	}
	if n.delayWrites {
		n.pendingWrites = append(n.pendingWrites, w.Done)
		return
	}
	w.Done()
}

func (n *testNode) Send(to metadata.NodeID, m transport.RaftMessage) bool {
	n.sent = append(n.sent, sentMessage{to, m.Message})
	return true
}
func (n *testNode) RequestChunks(metadata.NodeID, *raft.ChunkRequest) {}
func (n *testNode) RefreshMembers(r *Ref, term uint64) {
	n.refreshRequests++
	if n.group.members != nil {
		r.Send(&MembersChanged{Members: n.group.members, Version: n.group.version, Index: n.group.version, Term: term})
	}
}

func (n *testNode) Flush()                                                            {}
func (n *testNode) OnViewChanged(*View)                                               {}
func (n *testNode) OnSnapshotRestored(storage.RaftGroupID, storage.ReplicaID, uint64) {}
func (n *testNode) Quarantine(_ storage.RaftGroupID, _ storage.ReplicaID, c error) {
	if !n.expectQuarantine {
		n.group.t.Fatal(c)
	}
}

func newThreeReplicaGroup(t testing.TB) *testGroup { return newRaftGroup(t, 3) }

// newRaftGroup returns a test group with the given number of replicas.
func newRaftGroup(t testing.TB, replicas int) *testGroup {
	w := &testGroup{t: t}
	var ids []storage.ReplicaID
	var members Members
	for id := storage.ReplicaID(1); int(id) <= replicas; id++ {
		ids = append(ids, id)
		members = append(members, Member{Replica: id, Node: metadata.NodeID(id)})
	}

	for _, id := range ids {
		n := &testNode{group: w, id: metadata.NodeID(id), store: memory.New()}
		if err := n.store.Write([]storage.Append{raft.Bootstrap(256, id, ids, nil)}); err != nil {
			t.Fatal(err)
		}
		states, err := n.store.Replicas()
		if err != nil {
			t.Fatal(err)
		}

		n.ref, err = OpenPartition(Options{
			Now:       func() int64 { return time.Now().UnixMilli() },
			RaftGroup: 256,
			Replica:   id,
			Self:      n.id,
			Members:   members,
			Version:   1,
			State:     states[0],
			Store:     n.store,
			Node:      n,
		}, func(a *Actor) (Mailbox, error) {
			n.actor = a
			return func(m any) { n.mailbox = append(n.mailbox, m) }, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		w.nodes = append(w.nodes, n)
	}
	return w
}

// run processes mailboxes and delivers messages until all queues are empty.
func (g *testGroup) run() {
	for again := true; again; {
		again = false
		for _, n := range g.nodes {
			if all := n.mailbox; len(all) > 0 {
				n.mailbox, again = nil, true
				n.batches++
				n.actor.HandleBatch(all)
			}

			all := n.sent
			n.sent = nil
			for _, s := range all {
				again = true
				g.deliverMessage(n.id, s)
			}
		}
	}
}

func (g *testGroup) deliverMessage(from metadata.NodeID, s sentMessage) {
	if s.to == g.isolated || from == g.isolated || int(s.to) > len(g.nodes) {
		return
	}
	n := g.nodes[s.to-1]
	switch response, ok := n.ref.HandleIdleHeartbeat(&transport.RaftMessage{Message: s.m}); {
	case !ok:
		n.ref.Send(&Step{From: from, Message: s.m})
	case response.Message != nil:
		n.sent = append(n.sent, sentMessage{response.To, response.Message})
	}
}

// advanceHeartbeat advances every node by one heartbeat interval and processes the resulting
// messages.
func (g *testGroup) advanceHeartbeat() {
	g.now++
	for _, n := range g.nodes {
		if n.ref.View().Leader == 0 {
			for range raft.HeartbeatTicks {
				n.ref.Send(&Tick{1})
				g.run()
			}
			continue
		}

		due, heartbeats := n.ref.AdvanceTicks(raft.HeartbeatTicks)
		if due > 0 {
			n.ref.Send(&Tick{due})
		}
		for _, s := range heartbeats {
			n.sent = append(n.sent, sentMessage{s.To, s.Message})
		}
	}

	g.run()
}

// runUntilIdle advances time until a leader exists and all replicas are idle.
func (g *testGroup) runUntilIdle() {
	for range 100 {
		before := g.totalBatches()
		g.advanceHeartbeat()
		if g.totalBatches() == before && g.leader() != nil {
			return
		}
	}

	g.t.Fatal("the replicas do not become idle")
}

func (g *testGroup) totalBatches() (all int) {
	for _, n := range g.nodes {
		all += n.batches
	}
	return all
}

func (g *testGroup) leader() *testNode {
	for _, n := range g.nodes {
		if n.id != g.isolated && n.ref.View().Role == Leader {
			return n
		}
	}
	return nil
}

// Idle replicas process no mailbox batches and retain their roles indefinitely.
func TestIdleReplicasAreNotScheduled(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	batches := w.totalBatches()
	epoch := w.leader().ref.View().Epoch

	w.advanceHeartbeats(1000)
	checkEqual(t, "mailbox batches in 1000 heartbeats", w.totalBatches()-batches, 0)
	checkEqual(t, "epoch while idle", w.leader().ref.View().Epoch, epoch)
	checkEqual(t, "ISR size while idle", len(w.leader().ref.View().InSync), 3)

	// Heartbeats received while idle are replayed on wakeup, so no election starts.
	for k := range 3 {
		w.leader().ref.Send(&SetDraining{})
		w.run()
		w.advanceHeartbeats(k + 1)
		requireEqual(t, "epoch after a wakeup", w.leader().ref.View().Epoch, epoch)
		requireEqual(t, "ISR size after a wakeup", len(w.leader().ref.View().InSync), 3)
	}
}

// A status request costs an idle replica exactly one mailbox batch.
func TestGetStatusKeepsReplicaIdle(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	batches := w.totalBatches()

	leaders := 0
	for _, n := range w.nodes {
		n.ref.Send(&GetStatus{Done: func(s Status) {
			if s.Established && s.InSync == 3 && s.Followers[0].Reachable && s.Followers[1].Reachable {
				leaders++
			}
		}})
	}
	w.run()
	w.advanceHeartbeats(10)

	checkEqual(t, "mailbox batches of three replicas", w.totalBatches()-batches, 3)
	checkEqual(t, "leaders that report two reachable followers in sync", leaders, 1)
}

// Callers skip GetStatus if IsIdleAndFullyReplicated is true, so the two must agree even during a
// follower failure.
func TestFullyReplicatedLeaderReportsNoLag(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	l := w.leader()

	for _, n := range w.nodes {
		if n.ref.IsIdleAndFullyReplicated() != (n == l) {
			t.Fatalf("node %d: IsIdleAndFullyReplicated() = %t, want true only on leader %d",
				n.id, n.ref.IsIdleAndFullyReplicated(), l.id)
		}
	}

	checkStatus := func() {
		replicated := l.ref.IsIdleAndFullyReplicated()
		l.ref.Send(&GetStatus{Done: func(s Status) {
			isLagging := func(f FollowerStatus) bool { return f.Lag > 0 || !f.Reachable }
			if replicated && slices.ContainsFunc(s.Followers, isLagging) {
				t.Errorf("fully replicated leader reports lagging followers: %+v", s.Followers)
			}
		}})
		w.run()
	}

	w.isolated = l.id%3 + 1
	for range 20 {
		w.advanceHeartbeat()
		checkStatus()
	}

	checkEqual(t, "IsIdle() with a follower down", l.ref.IsIdle(), true)
	checkEqual(t, "IsIdleAndFullyReplicated() with a follower down", l.ref.IsIdleAndFullyReplicated(), false)
}

// A write wakes an idle Raft group and is acknowledged.
func TestIdleGroupAcceptsWrites(t *testing.T) {
	w := newThreeReplicaGroup(t)
	for want := range int64(5) {
		w.runUntilIdle()

		got := int64(-1)
		w.leader().ref.Append(&AppendRequest{
			Batches: batch.Build([]batch.Record{{Value: []byte("a")}}),
			Epoch:   -1,
			Done: func(a AppendResult) {
				if a.Err != nil {
					t.Error(a.Err)
				}
				got = a.BaseOffset
			},
		})
		w.run()

		if got != want {
			t.Fatalf("the record is at %d, want %d", got, want)
		}
	}
}

// Idleness does not delay failover, which completes within two election timeouts plus two
// heartbeats.
func TestIdleGroupDetectsLeaderFailure(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	dead := w.leader()
	w.isolated = dead.id

	for n := 1; ; n++ {
		w.advanceHeartbeat()
		if l := w.leader(); l != nil {
			if n < 3 {
				t.Errorf("failover after %d heartbeats, want at least 3", n)
			}
			break
		}
		if n > 8 {
			t.Fatalf("no new leader after %d heartbeats", n)
		}
	}

	// The isolated leader steps down.
	w.advanceHeartbeats(8)
	if v := dead.ref.View(); v.Role == Leader {
		t.Errorf("isolated leader did not step down: %+v", v)
	}

	// The group becomes idle again after the old leader returns.
	w.isolated = 0
	w.runUntilIdle()
}

// NodeDown triggers failover within a few ticks, without an election timeout.
func TestIdleGroupElectsOnNodeDown(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	w.advanceHeartbeats(3) // accumulate heartbeats that Raft has not processed

	dead := w.leader()
	w.isolated = dead.id
	for _, n := range w.nodes {
		if n != dead {
			n.ref.Send(&NodeDown{Node: dead.id})
			w.run() // the first node campaigns before the second is notified
		}
	}

	for ticks := 1; w.leader() == nil; ticks++ {
		if ticks > 3 {
			t.Fatalf("no leader %d ticks after NodeDown", ticks)
		}
		for _, n := range w.nodes {
			if n != dead {
				n.ref.Send(&Tick{1})
			}
		}
		w.run()
	}
}

// Ticks queued on an overloaded node are coalesced, because the leader's heartbeat may also be
// queued.
func TestTickBacklogDoesNotCauseElection(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	term := w.leader().actor.status.Term

	for range 100 {
		for _, n := range w.nodes {
			for range 10 {
				n.ref.Send(&Tick{raft.HeartbeatTicks})
			}
		}
		w.run()
	}

	leader := w.leader()
	if leader == nil {
		t.Fatal("the group has no leader after the tick backlog")
	}
	checkEqual(t, "term after the tick backlog", leader.actor.status.Term, term)
}

// The tick sum is capped at the heartbeat interval or the largest single Tick.
func TestCoalesceTicks(t *testing.T) {
	one, four := &Tick{1}, &Tick{4}
	tests := []struct {
		name     string
		messages []any
		want     int
	}{
		{name: "no ticks", messages: []any{}, want: 0},
		{name: "one tick", messages: []any{one}, want: 1},
		{name: "sum below the cap", messages: []any{one, one}, want: 2},
		{name: "capped at the heartbeat interval", messages: []any{one, one, one, one, one, one}, want: 4},
		{name: "capped at the largest tick", messages: []any{four, &Tick{8}, one}, want: 8},
	}

	for _, test := range tests {
		checkEqual(t, test.name, coalesceTicks(test.messages), test.want)
	}
}

// A follower that lacks only the most recent write remains in sync.
func TestInFlightEntriesDoNotShrinkISR(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	l := w.leader()

	w.isolated = l.id%3 + 1
	l.ref.Append(&AppendRequest{
		Batches: batch.Build([]batch.Record{{Value: []byte("a")}}),
		Epoch:   -1,
		Done:    func(AppendResult) {},
	})
	w.run()
	l.ref.Send(&Tick{raft.HeartbeatTicks})
	w.run()

	if in := l.ref.View().InSync; len(in) != 3 {
		t.Errorf("ISR = %v, want 3 replicas", in)
	}
}

// A new leader must not shrink the ISR before its followers respond, or it would reject writes that
// could reach a quorum.
func TestNewLeaderStartsWithFullISR(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	old := w.leader()

	for _, n := range w.nodes {
		n.delayWrites = true
	}
	old.ref.Send(&TransferLeadership{})

	// Complete only the writes that the election needs.
	var next *testNode
	for next == nil {
		w.run()
		for _, n := range w.nodes {
			if n != old && n.actor.status.Role == raft.Leader {
				next = n
			}
		}
		if next == nil && !w.completeOldestWrites() {
			t.Fatal("leadership was not transferred")
		}
	}

	// The ISR check is due before any follower has responded.
	next.ref.Send(&Tick{isrTicks})
	w.run()
	if next.ref.View().Role == Leader {
		t.Fatal("leader role published before the first entry was committed")
	}

	for w.completeOldestWrites() {
		w.run()
	}
	checkEqual(t, "role of the new leader", next.ref.View().Role, Leader)
	checkEqual(t, "ISR size", len(next.ref.View().InSync), 3)
}

// completeOldestWrites completes one delayed write per node and reports whether any was pending.
func (g *testGroup) completeOldestWrites() (completed bool) {
	for _, n := range g.nodes {
		if len(n.pendingWrites) > 0 {
			done := n.pendingWrites[0]
			n.pendingWrites, completed = n.pendingWrites[1:], true
			done()
		}
	}
	return completed
}

// A replica quarantined during a mailbox batch completes each request exactly once.
func TestQuarantinedReplicaRespondsOnce(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	l := w.leader()
	l.expectQuarantine = true

	var responses [4]int
	record := func(i int) *AppendRequest {
		return &AppendRequest{
			Batches: batch.Build([]batch.Record{{Value: []byte("a")}}),
			Epoch:   -1,
			Done:    func(AppendResult) { responses[i]++ },
		}
	}

	l.actor.HandleBatch([]any{
		record(0), &Checkpoint{Done: func() { responses[1]++ }}, &CorruptionDetected{Cause: storage.ErrCorrupt},
		record(2), &Checkpoint{Done: func() { responses[3]++ }},
	})
	l.actor.Stopped()

	if responses != [4]int{1, 1, 1, 1} {
		t.Errorf("response counts = %v, want 1 each", responses)
	}
}

// Slow writes must not restart an election. When thousands of Raft groups fail over together, each
// retry slows all of them.
func TestSlowElectionIsNotRestarted(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()

	dead := w.leader()
	w.isolated = dead.id
	before := dead.actor.status.Term
	var survivors []*testNode
	for _, n := range w.nodes {
		if n != dead {
			n.delayWrites = true
			n.ref.Send(&NodeDown{Node: dead.id})
			survivors = append(survivors, n)
		}
	}

	// Writes complete only in every second round.
	for round := 0; w.leader() == nil; round++ {
		if round > 60 {
			t.Fatalf("no leader after %d rounds", round)
		}
		w.run()
		for _, node := range survivors {
			for range 2 { // Deliver delayed ticks in one batch.
				node.ref.Send(&Tick{1})
			}
			if done := node.pendingWrites; round%2 == 1 {
				node.pendingWrites = nil
				for _, d := range done {
					d()
				}
			}
		}
		w.run()
	}

	if now := w.leader().actor.status.Term; now != before+1 {
		t.Errorf("got %d elections, want 1", now-before)
	}
}

// A failed follower leaves the ISR after the usual delay. The remaining replicas become idle, and
// the follower catches up when it returns.
func TestIdleLeaderDetectsFollowerFailure(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	l := w.leader()

	w.isolated = l.id%3 + 1
	for n := 1; slices.Contains(l.ref.View().InSync, storage.ReplicaID(w.isolated)); n++ {
		w.advanceHeartbeat()
		if n > 5 {
			t.Fatalf("isolated follower still in the ISR after %d heartbeats: %+v", n, l.ref.View())
		}
	}

	// The remaining replicas become idle, although the follower lacks a record.
	l.ref.Append(&AppendRequest{
		Batches: batch.Build([]batch.Record{{Value: []byte("a")}}),
		Epoch:   -1,
		Done:    func(AppendResult) {},
	})
	w.advanceHeartbeats(1 + 2*tailExpiryIntervals)
	batches := w.connectedNodeBatches()
	w.advanceHeartbeats(100)
	checkEqual(t, "mailbox batches with a follower down", w.connectedNodeBatches()-batches, 0)
	v := l.ref.View()
	checkEqual(t, "role with a follower down", v.Role, Leader)
	checkEqual(t, "ISR size with a follower down", len(v.InSync), 2)
	checkEqual(t, "readers with a follower down", len(v.Readers), 1)

	// The follower returns and catches up.
	absent := w.nodes[w.isolated-1]
	w.isolated = 0
	w.advanceHeartbeats(4)
	checkEqual(t, "ISR size after the follower returned", len(l.ref.View().InSync), 3)
	checkEqual(t, "high watermark of the follower", absent.ref.View().HighWatermark, 1)
	w.runUntilIdle()
}

func (g *testGroup) advanceHeartbeats(n int) {
	for range n {
		g.advanceHeartbeat()
	}
}

// connectedNodeBatches counts the mailbox batches of all nodes except the isolated node.
func (g *testGroup) connectedNodeBatches() int {
	return g.totalBatches() - g.nodes[g.isolated-1].batches
}

// If a follower returns in a batch with ticks, the leader must update the ISR before becoming idle.
func TestLeaderNotIdleWithStaleISR(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	l := w.leader()
	w.isolated = l.id%3 + 1
	w.advanceHeartbeats(20)

	absent := storage.ReplicaID(w.isolated)
	response := &raftpb.Message{
		Type: raftpb.MsgHeartbeatResp.Enum(),
		From: new(uint64(absent)),
		To:   new(uint64(l.id)),
		Term: new(uint64(l.ref.View().Epoch)),
	}

	l.ref.Send(&Tick{raft.HeartbeatTicks})
	l.ref.Send(&Step{From: w.isolated, Message: response})
	w.isolated = 0
	w.run()
	w.advanceHeartbeats(4)

	if !slices.Contains(l.ref.View().InSync, absent) {
		t.Errorf("ISR %v lacks the reconnected follower", l.ref.View().InSync)
	}
}

// An idle leader with one follower down steps down when it loses the second.
func TestIdleLeaderStepsDownWithoutQuorum(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	l := w.leader()
	w.isolated = l.id%3 + 1
	w.advanceHeartbeats(20)
	if !l.ref.IsIdle() {
		t.Fatal("the leader is not idle without its follower")
	}

	w.isolated = l.id
	w.advanceHeartbeats(8)
	if l.ref.View().Role == Leader {
		t.Errorf("isolated leader did not step down: %+v", l.ref.View())
	}
}

// Only an exact encoding match is handled without decoding.
func TestIdleHeartbeatMatchedWithoutDecoding(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()
	encode := func(m *raftpb.Message) []byte {
		t.Helper()
		wire, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		return wire
	}

	for _, n := range w.nodes {
		idle := n.ref.idle.Load()
		if idle == nil {
			t.Fatalf("node %d is not idle", n.id)
		}
		if len(idle.outbound) != len(idle.peers) {
			t.Fatalf("node %d has %d outbound heartbeats, want %d", n.id, len(idle.outbound), len(idle.peers))
		}

		for k := range idle.peers {
			// The expected message matches. Only followers respond to it.
			expected := idle.peers[k].In
			response, ok := n.ref.HandleIdleHeartbeat(&transport.RaftMessage{Wire: encode(expected)})
			if !ok {
				t.Errorf("node %d did not match %v", n.id, expected)
			}
			if got, want := response.Message != nil, !idle.isLeader; got != want {
				t.Errorf("node %d: got response %v, want a response: %t", n.id, response.Message, want)
			}

			outbound := &idle.outbound[k]
			if want := encode(outbound.Message); !bytes.Equal(outbound.Wire, want) {
				t.Errorf("%v is encoded as %x, want %x", outbound.Message, outbound.Wire, want)
			}

			nextTerm := proto.CloneOf(expected)
			nextTerm.Term = new(expected.GetTerm() + 1)
			if _, ok := n.ref.HandleIdleHeartbeat(&transport.RaftMessage{Wire: encode(nextTerm)}); ok {
				t.Errorf("node %d matched unexpected message %v", n.id, nextTerm)
			}
		}
	}
}

// StayedIdle returns false once after the replica has been active.
func TestStayedIdleResetByActivity(t *testing.T) {
	w := newThreeReplicaGroup(t)
	w.runUntilIdle()

	for _, n := range w.nodes {
		n.ref.StayedIdle()
		w.advanceHeartbeat()
		if !n.ref.StayedIdle() {
			t.Errorf("node %d: StayedIdle() = false, want true", n.id)
		}

		n.ref.Send(&Tick{1})
		w.run()
		w.runUntilIdle()
		if n.ref.StayedIdle() {
			t.Errorf("node %d: first StayedIdle() after activity = true, want false", n.id)
		}
		if !n.ref.IsIdle() {
			t.Errorf("node %d: IsIdle() after activity = false, want true", n.id)
		}
		if !n.ref.StayedIdle() {
			t.Errorf("node %d: second StayedIdle() after activity = false, want true", n.id)
		}
	}
}
