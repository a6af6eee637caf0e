package replica

import (
	"bytes"
	"slices"
	"testing"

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

// trio are the three actors of a shard whose links a test holds.
type trio struct {
	t     testing.TB
	nodes []*trioNode
	deaf  metadata.NodeID // nothing reaches it
	now   int
	// what the metadata want now; nil if nobody can tell
	members Members
	version uint64
}

// trioNode is the node of one of them.
type trioNode struct {
	trio    *trio
	id      metadata.NodeID
	store   *memory.Store
	ref     *Ref
	actor   *Actor
	mailbox []any
	turns   int
	sent    []sent
	asked   int      // for current members
	breaks  bool     // it is meant to
	slow    bool     // its disk: what is written is not durable until
	done    []func() // these are called
}

type sent struct {
	to metadata.NodeID
	m  *raftpb.Message
}

func (n *trioNode) Write(w groupcommit.Write) {
	if err := n.store.Write([]storage.Append{w.Append}); err != nil {
		n.trio.t.Fatal(err)
	}
	if n.slow {
		n.done = append(n.done, w.Done)
		return
	}
	w.Done()
}
func (n *trioNode) Send(to metadata.NodeID, m transport.Raft) bool {
	n.sent = append(n.sent, sent{to, m.Message})
	return true
}
func (n *trioNode) RequestChunks(metadata.NodeID, *raft.ChunkRequest) {}
func (n *trioNode) RefreshMembers(r *Ref, term uint64) {
	n.asked++
	if n.trio.members != nil {
		r.Send(&MembersChanged{Members: n.trio.members, Version: n.trio.version, Index: n.trio.version, Term: term})
	}
}
func (n *trioNode) Flush()                                                            {}
func (n *trioNode) OnViewChanged(*View)                                               {}
func (n *trioNode) OnSnapshotRestored(storage.RaftGroupID, storage.ReplicaID, uint64) {}
func (n *trioNode) Quarantine(_ storage.RaftGroupID, _ storage.ReplicaID, c error) {
	if !n.breaks {
		n.trio.t.Fatal(c)
	}
}

func newTrio(t testing.TB) *trio { return newRaftGroup(t, 3) }

// newShard is a trio of as many.
func newRaftGroup(t testing.TB, replicas int) *trio {
	w := &trio{t: t}
	var ids []storage.ReplicaID
	var members Members
	for id := storage.ReplicaID(1); int(id) <= replicas; id++ {
		ids, members = append(ids, id), append(members, Member{Replica: id, Node: metadata.NodeID(id)})
	}
	for _, id := range ids {
		n := &trioNode{trio: w, id: metadata.NodeID(id), store: memory.New()}
		if err := n.store.Write([]storage.Append{raft.Bootstrap(256, id, ids, nil)}); err != nil {
			t.Fatal(err)
		}
		states, err := n.store.Replicas()
		if err != nil {
			t.Fatal(err)
		}
		n.ref, err = OpenPartition(Options{
			RaftGroup: 256, Replica: id, Self: n.id, Members: members, Version: 1, State: states[0], Store: n.store, Node: n,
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

// run takes turns and carries messages until nothing is left.
func (w *trio) run() {
	for again := true; again; {
		again = false
		for _, n := range w.nodes {
			if all := n.mailbox; len(all) > 0 {
				n.mailbox, again = nil, true
				n.turns++
				n.actor.HandleBatch(all)
			}
			all := n.sent
			n.sent = nil
			for _, s := range all {
				again = true
				w.carry(n.id, s)
			}
		}
	}
}

func (w *trio) carry(from metadata.NodeID, s sent) {
	if s.to == w.deaf || from == w.deaf || int(s.to) > len(w.nodes) {
		return
	}
	n := w.nodes[s.to-1]
	switch answer, ok := n.ref.HandleIdleHeartbeat(&transport.Raft{Message: s.m}); {
	case !ok:
		n.ref.Send(&Step{From: from, Message: s.m})
	case answer.Message != nil:
		n.sent = append(n.sent, sent{answer.To, answer.Message})
	}
}

// pass has four ticks pass on every node, and all that comes of them happen.
func (w *trio) pass() {
	w.now++
	for _, n := range w.nodes {
		if n.ref.View().Leader == 0 {
			for range raft.HeartbeatTicks {
				n.ref.Send(&Tick{1})
				w.run()
			}
			continue
		}
		due, say := n.ref.AdvanceTicks(raft.HeartbeatTicks)
		if due > 0 {
			n.ref.Send(&Tick{due})
		}
		for _, s := range say {
			n.sent = append(n.sent, sent{s.To, s.Message})
		}
	}
	w.run()
}

// settle lets time pass until a leader leads and nobody takes a turn any more.
func (w *trio) settle() {
	for range 100 {
		before := w.turns()
		if w.pass(); w.turns() == before && w.leader() != nil {
			return
		}
	}
	w.t.Fatal("the replicas do not become idle")
}

func (w *trio) turns() (all int) {
	for _, n := range w.nodes {
		all += n.turns
	}
	return all
}

func (w *trio) leader() *trioNode {
	for _, n := range w.nodes {
		if n.id != w.deaf && n.ref.View().Role == Leader {
			return n
		}
	}
	return nil
}

// Replicas of a shard in which nothing happens take no turns, however long, and stay what they are.
func TestIdleReplicasTakeNoTurns(t *testing.T) {
	w := newTrio(t)
	w.settle()
	turns, epoch := w.turns(), w.leader().ref.View().Epoch
	for range 1000 {
		w.pass()
	}
	if now := w.turns(); now != turns {
		t.Errorf("%d turns were taken in 1000 heartbeats", now-turns)
	}
	if v := w.leader().ref.View(); v.Epoch != epoch || len(v.InSync) != 3 {
		t.Errorf("afterwards the leader shows %+v", v)
	}
	// whatever was heard without a turn counts once there is one: nobody steps down or stands for
	// election
	for k := range 3 {
		w.leader().ref.Send(&SetDraining{})
		w.run()
		for range k + 1 {
			w.pass()
		}
		if v := w.leader().ref.View(); v.Epoch != epoch || len(v.InSync) != 3 {
			t.Fatalf("after a turn the leader shows %+v", v)
		}
	}
}

// To look at idle replicas costs each one turn, and no more.
func TestWhoIsLookedAtStaysIdle(t *testing.T) {
	w := newTrio(t)
	w.settle()
	turns, leaders := w.turns(), 0
	for _, n := range w.nodes {
		n.ref.Send(&GetStatus{Done: func(s Status) {
			if s.Established && s.InSync == 3 && s.Followers[0].Reachable && s.Followers[1].Reachable {
				leaders++
			}
		}})
	}
	w.run()
	if w.passes(10); w.turns() != turns+3 || leaders != 1 {
		t.Errorf("three replicas that were looked at took %d turns, and %d said that they lead the others", w.turns()-turns, leaders)
	}
}

// Who is told that a leader is followed does not ask it: it would have nothing to tell, whatever
// becomes of a follower and whenever one looks.
func TestAFollowedLeaderKnowsOfNobodyBehind(t *testing.T) {
	w := newTrio(t)
	w.settle()
	l := w.leader()
	for _, n := range w.nodes {
		if n.ref.IsIdleAndFullyReplicated() != (n == l) {
			t.Fatalf("node %d is followed: %t; node %d leads", n.id, n.ref.IsIdleAndFullyReplicated(), l.id)
		}
	}
	look := func() {
		followed := l.ref.IsIdleAndFullyReplicated()
		l.ref.Send(&GetStatus{Done: func(s Status) {
			if followed && slices.ContainsFunc(s.Followers, func(f FollowerStatus) bool { return f.Lag > 0 || !f.Reachable }) {
				t.Errorf("it is followed, and says %+v", s.Followers)
			}
		}})
		w.run()
	}
	w.deaf = l.id%3 + 1
	for range 20 {
		w.pass()
		look()
	}
	if !l.ref.IsIdle() || l.ref.IsIdleAndFullyReplicated() {
		t.Errorf("without a follower it is idle: %t, and followed: %t", l.ref.IsIdle(), l.ref.IsIdleAndFullyReplicated())
	}
}

// What is written to an idle shard is acknowledged as ever.
func TestAnIdleShardWakes(t *testing.T) {
	w := newTrio(t)
	for want := range int64(5) {
		w.settle()
		got := int64(-1)
		w.leader().ref.Append(&AppendRequest{Batches: batch.Build([]batch.Record{{Value: []byte("a")}}), Epoch: -1, Done: func(a AppendResult) {
			if a.Err != nil {
				t.Error(a.Err)
			}
			got = a.BaseOffset
		}})
		w.run()
		if got != want {
			t.Fatalf("the record is at %d, want %d", got, want)
		}
	}
}

// An idle shard notices that its leader is gone as soon as one in which something happens: within
// two election timeouts and a heartbeat or two.
func TestAnIdleShardMissesItsLeader(t *testing.T) {
	w := newTrio(t)
	w.settle()
	dead := w.leader()
	w.deaf = dead.id
	for n := 1; ; n++ {
		w.pass()
		if l := w.leader(); l != nil {
			if n < 3 {
				t.Errorf("a leader that was heard of %d heartbeats ago has a successor", n)
			}
			break
		}
		if n > 8 {
			t.Fatalf("%d heartbeats after the leader was cut off there is no other", n)
		}
	}
	for range 8 { // a leader that nobody answers any more gives up
		w.pass()
	}
	if v := dead.ref.View(); v.Role == Leader {
		t.Errorf("who was cut off still shows itself as %+v", v)
	}
	w.deaf = 0
	w.settle()
}

// An idle shard whose leader's node is known to be gone has another leader after a tick or two, not
// after the time of a silent one.
func TestAnIdleShardHearsThatItsLeaderIsGone(t *testing.T) {
	w := newTrio(t)
	w.settle()
	for range 3 {
		w.pass() // beats were heard that raft has not been told of
	}
	dead := w.leader()
	w.deaf = dead.id
	for _, n := range w.nodes {
		if n != dead {
			n.ref.Send(&NodeDown{Node: dead.id})
			w.run() // the first asks for votes before the second has heard
		}
	}
	for n := 1; w.leader() == nil; n++ {
		if n > 3 {
			t.Fatalf("there is no leader %d ticks after the nodes heard that the old one is gone", n)
		}
		for _, n := range w.nodes {
			if n != dead {
				n.ref.Send(&Tick{1})
			}
		}
		w.run()
	}
}

// Time that a node had no turn for does not count: it is slow itself, and its leader's word may be
// in the next frame.
func TestALateTurnDeposesNobody(t *testing.T) {
	w := newTrio(t)
	w.settle()
	term := w.leader().actor.status.Term
	for range 100 {
		for _, n := range w.nodes {
			for range 10 {
				n.ref.Send(&Tick{raft.HeartbeatTicks})
			}
		}
		w.run()
	}
	if l := w.leader(); l == nil || l.actor.status.Term != term {
		t.Errorf("the shard has another leader, or none")
	}
}

// Ticks count as far as they lie between two heartbeats, however they come.
func TestTicksOfATurnCountOnce(t *testing.T) {
	one, four := &Tick{1}, &Tick{4}
	for want, all := range map[int][]any{0: {}, 1: {one}, 2: {one, one}, 4: {one, one, one, one, one, one}, 8: {four, &Tick{8}, one}} {
		if got := coalesceTicks(all); got != want {
			t.Errorf("%d messages bring %d ticks, want %d", len(all), got, want)
		}
	}
}

// A follower that has all but what was written a moment ago is in sync.
func TestWhatIsOnItsWayKeepsNobodyOutOfSync(t *testing.T) {
	w := newTrio(t)
	w.settle()
	l := w.leader()
	w.deaf = l.id%3 + 1
	l.ref.Append(&AppendRequest{Batches: batch.Build([]batch.Record{{Value: []byte("a")}}), Epoch: -1, Done: func(AppendResult) {}})
	w.run()
	l.ref.Send(&Tick{raft.HeartbeatTicks})
	w.run()
	if in := l.ref.View().InSync; len(in) != 3 {
		t.Errorf("%v are in sync", in)
	}
}

// A new leader counts as in sync who is, also if it looks before the others have answered it: else
// it would refuse records that a majority would have.
func TestANewLeaderIsNotAlone(t *testing.T) {
	w := newTrio(t)
	w.settle()
	old := w.leader()
	for _, n := range w.nodes {
		n.slow = true
	}
	old.ref.Send(&TransferLeadership{})
	var next *trioNode
	for next == nil {
		w.run()
		for _, n := range w.nodes {
			if n != old && n.actor.status.Role == raft.Leader {
				next = n
			}
		}
		if next == nil && !w.write() {
			t.Fatal("the leadership is not handed over")
		}
	}
	next.ref.Send(&Tick{isrTicks})
	w.run()
	if next.ref.View().Role == Leader {
		t.Fatal("it leads before its first entry is committed")
	}
	for w.write() {
		w.run()
	}
	if v := next.ref.View(); v.Role != Leader || len(v.InSync) != 3 {
		t.Errorf("it shows itself as %+v", v)
	}
}

// write ends the oldest write of each slow node; false if there is none.
func (w *trio) write() (some bool) {
	for _, n := range w.nodes {
		if len(n.done) > 0 {
			done := n.done[0]
			n.done, some = n.done[1:], true
			done()
		}
	}
	return some
}

// A replica that breaks amid a turn answers each request of it once.
func TestABrokenReplicaAnswersOnce(t *testing.T) {
	w := newTrio(t)
	w.settle()
	l := w.leader()
	l.breaks = true
	var answers [4]int
	record := func(i int) *AppendRequest {
		return &AppendRequest{Batches: batch.Build([]batch.Record{{Value: []byte("a")}}), Epoch: -1, Done: func(AppendResult) { answers[i]++ }}
	}
	l.actor.HandleBatch([]any{record(0), &Checkpoint{Done: func() { answers[1]++ }}, &CorruptionDetected{Cause: storage.ErrCorrupt}, record(2), &Checkpoint{Done: func() { answers[3]++ }}})
	l.actor.Stopped()
	if answers != [4]int{1, 1, 1, 1} {
		t.Errorf("the requests were answered %v times", answers)
	}
}

// An election whose writes take long is not ended by another try: where thousands of shards lost
// their leaders together, each would cost all of them more.
func TestAnElectionIsGivenTime(t *testing.T) {
	w := newTrio(t)
	w.settle()
	dead := w.leader()
	w.deaf = dead.id
	before := dead.actor.status.Term
	var left []*trioNode
	for _, n := range w.nodes {
		if n != dead {
			n.slow = true
			n.ref.Send(&NodeDown{Node: dead.id})
			left = append(left, n)
		}
	}
	for n := 0; w.leader() == nil; n++ {
		if n > 60 {
			t.Fatal("there is no leader")
		}
		w.run()
		for _, node := range left {
			for range 2 { // they come late and together
				node.ref.Send(&Tick{1})
			}
			if done := node.done; n%2 == 1 {
				node.done = nil
				for _, d := range done {
					d()
				}
			}
		}
		w.run()
	}
	if now := w.leader().actor.status.Term; now != before+1 {
		t.Errorf("it took %d elections to have a leader", now-before)
	}
}

// A follower that is gone is out of sync after the same time as ever. The others then take no turns
// for as long as it is away, and when it is back it is found and gets what it has missed.
func TestAnIdleLeaderMissesAFollower(t *testing.T) {
	w := newTrio(t)
	w.settle()
	l := w.leader()
	w.deaf = l.id%3 + 1
	for n := 1; slices.Contains(l.ref.View().InSync, storage.ReplicaID(w.deaf)); n++ {
		if w.pass(); n > 5 {
			t.Fatalf("%d heartbeats after a follower was cut off it counts as in sync: %+v", n, l.ref.View())
		}
	}
	l.ref.Append(&AppendRequest{Batches: batch.Build([]batch.Record{{Value: []byte("a")}}), Epoch: -1, Done: func(AppendResult) {}})
	w.passes(4)
	away, turns := w.nodes[w.deaf-1], w.turnsOfTheOthers()
	if w.passes(100); w.turnsOfTheOthers() != turns {
		t.Errorf("%d turns were taken in 100 heartbeats without a follower", w.turnsOfTheOthers()-turns)
	}
	if v := l.ref.View(); v.Role != Leader || len(v.InSync) != 2 || len(v.Readers) != 1 {
		t.Errorf("meanwhile the leader shows %+v", v)
	}
	w.deaf = 0
	w.passes(4)
	if v := l.ref.View(); len(v.InSync) != 3 || away.ref.View().HighWatermark != 1 {
		t.Errorf("after it came back the leader shows %+v, and the follower %+v", v, away.ref.View())
	}
	w.settle()
}

func (w *trio) passes(n int) {
	for range n {
		w.pass()
	}
}

// turnsOfTheOthers are those of all but who is deaf.
func (w *trio) turnsOfTheOthers() int { return w.turns() - w.nodes[w.deaf-1].turns }

// Who is in sync is looked at before a turn's messages are heard. A leader that hears in that turn
// of a follower that was away is not idle until it has shown that.
func TestALeaderIsNotIdleWithAnOldListOfWhoIsInSync(t *testing.T) {
	w := newTrio(t)
	w.settle()
	l := w.leader()
	w.deaf = l.id%3 + 1
	w.passes(20)
	away := storage.ReplicaID(w.deaf)
	answer := &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(away)), To: new(uint64(l.id)), Term: new(uint64(l.ref.View().Epoch))}
	l.ref.Send(&Tick{raft.HeartbeatTicks})
	l.ref.Send(&Step{From: w.deaf, Message: answer})
	w.deaf = 0
	w.run()
	if w.passes(4); !slices.Contains(l.ref.View().InSync, away) {
		t.Errorf("the follower is back, and the leader shows %v as in sync", l.ref.View().InSync)
	}
}

// A leader that is idle without one follower gives up when it loses the other.
func TestAnIdleLeaderMissesItsMajority(t *testing.T) {
	w := newTrio(t)
	w.settle()
	l := w.leader()
	w.deaf = l.id%3 + 1
	if w.passes(20); !l.ref.IsIdle() {
		t.Fatal("the leader is not idle without its follower")
	}
	w.deaf = l.id
	if w.passes(8); l.ref.View().Role == Leader {
		t.Errorf("who was cut off still shows itself as %+v", l.ref.View())
	}
}

// A beat that comes encoded is known by its bytes; one that is encoded otherwise, or is another, is
// left to be decoded.
func TestABeatIsKnownByItsBytes(t *testing.T) {
	w := newTrio(t)
	w.settle()
	for _, n := range w.nodes {
		i := n.ref.idle.Load()
		if i == nil || len(i.outbound) != len(i.peers) {
			t.Fatalf("node %d is not idle, or has not one thing to say at each beat", n.id)
		}
		for k := range i.peers {
			b := &i.peers[k]
			in, err := proto.Marshal(b.In)
			if err != nil {
				t.Fatal(err)
			}
			answer, ok := n.ref.HandleIdleHeartbeat(&transport.Raft{Wire: in})
			if !ok || (answer.Message == nil) != i.isLeader {
				t.Errorf("node %d does not know %v, or answers it with %v", n.id, b.In, answer.Message)
			}
			if out, err := proto.Marshal(i.outbound[k].Message); err != nil || !bytes.Equal(out, i.outbound[k].Wire) {
				t.Errorf("%v is encoded as %x", i.outbound[k].Message, i.outbound[k].Wire)
			}
			another := proto.CloneOf(b.In)
			another.Term = new(b.In.GetTerm() + 1)
			if in, err = proto.Marshal(another); err != nil {
				t.Fatal(err)
			}
			if _, ok := n.ref.HandleIdleHeartbeat(&transport.Raft{Wire: in}); ok {
				t.Errorf("node %d takes %v for a beat", n.id, another)
			}
		}
	}
}

// A replica has rested as long as it has had no turn.
func TestAReplicaRestsUntilItsNextTurn(t *testing.T) {
	w := newTrio(t)
	w.settle()
	for _, n := range w.nodes {
		n.ref.StayedIdle()
		w.pass()
		if !n.ref.StayedIdle() {
			t.Errorf("node %d has done nothing and has not rested", n.id)
		}
		n.ref.Send(&Tick{1})
		w.run()
		w.settle()
		if n.ref.StayedIdle() || !n.ref.IsIdle() || !n.ref.StayedIdle() {
			t.Errorf("node %d has had a turn and is idle again: it has rested since then only", n.id)
		}
	}
}
