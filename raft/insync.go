package raft

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/troupe-mq/troupe/storage"
)

// A leader classifies its voters in two ways (ADR 1):
//
//   - A voter is caught up if it has all entries that were committed one heartbeat ago. Decisions that
//     rely on a voter's data, such as a leadership transfer or the removal of another copy, use this
//     set. It changes constantly under full load, because commits do not wait for the slowest voter.
//   - A voter is in sync if it has caught up, and has not exceeded Limits.MaxLagTicks since. This is
//     the ISR that clients and operators see. Unlike in Kafka, a member can lack acknowledged records.

// followerTracker records follower activity, from which the leader classifies the members.
type followerTracker struct {
	now uint64 // ticks
	// since is the tick at which this leadership began. Inactivity is measured from no earlier than
	// this tick.
	since       uint64
	lastContact map[storage.ReplicaID]uint64 // tick of the last message
	commit      uint64                       // commit index at the last ClassifyMembers

	// silent contains the members that ClassifyMembers found inactive, until their next message. An
	// idle leader receives no ticks, so lastContact alone could revive a member when its node returns.
	silent map[storage.ReplicaID]bool

	history commitHistory
	// admitted lists the voters that remain in sync while they lag. It differs from inSync only for a
	// new leader, which lists voters before it knows their progress.
	admitted          []storage.ReplicaID
	inheritedCaughtUp []storage.ReplicaID // see InheritISR

	caughtUp   []storage.ReplicaID // result of CaughtUp
	inSync     []storage.ReplicaID // result of InSync; includes caughtUp
	nearCommit []storage.ReplicaID // result of ReadableFollowers
}

func (t *followerTracker) tick() { t.now++ }

func (t *followerTracker) reset() {
	t.lastContact = nil
	t.silent = nil
	t.commit = 0
	t.history = commitHistory{}
	t.admitted = nil
	t.inheritedCaughtUp = nil
	t.since = t.now
}

func (t *followerTracker) recordContact(from storage.ReplicaID) {
	if t.lastContact == nil {
		t.lastContact = make(map[storage.ReplicaID]uint64)
	}
	t.lastContact[from] = t.now
	delete(t.silent, from)
}

// recordSilent replaces the set of silent members.
func (t *followerTracker) recordSilent(members []Progress) {
	t.silent = nil
	for _, p := range members {
		if p.Reachable {
			continue
		}
		if t.silent == nil {
			t.silent = make(map[storage.ReplicaID]bool)
		}
		t.silent[p.Replica] = true
	}
}

// silence returns the ticks since the member's last message, or since the leader changed.
func (t *followerTracker) silence(id storage.ReplicaID) uint64 {
	return t.now - max(t.lastContact[id], t.since)
}

// InheritISR gives a new leader the last results of its predecessor's InSync and CaughtUp, or nil if
// they are unknown. Call it before ClassifyMembers. The members of inSync need not catch up again. As
// in Kafka, their lag is measured from now.
func (r *Replica) InheritISR(inSync, caughtUp []storage.ReplicaID) {
	r.tracker.admitted = inSync
	r.tracker.inheritedCaughtUp = caughtUp
}

// ClassifyMembers updates the results of CaughtUp, InSync and ReadableFollowers, which are valid only
// on a leader. Call it after an election, and then about once per heartbeat.
func (r *Replica) ClassifyMembers() {
	if r.role != Leader {
		return
	}

	t := &r.tracker
	commit := r.node.BasicStatus().GetCommit()
	t.history.advance(t.now, commit, r.limits.MaxLagTicks)

	// Match indexes are unknown until the leader has applied an entry of its term.
	progressKnown := r.applied.Term == r.term()

	var buf [8]Progress
	members := r.ProgressInto(buf[:])
	t.recordSilent(members)

	isCaughtUp := func(p Progress) bool {
		if p.Learner || !p.Reachable {
			return false
		}
		if progressKnown {
			return r.hasRecentCommits(p.Replica, p.Match)
		}
		return r.isPresumedCaughtUp(p.Replica)
	}

	t.caughtUp = selectMembers(t.caughtUp, members, isCaughtUp)
	t.inSync = selectMembers(t.inSync, members, func(p Progress) bool {
		isVotingLeader := p.Replica == r.id && !p.Learner // Clients expect it in the ISR, even if its disk lags.
		return isVotingLeader || isCaughtUp(p) || r.toleratesLag(p)
	})
	t.nearCommit = selectMembers(t.nearCommit, members, func(p Progress) bool {
		return r.isReadable(p, commit)
	})

	// The next call compares the members with this commit index. It cannot use its own, because
	// commits do not wait for the slowest voter, which under load is almost always slightly behind.
	t.commit = commit

	// A voter that is only presumed to be caught up must not gain the right to lag. Otherwise, an
	// election could admit a voter that is hours behind.
	if progressKnown {
		t.admitted = t.inSync
	}

	replicated := commit
	for _, p := range members {
		if slices.Contains(t.inSync, p.Replica) || slices.Contains(t.nearCommit, p.Replica) {
			replicated = min(replicated, p.Match)
		}
	}
	t.history.discardThrough(replicated)
}

// isPresumedCaughtUp classifies a voter whose progress a new leader does not know yet. Omitting all
// such voters would reject writes after every election.
func (r *Replica) isPresumedCaughtUp(id storage.ReplicaID) bool {
	inherited := r.tracker.inheritedCaughtUp

	// A predecessor that lost its quorum knew nothing about the voters that have just elected a leader.
	hadQuorum := 2*len(inherited) > len(r.conf.GetVoters())
	return id == r.id || !hadQuorum || slices.Contains(inherited, id)
}

// toleratesLag reports whether a member remains in sync although it is not caught up.
func (r *Replica) toleratesLag(p Progress) bool {
	if p.Learner || !p.Reachable || !slices.Contains(r.tracker.admitted, p.Replica) {
		return false
	}

	canCatchUp := r.canCatchUp != nil && r.canCatchUp(p.Replica)
	return canCatchUp && p.Match >= r.tracker.history.overdue
}

// isReadable reports whether consumers may be sent to a member. A few large entries can be minutes
// of lag, so the ISR's time limit also applies, even to a learner: a member must catch up to
// qualify, and then remains readable until it exceeds the allowed lag.
func (r *Replica) isReadable(p Progress, commit uint64) bool {
	if p.Replica == r.id || !p.Reachable || p.Match+maxLagEntries < commit {
		return false
	}
	if r.hasRecentCommits(p.Replica, p.Match) {
		return true
	}

	wasReadable := slices.Contains(r.tracker.nearCommit, p.Replica)
	return wasReadable && p.Match >= r.tracker.history.overdue
}

// selectMembers returns the IDs of the members that satisfy include. Published views share the
// result, so it returns previous if nothing has changed, and a new slice otherwise.
func selectMembers(previous []storage.ReplicaID, members []Progress, include func(Progress) bool) []storage.ReplicaID {
	selected := make([]storage.ReplicaID, 0, 8)
	for _, p := range members {
		if include(p) {
			selected = append(selected, p.Replica)
		}
	}

	if slices.Equal(selected, previous) {
		return previous
	}
	return append([]storage.ReplicaID(nil), selected...)
}

// CaughtUp returns the recently active voters that had all entries committed before the last heartbeat
// interval. It omits a leader whose disk lags. The result is sorted by ID and must not be modified.
func (r *Replica) CaughtUp() []storage.ReplicaID { return r.tracker.caughtUp }

// InSync returns Kafka's ISR: the caught-up voters and those within the allowed lag. A member can lack
// acknowledged records. The result is sorted by ID and must not be modified.
func (r *Replica) InSync() []storage.ReplicaID { return r.tracker.inSync }

// ReadableFollowers returns the other voters and learners that are recently active, close to the
// commit index and within the allowed lag. They are suitable for follower reads.
func (r *Replica) ReadableFollowers() []storage.ReplicaID { return r.tracker.nearCommit }

// DurableCopies returns the number of voters, including the leader, that have fsynced the log up to
// index. It returns 0 on non-leaders.
func (r *Replica) DurableCopies(index uint64) int {
	copies := 0

	var buf [8]Progress
	for _, p := range r.ProgressInto(buf[:]) {
		if !p.Learner && p.Match >= index {
			copies++
		}
	}
	return copies
}

// hasRecentCommits reports whether a member is active and has synced all entries that were
// committed at the last ClassifyMembers.
func (r *Replica) hasRecentCommits(id storage.ReplicaID, match uint64) bool {
	isActive := id == r.id || r.isRecentlyActive(id)
	return isActive && match >= r.tracker.commit
}

// isRecentlyActive reports whether the member's last message, or the start of this leadership, is
// within an election timeout. The limit is one heartbeat interval if its node is down.
func (r *Replica) isRecentlyActive(id storage.ReplicaID) bool {
	if r.tracker.silent[id] {
		return false
	}

	silence := r.tracker.silence(id)
	return silence < uint64(r.limits.HeartbeatTicks) ||
		(silence <= uint64(r.limits.ElectionTicks) && r.healthOf(id) != PeerDown)
}

// DownloadPosition returns the last index that a member has received of the log of a snapshot,
// according to its latest request, or 0. Its match index does not advance during the download.
func (r *Replica) DownloadPosition(id storage.ReplicaID) uint64 {
	return max(r.pins[id].from, 1) - 1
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
		all = append(all, Progress{
			Replica:   m,
			Learner:   kind == raft.ProgressTypeLearner,
			Reachable: m == r.id || r.isRecentlyActive(m),
			Match:     p.Match,
		})
	})

	slices.SortFunc(all, func(a, b Progress) int { return int(int64(a.Replica - b.Replica)) })
	return all
}
