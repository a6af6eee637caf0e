package handler

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Two settings of a topic that have to agree.
const leastLag, mostLag = "min.compaction.lag.ms", "max.compaction.lag.ms"

// checkPairs tells why settings of a topic do not go together, its own and those that it takes from
// the broker, as Kafka's LogConfig.validateValues does; nil if they do. Each of them is known to be
// right by itself.
func checkPairs(c BrokerConfig, name string, configs map[string]string) *protocol.Error {
	topic := &metadata.Topic{Name: name, Configs: configs}
	number := func(name string) int64 { return c.TopicSetting(topic, name).Int() }
	const least, limit = leastLag, mostLag
	if number(least) > number(limit) {
		return protocol.Errorf(kerr.InvalidConfig, "conflict topic config setting %s (%d) > %s (%d)", least, number(least), limit, number(limit))
	}
	return nil
}

// notePairs has a change of one of a pair rest on the other one, which it was checked against.
func notePairs(a configChange, own map[string]string) {
	_, least := a.set[leastLag]
	_, limit := a.set[mostLag]
	switch {
	case a.replace || least == limit:
	case least:
		a.precondition.Record(own, mostLag)
	default:
		a.precondition.Record(own, leastLag)
	}
}

// changed returns what settings become by a change; a nil value removes one.
func changed(before map[string]string, set map[string]*string, replace bool) map[string]string {
	after := maps.Clone(before)
	if replace || after == nil {
		after = make(map[string]string)
	}
	for name, value := range set {
		if value == nil {
			delete(after, name)
		} else {
			after[name] = *value
		}
	}
	return after
}
