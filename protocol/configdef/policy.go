package configdef

import (
	"regexp"

	"github.com/troupe-mq/troupe/protocol"
)

// topicPolicySettings returns the rules that replace Kafka's topic policy plugins.
func topicPolicySettings() []Setting {
	limit := func(name, doc string) Setting {
		return restorable(clusterWide(longSetting("topic.policy."+name, "-1", "", -1, maxLong,
			doc+" -1 disables the rule. Troupe only.")))
	}

	return []Setting{
		restorable(clusterWide(patternSetting("topic.policy.exempt.pattern",
			"Regular expression for the whole names of topics that are exempt from the topic policy. Troupe only."))),
		restorable(clusterWide(patternSetting("topic.policy.name.pattern",
			"Regular expression that the whole name of a new topic must match. Empty allows all names. Troupe only."))),
		limit("max.partitions", "Maximum partition count of a topic."),
		limit("min.partitions", "Minimum partition count of a topic."),
		limit("max.replication.factor", "Maximum replication factor of a topic."),
		limit("min.replication.factor", "Minimum replication factor of a topic."),
		limit("max.retention.bytes", "Maximum retention.bytes of a topic."),
		limit("min.retention.bytes", "Minimum retention.bytes of a topic."),
		limit("max.retention.ms", "Maximum retention.ms of a topic."),
		limit("min.retention.ms", "Minimum retention.ms of a topic."),
	}
}

// patternSetting defines a regular expression in RE2 syntax.
func patternSetting(name, doc string) Setting {
	s := stringSetting(name, "", "", doc)
	s.refine = func(v Value) (Value, *protocol.Error) {
		if _, err := regexp.Compile(v.text); err != nil {
			return Value{}, v.invalid("%v; use RE2 syntax", err)
		}
		return v, nil
	}
	return s
}

// Matches reports whether the value of a regular expression setting matches the whole name. An
// empty value matches nothing.
func (v Value) Matches(name string) bool {
	if v.text == "" {
		return false
	}

	// By default, a|ab matches only the first letter of ab. The longest match covers the whole name
	// if any match does.
	re := regexp.MustCompile(v.text)
	re.Longest()
	return re.FindString(name) == name
}
