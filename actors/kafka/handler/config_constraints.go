package handler

import (
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The compaction lag settings, which are validated together.
const minLagSetting, maxLagSetting = "min.compaction.lag.ms", "max.compaction.lag.ms"

// checkCompactionLagRange returns INVALID_CONFIG if a topic's effective minimum compaction lag
// exceeds the maximum, like Kafka's LogConfig.validateValues. The caller must have validated the
// individual values.
func checkCompactionLagRange(c BrokerConfig, name string, configs map[string]string) *protocol.Error {
	topic := &metadata.Topic{Name: name, Configs: configs}
	number := func(name string) int64 { return c.TopicSetting(topic, name).Int() }
	const minName, maxName = minLagSetting, maxLagSetting
	if number(minName) > number(maxName) {
		return protocol.Errorf(kerr.InvalidConfig, "conflict topic config setting %s (%d) > %s (%d)",
			minName, number(minName), maxName, number(maxName))
	}
	return nil
}

// addCompactionLagPrecondition makes a change to one compaction lag setting conditional on the
// current value of the other, against which it was validated.
func addCompactionLagPrecondition(a configChange, overrides map[string]string) {
	_, setsMin := a.set[minLagSetting]
	_, setsMax := a.set[maxLagSetting]
	switch {
	case a.replace || setsMin == setsMax:
	case setsMin:
		a.precondition.Record(overrides, maxLagSetting)
	default:
		a.precondition.Record(overrides, minLagSetting)
	}
}

// mergeConfigs returns a copy of before with set applied. A nil value deletes a setting. If replace
// is true, before is ignored.
func mergeConfigs(before map[string]string, set map[string]*string, replace bool) map[string]string {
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

// checkAddressLimits validates the per-address connection limits that result from a broker change.
func checkAddressLimits(c Cluster, node metadata.NodeID, a configChange) *protocol.Error {
	configs := c.Image().NodeConfigs
	after := mergeConfigs(configs[node], a.set, a.replace)
	return configdef.CheckAddressLimits(func(name string) string {
		text, ok := after[name]
		if !ok && node != metadata.DefaultNode {
			text, ok = configs[metadata.DefaultNode][name]
		}
		if !ok {
			text, _ = c.StaticSetting(name)
		}
		return text
	})
}
