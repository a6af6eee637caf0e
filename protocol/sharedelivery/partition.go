// Package sharedelivery decides who gets which records of a partition in a share group (KIP-932): each
// record goes to one member at a time, and comes again until it is done with.
//
// # Nouns
//
//   - A Partition is what one share group has done with one partition of a topic: what lies before
//     its start is done with, and of what lies from there to its end it knows the State.
//   - A Batch is a range of offsets in one state; a run is one with who has it, until when.
//   - State is all that the next leader must know. It is written after it changed, and nobody is
//     told that his acknowledgement counts before it is durable.
//   - What is to be delivered later is a run of its own if that is soon. Else it is put off: a run
//     of many records of which those are left that are due at a time or later, and the log says
//     which those are. So there may be any number of them.
//
// # Invariants
//
//   - The runs lie side by side from start to end, and the first of them is not done with.
//   - A record is acquired by one member at most, and by none once it is done with.
//   - A record that is done with stays so.
//   - Its count grows by one with every delivery, and with nothing else.
//   - With a delivery limit above 2, a record on its final attempt is the only record of its Fetch.
//   - What a request is refused has changed nothing.
//   - Between two runs that are not done with lies one at most that is. Of the others there are no
//     more than records that are delivered or due soon, and some thousands of those that are put
//     off: which bounds their number.
//   - What is done with in a run that is put off was due before the time of that run.
//
// A Partition is owned by one goroutine and knows no clock: now is in ms, of one that does not go
// back, and larger than 0.
package sharedelivery

import (
	"cmp"
	"math"
	"slices"
)

// Config bounds what a share partition does, by Kafka's settings.
type Config struct {
	LockMS     int64 // how long a member has a record
	MaxRecords int64 // that were delivered, and are not done with
	Deliveries int16 // after so many a record is given up
	Letters    bool  // a dead letter is written of what is given up, or rejected
	// A record that comes back waits for PauseMS before it is delivered again, after each delivery for
	// twice as long as before, and for LongestMS at most.
	PauseMS, LongestMS int64
	Timed              bool // records say when they are to be delivered; see Read
}

// pause is how long a record waits that was delivered so often.
func (c Config) pause(count int16) int64 {
	ms := c.PauseMS
	for ; count > 1 && ms < c.LongestMS; count-- {
		ms *= 2
	}
	return min(ms, max(c.PauseMS, c.LongestMS))
}

// State is how far a record is, by Kafka's numbers.
type State int8

// The states of a record. Acquired is never written: the next leader does not know by whom. A
// record that is Archiving is given up, and its dead letter is not known to be written (KIP-1191).
const (
	Available    State = 0
	Acquired     State = 1
	Acknowledged State = 2
	Archiving    State = 3
	Archived     State = 4
)

// done reports whether there is nothing left to do about a record.
func (s State) done() bool { return s == Acknowledged || s == Archived }

// Batch is a range of offsets that are in one state.
type Batch struct {
	First int64 `json:"First"`
	Last  int64 `json:"Last"`
	State State `json:"State"`
	Count int16 `json:"Count"` // how often it was delivered
}

// Saved is what is durable of a share partition.
type Saved struct {
	Start   int64   `json:"Start"`
	Batches []Batch `json:"Batches"`         // in order
	Done    int32   `json:"Done"`            // records behind the start that are done with
	Later   *Later  `json:"Later,omitempty"` // nil of a group for which records do not say when
}

// run is a batch with whose it is.
type run struct {
	Batch
	member string
	until  int64 // it is acquired, or waits if it is Available; 0 if it does not
	letter letter
	// batchSize is the length of the longest contiguous range in which these records were delivered.
	// It is not persisted; a new leader uses the length of the stored range. See Config.fetchLimit.
	batchSize int64
	times
}

// Partition is a partition as a share group has it.
type Partition struct {
	config     Config
	start, end int64
	runs       []run
	changed    bool // since Save
	clock
}

// New makes a partition of what was saved of it.
func New(c Config, s Saved) *Partition {
	p := &Partition{config: c, start: s.Start, end: s.Start}
	for _, b := range s.Batches {
		if b.First = max(b.First, p.end); b.Last < b.First {
			continue
		}
		p.reach(b.First - 1)
		if b.State == Acquired {
			b.State = Available
		}
		r := run{Batch: b}
		if b.Count > 0 {
			r.batchSize = b.Last - b.First + 1
		}
		if b.State == Archiving {
			r.letter = letter{step: owed, rejected: b.Count < c.Deliveries}
		}
		p.runs, p.end = append(p.runs, r), b.Last+1
	}
	p.load(s.Later)
	p.settle()
	p.changed = false
	return p
}

// reach has the partition know of all offsets up to one: nobody had them yet.
func (p *Partition) reach(last int64) {
	if last >= p.end {
		p.runs = append(p.runs, run{Batch: Batch{First: p.end, Last: last}})
		p.end = last + 1
	}
}

// room is how many records may be delivered for the first time.
func (p *Partition) room() int64 {
	n := p.config.MaxRecords
	for i := range p.runs {
		if r := &p.runs[i]; r.Count > 0 && !r.State.done() {
			n -= r.Last - r.First + 1
		}
	}
	return max(n, 0)
}

// Next returns the first offset that may be delivered; false if none may be before something is
// done with, or due.
func (p *Partition) Next() (offset int64, ok bool) {
	room := p.room()
	for i := range p.runs {
		if r := &p.runs[i]; (p.free(r) || p.unread(r)) && (r.Count > 0 || room > 0) {
			return r.First, true
		}
	}
	return p.end, room > 0 && !p.crowded()
}

// Acquire locks available records with offsets in [first, last] for f.Member and returns their
// ranges. It acquires up to most records, and fewer if they are close to the delivery limit.
func (p *Partition) Acquire(now int64, f *Fetch, first, last, most int64) (got []Batch) {
	room := p.room()
	if last >= p.end && first <= p.end {
		p.reach(min(last, p.end+min(most, room)-1))
	}
	admit := func(r *run) bool {
		return p.free(r) && most > 0 && (r.Count > 0 || room > 0) && f.admit(p.config.fetchLimit(r))
	}
	p.each(first, last, admit, func(r *run) {
		n := min(most, r.Last-r.First+1, f.limit-f.acquired)
		if r.Count == 0 {
			n = min(n, room)
			room -= n
		}
		r.Last = r.First + n - 1
		most -= n
		f.acquired += n
		r.batchSize = max(r.batchSize, n)
		r.State, r.Count, r.member, r.until, r.times = Acquired, r.Count+1, f.Member, now+p.config.LockMS, times{}
		got = append(got, r.Batch)
	})
	return got
}

// Skip gives up what there is nothing to deliver of: offsets that are not in the log any more,
// markers, and what was aborted. Somebody may have them still; then they go when he is done.
func (p *Partition) Skip(first, last int64) {
	if last >= p.end && first <= p.end {
		p.reach(last)
	}
	p.each(first, last, func(r *run) bool { return r.State == Available }, func(r *run) {
		r.State, r.until, r.times, p.changed = Archived, 0, times{}, true
	})
}

// Trim gives up everything before an offset: the log begins there. What a dead letter is owed of
// stays until that is written.
func (p *Partition) Trim(start int64) {
	if start <= p.start {
		return
	}
	if slices.ContainsFunc(p.runs, func(r run) bool { return r.First < start && r.State == Archiving }) {
		p.Skip(p.start, start-1)
		return
	}
	p.end, p.changed = max(p.end, start), true
	for len(p.runs) > 0 && p.runs[0].Last < start {
		p.runs = p.runs[1:]
	}
	if len(p.runs) > 0 {
		p.runs[0] = p.runs[0].part(max(p.runs[0].First, start), p.runs[0].Last)
	}
	p.start = start
	p.settle()
}

// Cut forgets everything from the end of the log on, if there is something. That was lost, and
// other records come in its place: nobody had those.
func (p *Partition) Cut(end int64) (some bool) {
	if p.end <= end {
		return false
	}
	at := p.at(end)
	if at < len(p.runs) && p.runs[at].First < end {
		p.runs[at] = p.runs[at].part(p.runs[at].First, end-1)
		at++
	}
	p.runs, p.changed = p.runs[:at], true
	p.start, p.end, p.exact = min(p.start, end), end, min(p.exact, end)
	p.settle()
	return true
}

// Release takes from a member all that it has: it is gone.
func (p *Partition) Release(now int64, member string) {
	p.each(p.start, p.end, func(r *run) bool { return r.State == Acquired && r.member == member }, func(r *run) { p.giveBack(now, r) })
}

// Expire takes back what was not acknowledged in time, and ends the pauses that are over. It
// reports whether there was anything.
func (p *Partition) Expire(now int64) (some bool) {
	p.each(p.start, p.end, func(r *run) bool { return r.until > 0 && r.until <= now }, func(r *run) {
		if some = true; r.State == Acquired {
			p.giveBack(now, r)
		} else {
			p.arrive(r)
		}
	})
	return some
}

// giveBack has a run delivered again after a pause, unless that was done often enough.
func (p *Partition) giveBack(now int64, r *run) {
	r.State, r.member, r.until, p.changed = Available, "", 0, true
	if r.Count >= p.config.Deliveries {
		p.giveUp(r, false)
	} else if ms := p.config.pause(r.Count); ms > 0 {
		r.until = now + ms
	}
}

// Due returns when Expire has something to do, 0 if never.
func (p *Partition) Due() (at int64) {
	for _, r := range p.runs {
		if r.until > 0 && (at == 0 || r.until < at) {
			at = r.until
		}
	}
	return at
}

// Standing is how far a partition is.
type Standing struct {
	Locked int64 // records that members have
	Oldest int64 // offset of the first that is not done with and does not wait for its time
}

// Standing tells how far the partition is.
func (p *Partition) Standing() Standing {
	s := Standing{Oldest: p.end}
	for i := range p.runs {
		r := &p.runs[i]
		if r.State == Acquired {
			s.Locked += r.Last - r.First + 1
		}
		if !r.State.done() && r.due == 0 {
			s.Oldest = min(s.Oldest, r.First)
		}
	}
	return s
}

// Save returns what is to be made durable, if something has changed since the last call.
func (p *Partition) Save() (s Saved, changed bool) {
	if !p.changed {
		return Saved{}, false
	}
	p.changed = false
	var all []run
	for i := range p.runs {
		p.runs[i].save()
		if r := p.runs[i].kept(); len(all) == 0 || !p.join(&all[len(all)-1], &r) {
			all = append(all, r)
		}
	}
	s = Saved{Start: p.start, Later: p.later(all)}
	var done int64
	for i := range all {
		s.Batches = append(s.Batches, all[i].Batch)
		done += all[i].finished()
	}
	s.Done = int32(min(done, math.MaxInt32))
	return s, true
}

// kept is what is written of a run.
func (r run) kept() run {
	if r.State == Acquired {
		r.State = Available
	}
	r.times.read = false
	return run{Batch: r.Batch, times: r.times}
}

// each changes the runs between two offsets that a condition holds for, which is asked before each
// of them: those that reach beyond are divided. change may shorten a run, whose rest stays as it
// was.
func (p *Partition) each(first, last int64, holds func(*run) bool, change func(*run)) {
	var changed bool
	for at := p.at(first); at < len(p.runs) && p.runs[at].First <= last; at++ {
		whole := p.runs[at]
		if !holds(&whole) {
			continue
		}
		part := whole.part(max(whole.First, first), min(whole.Last, last))
		change(&part)
		changed = true
		pieces := []run{part}
		if whole.First < part.First {
			pieces = []run{whole.part(whole.First, part.First-1), part}
		}
		if whole.Last > part.Last {
			pieces = append(pieces, whole.part(part.Last+1, whole.Last))
		}
		if len(pieces) == 1 {
			p.runs[at] = part
			continue
		}
		p.runs = slices.Replace(p.runs, at, at+1, pieces...)
		if at += len(pieces) - 1; whole.Last > part.Last {
			at-- // the rest is looked at next
		}
	}
	if changed {
		p.settle()
	}
}

// at returns which run has an offset: the first that does not end before it.
func (p *Partition) at(offset int64) int {
	at, _ := slices.BinarySearchFunc(p.runs, offset, func(r run, offset int64) int { return cmp.Compare(r.Last, offset) })
	return at
}

// settle joins runs that are alike, and moves the start to the first record that is not done with.
func (p *Partition) settle() {
	for len(p.runs) > 0 && p.runs[0].State.done() {
		p.start, p.changed = p.runs[0].Last+1, true
		p.runs = p.runs[1:]
	}
	if len(p.runs) == 0 {
		p.start = p.end
		p.runs = nil
		return
	}
	joined := p.runs[:1]
	for _, r := range p.runs[1:] {
		if !p.join(&joined[len(joined)-1], &r) {
			joined = append(joined, r)
		}
	}
	p.runs = joined
}

// join has a run be one with the next, if that is possible.
func (p *Partition) join(r, next *run) bool {
	if !r.like(next) {
		return p.putOffWith(r, next)
	}
	r.Last, r.over = next.Last, r.over+next.over
	r.batchSize = max(r.batchSize, next.batchSize)
	if r.State == Acquired { // one fetch acquired several log batches
		r.batchSize = max(r.batchSize, r.Last-r.First+1)
	}
	return true
}

// like reports whether two runs that lie side by side can be one. How a record was done with does
// not count any more: so there is at most one run of those between two others.
func (r *run) like(o *run) bool {
	return r.State.done() && o.State.done() ||
		r.State == o.State && r.Count == o.Count && r.member == o.member && r.until == o.until && r.letter == o.letter &&
			r.due == o.due && r.read == o.read
}
