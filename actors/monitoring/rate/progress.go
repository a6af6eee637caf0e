package rate

import "time"

// Progress measures the rate of a group in one partition. The group's position is known only at
// checkpoints: when it commits, and while it has no lag. The zero value has no observation.
type Progress struct {
	isObserved bool
	position   int64
	now        int64 // latest observation, in Unix milliseconds

	hasCheckpoint bool
	start, last   mark  // ends of the average
	next          mark  // replaces start after a Window
	gap           int64 // milliseconds between the last two checkpoints
}

// Observe records the group's position. The measurement restarts if the position decreases. After
// a reset to a later offset, the caller must start a new Progress.
func (p *Progress) Observe(now time.Time, position int64, isCaughtUp bool) {
	point := mark{at: now.UnixMilli(), total: position}
	if position < p.position || point.at < p.now {
		*p = Progress{}
	}

	hasCommitted := p.isObserved && position > p.position
	p.isObserved, p.position, p.now = true, position, point.at
	if !hasCommitted && !isCaughtUp {
		return
	}

	if !p.hasCheckpoint {
		p.hasCheckpoint, p.start, p.next, p.last = true, point, point, point
	}
	if point.at-p.next.at >= windowMS {
		p.start, p.next = p.next, point
	}
	p.last, p.gap = point, point.at-p.last.at
}

// PerSecond returns the average between two checkpoints that are at least a Window apart. It
// returns Unknown without them, and once the next checkpoint is overdue by a Window.
func (p *Progress) PerSecond() float64 {
	ms := p.last.at - p.start.at
	if isOverdue := p.now-p.last.at > p.gap+windowMS; ms < windowMS || isOverdue {
		return Unknown
	}
	return 1000 * float64(p.last.total-p.start.total) / float64(ms)
}
