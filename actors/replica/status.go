package replica

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// GetStatus requests the replica's status. The status is built on demand, so an unmonitored replica
// only updates counters.
type GetStatus struct {
	// Done is called once by the actor, unless the replica stops first. It must not block.
	Done func(Status)
	// OnStopped, if set, is called instead of Done if the replica has stopped.
	OnStopped func()
}

// Status is a read-only snapshot of a replica at the end of a mailbox batch.
type Status struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Replica   storage.ReplicaID   `json:"Replica"`

	raft.Status
	Quarantined bool             `json:"Quarantined"`
	Start       uint64           `json:"Start"`   // last trimmed entry index
	InSync      int              `json:"InSync"`  // ISR size; established leaders only
	Members     int              `json:"Members"` // voters and learners
	Voters      int              `json:"Voters"`
	Waiting     int              `json:"Waiting"` // pending requests
	Votes       int              `json:"Votes"`   // received in the last election, including its own
	Followers   []FollowerStatus `json:"Followers"`

	TailBytes int   `json:"TailBytes"` // size of the tail cache
	LogBytes  int64 `json:"LogBytes"`  // approximate retained log size, or -1 if unknown
	// SnapshotIndex is the index of the latest snapshot created or received since the replica was
	// opened, or 0.
	SnapshotIndex uint64   `json:"SnapshotIndex"`
	SnapshotBytes int      `json:"SnapshotBytes"`
	Counts        Counters `json:"Counts"`
}

// FollowerStatus is a follower's replication progress as seen by the leader.
type FollowerStatus struct {
	Replica   storage.ReplicaID `json:"Replica"`
	Node      metadata.NodeID   `json:"Node"` // -1 if unknown
	Learner   bool              `json:"Learner"`
	Reachable bool              `json:"Reachable"` // responded recently
	Lag       uint64            `json:"Lag"`       // unacknowledged entries
	LagTime   time.Duration     `json:"LagTime"`   // age of the oldest unacknowledged entry
}

// replicaStats collects statistics for GetStatus. It is owned by the actor.
type replicaStats struct {
	metrics       *Metrics
	counts        Counters
	entryTimes    entryTimes
	start         uint64
	conf          *raftpb.ConfState
	campaignStart latency.Timestamp // 0 unless campaigning
	votes         int
	voteTerm      uint64 // term to which votes applies
	// pendingSnapshot is the index of a received snapshot that is not yet installed, or 0.
	pendingSnapshot uint64
	snapshotArrival latency.Timestamp
	snapshot        uint64
	bytes           int
	statusRequests  []*GetStatus
}

// onMessageReceived counts an incoming Raft message.
func (g *replicaStats) onMessageReceived(m *raftpb.Message, applied uint64, batchStart latency.Timestamp) {
	switch m.GetType() {
	case raftpb.MsgApp:
		g.counts.AppendsReceived++
	case raftpb.MsgAppResp:
		if m.GetReject() {
			g.counts.AppendsRejected++
		}
	case raftpb.MsgVoteResp:
		if !m.GetReject() {
			g.startVoteCount(m.GetTerm())
			g.votes++
		}
	case raftpb.MsgSnap:
		if at := m.GetSnapshot().GetMetadata().GetIndex(); at > applied && at != g.pendingSnapshot {
			g.pendingSnapshot, g.snapshotArrival = at, batchStart
		}
	}
}

// startVoteCount resets the count to the candidate's own vote if term is new.
func (g *replicaStats) startVoteCount(term uint64) {
	if g.voteTerm < term {
		g.voteTerm, g.votes = term, 1
	}
}

// onMessageSent counts an outgoing Raft message.
func (g *replicaStats) onMessageSent(m *raftpb.Message) {
	switch m.GetType() {
	case raftpb.MsgApp:
		g.counts.AppendsSent++
		if len(m.Entries) > 0 && g.metrics != nil {
			n := 0
			for _, e := range m.Entries {
				n += len(e.Data)
			}
			g.metrics.AppendBytes.Record(int64(n))
		}
	case raftpb.MsgSnap:
		g.counts.SnapshotsSent++
	}
}

// onWriteSubmitted counts and classifies a storage write.
func (g *replicaStats) onWriteSubmitted(w *storage.Append) writeKind {
	if w.State.Start.Index > g.start {
		g.start = w.State.Start.Index
		if g.pendingSnapshot == 0 {
			g.counts.Compactions++
		}
	}
	if w.Checkpoint == nil {
		return plainWrite
	}
	g.snapshot, g.bytes = w.Checkpoint.Index, len(w.Checkpoint.Machine)
	if g.metrics != nil {
		g.metrics.SnapshotBytes.Record(int64(g.bytes))
	}
	if g.pendingSnapshot != 0 && w.Checkpoint.Index >= g.pendingSnapshot {
		g.pendingSnapshot = 0
		g.counts.SnapshotsReceived++
		return snapshotReceived
	}
	g.counts.Snapshots++
	return snapshotTaken
}

// writeKind classifies a storage write for metrics.
type writeKind uint8

const (
	plainWrite writeKind = iota
	snapshotTaken
	snapshotReceived
)

// onWriteDurable records the latency of a completed snapshot write.
func (g *replicaStats) onWriteDurable(k writeKind, submittedAt, now latency.Timestamp) {
	if g.metrics == nil {
		return
	}
	switch k {
	case snapshotTaken:
		g.metrics.SnapshotCreate.Record(submittedAt.NanosUntil(now))
	case snapshotReceived:
		g.metrics.SnapshotApply.Record(g.snapshotArrival.NanosUntil(now))
	}
}

// onApplied counts n committed entries and any resulting membership change.
func (g *replicaStats) onApplied(n int, conf *raftpb.ConfState) {
	if conf != g.conf {
		if g.conf = conf; n > 0 {
			g.counts.ConfigChanges++
		}
	}
	if n > 0 {
		g.counts.Commits += uint64(n)
		if g.metrics != nil {
			g.metrics.CommitEntries.Record(int64(n))
		}
	}
}

// onRoleChange records election outcomes and durations.
func (g *replicaStats) onRoleChange(before, after raft.Status, batchStart latency.Timestamp) {
	switch {
	case after.Role == raft.Leader && before.Role != raft.Leader:
		g.counts.ElectionsWon++
		g.startVoteCount(after.Term)
		if g.campaignStart == 0 {
			g.campaignStart = batchStart // single voter
		}
		if g.metrics != nil {
			g.metrics.Election.Record(g.campaignStart.NanosUntil(latency.Now()))
		}
		g.campaignStart = 0
		g.entryTimes.reset(batchStart)
	case after.Role == raft.Candidate && g.campaignStart == 0:
		g.campaignStart = batchStart
	case after.Role != raft.Candidate && g.campaignStart != 0:
		g.campaignStart = 0
		g.counts.ElectionsLost++
	}
}

// buildStatus returns the replica's current status.
func (a *Actor) buildStatus() Status {
	g := &a.stats
	conf := a.replica.Members()
	s := Status{
		RaftGroup: a.ref.RaftGroup, Replica: a.ref.Replica,
		Status: a.status, Quarantined: a.fatalErr != nil, Start: g.start,
		Voters: len(conf.GetVoters()), Members: len(conf.GetVoters()) + len(conf.GetLearners()),
		Votes:         g.votes,
		SnapshotIndex: g.snapshot, SnapshotBytes: g.bytes, Counts: g.counts,
	}
	a.handler.fillStatus(&s)
	s.Counts.FetchedBytes = a.ref.fetched.Load()
	if a.status.Established {
		s.InSync = len(a.inSync)
	}
	if a.fatalErr != nil {
		return s
	}
	for _, p := range a.replica.Progress() {
		if p.Replica == a.ref.Replica {
			continue
		}
		f := FollowerStatus{Replica: p.Replica, Node: a.nodeOf(p.Replica), Learner: p.Learner, Reachable: p.Reachable}
		if p.Match < a.status.Last {
			f.Lag = a.status.Last - p.Match
			f.LagTime = time.Duration(g.entryTimes.appendTime(p.Match + 1).NanosUntil(latency.Now()))
		}
		s.Followers = append(s.Followers, f)
	}
	return s
}

// serveStatusRequests responds to the GetStatus requests of the current mailbox batch.
func (a *Actor) serveStatusRequests() {
	if len(a.stats.statusRequests) == 0 {
		return
	}
	s := a.buildStatus()
	for _, o := range a.stats.statusRequests {
		o.Done(s)
	}
	a.stats.statusRequests = nil
}

// entryTimes samples the times at which a leader appended entries. The resolution starts at 10 ms
// and halves whenever the sample buffer fills.
type entryTimes struct {
	samples     []entryTime // ascending; the first marks the start of leadership
	minInterval int64       // nanoseconds between samples
}

type entryTime struct {
	index uint64
	at    latency.Timestamp
}

const (
	maxEntryTimes         = 256
	initialSampleInterval = int64(10 * time.Millisecond)
)

// reset starts a new leadership term. Existing entries are treated as appended at now.
func (g *entryTimes) reset(now latency.Timestamp) {
	*g = entryTimes{samples: append(g.samples[:0], entryTime{0, now}), minInterval: initialSampleInterval}
}

// recordAppend records that the entries from index first were appended at now.
func (g *entryTimes) recordAppend(first uint64, now latency.Timestamp) {
	n := len(g.samples)
	if n == 0 || g.samples[n-1].at.NanosUntil(now) < g.minInterval {
		return
	}
	if n == maxEntryTimes {
		retained := g.samples[:1]
		for i := 2; i < n; i += 2 {
			retained = append(retained, g.samples[i])
		}
		g.samples, g.minInterval = retained, 2*g.minInterval
	}
	g.samples = append(g.samples, entryTime{first, now})
}

// appendTime returns a lower bound on the time at which the entry at index was appended.
func (g *entryTimes) appendTime(index uint64) latency.Timestamp {
	if len(g.samples) == 0 {
		return latency.Now()
	}
	n := len(g.samples)
	for n > 1 && g.samples[n-1].index > index {
		n--
	}
	return g.samples[n-1].at
}
