package streams

import (
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Kafka Streams calls a topic ID-NAME-changelog, and both ID and NAME may have dashes: the topic
// shop-eu-totals-changelog is of shop, or of shop-eu. Kafka's script deletes it for either.

// evidence is what a cluster knows of an application's topics.
type evidence struct {
	id       string
	others   []string // all other groups
	inputs   []string // by the command line, or by its topology
	internal []string // by its topology, which only a streams group has
	read     []string // it has committed offsets for them
}

func (e *evidence) learn(t *kmsg.StreamsGroupDescribeResponseGroupTopology) {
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

// verdict is what a topic is to an application.
type verdict int

const (
	unrelated verdict = iota // Kafka's script would not delete it either
	own
	foreign  // it is named as the application's are, and something says that it is not
	doubtful // nothing says whose it is
)

var (
	// internalName is what follows the id and its dash: a name, and a kind.
	internalName = regexp.MustCompile(`^(?:(.+)-(changelog|repartition|subscription-(?:registration|response)-topic)|((?:.+-)?KTABLE-FK-JOIN-SUBSCRIPTION-(?:REGISTRATION|RESPONSE)-\d+)-topic)$`)
	// generated is a name that Kafka Streams gives to what the application has not named.
	generated = regexp.MustCompile(`^(?:KSTREAM|KTABLE|COGROUPKSTREAM)-[A-Z-]+\d{10}`)
)

// judge tells what a topic is to the application, and of a foreign one why.
func (e *evidence) judge(topic string) (v verdict, why string) {
	rest, begins := strings.CutPrefix(topic, e.id+"-")
	parts := internalName.FindStringSubmatch(rest)
	if !begins || parts == nil || slices.Contains(e.inputs, topic) {
		return unrelated, ""
	}
	name, kind := parts[1]+parts[3], parts[2]
	rival, read := e.rival(topic), slices.Contains(e.read, topic)
	used := read || slices.Contains(e.read, e.id+"-"+name+"-repartition")
	switch {
	case slices.Contains(e.internal, topic):
		return own, ""
	case read && kind == "changelog": // state is restored without commits
		return foreign, "the application reads it as input"
	case len(rival) > len(e.id) && used: // the name says one thing, and the commits another
		return doubtful, ""
	case len(rival) > len(e.id):
		return foreign, "it is named as those of " + rival + " are"
	case used, generated.MatchString(name):
		return own, ""
	case rival != "", strings.Contains(name, "-"): // a group is forgotten long before its topics
		return doubtful, ""
	}
	return own, ""
}

// rival is the other group with the longest name that a topic may be named after; "" if none.
func (e *evidence) rival(topic string) (longest string) {
	for _, id := range e.others {
		if rest, begins := strings.CutPrefix(topic, id+"-"); begins && internalName.MatchString(rest) && len(id) > len(longest) {
			longest = id
		}
	}
	return longest
}
