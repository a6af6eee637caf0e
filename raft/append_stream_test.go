package raft

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// slowLink is the bulk connection to one member. It holds appends, offers and chunks until the test
// delivers them, while heartbeats pass immediately.
type slowLink struct {
	group *simGroup
	queue []packet

	entrySends map[uint64]int // by index, in appends and chunks
	offers     int
}

func (g *simGroup) slowDownLinkTo(m *member) *slowLink {
	link := &slowLink{group: g, entrySends: make(map[uint64]int)}
	g.intercept = func(p packet) bool {
		var entries []*raftpb.Entry
		switch payload := p.payload.(type) {
		case *Chunk:
			entries = payload.Entries
		case *raftpb.Message:
			isBulk := payload.GetType() == raftpb.MsgApp || payload.GetType() == raftpb.MsgSnap
			if p.to != m.id || !isBulk {
				return false
			}
			if payload.GetType() == raftpb.MsgSnap {
				link.offers++
			}
			entries = payload.Entries
		default:
			return false
		}

		for _, e := range entries {
			link.entrySends[e.GetIndex()]++
		}
		link.queue = append(link.queue, p)
		return true
	}
	return link
}

// deliverUntil delivers the queued packets once per tick, until done returns true.
func (l *slowLink) deliverUntil(done func() bool) {
	g := l.group
	g.t.Helper()

	for range 1000 {
		if done() {
			return
		}
		g.network = append(g.network, l.queue...)
		l.queue = nil
		g.advanceTicks(1)
	}
	g.t.Fatal("the awaited message was not sent")
}

// deliverEvery delivers the queued packets once per interval, until m has the leader's log.
func (l *slowLink) deliverEvery(ticks int, leader, m *member) {
	g := l.group
	g.t.Helper()

	for range 1000 {
		if m.replica.Status().Applied == leader.replica.Status().Last {
			g.checkLogs()
			return
		}
		g.network = append(g.network, l.queue...)
		l.queue = nil
		g.drain()
		g.advanceTicks(ticks)
	}
	g.t.Fatalf("the replica has status %+v, want it to reach the leader's %+v", m.replica.Status(), leader.replica.Status())
}

func (l *slowLink) checkEntriesSentOnce() {
	l.group.t.Helper()

	if len(l.entrySends) == 0 {
		l.group.t.Error("the link carried no entries")
	}
	for index, sends := range l.entrySends {
		if sends != 1 {
			l.group.t.Errorf("entry %d was sent %d times, want 1", index, sends)
		}
	}
}

// newGroupWithLongLog returns a group that never trims its log.
func newGroupWithLongLog(t *testing.T) (g *simGroup, leader, follower *member) {
	t.Helper()

	g = newSimGroup(t, 1, false)
	g.limits.CheckpointCount = 1 << 20
	for _, m := range g.members {
		g.start(m)
	}
	return g, g.elect(), g.members[2]
}

// countingReader counts the reads of each entry.
type countingReader struct {
	Reader
	reads map[uint64]int
}

func (c countingReader) Entries(id storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	entries, err := c.Reader.Entries(id, lo, hi, maxBytes)
	for _, e := range entries {
		c.reads[e.GetIndex()]++
	}
	return entries, err
}

func TestCatchUpOnSlowLinkSendsEntriesOnce(t *testing.T) {
	g, leader, follower := newGroupWithLongLog(t)
	g.crash(follower)
	leader.replica.ReportUnreachable(follower.id)
	g.fullLinks[follower.id] = true
	g.commitValues(leader, 200)

	g.start(follower)
	delete(g.fullLinks, follower.id)
	link := g.slowDownLinkTo(follower)
	link.deliverEvery(5*HeartbeatTicks, leader, follower)

	link.checkEntriesSentOnce()
}

func TestFullLinkPausesOnlyItsFollower(t *testing.T) {
	g, leader, follower := newGroupWithLongLog(t)
	g.commitValues(leader, 4)
	reader := countingReader{Reader: leader.disk, reads: make(map[uint64]int)}
	leader.replica.log.store = reader

	// The other follower commits the entries, and heartbeats keep the paused one from campaigning.
	g.fullLinks[follower.id] = true
	link := g.slowDownLinkTo(follower)
	g.commitValues(leader, 200)
	for range 10 * leader.replica.limits.ElectionTicks {
		for _, m := range g.members {
			g.tick(m)
			g.processReady(m)
		}
		g.drain()
	}

	g.requireRole(leader, Leader)
	if status := leader.replica.Status(); status.Commit != status.Last {
		t.Errorf("got commit index %d, want the last index, %d", status.Commit, status.Last)
	}
	if got := follower.replica.Status().Elections; got != 0 {
		t.Errorf("the paused follower started %d elections, want 0", got)
	}
	if len(link.queue) != 0 {
		t.Errorf("%d messages were queued on the full link, want 0", len(link.queue))
	}
	if len(reader.reads) != 0 {
		t.Errorf("the leader read %d entries during the pause, want 0", len(reader.reads))
	}

	delete(g.fullLinks, follower.id)
	link.deliverEvery(HeartbeatTicks, leader, follower)

	link.checkEntriesSentOnce()
	for index, reads := range reader.reads {
		if reads != 1 {
			t.Errorf("the leader read entry %d %d times, want 1", index, reads)
		}
	}
}

func TestBacklogIsUncommittedUntilAnotherFollowerCommitsIt(t *testing.T) {
	g, leader, follower := newGroupWithLongLog(t)
	g.commitValues(leader, 4)
	g.fullLinks[follower.id] = true

	leader.replica.Propose([]byte("12345678"))
	g.processReady(leader)
	if want := []Backlog{{To: follower.id, Uncommitted: true}}; !slices.Equal(leader.backlogs, want) {
		t.Errorf("got backlogs %v before the commit, want %v", leader.backlogs, want)
	}

	g.drain()
	if want := []Backlog{{To: follower.id}}; !slices.Equal(leader.backlogs, want) {
		t.Errorf("got backlogs %v after the commit, want %v", leader.backlogs, want)
	}
}

// No later entry reveals the gap, so the empty append after a heartbeat must.
func TestLostLastAppendIsSentAgain(t *testing.T) {
	g, leader, follower := newGroupWithLongLog(t)
	g.commitValues(leader, 4)
	link := g.slowDownLinkTo(follower)
	g.commitValues(leader, 4)

	link.queue = nil
	link.deliverEvery(HeartbeatTicks, leader, follower)

	if got := link.entrySends[leader.replica.Status().Last]; got != 2 {
		t.Errorf("the lost entry was sent %d times, want 2", got)
	}
}

// Every message waits for longer than the download's poll interval or the timeout of its pin.
func TestDownloadOnSlowLinkSendsEverythingOnce(t *testing.T) {
	tests := []struct {
		name       string
		delayTicks int
	}{
		{name: "before the poll", delayTicks: chunkPollTicks - 5},
		{name: "after the poll", delayTicks: chunkPollTicks + 5},
		{name: "after the pin timeout", delayTicks: 2 * pinTimeoutTicks},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			g, leader, follower := newGroupWithLaggingMember(t, 200)
			g.crash(follower)
			g.advanceTicks(2 * pinTimeoutTicks) // the download must not begin with obsolete entries
			g.start(follower)

			link := g.slowDownLinkTo(follower)
			link.deliverEvery(test.delayTicks, leader, follower)

			link.checkEntriesSentOnce()
			if link.offers != 1 {
				t.Errorf("the leader sent %d offers, want 1", link.offers)
			}
		})
	}
}

// Several checks of the lost offer are in transit, but only the first may cause a new offer.
func TestLostOfferIsSentAgainOnce(t *testing.T) {
	g, leader, follower := newGroupWithLaggingMember(t, 200)
	g.crash(follower)
	g.advanceTicks(2 * pinTimeoutTicks)
	g.start(follower)

	link := g.slowDownLinkTo(follower)
	link.deliverUntil(func() bool { return link.offers > 0 })
	g.advanceTicks(5 * HeartbeatTicks)
	link.queue = slices.DeleteFunc(link.queue, func(p packet) bool {
		return p.payload.(*raftpb.Message).GetType() == raftpb.MsgSnap
	})
	link.deliverEvery(HeartbeatTicks, leader, follower)

	if link.offers != 2 {
		t.Errorf("the leader sent %d offers, want 2", link.offers)
	}
}

// No later chunk reveals the gap, so the response to the download's poll must.
func TestLostLastChunksAreSentAgain(t *testing.T) {
	g, leader, follower := newGroupWithLaggingMember(t, 200)
	link := g.slowDownLinkTo(follower)
	link.deliverUntil(func() bool { return len(link.entrySends) > 0 })

	link.queue = nil
	link.deliverEvery(HeartbeatTicks, leader, follower)
}
