// Package sharedelivery is the share-partition state machine (KIP-932). It delivers each record to
// one member at a time until the record is complete, meaning acknowledged or archived.
//
// # Concepts
//
//   - A Partition is one share group's progress on one topic partition. Records below its start
//     offset are complete. It tracks the State of each record from there to its end offset.
//   - A Batch is an offset range with one state. A run adds the lock owner and deadline.
//   - A Snapshot is the state that the next leader needs. Acknowledgements are confirmed only after
//     it is durable.
//   - A delayed record that is due soon has its own run. Other delayed records share deferred runs,
//     which store only the earliest due time and are rescanned from the log. The number of delayed
//     records is therefore unlimited.
//
// # Invariants
//
//   - The runs are contiguous from start to end, and the first run is incomplete.
//   - A record is acquired by at most one member, and never after it is complete.
//   - A complete record stays complete.
//   - The delivery count increases by one per delivery and never otherwise.
//   - With a delivery limit above 2, a record on its final attempt is the only record of its Fetch.
//   - A rejected request changes nothing.
//   - Complete runs are never adjacent. Incomplete runs are limited to the number of records in
//     flight or due soon, plus a few thousand deferred runs.
//   - Every complete record in a deferred run was due before the run's due time.
//
// A Partition is not safe for concurrent use and reads no clock. Callers pass now as positive,
// monotonic milliseconds.
package sharedelivery

import (
	"cmp"
	"math"
	"slices"
)

// Config holds the share group settings that apply to a partition.
type Config struct {
	LockMS        int64 // acquisition lock duration
	MaxRecords    int64 // maximum delivered but incomplete records
	MaxDeliveries int16 // delivery attempts before a record is archived
	DeadLetters   bool  // write rejected and exhausted records to a dead-letter topic
	// BackoffMS is the delay before the first redelivery. It doubles with each delivery, up to
	// MaxBackoffMS.
	BackoffMS, MaxBackoffMS int64
	DelayedDelivery         bool // honor per-record delivery times; see SetDeliveryTimes
}

// retryBackoff returns the redelivery delay in milliseconds after count deliveries.
func (c Config) retryBackoff(count int16) int64 {
	ms := c.BackoffMS
	for ; count > 1 && ms < c.MaxBackoffMS; count-- {
		ms *= 2
	}
	return min(ms, max(c.BackoffMS, c.MaxBackoffMS))
}

// State is a record's delivery state, using Kafka's codes.
type State int8

// Record states. Acquired is never persisted, because lock owners do not survive a leader change.
// Archiving means that delivery has stopped but the dead-letter write is unconfirmed (KIP-1191).
const (
	Available    State = 0
	Acquired     State = 1
	Acknowledged State = 2
	Archiving    State = 3
	Archived     State = 4
)

// isComplete reports whether s is a terminal state.
func (s State) isComplete() bool { return s == Acknowledged || s == Archived }

// Batch is an inclusive offset range with one state and delivery count.
type Batch struct {
	First int64 `json:"First"`
	Last  int64 `json:"Last"`
	State State `json:"State"`
	Count int16 `json:"Count"` // delivery count
}

// Snapshot is the persisted state of a share partition.
type Snapshot struct {
	Start   int64       `json:"Start"`
	Batches []Batch     `json:"Batches"`         // in order
	Done    int32       `json:"Done"`            // completed records after Start
	Delay   *DelayState `json:"Delay,omitempty"` // nil without delayed delivery
}

// run is a Batch with its lock and scheduling state.
type run struct {
	Batch
	member     string
	deadline   int64 // lock expiry if Acquired, end of the wait if Available, or 0
	deadLetter deadLetterState
	// batchSize is the length of the longest contiguous range in which these records were delivered.
	// It is not persisted; a new leader uses the length of the stored range. See Config.fetchLimit.
	batchSize int64
	schedule
}

// Partition is the delivery state of one topic partition for one share group.
type Partition struct {
	config     Config
	start, end int64
	runs       []run
	changed    bool // since Save
	wallClock
}

// New restores a Partition from a snapshot.
func New(c Config, s Snapshot) *Partition {
	p := &Partition{config: c, start: s.Start, end: s.Start}
	for _, b := range s.Batches {
		b.First = max(b.First, p.end)
		if b.Last < b.First {
			continue
		}

		p.extendTo(b.First - 1)
		if b.State == Acquired {
			b.State = Available
		}
		r := run{Batch: b}
		if b.Count > 0 {
			r.batchSize = b.Last - b.First + 1
		}

		// The snapshot does not store why delivery stopped. A record below the delivery limit is
		// taken to be rejected.
		if b.State == Archiving {
			r.deadLetter = deadLetterState{stage: stageReady, rejected: b.Count < c.MaxDeliveries}
		}
		p.runs = append(p.runs, r)
		p.end = b.Last + 1
	}

	p.loadDelayState(s.Delay)
	p.normalize()
	p.changed = false
	return p
}

// extendTo tracks all offsets through last, adding new offsets as available.
func (p *Partition) extendTo(last int64) {
	if last >= p.end {
		p.runs = append(p.runs, run{Batch: Batch{First: p.end, Last: last}})
		p.end = last + 1
	}
}

// inFlightCapacity returns the number of additional records that may be delivered for the first
// time.
func (p *Partition) inFlightCapacity() int64 {
	n := p.config.MaxRecords
	for i := range p.runs {
		if r := &p.runs[i]; r.Count > 0 && !r.State.isComplete() {
			n -= r.Last - r.First + 1
		}
	}
	return max(n, 0)
}

// Next returns the first offset to fetch. It returns false if delivery must wait until records
// complete or become due.
func (p *Partition) Next() (offset int64, ok bool) {
	capacity := p.inFlightCapacity()
	for i := range p.runs {
		r := &p.runs[i]
		hasRoom := r.Count > 0 || capacity > 0 // a redelivered record already counts as in flight
		if hasRoom && (p.isDeliverable(r) || p.needsScan(r)) {
			return r.First, true
		}
	}

	return p.end, capacity > 0 && !p.atDelayedRunLimit()
}

// Acquire locks available records with offsets in [first, last] for f.Member and returns their
// ranges. It acquires up to maxRecords records, and fewer if they are close to the delivery limit.
func (p *Partition) Acquire(now int64, f *Fetch, first, last, maxRecords int64) (got []Batch) {
	capacity := p.inFlightCapacity()
	if last >= p.end && first <= p.end {
		p.extendTo(min(last, p.end+min(maxRecords, capacity)-1))
	}

	admit := func(r *run) bool {
		hasRoom := maxRecords > 0 && (r.Count > 0 || capacity > 0)
		if !hasRoom || !p.isDeliverable(r) {
			return false
		}

		// f.admit can lower the fetch's limit, so it must see only runs that are otherwise eligible.
		return f.admit(p.config.fetchLimit(r))
	}
	p.updateRuns(first, last, admit, func(r *run) {
		n := min(maxRecords, r.Last-r.First+1, f.limit-f.acquired)
		if r.Count == 0 {
			n = min(n, capacity)
			capacity -= n
		}

		r.Last = r.First + n - 1
		maxRecords -= n
		f.acquired += n
		r.batchSize = max(r.batchSize, n)

		r.State = Acquired
		r.Count++
		r.member = f.Member
		r.deadline = now + p.config.LockMS
		r.schedule = schedule{}
		got = append(got, r.Batch)
	})

	return got
}

// Skip archives the available offsets in [first, last], such as deleted records, control markers
// and aborted records. Acquired offsets stay with their member.
func (p *Partition) Skip(first, last int64) {
	if last >= p.end && first <= p.end {
		p.extendTo(last)
	}
	p.updateRuns(first, last, func(r *run) bool { return r.State == Available }, func(r *run) {
		r.State = Archived
		r.deadline = 0
		r.schedule = schedule{}
		p.changed = true
	})
}

// Trim discards the state below the log start offset. Records that await a dead-letter write are
// retained until it completes.
func (p *Partition) Trim(start int64) {
	if start <= p.start {
		return
	}

	if slices.ContainsFunc(p.runs, func(r run) bool { return r.First < start && r.State == Archiving }) {
		p.Skip(p.start, start-1)
		return
	}

	p.end = max(p.end, start)
	p.changed = true
	for len(p.runs) > 0 && p.runs[0].Last < start {
		p.runs = p.runs[1:]
	}
	if len(p.runs) > 0 {
		p.runs[0] = p.runs[0].slice(max(p.runs[0].First, start), p.runs[0].Last)
	}
	p.start = start
	p.normalize()
}

// Truncate discards the state at and after the log end offset, and reports whether any existed.
// After log data is lost, new undelivered records reuse those offsets.
func (p *Partition) Truncate(end int64) (changed bool) {
	if p.end <= end {
		return false
	}

	at := p.runIndex(end)
	if at < len(p.runs) && p.runs[at].First < end {
		p.runs[at] = p.runs[at].slice(p.runs[at].First, end-1)
		at++
	}

	p.runs = p.runs[:at]
	p.start = min(p.start, end)
	p.end = end
	p.enforcedFrom = min(p.enforcedFrom, end)
	p.changed = true
	p.normalize()
	return true
}

// Release releases all records acquired by a departed member.
func (p *Partition) Release(now int64, member string) {
	isHeld := func(r *run) bool { return r.State == Acquired && r.member == member }
	p.updateRuns(p.start, p.end, isHeld, func(r *run) { p.releaseRun(now, r) })
}

// Expire releases expired locks and ends elapsed waits. It reports whether any run changed.
func (p *Partition) Expire(now int64) (changed bool) {
	isExpired := func(r *run) bool { return r.deadline > 0 && r.deadline <= now }
	p.updateRuns(p.start, p.end, isExpired, func(r *run) {
		changed = true
		if r.State == Acquired {
			p.releaseRun(now, r)
		} else {
			p.endWait(r)
		}
	})
	return changed
}

// releaseRun makes r available after the retry backoff, or archives it at the delivery limit.
func (p *Partition) releaseRun(now int64, r *run) {
	r.State = Available
	r.member = ""
	r.deadline = 0
	p.changed = true

	if r.Count >= p.config.MaxDeliveries {
		p.archive(r, false)
	} else if ms := p.config.retryBackoff(r.Count); ms > 0 {
		r.deadline = now + ms
	}
}

// NextDeadline returns the next time at which Expire must be called, or 0.
func (p *Partition) NextDeadline() (at int64) {
	for _, r := range p.runs {
		if r.deadline > 0 && (at == 0 || r.deadline < at) {
			at = r.deadline
		}
	}
	return at
}

// Progress summarizes a partition's delivery state.
type Progress struct {
	Locked int64 // number of acquired records
	Oldest int64 // first offset that is neither complete nor delayed
}

// Progress returns the current delivery progress.
func (p *Partition) Progress() Progress {
	s := Progress{Oldest: p.end}
	for i := range p.runs {
		r := &p.runs[i]
		if r.State == Acquired {
			s.Locked += r.Last - r.First + 1
		}
		if !r.State.isComplete() && r.due == 0 {
			s.Oldest = min(s.Oldest, r.First)
		}
	}
	return s
}

// Save returns a snapshot to persist if the state has changed since the last call.
func (p *Partition) Save() (s Snapshot, changed bool) {
	if !p.changed {
		return Snapshot{}, false
	}

	p.changed = false

	// Runs that differ only in their volatile state become one batch of the snapshot.
	var all []run
	for i := range p.runs {
		p.runs[i].markSaving()
		r := p.runs[i].persistentForm()
		merged := len(all) > 0 && p.tryMerge(&all[len(all)-1], &r)
		if !merged {
			all = append(all, r)
		}
	}

	s = Snapshot{Start: p.start, Delay: p.saveDelayState(all)}
	var done int64
	for i := range all {
		s.Batches = append(s.Batches, all[i].Batch)
		done += all[i].completedCount()
	}
	s.Done = int32(min(done, math.MaxInt32))
	return s, true
}

// persistentForm returns r without its volatile state.
func (r run) persistentForm() run {
	if r.State == Acquired {
		r.State = Available
	}
	r.schedule.scanned = false
	return run{Batch: r.Batch, schedule: r.schedule}
}

// updateRuns applies change to the part of each run within [first, last], splitting runs at the
// boundaries. It calls matches just before each run and skips the run on false. change may shorten
// a run, in which case the remainder retains its state.
func (p *Partition) updateRuns(first, last int64, matches func(*run) bool, change func(*run)) {
	var changed bool
	for at := p.runIndex(first); at < len(p.runs) && p.runs[at].First <= last; at++ {
		original := p.runs[at]
		if !matches(&original) {
			continue
		}

		part := original.slice(max(original.First, first), min(original.Last, last))
		change(&part)
		changed = true

		pieces := []run{part}
		if original.First < part.First {
			pieces = []run{original.slice(original.First, part.First-1), part}
		}
		if original.Last > part.Last {
			pieces = append(pieces, original.slice(part.Last+1, original.Last))
		}

		if len(pieces) == 1 {
			p.runs[at] = part
			continue
		}

		p.runs = slices.Replace(p.runs, at, at+1, pieces...)
		at += len(pieces) - 1
		if original.Last > part.Last {
			at-- // visit the remainder next
		}
	}

	if changed {
		p.normalize()
	}
}

// runIndex returns the index of the first run that ends at or after offset.
func (p *Partition) runIndex(offset int64) int {
	at, _ := slices.BinarySearchFunc(p.runs, offset, func(r run, offset int64) int {
		return cmp.Compare(r.Last, offset)
	})
	return at
}

// normalize merges adjacent runs and advances the start offset to the first incomplete record.
func (p *Partition) normalize() {
	for len(p.runs) > 0 && p.runs[0].State.isComplete() {
		p.start = p.runs[0].Last + 1
		p.changed = true
		p.runs = p.runs[1:]
	}

	if len(p.runs) == 0 {
		p.start = p.end
		p.runs = nil
		return
	}

	joined := p.runs[:1]
	for _, r := range p.runs[1:] {
		if !p.tryMerge(&joined[len(joined)-1], &r) {
			joined = append(joined, r)
		}
	}
	p.runs = joined
}

// tryMerge merges next into r if possible and reports whether it did.
func (p *Partition) tryMerge(r, next *run) bool {
	if !r.isEquivalent(next) {
		return p.mergeDeferred(r, next)
	}

	r.Last = next.Last
	r.completed += next.completed
	r.batchSize = max(r.batchSize, next.batchSize)
	if r.State == Acquired { // one fetch acquired several log batches
		r.batchSize = max(r.batchSize, r.Last-r.First+1)
	}
	return true
}

// isEquivalent reports whether two adjacent runs have the same state. All complete states are
// equivalent, so complete runs always merge.
func (r *run) isEquivalent(o *run) bool {
	if r.State.isComplete() && o.State.isComplete() {
		return true
	}

	sameDelivery := r.State == o.State && r.Count == o.Count && r.deadLetter == o.deadLetter
	sameSchedule := r.deadline == o.deadline && r.due == o.due && r.scanned == o.scanned
	return sameDelivery && sameSchedule && r.member == o.member
}
