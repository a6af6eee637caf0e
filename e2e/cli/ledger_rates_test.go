//go:build diagnosis

package cli

import (
	"math"
	"slices"
	"time"
)

// The documented periods of rates.
const (
	rateWindow     = 15 * time.Second
	commandSamples = time.Second      // of `top` and `explain lag`
	nodeSamples    = 10 * time.Second // of the clients' traffic
	burstExpiry    = 2 * time.Minute  // of the rate of a single burst
)

// averaging describes the periods over which a rate can be averaged. They have no maximum length,
// because a busy machine delays their ends.
type averaging struct {
	earliest  time.Time // start of the observation
	minWindow time.Duration
	precision time.Duration // of the time of an increment
}

// observed returns the increments that can be part of a rate at the given time.
func (t tally) observed(at period, a averaging) tally {
	return slices.DeleteFunc(slices.Clone(t), func(i increment) bool {
		return i.end.Before(a.earliest) || i.begin.After(at.end)
	})
}

func (t tally) longestPause() (longest time.Duration) {
	for i := 1; i < len(t); i++ {
		longest = max(longest, t[i].end.Sub(t[i-1].begin))
	}
	return longest
}

// rate returns the growth per second in any period that a permits.
func (t tally) rate(at period, a averaging) bounds {
	t = t.observed(at, a)
	b := bounds{low: math.Inf(1)}
	for short := a.minWindow; short == a.minWindow || short < at.end.Sub(a.earliest); short += short / 20 {
		growth := t.between(period{end: at.end.Add(-short)}, at)
		b.low = min(b.low, growth.low/(short+short/20).Seconds())
	}

	// A rate persists until the next increment is overdue. That of a single burst then declines.
	expiry := t.longestPause() + rateWindow + 2*a.precision
	for last := range t {
		age, window := at.begin.Sub(t[last].end), a.minWindow
		if age > expiry+burstExpiry {
			continue
		}
		if age > expiry {
			window = max(window, age-2*a.precision)
		}

		growth := 0.0
		for _, first := range slices.Backward(t[:last+1]) {
			growth += first.amount
			b.high = max(b.high, growth/max(t[last].begin.Sub(first.end), window).Seconds())
		}
	}
	return b
}

// rateBetweenSteps is like rate for regular steps such as commits. It is more precise, because the
// average must begin and end with a step.
func (t tally) rateBetweenSteps(at period, a averaging) bounds {
	t = t.observed(at, a)
	isRegular := len(t) > 2 && t.longestPause()+a.precision < rateWindow &&
		t[0].end.Sub(a.earliest)+a.precision < rateWindow && at.end.Sub(t[len(t)-1].begin) < rateWindow
	if !isRegular {
		return bounds{high: t.rate(at, a).high}
	}

	b := bounds{low: math.Inf(1)}
	for last := 1; last < len(t); last++ {
		if isSuperseded := last+1 < len(t) && t[last+1].end.Before(at.begin); isSuperseded {
			continue
		}

		pause := t[last].begin.Sub(t[last-1].end)
		overdue := max(at.end.Sub(t[last].end)-pause+a.precision, 0)
		growth := 0.0
		for first := last - 1; first >= 0; first-- {
			growth += t[first+1].amount
			short := t[last].begin.Sub(t[first].end) - a.precision
			long := t[last].end.Sub(t[first].begin) + a.precision + overdue
			if long >= a.minWindow {
				b.low = min(b.low, growth/long.Seconds())
				b.high = max(b.high, growth/max(short, a.minWindow).Seconds())
			}
		}
	}
	return b
}

// commandAveraging applies to the rates of a command that started at begin.
func (l *ledger) commandAveraging(begin time.Time) averaging {
	return averaging{earliest: begin, minWindow: rateWindow / 2, precision: commandSamples + l.delay}
}

// nodeAveraging applies to the rates that the nodes measure.
func (l *ledger) nodeAveraging() averaging {
	return averaging{earliest: l.began, minWindow: rateWindow, precision: nodeSamples + l.delay}
}

// topicRate returns the rate of a topic. It counts the clients' records, which a node spreads over
// their throttle time, or the offsets of the logs if no node knows a writer.
func (l *ledger) topicRate(topic *topicLog, at period) (rate bounds) {
	a := l.nodeAveraging()
	a.minWindow = rateWindow / 2
	for _, p := range topic.partitions {
		rate = rate.plus(p.offsets.rate(at, a))
	}

	var records bounds
	for _, c := range l.clients {
		if written := c.written[topic.name]; written != nil {
			records = records.plus(l.trafficRate(c, written.records, at, l.stopped != 0))
		}
	}
	return rate.or(records)
}

// trafficRate returns a rate of a client. Each node averages each topic separately.
func (l *ledger) trafficRate(c *meteredClient, t tally, at period, isPartial bool) (rate bounds) {
	a := l.nodeAveraging()
	if len(c.throttleMS) > 0 && len(t) > 0 {
		rate = t.throttledRate(c.throttleMS, a)
	} else {
		for node, started := range l.started {
			rate = rate.plus(t.onNode(node, started).rate(at, a))
		}
	}

	if isPartial {
		rate.low = 0
	}
	return rate
}

// throttledRate returns the rate of a client that sends one batch after each throttle time, over
// which the batch is spread.
func (t tally) throttledRate(throttles tally, a averaging) bounds {
	shortest, longest := time.Duration(math.MaxInt64), time.Since(throttles[len(throttles)-1].begin)
	for i, throttle := range throttles {
		shortest = min(shortest, throttle.end.Sub(throttle.begin))
		longest = max(longest, throttle.end.Sub(throttle.begin), throttle.end.Sub(throttles[max(i-1, 0)].end))
	}

	amount := exactly(t[0].amount)
	for _, i := range t {
		amount = bounds{low: min(amount.low, i.amount), high: max(amount.high, i.amount)}
	}
	return bounds{
		low:  amount.low / (longest + a.precision).Seconds(),
		high: amount.high / max(shortest-a.precision, a.minWindow).Seconds(),
	}
}

// trafficTotal returns a total of a client, which omits each node's traffic from before its start.
func (l *ledger) trafficTotal(t tally, at period, isPartial bool) (total bounds) {
	for node, started := range l.started {
		total = total.plus(t.onNode(node, started).total(at))
	}
	if isPartial {
		total.low = 0
	}
	return total
}

// catchUpSeconds returns the time in which a lag ends if it shrinks at the given rate.
func catchUpSeconds(lag, shrinking bounds) bounds {
	b := bounds{low: math.Inf(1), high: math.Inf(1)}
	if shrinking.high > 0 {
		b.low = lag.low / shrinking.high
	}
	if shrinking.low > 0 {
		b.high = lag.high / shrinking.low
	}
	return b.within(1)
}

// rates returns the offsets per second that a group commits, and that its partitions receive.
func (g *groupLog) rates(at period, a averaging) (consumed, produced bounds) {
	consumed = g.sum(func(p *groupPosition) bounds { return p.committed.rateBetweenSteps(at, a) })
	produced = g.sum(func(p *groupPosition) bounds { return p.log.offsets.rate(at, a) })
	return consumed, produced
}

// topRates is like rates for `top`, which takes the production from the nodes.
func (l *ledger) topRates(g *groupLog, at period, a averaging) (consumed, produced bounds) {
	topics := map[*topicLog]bool{}
	consumed = g.sum(func(p *groupPosition) bounds {
		topics[p.log.topic] = true
		rate := p.committed.rateBetweenSteps(at, a)
		if p.lag(period{begin: a.earliest, end: at.end}).low == 0 { // An average can also end without lag.
			rate = rate.or(p.committed.rate(at, a))
		}
		return rate
	})

	for topic := range topics {
		produced = produced.plus(l.topicRate(topic, at))
	}
	return consumed, produced
}

// isStalled reports whether the group has no commit, or a lag in a partition without recent ones.
func (g *groupLog) isStalled(at period) bool {
	recently, hasCommit := averaging{earliest: at.begin.Add(-rateWindow)}, false
	for _, p := range g.positions {
		hasCommit = hasCommit || len(p.committed) > 0
		if p.lag(at).high > 0 && len(p.committed.observed(at, recently)) < 2 {
			return true
		}
	}
	return !hasCommit
}
