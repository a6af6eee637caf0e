package txn

import (
	"cmp"
	"slices"
)

// MaxPauseMS is the time after which a commit pause ends without a call to ResumeCommits.
const MaxPauseMS = 2000

// pauseKey is the wait queue key of paused commits. It is not a valid transactional ID.
const pauseKey = ""

// commitPause delays commit decisions while a backup reads the log end offsets (ADR 27). It is not
// persisted. The zero value means that commits are not paused.
//
// A restore point must contain each transaction entirely or not at all, but markers reach the
// partitions at different times. The backup therefore stops new decisions and waits for the markers
// of earlier commits. Delaying only the markers would acknowledge commits that the restore point
// excludes. Aborts continue, because a restore aborts open transactions anyway.
type commitPause struct {
	token    string
	deadline int64
}

// PauseCommits delays new commit decisions until ResumeCommits, or for at most MaxPauseMS. It
// reports whether the markers of all earlier commits are written. The caller polls with the same
// nonempty token, which does not extend the pause. A different token replaces the previous token.
func (c *Coordinator) PauseCommits(now int64, token string) (drained bool) {
	if c.pause.token == "" {
		c.pause.deadline = now + MaxPauseMS
	}
	c.pause.token = token

	for _, t := range c.open {
		if t.state == prepareCommit {
			return false
		}
	}
	return true
}

// PendingCommits returns the committed transactions that may have unwritten markers, sorted by
// transactional ID. The result is read-only. An element is identical to the one that
// TakePendingMarkers returned, if the markers were already requested.
func (c *Coordinator) PendingCommits() (all []*PendingMarkers) {
	for _, t := range c.open {
		switch {
		case t.state != prepareCommit:
			// Ongoing and aborting transactions have no commit markers.
		case t.markers != nil:
			all = append(all, t.markers)
		default:
			all = append(all, &PendingMarkers{TransactionalID: t.id, Topics: t.topics, PrepareTime: t.updateTime})
		}
	}

	slices.SortFunc(all, func(a, b *PendingMarkers) int { return cmp.Compare(a.TransactionalID, b.TransactionalID) })
	return all
}

// ResumeCommits ends the pause with the given token. It reports whether the pause was still in
// effect, which proves that this coordinator has decided no commit since the last PauseCommits
// call.
func (c *Coordinator) ResumeCommits(now int64, token string) (intact bool) {
	if token == "" || c.pause.token != token {
		return false
	}

	c.pause = commitPause{}
	c.waiters.resumeWaiters(now, pauseKey)
	return true
}

// endWaitKey returns the wait queue key for an EndTxn request that cannot run yet. t may be nil.
func (c *Coordinator) endWaitKey(t *transaction, commit bool) (key string, wait bool) {
	switch {
	case t == nil:
		return "", false
	case t.isPrepared():
		return t.id, true
	}
	return pauseKey, commit && t.state == ongoing && c.pause.token != ""
}
