package partition

import "sort"

// minRunLength is the minimum number of entries in a recorded run, and maxRuns is the maximum
// number of runs.
const (
	minRunLength = 8
	maxRuns      = 256
)

// RetainedRun is an inclusive index range that contains only KindRetained entries.
type RetainedRun struct{ From, To uint64 }

// retainedRuns tracks the ranges that sequential readers can skip. It is only an optimization.
type retainedRuns struct {
	closed []RetainedRun // sorted runs of at least minRunLength; immutable
	open   RetainedRun   // latest run; From is 0 if unset
}

// addEntry records a KindRetained entry.
func (r *retainedRuns) addEntry(index uint64) {
	if r.open.From == 0 || r.open.To+1 != index {
		r.open.From = index
	}
	r.open.To = index
	if r.open.To-r.open.From+1 < minRunLength {
		return
	}

	n := len(r.closed)
	if n > 0 && r.closed[n-1].From == r.open.From {
		n--
	}

	// Limiting the capacity makes append copy the slice, which RetainedRuns may have shared.
	r.closed = append(r.closed[:n:n], r.open)
	if len(r.closed) > maxRuns {
		r.closed = r.closed[1:]
	}
}

// dropReclaimed discards runs that end at or below reclaimable.
func (r *retainedRuns) dropReclaimed(reclaimable uint64) {
	for len(r.closed) > 0 && r.closed[0].To <= reclaimable {
		r.closed = r.closed[1:]
	}
}

// RetainedRuns returns the sorted index ranges that contain only compaction output. The slice is
// immutable.
func (p *Partition) RetainedRuns() []RetainedRun { return p.compaction.runs.closed }

// SkipRetainedRun returns the index after the run containing index, or index itself if no run
// contains it.
func SkipRetainedRun(runs []RetainedRun, index uint64) uint64 {
	i := sort.Search(len(runs), func(i int) bool { return runs[i].To >= index })
	if i < len(runs) && runs[i].From <= index {
		return runs[i].To + 1
	}
	return index
}
