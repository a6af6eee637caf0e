// Package rate computes counter rates for the CLI, the console and the diagnosis.
//
// Counters advance in steps, such as commits and batches. The average over a fixed period depends
// on how many steps happen to fall into it, so a Meter averages from one step to a later step. The
// package has no clock and performs no I/O.
package rate

import "time"

// Unknown is a rate or a duration that has not been measured.
const Unknown = -1

// Window is the observation time that a rate requires. It covers three commits of a default
// consumer. A rate covers one to two windows, or at least the time between two steps.
const Window = 15 * time.Second

const (
	windowMS = int64(Window / time.Millisecond)
	// maxGapMS is the longest pause between steps that counts as a rhythm instead of a stop. It
	// exceeds the longest throttle time.
	maxGapMS = 2 * 60 * 1000
)

// Meter measures the rate of one counter in constant memory. The zero value has no observation.
type Meter struct {
	isObserved bool
	isAligned  bool  // start is a step, and not only the first observation
	since, now int64 // first and latest observation, in Unix milliseconds

	start, last  mark  // ends of the average
	next         mark  // replaces start after a Window
	gap, nextGap int64 // longest time between steps since start and since next, in milliseconds
	activeSince  int64 // time of the first step since the start or a stop
}

type mark struct{ at, total int64 }

// Start begins measuring a counter that is created with the value 0.
func (m *Meter) Start(now time.Time) {
	m.restart(mark{at: now.UnixMilli()})
	m.isAligned = true
}

func (m *Meter) restart(first mark) {
	*m = Meter{isObserved: true, since: first.at, now: first.at, start: first, next: first, last: first}
}

// Add records that the counter has grown by n, which may be 0, since the last observation.
func (m *Meter) Add(now time.Time, n int64) { m.Observe(now, m.last.total+n) }

// Observe records the counter's value, which is negative while the counter does not exist. The
// measurement restarts if the counter appears or decreases, or if the clock moves backward.
func (m *Meter) Observe(now time.Time, total int64) {
	step := mark{at: now.UnixMilli(), total: total}
	isReset := total < m.last.total || (m.last.total < 0 && total >= 0)
	if !m.isObserved || isReset || step.at < m.now {
		m.restart(step)
		return
	}

	if total > m.last.total {
		m.addStep(step)
	}
	m.now = step.at
}

func (m *Meter) addStep(step mark) {
	gap := step.at - m.last.at
	if m.activeSince == 0 || gap > maxGapMS {
		m.activeSince = step.at
	}

	switch {
	case !m.isAligned && gap < windowMS: // This step accumulated for an unknown time.
		m.start, m.next = step, step
	case !m.isAligned || gap > maxGapMS: // The counter resumes after a stop.
		m.start, m.next = mark{at: min(m.now, step.at-windowMS), total: m.last.total}, step
		m.gap, m.nextGap = 0, 0
	case gap >= windowMS:
		m.start, m.next = m.last, step
		m.gap, m.nextGap = gap, 0
	case step.at-m.next.at >= windowMS:
		m.start, m.next = m.next, step
		m.gap, m.nextGap = max(m.nextGap, gap), 0
	default:
		m.gap, m.nextGap = max(m.gap, gap), max(m.nextGap, gap)
	}
	m.last, m.isAligned = step, true
}

// measure returns the counter's increase and the milliseconds that it took. The time by which the
// next step is overdue lowers the rate, and eventually ends it.
func (m *Meter) measure() (increase, ms int64) {
	patience := windowMS
	if isSingleBurst := m.last.at-m.activeSince < windowMS; isSingleBurst {
		patience = maxGapMS // Only the next burst can reveal the rhythm.
	}

	overdue := max(m.now-m.last.at-m.gap, 0)
	if overdue >= patience {
		return 0, overdue
	}
	return m.last.total - m.start.total, m.last.at - m.start.at + overdue
}

// PerSecond returns the rate as of the last observation, or Unknown.
func (m *Meter) PerSecond() float64 {
	increase, ms := m.measure()
	isYoung := m.now-m.since < windowMS
	hasFewSteps := ms < windowMS/2 || (increase == 0 && ms < windowMS)
	if isYoung || hasFewSteps {
		return Unknown
	}
	return 1000 * float64(increase) / float64(ms)
}

// Share returns the contribution of a counter that began with Start to the rate of a sum. Unlike
// PerSecond, it is always known, because the counter added nothing before its start.
func (m *Meter) Share() float64 {
	increase, ms := m.measure()
	return 1000 * float64(increase) / float64(max(ms, windowMS))
}

// Sum adds two rates. The sum is Unknown if either rate is.
func Sum(a, b float64) float64 {
	if a < 0 || b < 0 {
		return Unknown
	}
	return a + b
}

// CatchUpTime returns the time until a lag is consumed, in whole seconds. It returns Unknown unless
// consumption exceeds production by more than the error of their measurement.
func CatchUpTime(lag int64, consumed, produced float64) time.Duration {
	const (
		margin     = 1.1
		maxSeconds = 1e9 // fits in a Duration
	)
	if produced < 0 || consumed <= margin*produced {
		return Unknown
	}
	return time.Duration(min(float64(lag)/(consumed-produced), maxSeconds)) * time.Second
}
