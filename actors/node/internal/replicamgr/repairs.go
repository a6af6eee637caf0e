package replicamgr

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/invariants"
)

const (
	// maxFaults limits the faults of a replica, and separately its unverified ranges.
	maxFaults = 1024
	// maxQueuedChunks limits the received chunks that wait for a replica's repair task.
	maxQueuedChunks = 4
)

// faultState is the progress of a fault's repair. A fault of any state ends when its entries are
// repaired, deleted or readable again. The repair task changes the state after a round of requests:
//
//	requesting -> waiting  after repairPatience, if the round met an obstacle
//	requesting -> noCopy   after repairPatience, if every member has replied that it has no copy
//	waiting    -> noCopy   if every member has replied that it has no copy
//	noCopy     -> waiting  if the round met an obstacle
type faultState int

const (
	requesting faultState = iota // readers wait for the repair
	waiting                      // reads fail, but an intact copy may exist
	noCopy                       // reads fail, and no member has an intact copy
)

// diagnosis is the state of a fault, with the details for the status.
type diagnosis struct {
	state     faultState
	obstacles []string // what the repair waits for; not empty if and only if state is waiting
	offsets   string   // the affected records, if they are known
}

// fault is corrupt data of a replica that remains in service. A fault is immutable, apart from its
// diagnosis and ruledOut, which repairTable.mu guards.
type fault struct {
	damage *storage.Damage // nil if the scope is unknown, which only a group's only voter tolerates
	cause  error
	retry  func() error // repeats the failed read; set only without damage
	since  time.Time

	diagnosis
	// ruledOut lists the members that have replied in the latest round that they have no copy. The
	// slice is immutable.
	ruledOut []storage.ReplicaID
}

// overlaps reports whether f includes any of the entries from first to last.
func (f *fault) overlaps(first, last uint64) bool {
	return f.damage != nil && f.damage.First <= last && first <= f.damage.Last
}

// entries returns the range of f, which is the entire log if its scope is unknown.
func (f *fault) entries() entryRange {
	if f.damage == nil {
		return entryRange{Last: maxIndex}
	}
	return entryRange{First: f.damage.First, Last: f.damage.Last}
}

// narrowed returns a copy of f for a part of its entries. The caller must hold repairTable.mu.
func (f *fault) narrowed(first, last uint64) *fault {
	part, damage := *f, *f.damage
	damage.First, damage.Last = first, last
	part.damage = &damage
	return &part
}

// repairJob holds the faults of one replica. It has one task, which ends when no fault and no
// unverified range remains.
type repairJob struct {
	raftGroup storage.RaftGroupID
	replica   storage.ReplicaID
	restored  bool // it was loaded from the damage file
	// These channels receive a token when a fault or a chunk is added.
	faultAdded, chunkAdded chan struct{}

	// These fields are guarded by repairTable.mu.
	faults []*fault // copied on write, in the order of their detection
	chunks []*raft.Chunk
	// unverified holds entries that were found damaged, and may lack a fault. See unverified.go.
	unverified []entryRange
}

// wake puts a token into a channel with a capacity of one, unless it has one.
func wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// repairTable holds the faults of the local replicas. The zero value is ready to use.
type repairTable struct {
	// size is the number of jobs. It spares the reads of an undamaged node the mutex.
	size atomic.Int64
	// changed fires when a fault is removed or changes its state.
	changed nodectx.Signal
	// jobAdded fires when a replica starts to await a repair.
	jobAdded nodectx.Signal

	mu   sync.Mutex
	jobs map[storage.ReplicaID]*repairJob
}

// addJobLocked creates the job of a replica that has none. The caller must hold t.mu.
func (t *repairTable) addJobLocked(s storage.RaftGroupID, r storage.ReplicaID) *repairJob {
	j := &repairJob{raftGroup: s, replica: r, faultAdded: make(chan struct{}, 1), chunkAdded: make(chan struct{}, 1)}
	if t.jobs == nil {
		t.jobs = make(map[storage.ReplicaID]*repairJob)
	}

	t.jobs[r] = j
	t.size.Add(1)
	t.jobAdded.Fire()
	return j
}

// add records f unless an existing fault covers it. It returns the replica's job if this call
// created it.
func (t *repairTable) add(s storage.RaftGroupID, r storage.ReplicaID, f *fault) (created *repairJob) {
	t.mu.Lock()
	defer t.mu.Unlock()

	j := t.jobs[r]
	if j == nil {
		j = t.addJobLocked(s, r)
		created = j
	}

	covers := func(known *fault) bool {
		if f.damage == nil || known.damage == nil {
			return f.damage == known.damage
		}
		return known.damage.First <= f.damage.First && f.damage.Last <= known.damage.Last
	}
	if slices.ContainsFunc(j.faults, covers) {
		return created
	}
	if len(j.faults) >= maxFaults {
		j.addUnverifiedLocked(f.entries())
		return created
	}

	j.faults = append(slices.Clip(j.faults), f)
	wake(j.faultAdded)
	return created
}

// find returns the fault with the lowest entry from first to last, or nil. stalled is set if
// its readers no longer wait.
func (t *repairTable) find(r storage.ReplicaID, first, last uint64) (lowest *fault, stalled bool) {
	if t.size.Load() == 0 {
		return nil, false
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	j := t.jobs[r]
	if j == nil {
		return nil, false
	}

	for _, f := range j.faults {
		if f.overlaps(first, last) && (lowest == nil || f.damage.First < lowest.damage.First) {
			lowest = f
		}
	}
	return lowest, lowest != nil && lowest.state != requesting
}

// faultsOf returns a replica's faults. The caller must not modify the slice.
func (t *repairTable) faultsOf(r storage.ReplicaID) []*fault {
	t.mu.Lock()
	defer t.mu.Unlock()
	if j := t.jobs[r]; j != nil {
		return j.faults
	}
	return nil
}

// remove deletes a fault whose first entry needs no repair. Its other entries become unverified.
func (t *repairTable) remove(j *repairJob, f *fault) {
	t.mu.Lock()
	defer t.mu.Unlock()

	j.faults = slices.DeleteFunc(slices.Clone(j.faults), func(other *fault) bool { return other == f })
	if d := f.damage; d != nil && d.First < d.Last {
		j.addUnverifiedLocked(entryRange{First: d.First + 1, Last: d.Last})
	}
}

// removeEntries removes the entries from first to last from a job's faults.
func (t *repairTable) removeEntries(j *repairJob, first, last uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()

	var remaining []*fault
	for _, f := range j.faults {
		if !f.overlaps(first, last) {
			remaining = append(remaining, f)
			continue
		}
		if f.damage.First < first {
			remaining = append(remaining, f.narrowed(f.damage.First, first-1))
		}
		if last < f.damage.Last {
			remaining = append(remaining, f.narrowed(last+1, f.damage.Last))
		}
	}
	j.faults = remaining
}

// finish deletes a job unless it has faults or unverified ranges, and reports whether it did.
func (t *repairTable) finish(j *repairJob) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	if len(j.faults) > 0 || len(j.unverified) > 0 {
		return false
	}
	delete(t.jobs, j.replica)
	t.size.Add(-1)
	return true
}

// setDiagnosis replaces a fault's diagnosis, and returns the previous state.
func (t *repairTable) setDiagnosis(f *fault, d diagnosis) (previous faultState) {
	if invariants.Enabled() && (d.state == requesting || (d.state == waiting) != (len(d.obstacles) > 0)) {
		invariants.Failf("a fault enters state %d with the obstacles %q", d.state, d.obstacles)
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	previous, f.diagnosis = f.state, d
	return previous
}

// setRuledOut replaces the members that have no copy of a fault's entries.
func (t *repairTable) setRuledOut(f *fault, members []storage.ReplicaID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	f.ruledOut = members
}

// isStalledLocked reports whether j has a fault whose readers no longer wait. The caller must hold
// repairTable.mu.
func (j *repairJob) isStalledLocked() bool {
	return slices.ContainsFunc(j.faults, func(f *fault) bool { return f.state != requesting })
}

// faultSummary describes the faults of a replica that have the same state.
type faultSummary struct {
	job     *repairJob
	oldest  fault
	offsets []string // of each fault that affects known offsets
}

// summarize returns the replicas with faults in the given state, sorted by ID.
func (t *repairTable) summarize(state faultState) (all []faultSummary) {
	t.eachJob(func(j *repairJob) {
		s := faultSummary{job: j}
		for _, f := range j.faults {
			if f.state != state {
				continue
			}
			if s.oldest.cause == nil {
				s.oldest = *f
			}
			if f.offsets != "" && !slices.Contains(s.offsets, f.offsets) {
				s.offsets = append(s.offsets, f.offsets)
			}
		}
		if s.oldest.cause != nil {
			all = append(all, s)
		}
	})
	return all
}

// eachJob calls f for each job in order of replica ID. It holds t.mu during the calls.
func (t *repairTable) eachJob(f func(*repairJob)) {
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, r := range slices.Sorted(maps.Keys(t.jobs)) {
		f(t.jobs[r])
	}
}

// stalledJobs returns the jobs with a fault whose readers no longer wait, sorted by replica ID.
func (t *repairTable) stalledJobs() (all []*repairJob) {
	t.eachJob(func(j *repairJob) {
		if j.isStalledLocked() {
			all = append(all, j)
		}
	})
	return all
}

// putChunk queues a chunk for the task of its replica. It drops a chunk that no task can use.
func (t *repairTable) putChunk(c *raft.Chunk) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if j := t.jobs[c.To]; j != nil && j.raftGroup == c.RaftGroup && len(j.chunks) < maxQueuedChunks {
		j.chunks = append(j.chunks, c)
		wake(j.chunkAdded)
	}
}

// takeChunks returns and removes a job's queued chunks.
func (t *repairTable) takeChunks(j *repairJob) []*raft.Chunk {
	t.mu.Lock()
	defer t.mu.Unlock()

	chunks := j.chunks
	j.chunks = nil
	return chunks
}
