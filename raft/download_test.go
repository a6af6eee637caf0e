package raft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

// commitValues proposes and replicates n values in batches of four.
func (g *simGroup) commitValues(leader *member, n int) {
	g.t.Helper()
	for range n / 4 {
		var data [][]byte
		for range 4 {
			g.next++
			data = append(data, binary.BigEndian.AppendUint64(nil, g.next))
		}
		if _, ok := leader.replica.Propose(data...); !ok {
			g.t.Fatal("a proposal was dropped")
		}
		g.processReady(leader)
		g.drain()
	}
}

// newGroupWithLaggingMember returns a group whose third member restarts after the leader has
// trimmed past its last index.
func newGroupWithLaggingMember(t *testing.T, values int) (w *simGroup, leader, lagging *member) {
	t.Helper()
	w = newSimGroup(t, 1, false)
	leader, lagging = w.elect(), w.members[2]
	w.commitValues(leader, 8)
	w.crash(lagging)
	w.commitValues(leader, values)
	if w.storedState(leader).Start.Index <= w.storedState(lagging).Last.Index {
		t.Fatalf("log was not trimmed past the lagging replica: %+v, %+v",
			w.storedState(leader), w.storedState(lagging))
	}
	w.start(lagging)
	return w, leader, lagging
}

// advanceTicks ticks all running members and drains the effects after each tick.
func (g *simGroup) advanceTicks(ticks int) {
	for range ticks {
		for _, m := range g.members {
			if m.replica != nil {
				m.replica.Tick()
				g.processReady(m)
			}
		}
		g.drain()
	}
}

// waitForCatchUp ticks until m has applied the leader's entire log, then compares the logs.
func (g *simGroup) waitForCatchUp(leader, m *member) {
	g.t.Helper()
	for range 1000 {
		if m.replica.Status().Applied == leader.replica.Status().Last {
			g.checkLogs()
			return
		}
		g.advanceTicks(1)
	}
	g.t.Fatalf("replica did not catch up: %+v; leader: %+v", m.replica.Status(), leader.replica.Status())
}

func TestSnapshotLogIsDownloaded(t *testing.T) {
	w, leader, lagging := newGroupWithLaggingMember(t, 200)
	w.waitForCatchUp(leader, lagging)
	if s := w.storedState(lagging); s.Generation != 1 || s.Next != (storage.LogRange{}) ||
		s.Last.Index-s.Start.Index < 20 {
		t.Fatalf("unexpected state after download: %+v", s)
	}
	if w.downloads != 1 || w.chunkRequests < 3 {
		t.Fatalf("got %d downloads and %d chunk requests, want 1 and at least 3", w.downloads, w.chunkRequests)
	}
	w.crash(lagging)
	w.start(lagging) // reopen from the downloaded log
	w.waitForCatchUp(leader, lagging)
}

// A log that fits in one chunk needs no chunk requests.
func TestSnapshotInlinesSmallLog(t *testing.T) {
	w, leader, lagging := newGroupWithLaggingMember(t, 100)
	leader.replica.log.chunkBytes = DefaultChunkBytes
	w.waitForCatchUp(leader, lagging)
	if s := w.storedState(lagging); w.chunkRequests != 0 || s.Generation != 1 || s.Last.Index-s.Start.Index < 20 {
		t.Fatalf("got %d chunk requests and state %+v, want an inlined log", w.chunkRequests, s)
	}
}

// The receiver crashes after every write and must never lose download progress.
func TestDownloadResumesAfterReceiverCrash(t *testing.T) {
	w, leader, lagging := newGroupWithLaggingMember(t, 200)
	var downloaded uint64
	for round := 0; w.storedState(lagging).Generation == 0; round++ {
		if round > 100 {
			t.Fatal("download did not finish")
		}
		for !w.syncNextDownloadWrite(lagging) {
			w.tickAll()
		}
		next := w.storedState(lagging).Next
		if w.storedState(lagging).Generation == 0 && next.Last.Index <= downloaded {
			t.Fatalf("round %d: no progress beyond index %d: %+v", round, downloaded, next)
		}
		downloaded = next.Last.Index
		w.crash(lagging)
		w.network = nil
		w.start(lagging)
	}
	if downloaded == 0 && w.chunkRequests < 5 {
		t.Fatalf("only %d chunk requests: no crash interrupted the download", w.chunkRequests)
	}
	w.waitForCatchUp(leader, lagging)
}

func (g *simGroup) tickAll() {
	for _, m := range g.members {
		m.replica.Tick()
		g.processReady(m)
	}
}

// syncNextDownloadWrite delivers messages until m has a download write and syncs that write. It
// returns false if none occurs.
func (g *simGroup) syncNextDownloadWrite(m *member) bool {
	for n := 0; n < 1000 && len(g.network) > 0; n++ {
		g.deliver(false)
		for _, other := range g.members {
			for len(other.queue) > 0 && (other != m || !isDownloadWrite(g.storedState(m), other.queue[0])) {
				g.sync(other)
				g.processReady(other)
			}
		}
		if len(m.queue) > 0 {
			g.sync(m)
			return true
		}
	}
	return false
}

// isDownloadWrite reports whether a fills or activates the next generation.
func isDownloadWrite(s storage.State, a storage.Append) bool {
	return len(a.NextEntries) > 0 || a.State.Generation != s.Generation
}

// The source crashes during a download, which completes from the new leader.
func TestDownloadSurvivesSourceCrash(t *testing.T) {
	w, leader, lagging := newGroupWithLaggingMember(t, 200)
	for w.storedState(lagging).Next.Last.Index < w.storedState(leader).Start.Index+20 {
		if !w.syncNextDownloadWrite(lagging) {
			w.tickAll()
		}
		w.processReady(lagging)
	}
	downloaded := w.storedState(lagging).Next.Last.Index
	w.crash(leader)
	w.network = nil
	w.start(leader)
	next := w.members[1]
	next.replica.ForgetLeader()
	lagging.replica.ForgetLeader()
	next.replica.Campaign()
	w.processReady(next)
	w.waitForCatchUp(next, lagging)
	if w.downloads != 1 {
		t.Errorf("got %d downloads, want 1; interrupted at index %d", w.downloads, downloaded)
	}
	if got := lagging.replica.download.stream; got != 2 {
		t.Errorf("the download used %d streams, want one for each source", got)
	}
}

// The new leader has not trimmed its log, so it needs no snapshot. The former leader still runs,
// and could serve the rest of the download.
func TestDownloadEndsWhenNewLeaderSendsAppends(t *testing.T) {
	g := newSimGroup(t, 1, false)
	next, lagging := g.members[1], g.members[2]
	limits := g.limits
	g.limits.CheckpointCount = 1 << 20
	g.start(next)
	g.limits = limits

	leader := g.elect()
	g.commitValues(leader, 8)
	g.crash(lagging)
	g.commitValues(leader, 200)
	g.start(lagging)
	link := g.slowDownLinkTo(lagging)
	link.deliverUntil(func() bool { return len(link.entrySends) > 0 })

	// Neither the download nor the appends can finish, but the new leader can find the end of the
	// follower's log.
	leader.source.IsPaused = func(storage.ReplicaID) bool { return true }
	g.fullLinks[lagging.id] = true
	leader.replica.TransferLeadership(next.id)
	link.deliverUntil(func() bool {
		stream := next.replica.streams.find(lagging.id)
		return stream != nil && stream.progress.State == tracker.StateReplicate
	})

	if received, target, ok := lagging.replica.DownloadProgress(); ok {
		t.Errorf("the download continues at index %d of %d, want it canceled", received, target)
	}

	delete(g.fullLinks, lagging.id)
	link.deliverEvery(1, next, lagging)
}

// The source trims the log during a download, so the receiver needs a new snapshot.
func TestDownloadRestartsAfterSourceTrim(t *testing.T) {
	w, leader, lagging := newGroupWithLaggingMember(t, 200)
	for w.storedState(lagging).Next == (storage.LogRange{}) {
		if !w.syncNextDownloadWrite(lagging) {
			w.tickAll()
		}
		w.processReady(lagging)
	}
	leader.replica.pins = nil // simulate pin expiry
	w.network = nil
	w.commitValues(leader, 200)
	if from := lagging.replica.download.lastReceived.Index; from == 0 || from >= w.storedState(leader).Start.Index {
		t.Fatalf("log was not trimmed past index %d: %+v", from, w.storedState(leader))
	}
	w.waitForCatchUp(leader, lagging)
}

// A throttled download outlasts many polls and the timeout of its pin.
func TestThrottledDownloadDoesNotTimeOut(t *testing.T) {
	w, leader, lagging := newGroupWithLaggingMember(t, 200)
	w.crash(lagging)
	w.advanceTicks(2 * pinTimeoutTicks) // the download must not begin with obsolete entries
	w.start(lagging)
	always := func(storage.ReplicaID) bool { return true }
	leader.source.IsPaused = always
	for lagging.replica.download.snapshot == nil {
		w.advanceTicks(1)
	}
	for tick := range 16 * chunkPollTicks {
		if w.advanceTicks(1); lagging.replica.download.snapshot == nil || len(leader.replica.pins) == 0 {
			t.Fatalf("the download or its pin ended after %d ticks", tick)
		}
	}
	leader.source.IsPaused = nil
	w.waitForCatchUp(leader, lagging)
}

// A throttled download delays reclamation for a bounded time, and then restarts at the new log start.
func TestThrottledDownloadDoesNotBlockReclamation(t *testing.T) {
	w, leader, lagging := newGroupWithLaggingMember(t, 200)
	always := func(storage.ReplicaID) bool { return true }
	leader.source.IsPaused = always
	for lagging.replica.download.snapshot == nil {
		w.advanceTicks(1)
	}
	start := w.storedState(leader).Start.Index
	w.commitValues(leader, 200)
	w.advanceTicks(pinFloorTicks - reclaimIntervalTicks)
	if got := w.storedState(leader).Start.Index; got != start {
		t.Fatalf("log start moved from %d to %d despite a recent pin", start, got)
	}
	w.advanceTicks(pinFloorTicks + 2*reclaimIntervalTicks)
	if got, want := w.storedState(leader).Start.Index, leader.replica.reclaimableIndex(); got != want {
		t.Fatalf("got log start %d, want %d", got, want)
	}
	leader.source.IsPaused = nil
	w.waitForCatchUp(leader, lagging)
}

// A stalled download retains the log prefix until its pin expires.
func TestLogPinRetainsPrefix(t *testing.T) {
	w, leader, lagging := newGroupWithLaggingMember(t, 200)
	w.dropChunkRequests = true
	for lagging.replica.download.snapshot == nil {
		w.advanceTicks(1)
	}
	start := w.storedState(leader).Start.Index
	w.commitValues(leader, 40)
	if got := w.storedState(leader).Start.Index; got != start {
		t.Fatalf("log start moved from %d to %d despite a pin", start, got)
	}
	w.crash(lagging)
	w.advanceTicks(pinTimeoutTicks + 1)
	w.commitValues(leader, 40)
	if got := w.storedState(leader).Start.Index; got <= start {
		t.Fatalf("log start is still %d after the pin expired", got)
	}
}

// Entries trimmed during a download are reclaimed when the pin is released, even without further
// writes.
func TestLogPinReleaseReclaimsSpace(t *testing.T) {
	for name, end := range map[string]func(*simGroup, *member, *member){
		"completed": func(w *simGroup, leader, lagging *member) {
			w.dropChunkRequests = false
			w.waitForCatchUp(leader, lagging)
		},
		"expired": func(w *simGroup, _, lagging *member) {
			w.crash(lagging)
			w.advanceTicks(pinTimeoutTicks)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, leader, lagging := newGroupWithLaggingMember(t, 200)
			w.dropChunkRequests = true
			for lagging.replica.download.snapshot == nil {
				w.advanceTicks(1)
			}
			w.commitValues(leader, 40)
			end(w, leader, lagging)
			w.advanceTicks(2 * reclaimIntervalTicks)
			if got, free := w.storedState(leader).Start.Index, leader.machine.reclaimable; got != free {
				t.Fatalf("got log start %d, want %d", got, free)
			}
		})
	}
}

// An empty replica receives the membership and the log, including entries after the checkpoint.
func TestUninitializedReplicaJoins(t *testing.T) {
	for _, values := range []int{0, 4, 200} {
		t.Run(fmt.Sprint(values), func(t *testing.T) {
			w := newSimGroup(t, 1, false)
			leader := w.elect()
			w.commitValues(leader, values)
			m := w.addMember(Join(7, 4))
			w.start(m)
			change := &raftpb.ConfChangeV2{
				Changes: []*raftpb.ConfChangeSingle{
					{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(4))},
				},
			}
			if !leader.replica.ProposeMembers(change) {
				t.Fatal("proposal dropped")
			}
			w.processReady(leader)
			w.waitForCatchUp(leader, m)
			if s := m.replica.Status(); s.Role != Learner {
				t.Fatalf("got status %+v, want a learner", s)
			}
			w.commitValues(leader, 8)
			w.waitForCatchUp(leader, m)
			w.crash(m)
			w.start(m)
			w.waitForCatchUp(leader, m)
		})
	}
}

func TestUninitializedReplicaIgnoresVoteRequests(t *testing.T) {
	w := newSimGroup(t, 1, false)
	m := w.addMember(Join(7, 4))
	w.start(m)
	for _, kind := range []raftpb.MessageType{raftpb.MsgVote, raftpb.MsgPreVote} {
		vote := &raftpb.Message{
			Type:    kind.Enum(),
			From:    new(uint64(1)),
			To:      new(uint64(4)),
			Term:    new(uint64(9)),
			Index:   new(uint64(99)),
			LogTerm: new(uint64(8)),
		}
		if err := m.replica.Step(vote); err != nil {
			t.Fatal(err)
		}
		w.processReady(m)
		for len(m.queue) > 0 {
			w.sync(m)
			w.processReady(m)
		}
	}
	if len(w.network) > 0 {
		t.Fatalf("unexpected response: %v", w.network[0].payload)
	}
}

// A replica detects that its disk was rolled back when the leader refers to an entry that it had
// acknowledged.
func TestHeartbeatDetectsLostLogTail(t *testing.T) {
	w := newSimGroup(t, 1, false)
	leader, m := w.elect(), w.members[2]
	w.commitValues(leader, 8)
	old, checkpoint := w.storedState(m), mustCheckpoint(t, m)
	entries, err := m.disk.Entries(m.id, old.Start.Index+1, old.Last.Index+1, 1<<40)
	if err != nil {
		t.Fatal(err)
	}
	w.commitValues(leader, 12)
	w.crash(m)
	m.disk = newDisk(t, storage.Append{State: old, Entries: entries, Checkpoint: checkpoint})
	w.start(m)
	before := w.storedState(m)
	for range 10 {
		leader.replica.Tick()
		w.processReady(leader)
		for len(w.network) > 0 {
			p := w.network[0]
			w.network = w.network[1:]
			to := w.members[p.to-1]
			err := w.receivePacket(to, p.payload)
			if err == nil && to == m {
				var fx Effects
				fx, err = m.replica.Ready()
				if len(fx.Writes) > 0 && fx.Writes[0].State.Term < before.Term {
					t.Fatalf("write lowers the term: %+v", fx.Writes[0].State)
				}
			}
			if err != nil {
				if to != m || !errors.Is(err, storage.ErrCorrupt) ||
					!strings.Contains(err.Error(), "acknowledged entries were lost") {
					t.Fatalf("replica %d: %v", to.id, err)
				}
				return
			}
			w.processReady(to)
		}
	}
	t.Fatal("data loss was not detected")
}

func mustCheckpoint(t testing.TB, m *member) *storage.Checkpoint {
	t.Helper()
	c, err := m.disk.Checkpoint(m.id)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// A heartbeat that commits entries received in the same batch does not indicate data loss.
func TestHeartbeatBatchedWithEntriesIsAccepted(t *testing.T) {
	w := newSimGroup(t, 1, false)
	leader, m := w.elect(), w.members[1]
	leader.replica.Propose([]byte("12345678"))
	w.processReady(leader)
	var entries *raftpb.Message
	for _, p := range w.network {
		if msg, ok := p.payload.(*raftpb.Message); ok && p.to == m.id && msg.GetType() == raftpb.MsgApp {
			entries = msg
		}
	}
	heartbeat := &raftpb.Message{
		Type:   raftpb.MsgHeartbeat.Enum(),
		From:   entries.From,
		To:     entries.To,
		Term:   entries.Term,
		Commit: new(entries.GetIndex() + 1),
	}
	for _, msg := range []*raftpb.Message{entries, heartbeat} {
		if err := m.replica.Step(msg); err != nil {
			t.Fatal(err)
		}
	}
	w.processReady(m)
	if s := m.replica.Status(); s.Commit != heartbeat.GetCommit() {
		t.Fatalf("commit %d, want %d", s.Commit, heartbeat.GetCommit())
	}
}

// The leader trims past an in-flight snapshot, as can happen within one Ready. The follower must
// catch up before the pin timeout.
func TestSnapshotObsoleteOnArrivalIsResent(t *testing.T) {
	w := newSimGroup(t, 1, true)
	leader, lagging := w.elect(), w.members[2]
	w.commitValues(leader, 8)
	w.crash(lagging)
	w.commitValues(leader, 200)
	w.start(lagging)
	var held packet
	for n := 0; held.payload == nil; n++ {
		if n > 10_000 {
			t.Fatal("no snapshot was sent")
		}
		if len(w.network) == 0 {
			w.tickAll()
		}
		w.deliver(false)
		for i, p := range w.network {
			if m, ok := p.payload.(*raftpb.Message); ok && m.GetType() == raftpb.MsgSnap {
				held = p
				w.network = append(w.network[:i:i], w.network[i+1:]...)
				break
			}
		}
	}
	l := leader.replica.pins[lagging.id]
	l.from = 1 << 40
	leader.replica.pins[lagging.id] = l
	w.commitValues(leader, 100)
	if at := snapshotPosition(held.payload.(*raftpb.Message)); w.storedState(leader).Start.Index <= at.Index {
		t.Fatalf("log was not trimmed past the snapshot at %v: %+v", at, w.storedState(leader))
	}
	w.network = append(w.network, held)
	for range pinTimeoutTicks / 2 {
		if lagging.replica.Status().Applied == leader.replica.Status().Last {
			return
		}
		w.advanceTicks(1)
	}
	t.Fatalf("replica did not catch up: %+v; leader: %+v", lagging.replica.Status(), leader.replica.Status())
}

func TestDownloadCreditFollowsWindowAndChunkSize(t *testing.T) {
	for _, c := range []struct{ windowBytes, chunkBytes, want int64 }{
		{0, 100, 2}, {4 << 20, 100, 16}, {8 << 20, 1 << 20, 8}, {1 << 20, 1 << 20, 2}, {1 << 30, 100, 32},
	} {
		_, _, lagging := newGroupWithLaggingMember(t, 40)
		r, fx := lagging.replica, Effects{}
		r.SetDownloadWindow(c.windowBytes)
		r.download.startOrResume(&raftpb.Message{}, storage.Position{Index: 1000}, storage.Position{}, r.state.Next)
		r.advanceDownload(&fx)
		entry := &raftpb.Entry{Index: new(uint64(1)), Data: make([]byte, c.chunkBytes)}
		if err := r.ReceiveChunk(&Chunk{Stream: r.download.stream, First: 1, Entries: []*raftpb.Entry{entry}}); err != nil {
			t.Fatal(err)
		}
		r.advanceDownload(&fx)
		first, last := fx.ChunkRequests[0].Credit, fx.ChunkRequests[len(fx.ChunkRequests)-1].Credit
		if first != minWindowChunks || last != uint64(c.want) {
			t.Errorf("%+v: granted %d chunks, and %d after the first", c, first, last)
		}
	}
}

func TestDownloadWithLargeWindow(t *testing.T) {
	w, leader, lagging := newGroupWithLaggingMember(t, 200)
	lagging.replica.SetDownloadWindow(1 << 30)
	w.waitForCatchUp(leader, lagging)
	if w.downloads != 1 {
		t.Errorf("got %d downloads, want 1", w.downloads)
	}
}
