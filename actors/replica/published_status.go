package replica

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

// publishedStatus holds a recent Status. The actor overwrites it in place, so that publishing does
// not allocate. As the only writer, the actor may read it without the lock.
type publishedStatus struct {
	mu     sync.Mutex
	status Status
	at     latency.Timestamp
	ticks  uint64 // value of Actor.ticks
}

// Status returns the replica's published status without using the mailbox. The role, term and
// leader are those of the last mailbox batch. The other fields can be one heartbeat interval older,
// unless the replica is idle.
func (r *Ref) Status() Status {
	p := &r.published
	p.mu.Lock()
	defer p.mu.Unlock()

	s := p.status
	s.Counts.FetchedBytes = r.fetched.Load()
	s.Counts.FetchesOfDeleted = r.fetchesOfDeleted.Load()
	s.Followers = slices.Clone(s.Followers)

	for i, f := range s.Followers {
		// A leader can stay idle, and publish nothing, while a follower is down.
		if f.Lag > 0 && !f.Reachable {
			s.Followers[i].LagTime += time.Duration(p.at.NanosUntil(latency.Now()))
		}
	}
	return s
}

// publishStatusIfDue publishes the status after a tick, after a leadership change and on becoming
// idle. Mailbox batches that only append or replicate records publish nothing.
func (a *Actor) publishStatusIfDue() {
	last := &a.ref.published.status
	leadershipChanged := last.Role != a.status.Role || last.Term != a.status.Term ||
		last.Leader != a.status.Leader || last.Established != a.status.Established

	// A replica that waits for an election permit receives no ticks.
	receivesNoTicks := a.idle != nil || a.status.Leader == 0

	if a.ref.published.ticks != a.ticks || leadershipChanged || receivesNoTicks {
		a.publishStatus()
	}
}

func (a *Actor) publishStatus() {
	p := &a.ref.published
	p.mu.Lock()
	defer p.mu.Unlock()

	a.overwriteStatus(&p.status)
	p.at = latency.Now()
	p.ticks = a.ticks
}
