package streams

import (
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka Streams names topics ID-NAME-changelog, and both parts may contain dashes. The topic
// shop-eu-totals-changelog could belong to shop or shop-eu. Kafka's script deletes it for either.

// ownershipEvidence holds the facts used to infer an application's internal topics.
type ownershipEvidence struct {
	id              string
	otherGroups     []string // all other groups
	inputs          []string // from the flags or the topology
	internal        []string // from the topology (streams groups only)
	committedTopics []string // topics with committed offsets
}

func (e *ownershipEvidence) addTopology(t *kmsg.StreamsGroupDescribeResponseGroupTopology) {
	if t == nil {
		return
	}
	for _, s := range t.Subtopologies {
		e.inputs = append(e.inputs, s.SourceTopics...)
		for _, topic := range slices.Concat(s.StateChangelogTopics, s.RepartitionSourceTopics) {
			e.internal = append(e.internal, topic.Topic)
		}
	}
}

// ownership classifies a topic relative to an application.
type ownership int

const (
	unrelated ownership = iota // Kafka's script would not delete it either
	owned
	foreign   // the name matches, but evidence indicates another owner
	ambiguous // the owner cannot be determined
)

var (
	// internalName matches the name and type that follow "ID-" in an internal topic name.
	internalName = regexp.MustCompile(
		`^(?:(.+)-(changelog|repartition|subscription-(?:registration|response)-topic)|((?:.+-)?KTABLE-FK-JOIN-SUBSCRIPTION-(?:REGISTRATION|RESPONSE)-\d+)-topic)$`)
	// generatedName matches the names that Kafka Streams assigns to unnamed operators and stores.
	generatedName = regexp.MustCompile(`^(?:KSTREAM|KTABLE|COGROUPKSTREAM)-[A-Z-]+\d{10}`)
)

// classifyTopic returns a topic's ownership and, for a foreign topic, the reason.
func (e *ownershipEvidence) classifyTopic(topic string) (v ownership, reason string) {
	rest, begins := strings.CutPrefix(topic, e.id+"-")
	parts := internalName.FindStringSubmatch(rest)
	if !begins || parts == nil || slices.Contains(e.inputs, topic) {
		return unrelated, ""
	}

	name, kind := parts[1]+parts[3], parts[2]
	otherGroup := e.competingGroup(topic)
	hasLongerMatch := len(otherGroup) > len(e.id)
	read := slices.Contains(e.committedTopics, topic)
	used := read || slices.Contains(e.committedTopics, e.id+"-"+name+"-repartition")

	switch {
	case slices.Contains(e.internal, topic):
		return owned, ""
	case read && kind == "changelog": // state is restored without commits
		return foreign, "the application reads it as input"
	case hasLongerMatch && used: // the name and committed offsets conflict
		return ambiguous, ""
	case hasLongerMatch:
		return foreign, "its name matches the internal topics of " + otherGroup
	case used, generatedName.MatchString(name):
		return owned, ""
	case otherGroup != "", strings.Contains(name, "-"): // the owner's group may have expired
		return ambiguous, ""
	}
	return owned, ""
}

// competingGroup returns the longest other group ID that could own topic by name, or "".
func (e *ownershipEvidence) competingGroup(topic string) (longest string) {
	for _, id := range e.otherGroups {
		rest, begins := strings.CutPrefix(topic, id+"-")
		if begins && internalName.MatchString(rest) && len(id) > len(longest) {
			longest = id
		}
	}
	return longest
}
