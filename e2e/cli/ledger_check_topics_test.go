//go:build diagnosis

package cli

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// checkTopics runs a command that prints an object for each topic.
func (l *ledger) checkTopics(command string, args []string, compare func(figures, *topicLog)) {
	missing := slices.Sorted(maps.Keys(l.topics))
	for _, p := range l.observe(ledgerAdmin, command+" "+strings.Join(args, " ")) {
		p.command = command
		l.check(p, func(f figures) {
			topic := l.topics[f.text("topic")]
			missing = slices.DeleteFunc(missing, func(name string) bool { return name == topic.name })
			compare(f, topic)
		})
	}
	l.addMissing(command, missing)
}

func (l *ledger) checkTopicList() {
	l.checkTopics("topic list", nil, func(f figures, topic *topicLog) {
		f.expect("partitions", exactly(len(topic.partitions)))
		f.expect("replicas", exactly(len(topic.partitions[0].replicas)))
		l.checkHealth(f, topic, "leaderless", "under_replicated")
		l.checkUsage(f, topic)
	})
}

// checkHealth verifies counts of unhealthy partitions. A busy machine can cause an election at any
// time, so a count above 0 only means that the cluster is not quiet.
func (l *ledger) checkHealth(f figures, topic *topicLog, names ...string) {
	for _, name := range names {
		if f.fields[name] != 0.0 {
			f.unknown(name)
		}
		f.expect(name, bounds{high: float64(len(topic.partitions))})
	}
}

func (l *ledger) checkTopicDescribe() {
	l.checkTopics("topic describe", slices.Sorted(maps.Keys(l.topics)), func(f figures, topic *topicLog) {
		isPartial := f.fields["usage_incomplete"] == true
		l.checkUsage(f, topic)
		f.exempt("they are settings", "configs")
		f.exempt("the lists of clients are compared with each node's start", "clients_incomplete")

		f.each("partitions", func(row figures) {
			p := topic.partitions[int(row.take("partition").(float64))]
			row.expect("start", exactly(p.start))
			row.expect("end", p.offsets.total(f.at))
			row.exempt("any election changes them", "leader", "epoch", "in_sync", "offline")

			var replicas []int32
			for _, id := range row.take("replicas").([]any) {
				replicas = append(replicas, int32(id.(float64)))
			}
			if slices.Sort(replicas); !slices.Equal(replicas, slices.Sorted(slices.Values(p.replicas))) {
				row.errorf("replicas", "got %v, want %v", replicas, p.replicas)
			}
		})

		l.checkTopicClients(f, "writers", isPartial, func(c *meteredClient) *flow { return c.written[topic.name] })
		l.checkTopicClients(f, "readers", isPartial, func(c *meteredClient) *flow { return c.read[topic.name] })
	})
}

func (l *ledger) checkUsage(f figures, topic *topicLog) {
	var size bounds
	for _, p := range topic.partitions {
		size = size.plus(p.size(f.at, l.arrivalDelay()))
	}
	f.expect("bytes", size)

	if f.take("never_written") == true && topic.lastWrite != (period{}) && topic.lastWrite.end.Before(f.at.begin) {
		f.errorf("never_written", "got true for a topic with records")
	}

	isPartial := f.take("usage_incomplete") == true
	if isPartial {
		f.unknown("usage_incomplete")
	}
	f.expect("reads_known_since", period{begin: l.began, end: f.at.end}.unixSeconds().within(1))
	l.checkLastUse(f, "last_write", topic.lastWrite, isPartial)
	l.checkLastUse(f, "last_read", topic.lastRead, isPartial)
}

// checkLastUse verifies a time whose absence means that no client has used the topic.
func (l *ledger) checkLastUse(f figures, name string, last period, isPartial bool) {
	if last == (period{}) {
		f.expectNone(name)
		return
	}
	if f.fields[name] == nil && !isPartial {
		f.errorf(name, "got none, want %s", last.end.UTC().Format(time.RFC3339))
	}

	// The ledger can have a later use than the command has seen.
	want := period{begin: last.begin, end: last.end.Add(nodeSamples + l.delay)}
	if last.end.After(f.at.begin) {
		want.begin = f.at.begin.Add(-nodeSamples - l.delay)
	}
	if isPartial {
		want.begin = l.began
	}
	f.expect(name, want.unixSeconds().within(1))
}

func (l *ledger) checkTopicClients(f figures, list string, isPartial bool, flowOf func(*meteredClient) *flow) {
	listed := map[string]bool{}
	f.each(list, func(row figures) {
		id := row.text("client_id")
		listed[id] = true
		if l.clients[id] == nil || flowOf(l.clients[id]) == nil {
			row.errorf("client_id", "the client has not used the topic")
			clear(row.fields)
			return
		}

		traffic := flowOf(l.clients[id])
		row.expect("bytes_per_second", l.trafficRate(l.clients[id], traffic.bytes, f.at, isPartial).within(1))
		row.expect("records_per_second", l.trafficRate(l.clients[id], traffic.records, f.at, isPartial).within(0.05))
		row.expect("total_bytes", l.trafficTotal(traffic.bytes, f.at, isPartial))
		l.checkLastUse(row, "last_active", traffic.last, true)
	})

	for id, c := range l.clients {
		if traffic := flowOf(c); traffic != nil && !listed[id] && l.trafficTotal(traffic.bytes, f.at, isPartial).low > 0 {
			f.errorf(list, "got no row for %s", id)
		}
	}
}
