package classic

import "github.com/twmb/franz-go/pkg/kbin"

// ConsumerType is the protocol type whose member metadata is a topic subscription.
const ConsumerType = "consumer"

// decodeSubscribedTopics returns the topics in a consumer subscription. ok is false if metadata is
// malformed. Like Kafka, it decodes only the fields of version 0, because some clients declare a
// later version but omit its fields.
func decodeSubscribedTopics(metadata []byte) (topics map[string]bool, ok bool) {
	r := kbin.Reader{Src: metadata}
	r.Int16() // version
	topics = make(map[string]bool)
	for n := r.ArrayLen(); n > 0 && r.Ok(); n-- {
		topics[r.String()] = true
	}
	r.NullableBytes() // user data

	if !r.Ok() {
		return nil, false
	}
	return topics, true
}

// subscribedTopics returns the union of all subscriptions. ok is false if any cannot be decoded.
func (g *Group) subscribedTopics() (topics map[string]bool, ok bool) {
	topics = make(map[string]bool)
	for _, m := range g.members {
		memberTopics, ok := decodeSubscribedTopics(m.metadata(g.protocol))
		if !ok {
			return nil, false
		}
		for t := range memberTopics {
			topics[t] = true
		}
	}
	return topics, true
}
