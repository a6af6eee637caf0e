package raft

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

// followerTracker records follower activity, from which the leader computes the ISR.
type followerTracker struct {
	now uint64 // ticks
	// since is the tick at which this leadership began. Inactivity is measured from no earlier than
	// this tick.
	since       uint64
	lastContact map[storage.ReplicaID]uint64 // tick of the last message
	commit      uint64                       // commit index at the last call of InSync

	inSync     []storage.ReplicaID // last result of InSync
	nearCommit []storage.ReplicaID // result of ReadableFollowers
}

func (t *followerTracker) tick() { t.now++ }

func (t *followerTracker) reset() {
	t.lastContact = nil
	t.commit = 0
	t.since = t.now
}

func (t *followerTracker) recordContact(from storage.ReplicaID) {
	if t.lastContact == nil {
		t.lastContact = make(map[storage.ReplicaID]uint64)
	}
	t.lastContact[from] = t.now
}

// silence returns the ticks since the member's last message, or since the leader changed.
func (t *followerTracker) silence(id storage.ReplicaID) uint64 {
	return t.now - max(t.lastContact[id], t.since)
}

// InSync returns Kafka's ISR: the recently active voters that have all entries committed as of the
// previous call. Call it about once per heartbeat. Until the leader has applied an entry of its
// term, match indexes are unknown and all recently active voters are included. The result is sorted
// by ID and must not be modified. It is nil on non-leaders.
func (r *Replica) InSync() []storage.ReplicaID {
	if r.role != Leader {
		return nil
	}
	commit, unknown := r.node.BasicStatus().GetCommit(), r.applied.Term != r.term()
	var inSyncBuf, nearBuf [8]storage.ReplicaID
	in, near := inSyncBuf[:0], nearBuf[:0]
	r.node.WithProgress(func(id uint64, kind raft.ProgressType, p tracker.Progress) {
		m := storage.ReplicaID(id)
		if kind == raft.ProgressTypePeer && (r.inSync(m, p.Match) || unknown && r.isRecentlyActive(m)) {
			in = append(in, m)
		}
		if m != r.id && r.isRecentlyActive(m) && p.Match+maxLagEntries >= commit {
			near = append(near, m)
		}
	})
	r.tracker.commit = commit
	slices.Sort(in)
	slices.Sort(near)
	if !slices.Equal(in, r.tracker.inSync) { // Copy on change, because callers retain the previous slice.
		r.tracker.inSync = slices.Clone(in)
	}
	if !slices.Equal(near, r.tracker.nearCommit) {
		r.tracker.nearCommit = slices.Clone(near)
	}
	return r.tracker.inSync
}

// ReadableFollowers returns the other voters and learners that were recently active and close to
// the commit index at the leader's last InSync call. They are suitable for follower reads. Unlike
// the ISR, this set is stable under load spikes.
func (r *Replica) ReadableFollowers() []storage.ReplicaID { return r.tracker.nearCommit }

func (r *Replica) inSync(id storage.ReplicaID, match uint64) bool {
	if id == r.id {
		return true
	}
	return r.isRecentlyActive(id) && match >= r.tracker.commit
}

// isRecentlyActive reports whether the member's last message, or the start of this leadership, is
// within an election timeout. The limit is one heartbeat interval if its node is down.
func (r *Replica) isRecentlyActive(id storage.ReplicaID) bool {
	silence := r.tracker.silence(id)
	return silence < uint64(r.limits.HeartbeatTicks) ||
		silence <= uint64(r.limits.ElectionTicks) && r.healthOf(id) != PeerDown
}

// Progress is a member's replication progress as known to the leader.
type Progress struct {
	Replica   storage.ReplicaID
	Learner   bool
	Reachable bool // see isRecentlyActive
	Match     uint64
}

// Progress returns the progress of all members, sorted by ID, or nil on non-leaders.
func (r *Replica) Progress() []Progress { return r.ProgressInto(nil) }

// ProgressInto is like Progress, but overwrites buf instead of allocating if its capacity suffices.
func (r *Replica) ProgressInto(buf []Progress) []Progress {
	if r.role != Leader {
		return nil
	}
	all := buf[:0]
	r.node.WithProgress(func(id uint64, kind raft.ProgressType, p tracker.Progress) {
		m := storage.ReplicaID(id)
		all = append(all, Progress{m, kind == raft.ProgressTypeLearner, m == r.id || r.isRecentlyActive(m), p.Match})
	})
	slices.SortFunc(all, func(a, b Progress) int { return int(int64(a.Replica - b.Replica)) })
	return all
}
