package handler

import (
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// wait looks again whenever one of the partitions shows something new, until there is enough or the
// time is up.
func (f *fetching) wait() {
	news := make(chan struct{}, 1)
	wake := func() {
		select {
		case news <- struct{}{}:
		default:
		}
	}
	for _, ref := range f.refs() {
		defer ref.Watch(wake)()
	}
	r := f.call.Cluster.Runtime()
	start := r.Now()
	end := start.Add(time.Duration(f.request.MaxWaitMillis) * time.Millisecond)
	for why := somethingCame; ; {
		if answer := f.try(why != somethingCame); answer != nil {
			f.finish(answer)
			return
		}
		why = f.call.await(max(end.Sub(r.Now()), 0), news, f.later, f.ends.told)
		switch {
		case f.early.Load():
			f.pause(start, end)
			why = timeIsUp
		case why == nobodyWaits:
			f.finish(f.outdated())
			return
		}
	}
}

// refs are the replicas that the fetch reads from.
func (f *fetching) refs() []*replica.Ref {
	f.session.mu.Lock()
	defer f.session.mu.Unlock()
	image := f.call.Cluster.Image()
	var refs []*replica.Ref
	for e := f.session.order.Front(); e != nil; e = e.Next() {
		key := e.Value.(*fetched).key
		if t, err := f.topic(image, key); err == nil {
			if p, err := partitionOf(t, key.partition); err == nil {
				if ref := f.call.Cluster.Replica(p.RaftGroup); ref != nil {
					refs = append(refs, ref)
				}
			}
		}
	}
	return refs
}

// growth is how far the partitions of a fetch had come when it looked at them and did not find
// enough. To look again reads everything again: that is of no use before what was missing can have
// come.
type growth struct {
	missing int64 // bytes; 0 before the first look
	seen    reached
}

// reached is how far some partitions have come, all together.
type reached struct {
	written int64
	epochs  int64 // the sum of their leader epochs
	// hidden tells that there is something behind the first open transaction of one, which may appear
	// at once when the sum of those places moves
	hidden bool
	stable int64
}

// add adds a partition.
func (r *reached) add(v *replica.View) {
	r.written += v.Written()
	r.epochs += int64(v.Epoch)
	r.stable += v.LastStable
	r.hidden = r.hidden || v.LastStable < v.HighWatermark
}

// vain reports whether a look at the partitions would not find enough for sure. Whatever there is
// to say of one that does not wait is a reason to look. The caller holds the session's mutex.
func (f *fetching) vain(image *metadata.Image) bool {
	if f.growth.missing == 0 {
		return false
	}
	var now reached
	for e := f.session.order.Front(); e != nil; e = e.Next() {
		want := e.Value.(*fetched)
		t, err := f.topic(image, want.key)
		if err != nil {
			return false
		}
		l, err := reading(f.call.Cluster, t, want.key.partition, want.want.CurrentLeaderEpoch, f.request.Version)
		if err != nil || want.want.FetchOffset < l.view.LogStart {
			return false
		}
		if _, elsewhere := f.nearer(image, l); elsewhere {
			return false
		}
		now.add(l.view)
	}
	seen := f.growth.seen
	shown := f.request.IsolationLevel == committedOnly && seen.hidden && now.stable != seen.stable
	return now.epochs == seen.epochs && !shown && now.written-seen.written < f.growth.missing
}

// fetchCrowd is the fetches that wait for records, or for other answers of their connection. What
// they take together is bounded. Where that is not enough, fetches end early of the connection that
// has most, so that nobody fills it for others.
type fetchCrowd struct {
	limit func() int64 // the most bytes that they take

	mu    sync.Mutex
	bytes int64
	by    map[<-chan struct{}]*fetcher // by the end of their connection
	last  uint64
}

// fetcher is a connection with fetches that wait.
type fetcher struct {
	number uint64 // who came later has a larger one
	bytes  int64
	waits  []*fetching // the one that came first in front
}

// crowdedPause is how long a fetch takes at least that ends early, if it may: its client asks again
// at once.
const crowdedPause = 100 * time.Millisecond

// enter counts a fetch that is about to wait, and ends others early, or that one, if they are too
// many.
func (c *fetchCrowd) enter(f *fetching) {
	c.mu.Lock()
	defer c.mu.Unlock()
	by := f.call.Connection.Closed
	from := c.by[by]
	if from == nil {
		c.last++
		from = &fetcher{number: c.last}
		c.by[by] = from
	}
	from.waits = append(from.waits, f)
	c.count(from, f.bytes)
	for c.bytes > c.limit() {
		end := c.largest().waits[0]
		c.remove(end)
		end.early.Store(true)
		end.ends.tell()
	}
}

// leave tells that a fetch is answered, whether or not it has waited.
func (c *fetchCrowd) leave(f *fetching) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(f)
}

// remove counts a fetch no more, if it is counted. The caller holds mu.
func (c *fetchCrowd) remove(f *fetching) {
	by := f.call.Connection.Closed
	from := c.by[by]
	if from == nil {
		return
	}
	at := slices.Index(from.waits, f)
	if at < 0 {
		return
	}
	from.waits = slices.Delete(from.waits, at, at+1)
	if c.count(from, -f.bytes); len(from.waits) == 0 {
		delete(c.by, by)
	}
}

func (c *fetchCrowd) count(from *fetcher, bytes int64) {
	from.bytes += bytes
	c.bytes += bytes
}

// largest returns the connection whose fetches take most. The caller holds mu.
func (c *fetchCrowd) largest() (limit *fetcher) {
	for _, from := range c.by {
		if limit == nil || from.bytes > limit.bytes || from.bytes == limit.bytes && from.number > limit.number {
			limit = from
		}
	}
	return limit
}

// pause has a fetch that ends early take some time nevertheless.
func (f *fetching) pause(start, end time.Time) {
	r := f.call.Cluster.Runtime()
	if least := start.Add(crowdedPause); least.Before(end) {
		end = least
	}
	r.Wait(max(end.Sub(r.Now()), 0), f.call.Connection.Closed)
}

// ending is an end that is told once, whoever does so first.
type ending struct {
	once sync.Once
	told chan struct{}
}

func newEnding() *ending { return &ending{told: make(chan struct{})} }

func (e *ending) tell() { e.once.Do(func() { close(e.told) }) }
