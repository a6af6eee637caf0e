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
func newGroupWithLaggingMember(t *testing.T, values int) (g *simGroup, leader, lagging *member) {
	t.Helper()
	g = newSimGroup(t, 1, false)
	leader = g.elect()
	lagging = g.members[2]
	g.commitValues(leader, 8)

	g.crash(lagging)
	g.commitValues(leader, values)
	if g.storedState(leader).Start.Index <= g.storedState(lagging).Last.Index {
		t.Fatalf("log was not trimmed past the lagging replica: %+v, %+v",
			g.storedState(leader), g.storedState(lagging))
	}

	g.start(lagging)
	return g, leader, lagging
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

// checkLogReplaced verifies that m has activated a snapshot's log, including the retained entries.
func (g *simGroup) checkLogReplaced(m *member) {
	g.t.Helper()
	s := g.storedState(m)
	if s.Generation != 1 {
		g.t.Fatalf("got log generation %d, want 1", s.Generation)
	}
	if entries := s.Last.Index - s.Start.Index; entries < 20 {
		g.t.Fatalf("the new log has %d entries, want at least 20", entries)
	}
}

func TestSnapshotLogIsDownloaded(t *testing.T) {
	g, leader, lagging := newGroupWithLaggingMember(t, 200)

	g.waitForCatchUp(leader, lagging)
	g.checkLogReplaced(lagging)
	if next := g.storedState(lagging).Next; next != (storage.LogRange{}) {
		t.Fatalf("got next generation %+v after the download, want none", next)
	}
	if g.downloads != 1 {
		t.Fatalf("got %d downloads, want 1", g.downloads)
	}
	if g.chunkRequests < 3 {
		t.Fatalf("got %d chunk requests, want at least 3", g.chunkRequests)
	}

	g.crash(lagging)
	g.start(lagging) // reopen from the downloaded log
	g.waitForCatchUp(leader, lagging)
}

// A log that fits in one chunk needs no chunk requests.
func TestSnapshotInlinesSmallLog(t *testing.T) {
	g, leader, lagging := newGroupWithLaggingMember(t, 100)
	leader.replica.log.chunkBytes = DefaultChunkBytes

	g.waitForCatchUp(leader, lagging)
	g.checkLogReplaced(lagging)
	if g.chunkRequests != 0 {
		t.Fatalf("got %d chunk requests for an inlined log, want 0", g.chunkRequests)
	}
}

// The receiver crashes after every write and must never lose download progress.
func TestDownloadResumesAfterReceiverCrash(t *testing.T) {
	g, leader, lagging := newGroupWithLaggingMember(t, 200)

	var downloaded uint64
	for round := 0; g.storedState(lagging).Generation == 0; round++ {
		if round > 100 {
			t.Fatal("download did not finish")
		}
		for !g.syncNextDownloadWrite(lagging) {
			g.tickAll()
		}

		next := g.storedState(lagging).Next
		if g.storedState(lagging).Generation == 0 && next.Last.Index <= downloaded {
			t.Fatalf("round %d: no progress beyond index %d: %+v", round, downloaded, next)
		}
		downloaded = next.Last.Index

		g.crash(lagging)
		g.network = nil
		g.start(lagging)
	}

	if downloaded == 0 && g.chunkRequests < 5 {
		t.Fatalf("only %d chunk requests: no crash interrupted the download", g.chunkRequests)
	}
	g.waitForCatchUp(leader, lagging)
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
	g, leader, lagging := newGroupWithLaggingMember(t, 200)
	for g.storedState(lagging).Next.Last.Index < g.storedState(leader).Start.Index+20 {
		if !g.syncNextDownloadWrite(lagging) {
			g.tickAll()
		}
		g.processReady(lagging)
	}

	downloaded := g.storedState(lagging).Next.Last.Index
	g.crash(leader)
	g.network = nil
	g.start(leader)

	// Replica 2 takes over.
	next := g.members[1]
	next.replica.ForgetLeader()
	lagging.replica.ForgetLeader()
	next.replica.Campaign()
	g.processReady(next)
	g.waitForCatchUp(next, lagging)

	if g.downloads != 1 {
		t.Errorf("got %d downloads, want 1; interrupted at index %d", g.downloads, downloaded)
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
	g, leader, lagging := newGroupWithLaggingMember(t, 200)
	for g.storedState(lagging).Next == (storage.LogRange{}) {
		if !g.syncNextDownloadWrite(lagging) {
			g.tickAll()
		}
		g.processReady(lagging)
	}

	leader.replica.pins = nil // simulate pin expiry
	g.network = nil
	g.commitValues(leader, 200)

	// The test is meaningful only if the next entry of the download was trimmed.
	received := lagging.replica.download.lastReceived.Index
	if received == 0 {
		t.Fatal("setup: the download has received no entries")
	}
	if start := g.storedState(leader).Start.Index; start <= received {
		t.Fatalf("setup: got log start %d, want it above the downloaded index %d", start, received)
	}

	g.waitForCatchUp(leader, lagging)
}

// A throttled download outlasts many polls and the timeout of its pin.
func TestThrottledDownloadDoesNotTimeOut(t *testing.T) {
	g, leader, lagging := newGroupWithLaggingMember(t, 200)
	g.crash(lagging)
	g.advanceTicks(2 * pinTimeoutTicks) // the download must not begin with obsolete entries
	g.start(lagging)

	always := func(storage.ReplicaID) bool { return true }
	leader.source.IsPaused = always
	for lagging.replica.download.snapshot == nil {
		g.advanceTicks(1)
	}

	for tick := range 16 * chunkPollTicks {
		g.advanceTicks(1)
		if lagging.replica.download.snapshot == nil {
			t.Fatalf("the download ended after %d ticks, want it to continue", tick)
		}
		if len(leader.replica.pins) == 0 {
			t.Fatalf("the pin expired after %d ticks, want it to be renewed", tick)
		}
	}

	leader.source.IsPaused = nil
	g.waitForCatchUp(leader, lagging)
}

// A throttled download delays reclamation for a bounded time, and then restarts at the new log
// start.
func TestThrottledDownloadDoesNotBlockReclamation(t *testing.T) {
	g, leader, lagging := newGroupWithLaggingMember(t, 200)
	always := func(storage.ReplicaID) bool { return true }
	leader.source.IsPaused = always
	for lagging.replica.download.snapshot == nil {
		g.advanceTicks(1)
	}

	start := g.storedState(leader).Start.Index
	g.commitValues(leader, 200)
	g.advanceTicks(pinFloorTicks - reclaimIntervalTicks)
	if got := g.storedState(leader).Start.Index; got != start {
		t.Fatalf("log start moved from %d to %d despite a recent pin", start, got)
	}

	g.advanceTicks(pinFloorTicks + 2*reclaimIntervalTicks)
	if got, want := g.storedState(leader).Start.Index, leader.replica.reclaimableIndex(); got != want {
		t.Fatalf("got log start %d, want %d", got, want)
	}

	leader.source.IsPaused = nil
	g.waitForCatchUp(leader, lagging)
}

// A stalled download retains the log prefix until its pin expires.
func TestLogPinRetainsPrefix(t *testing.T) {
	g, leader, lagging := newGroupWithLaggingMember(t, 200)
	g.dropChunkRequests = true
	for lagging.replica.download.snapshot == nil {
		g.advanceTicks(1)
	}

	start := g.storedState(leader).Start.Index
	g.commitValues(leader, 40)
	if got := g.storedState(leader).Start.Index; got != start {
		t.Fatalf("log start moved from %d to %d despite a pin", start, got)
	}

	g.crash(lagging)
	g.advanceTicks(pinTimeoutTicks + 1)
	g.commitValues(leader, 40)
	if got := g.storedState(leader).Start.Index; got <= start {
		t.Fatalf("log start is still %d after the pin expired", got)
	}
}

// Entries trimmed during a download are reclaimed when the pin is released, even without further
// writes.
func TestLogPinReleaseReclaimsSpace(t *testing.T) {
	for name, end := range map[string]func(*simGroup, *member, *member){
		"completed": func(g *simGroup, leader, lagging *member) {
			g.dropChunkRequests = false
			g.waitForCatchUp(leader, lagging)
		},
		"expired": func(g *simGroup, _, lagging *member) {
			g.crash(lagging)
			g.advanceTicks(pinTimeoutTicks)
		},
	} {
		t.Run(name, func(t *testing.T) {
			g, leader, lagging := newGroupWithLaggingMember(t, 200)
			g.dropChunkRequests = true
			for lagging.replica.download.snapshot == nil {
				g.advanceTicks(1)
			}

			g.commitValues(leader, 40)
			end(g, leader, lagging)
			g.advanceTicks(2 * reclaimIntervalTicks)

			if got, free := g.storedState(leader).Start.Index, leader.machine.reclaimable; got != free {
				t.Fatalf("got log start %d, want %d", got, free)
			}
		})
	}
}

// An empty replica receives the membership and the log, including entries after the checkpoint.
func TestUninitializedReplicaJoins(t *testing.T) {
	for _, values := range []int{0, 4, 200} {
		t.Run(fmt.Sprint(values), func(t *testing.T) {
			g := newSimGroup(t, 1, false)
			leader := g.elect()
			g.commitValues(leader, values)

			m := g.addMember(Join(7, 4))
			g.start(m)
			change := &raftpb.ConfChangeV2{
				Changes: []*raftpb.ConfChangeSingle{
					{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: new(uint64(4))},
				},
			}
			if !leader.replica.ProposeMembers(change) {
				t.Fatal("proposal dropped")
			}

			g.processReady(leader)
			g.waitForCatchUp(leader, m)
			g.requireRole(m, Learner)

			// It follows later writes, and survives a restart.
			g.commitValues(leader, 8)
			g.waitForCatchUp(leader, m)
			g.crash(m)
			g.start(m)
			g.waitForCatchUp(leader, m)
		})
	}
}

func TestUninitializedReplicaIgnoresVoteRequests(t *testing.T) {
	g := newSimGroup(t, 1, false)
	m := g.addMember(Join(7, 4))
	g.start(m)

	for _, kind := range []raftpb.MessageType{raftpb.MsgVote, raftpb.MsgPreVote} {
		vote := &raftpb.Message{
			Type:    kind.Enum(),
			From:    new(uint64(1)),
			To:      new(uint64(4)),
			Term:    new(uint64(9)),
			Index:   new(uint64(99)),
			LogTerm: new(uint64(8)),
		}
		g.mustStep(m, vote)
		g.processReady(m)
		g.syncAll(m)
	}

	if len(g.network) > 0 {
		t.Fatalf("got response %v, want none", g.network[0].payload)
	}
}

// A replica detects that its disk was rolled back when the leader refers to an entry that it had
// acknowledged.
func TestHeartbeatDetectsLostLogTail(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	m := g.members[2]
	g.commitValues(leader, 8)

	// Back up the follower's disk, and restore the backup after it has acknowledged more entries.
	old, checkpoint := g.storedState(m), mustCheckpoint(t, m)
	entries, err := m.disk.Entries(m.id, old.Start.Index+1, old.Last.Index+1, 1<<40)
	if err != nil {
		t.Fatal(err)
	}

	g.commitValues(leader, 12)
	g.crash(m)
	m.disk = newDisk(t, storage.Append{State: old, Entries: entries, Checkpoint: checkpoint})
	g.start(m)
	before := g.storedState(m)

	// Deliver messages by hand until a replica returns an error.
	for range 10 {
		leader.replica.Tick()
		g.processReady(leader)
		for len(g.network) > 0 {
			p := g.network[0]
			g.network = g.network[1:]
			to := g.members[p.to-1]
			err := g.receivePacket(to, p.payload)
			if err == nil && to == m {
				var fx Effects
				fx, err = m.replica.Ready()
				if len(fx.Writes) > 0 && fx.Writes[0].State.Term < before.Term {
					t.Fatalf("got a write with term %d, want at least %d", fx.Writes[0].State.Term, before.Term)
				}
			}

			if err != nil {
				if to != m {
					t.Fatalf("replica %d failed with %v, want only replica %d to fail", to.id, err, m.id)
				}
				if !errors.Is(err, storage.ErrCorrupt) {
					t.Fatalf("got error %v, want ErrCorrupt", err)
				}
				if want := "acknowledged entries were lost"; !strings.Contains(err.Error(), want) {
					t.Fatalf("got error %q, want it to contain %q", err, want)
				}
				return
			}
			g.processReady(to)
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
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	m := g.members[1]

	leader.replica.Propose([]byte("12345678"))
	g.processReady(leader)
	var entries *raftpb.Message
	for _, p := range g.network {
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

	g.mustStep(m, entries, heartbeat)
	g.processReady(m)

	if s := m.replica.Status(); s.Commit != heartbeat.GetCommit() {
		t.Fatalf("got commit index %d, want %d", s.Commit, heartbeat.GetCommit())
	}
}

// The leader trims past an in-flight snapshot, as can happen within one Ready. The follower must
// catch up before the pin timeout.
func TestSnapshotObsoleteOnArrivalIsResent(t *testing.T) {
	g := newSimGroup(t, 1, true)
	leader := g.elect()
	lagging := g.members[2]

	g.commitValues(leader, 8)
	g.crash(lagging)
	g.commitValues(leader, 200)
	g.start(lagging)

	// Take the first snapshot off the network.
	var held packet
	for n := 0; held.payload == nil; n++ {
		if n > 10_000 {
			t.Fatal("no snapshot was sent")
		}
		if len(g.network) == 0 {
			g.tickAll()
		}
		g.deliver(false)
		for i, p := range g.network {
			if m, ok := p.payload.(*raftpb.Message); ok && m.GetType() == raftpb.MsgSnap {
				held = p
				g.network = append(g.network[:i:i], g.network[i+1:]...)
				break
			}
		}
	}

	// Disable the pin, and trim the log past the snapshot.
	pin := leader.replica.pins[lagging.id]
	pin.from = 1 << 40
	leader.replica.pins[lagging.id] = pin
	g.commitValues(leader, 100)
	if at := snapshotPosition(held.payload.(*raftpb.Message)); g.storedState(leader).Start.Index <= at.Index {
		t.Fatalf("log was not trimmed past the snapshot at %v: %+v", at, g.storedState(leader))
	}

	g.network = append(g.network, held)
	for range pinTimeoutTicks / 2 {
		if lagging.replica.Status().Applied == leader.replica.Status().Last {
			return
		}
		g.advanceTicks(1)
	}
	t.Fatalf("replica did not catch up: %+v; leader: %+v", lagging.replica.Status(), leader.replica.Status())
}

func TestDownloadCreditFollowsWindowAndChunkSize(t *testing.T) {
	tests := []struct {
		name                    string
		windowBytes, chunkBytes int64
		wantCredit              uint64
	}{
		{name: "no window", windowBytes: 0, chunkBytes: 100, wantCredit: 2},
		{name: "small chunks", windowBytes: 4 << 20, chunkBytes: 100, wantCredit: 16},
		{name: "large chunks", windowBytes: 8 << 20, chunkBytes: 1 << 20, wantCredit: 8},
		{name: "window of one chunk", windowBytes: 1 << 20, chunkBytes: 1 << 20, wantCredit: 2},
		{name: "huge window", windowBytes: 1 << 30, chunkBytes: 100, wantCredit: 32},
	}

	for _, test := range tests {
		_, _, lagging := newGroupWithLaggingMember(t, 40)
		r := lagging.replica
		r.SetDownloadWindow(test.windowBytes)
		r.download.startOrResume(&raftpb.Message{}, storage.Position{Index: 1000}, storage.Position{}, r.state.Next)
		var fx Effects
		r.advanceDownload(&fx)

		// The first chunk reveals the chunk size.
		entry := &raftpb.Entry{Index: new(uint64(1)), Data: make([]byte, test.chunkBytes)}
		chunk := &Chunk{Stream: r.download.stream, First: 1, Entries: []*raftpb.Entry{entry}}
		if err := r.ReceiveChunk(chunk); err != nil {
			t.Fatalf("%s: ReceiveChunk: %v", test.name, err)
		}
		r.advanceDownload(&fx)

		if got := fx.ChunkRequests[0].Credit; got != minWindowChunks {
			t.Errorf("%s: got an initial credit of %d chunks, want %d", test.name, got, minWindowChunks)
		}
		if got := fx.ChunkRequests[len(fx.ChunkRequests)-1].Credit; got != test.wantCredit {
			t.Errorf("%s: got a credit of %d after the first chunk, want %d", test.name, got, test.wantCredit)
		}
	}
}

func TestDownloadWithLargeWindow(t *testing.T) {
	g, leader, lagging := newGroupWithLaggingMember(t, 200)
	lagging.replica.SetDownloadWindow(1 << 30)
	g.waitForCatchUp(leader, lagging)

	if g.downloads != 1 {
		t.Errorf("got %d downloads, want 1", g.downloads)
	}
}
