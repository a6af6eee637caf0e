package sim

import (
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// Minimize excludes faults and clients from a failing run in chunks of decreasing size, as long as
// the same invariant fails. It stops when no more can be excluded or after tries runs, and returns
// the smallest run's options and traced report.
func Minimize(o world.Options, failed Report, tries int) (world.Options, Report) {
	m := minimizer{options: o, want: failed.Violations[0].Invariant, tries: tries}
	m.candidates = failed.planIndexes()
	m.tryExclude(failed.faultsAfterViolation(o))

	for size := len(m.candidates) / 2; size > 0 && m.tries > 0; {
		reduced := m.tryExcludeChunks(size)
		if !reduced || size > len(m.candidates) {
			size /= 2
		}
	}

	m.options.Trace = true
	return m.options, Run(m.options)
}

type minimizer struct {
	options    world.Options
	want       world.Invariant
	candidates []int // plan indexes not yet excluded
	tries      int
}

// planIndexes returns the indexes of all faults (positive) and clients (negative).
func (r Report) planIndexes() []int {
	var all []int
	for _, f := range r.Plan {
		all = append(all, f.Number)
	}
	for i := range r.Clients {
		all = append(all, clientPlanIndex(i))
	}
	return all
}

// clientPlanIndex returns the plan index of the scenario's client i. It is negative, so that
// Options.Exclude can list both clients and faults.
func clientPlanIndex(i int) int { return -1 - i }

// faultsAfterViolation returns the faults scheduled too late to have caused the violation.
func (r Report) faultsAfterViolation(o world.Options) []int {
	var late []int
	for _, f := range r.Plan {
		if f.At > r.Simulated {
			late = append(late, f.Number)
		}
	}
	return late
}

// tryExcludeChunks tries to exclude each chunk of the given size and reports whether any attempt
// succeeded.
func (m *minimizer) tryExcludeChunks(size int) bool {
	reduced := false
	for at := 0; at < len(m.candidates) && m.tries > 0; {
		chunk := slices.Clone(m.candidates[at:min(at+size, len(m.candidates))])
		if m.tryExclude(chunk) {
			reduced = true
		} else {
			at += size
		}
	}
	return reduced
}

// tryExclude excludes parts if the same invariant still fails without them.
func (m *minimizer) tryExclude(parts []int) bool {
	if len(parts) == 0 {
		return false
	}

	m.tries--
	o := m.options
	o.Exclude = append(slices.Clone(o.Exclude), parts...)
	r := Run(o)
	if len(r.Violations) == 0 || r.Violations[0].Invariant != m.want {
		return false
	}

	m.options = o
	m.candidates = slices.DeleteFunc(m.candidates, func(p int) bool { return slices.Contains(parts, p) })
	return true
}

// SimulatedHoursPerMinute returns the simulation speed relative to wall clock time.
func SimulatedHoursPerMinute(simulated, elapsed time.Duration) float64 {
	if elapsed <= 0 {
		return 0
	}
	return simulated.Hours() / elapsed.Minutes()
}
