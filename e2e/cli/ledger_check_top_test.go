//go:build diagnosis

package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// checkTop verifies every report of one run. Only the unknown figures of the last report count.
func (l *ledger) checkTop(user string, interval time.Duration, reports int) {
	for _, p := range l.observe(user, fmt.Sprintf("top --rows 99 --interval %s --iterations %d", interval, reports)) {
		l.check(p, func(f figures) {
			l.unknown = slices.DeleteFunc(l.unknown, func(path string) bool { return strings.HasPrefix(path, p.command) })

			run := f.at
			sampled, _ := parseFigure(f.fields["at"])
			f.expect("at", run.unixSeconds())
			f.at.begin = time.UnixMilli(int64(1000 * sampled))

			l.checkTopTopics(f)
			l.checkTopGroups(f, l.commandAveraging(run.begin))
			l.checkTotalsSince(f)
			l.checkTopClients(f)
		})
	}
}

func (l *ledger) checkTopTopics(report figures) {
	missing := maps.Clone(l.topics)
	report.each("topics", func(f figures) {
		topic := l.topics[f.text("topic")]
		delete(missing, topic.name)

		f.expect("produced_per_second", l.topicRate(topic, f.at).within(0.05))
		f.expect("partitions", exactly(len(topic.partitions)))
		l.checkHealth(f, topic, "leaderless")
	})
	l.addMissing(report.path, slices.Sorted(maps.Keys(missing)))
}

func (l *ledger) checkTopGroups(report figures, a averaging) {
	missing := maps.Clone(l.groups)
	report.each("groups", func(f figures) {
		g := l.groups[f.text("group")]
		delete(missing, g.name)

		consumed, produced := l.topRates(g, f.at, a)
		lag, shrinking := g.lag(f.at), consumed.minus(produced)
		f.expect("lag", lag)
		f.expect("offsets_without_commit", g.withoutCommit(f.at))
		if g.isStalled(f.at) && f.fields["consumed_per_second"] == nil {
			f.expectNone("consumed_per_second")
			f.expectNone("catch_up_time")
			return
		}
		f.expect("consumed_per_second", consumed.within(0.05))

		mayNotCatchUp := lag.low == 0 || consumed.low <= 1.1*produced.high
		if mayNotCatchUp && f.fields["catch_up_time"] == "" {
			f.expectNone("catch_up_time")
		} else {
			f.expect("catch_up_time", catchUpSeconds(lag, shrinking))
		}
	})
	l.addMissing(report.path, slices.Sorted(maps.Keys(missing)))
}

func (l *ledger) checkTopClients(report figures) {
	isPartial := report.text("clients_incomplete") != ""
	if isPartial {
		report.unknown("clients_incomplete")
	}

	missing := maps.Clone(l.clients)
	report.each("clients", func(f figures) {
		id := f.text("client_id")
		c := l.clients[id]
		if c == nil {
			f.exempt("the CLI, the harness and the members have no meter", slices.Collect(maps.Keys(f.fields))...)
			return
		}
		delete(missing, id)

		rate := func(t tally) bounds { return l.trafficRate(c, t, f.at, isPartial) }
		total := func(t tally) bounds { return l.trafficTotal(t, f.at, isPartial) }
		for direction, topics := range map[string]flows{"in": c.written, "out": c.read} {
			var byteRate, recordRate, bytes bounds
			for _, topic := range topics {
				byteRate = byteRate.plus(rate(topic.bytes))
				recordRate = recordRate.plus(rate(topic.records))
				bytes = bytes.plus(total(topic.bytes))
			}
			f.expect("bytes_"+direction+"_per_second", byteRate.within(1))
			f.expect("records_"+direction+"_per_second", recordRate.within(0.05))
			f.expect("total_bytes_"+direction, bytes)
		}
		f.expect("throttle_ms_per_second", rate(c.throttleMS).within(0.05))

		// A hook and a node count the same request at slightly different times, and franz-go hides the
		// errors of the requests that it retries.
		requests := rate(c.requests).within(1)
		f.expect("requests_per_second", requests)
		f.expect("errors_per_second", bounds{low: rate(c.failures).low, high: requests.high}.within(0.05))

		opened := total(c.connects)
		closed := l.trafficTotal(c.disconnects, periodSince(f.at.begin), false)
		f.expect("connections", bounds{low: opened.low - closed.high, high: opened.high})
	})

	for id, c := range missing {
		if l.trafficTotal(c.requests, report.at, isPartial).low > 1 {
			report.errorf("clients", "got no row for %s", id)
		}
	}
}

// checkTotalsSince verifies that a report reveals the restarts that have reduced its totals.
func (l *ledger) checkTotalsSince(report figures) {
	var latest bounds
	for node, started := range l.started {
		if node != l.stopped {
			latest = latest.atLeast(started.unixSeconds())
		}
	}

	const name = "client_totals_complete_since"
	switch {
	case report.fields["clients_incomplete"] != nil:
		report.exempt("it omits the missing nodes", name)
	case report.fields[name] == nil && l.restarts > 0:
		report.errorf(name, "got none, although the totals omit the traffic before a restart")
	default:
		report.expect(name, latest)
	}
}
