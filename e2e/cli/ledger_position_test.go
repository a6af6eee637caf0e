//go:build diagnosis

package cli

import (
	"slices"
	"time"
)

// groupLog is the ledger's account of a group.
type groupLog struct {
	name, kind string
	positions  map[*partitionLog]*groupPosition // all partitions of the committed and assigned topics

	// member returns the ID and the epoch of the only member. It is nil if the group has none.
	member func() (id string, epoch int32)
}

// groupPosition derives the figures of a group in one partition. It follows the definitions in
// docs/reference/diagnostics.md, and shares no code with the product.
type groupPosition struct {
	log *partitionLog

	committed tally   // empty without a commit; a share group's start offset
	completed []int64 // offsets after the start offset that a share group has acknowledged
}

func (g *groupLog) position(p *partitionLog) *groupPosition {
	for _, log := range p.topic.partitions {
		if g.positions[log] == nil {
			g.positions[log] = &groupPosition{log: log}
		}
	}
	return g.positions[p]
}

// latestCommit returns the committed offset, or 0.
func (p *groupPosition) latestCommit() (offset int64) {
	for _, i := range p.committed {
		offset += int64(i.amount)
	}
	return offset
}

func (p *groupPosition) commit(at period, offset int64) {
	p.committed = append(p.committed, increment{period: at, amount: float64(offset - p.latestCommit())})
}

// skipCompleted returns the first offset from offset on that a share group has not acknowledged.
func (p *groupPosition) skipCompleted(offset int64) int64 {
	for slices.Contains(p.completed, offset) {
		offset++
	}
	return offset
}

// offset returns the position from which the lag counts.
func (p *groupPosition) offset(at period) bounds {
	return p.committed.total(at).atLeast(exactly(p.log.start))
}

func (p *groupPosition) isBeyondEnd() bool { return p.latestCommit() > p.log.end() }

// uncompleted returns the number of offsets in [from, to) that a share group has not acknowledged.
func (p *groupPosition) uncompleted(from, to int64) int64 {
	n := max(to-from, 0)
	for _, offset := range p.completed {
		if from <= offset && offset < to {
			n--
		}
	}
	return n
}

// lag returns the partition's share of the total lag.
func (p *groupPosition) lag(at period) bounds {
	if !p.hasCommit() {
		return bounds{}
	}

	const maxTailOffsets = 100 // up to which offsets without a pending record are no lag
	between := func(from, to float64) float64 {
		_, _, isPending := p.log.firstPending(int64(from), int64(to))
		if !isPending && to-from <= maxTailOffsets {
			return 0
		}
		return float64(p.uncompleted(int64(from), int64(to)))
	}

	offset, end := p.offset(at), p.log.offsets.total(at)
	return bounds{low: between(offset.high, end.low), high: between(offset.low, end.high)}
}

// timeLag returns the seconds since the first pending record was written. delay is the time that
// the nodes may take to note a write.
func (p *groupPosition) timeLag(at period, delay time.Duration) (b bounds) {
	if !p.hasCommit() {
		return b
	}

	offset, end := p.offset(at), p.log.offsets.total(at)
	if _, written, found := p.log.firstPending(int64(offset.high), int64(end.low)); found {
		b.low = max((at.begin.Sub(written.end) - delay).Seconds(), 0)
	}
	if _, written, found := p.log.firstPending(int64(offset.low), int64(end.high)); found {
		b.high = at.end.Sub(written.begin).Seconds()
	}

	// A node merges the times of a log that has grown more often than it has space for.
	const maxExactTimes = 64
	if len(p.log.batches) > maxExactTimes {
		b = bounds{low: b.low * 2 / 3, high: b.high * 4 / 3}
	}
	return b
}

func (p *groupPosition) hasCommit() bool { return len(p.committed) > 0 }

// isLagUnknown reports whether the partition holds records but has no commit.
func (p *groupPosition) isLagUnknown() bool { return !p.hasCommit() && p.log.start < p.log.end() }

// deleted returns the offsets from the commit to the log start.
func (p *groupPosition) deleted(at period) bounds {
	if !p.hasCommit() {
		return bounds{}
	}
	return exactly(p.log.start).minus(p.committed.total(at)).atLeast(bounds{})
}

// withoutCommit returns the offsets that the group's lag omits.
func (g *groupLog) withoutCommit(at period) bounds {
	return g.sum(func(p *groupPosition) bounds {
		if p.hasCommit() || !g.consumes(p.log.topic) {
			return bounds{}
		}
		return p.log.offsets.total(at).minus(exactly(p.log.start))
	})
}

// consumes reports whether the group has a commit in a topic.
func (g *groupLog) consumes(topic *topicLog) bool {
	return slices.ContainsFunc(topic.partitions, func(p *partitionLog) bool { return g.positions[p].hasCommit() })
}

// sum adds a figure over the group's partitions.
func (g *groupLog) sum(figure func(*groupPosition) bounds) (total bounds) {
	for _, p := range g.positions {
		total = total.plus(figure(p))
	}
	return total
}

func (g *groupLog) lag(at period) bounds {
	return g.sum(func(p *groupPosition) bounds { return p.lag(at) })
}

// named returns the position in a partition such as "orders-1", or nil.
func (g *groupLog) named(partition string) *groupPosition {
	for log, p := range g.positions {
		if log.String() == partition {
			return p
		}
	}
	return nil
}

// acknowledge enters the offsets that a share group has accepted.
func (p *groupPosition) acknowledge(at period, offsets []int64) {
	p.completed = append(p.completed, offsets...)
	p.commit(at, p.skipCompleted(p.latestCommit()))
}
