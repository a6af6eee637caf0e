package clients

import (
	"slices"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// attempt is a request for jobs. Whatever it asked for it may have been given once, as long as
// nobody knows better.
type attempt struct {
	asked world.Instant
	over  world.Instant // 0 while it waits for its answer
}

// attempts are the requests for jobs of which it is not known what was delivered by them.
type attempts struct{ all []*attempt }

// begin notes that somebody asks for jobs.
func (a *attempts) begin(now world.Instant) *attempt {
	one := &attempt{asked: now}
	a.all = append(a.all, one)
	return one
}

// told notes that it is known what was delivered by a request.
func (a *attempts) told(one *attempt) {
	a.all = slices.DeleteFunc(a.all, func(o *attempt) bool { return o == one })
}

// since is how many deliveries there may have been since a moment that nobody knows of.
func (a *attempts) since(at world.Instant) (n int) {
	for _, one := range a.all {
		if one.over == 0 || one.over >= at {
			n++
		}
	}
	return n
}

// counts holds the number of deliveries that a member is told with a job against those that there
// were since it was sent; this one is among the attempts. Each counts once, so the number is no
// higher. It is durable once a report is said to count: what was released comes with a higher one.
func (j *jobs) counts(w *Load, t taken, sent world.Instant) {
	is := j.at(t.at, t.offset)
	lower, upper := is.counted+1, len(is.had)+j.asked.since(sent)
	if is.released >= t.asked {
		lower = 1
	}
	if n := int(t.count); n < lower || n > upper {
		w.ReportViolation(world.ExclusiveOwnership, "%s is told that the record at %s-%d offset %d is delivered for time %d; it is time %d at least, and %d at most", t.by, t.at.Topic, t.at.Number,
			t.offset, n, lower, upper)
	}
}

// released notes that a member gave a job back, and is told that this counts.
func (j *jobs) released(w *Load, t taken) {
	is := j.at(t.at, t.offset)
	is.counted, is.released = max(is.counted, int(t.count)), w.Now
}
