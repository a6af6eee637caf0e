package transactions

import "time"

// See docs/adr/0063 for what was measured.
const (
	// A node is crowded for crowdedFor after the markers of crowd transactions were under way at once.
	crowd      = 3
	crowdedFor = 250 * time.Millisecond
	// Markers linger lingerFactor times as long as those before them stood in queues, up to
	// longestLinger. What is below shortestLinger gathers too little to be worth the wait.
	lingerFactor   = 3
	shortestLinger = 5 * time.Millisecond
	longestLinger  = 50 * time.Millisecond
	// A new duration counts for one part of so many in the mean, and in the least if it is longer.
	meanOver  = 8
	leastOver = 4096
)

// linger decides how long markers wait for those of other transactions. Together they take one round
// of Raft on each partition, and so do the next batches of their producers. That pays only where
// many end transactions and the nodes are busy; nodes that are merely far apart are not. The zero
// value has nobody wait.
type linger struct {
	// mean and least are of how long markers took from when they left; both 0 before the first. What
	// lies between the two is taken for time in queues.
	mean, least time.Duration
	crowded     time.Time // when that was seen last
}

// took notes how long the markers of a transaction were under way. One that waited for an election
// counts no more than one of a busy node.
func (l *linger) took(d time.Duration) {
	if d = max(d, 1); l.least == 0 {
		l.mean, l.least = d, d
	}
	l.least = min(d, l.least+min(d-l.least, longestLinger)/leastOver)
	l.mean = min(l.mean+(min(d, l.least+longestLinger)-l.mean)/meanOver, l.least+longestLinger)
}

// wait tells how long markers wait that come while so many transactions end, theirs included.
func (l *linger) wait(now time.Time, ending int) time.Duration {
	if ending >= crowd {
		l.crowded = now
	}
	wait := min(lingerFactor*(l.mean-l.least), longestLinger)
	if now.Sub(l.crowded).Abs() > crowdedFor || wait < shortestLinger {
		return 0
	}
	return wait
}
