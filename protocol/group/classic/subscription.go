package classic

import "github.com/twmb/franz-go/pkg/kmsg"

// ConsumerType is the protocol type whose member metadata is a topic subscription.
const ConsumerType = "consumer"

// decodeSubscribedTopics returns the topics in a consumer subscription. ok is false if metadata is
// malformed.
func decodeSubscribedTopics(metadata []byte) (topics map[string]bool, ok bool) {
	var s kmsg.ConsumerMemberMetadata
	if err := s.ReadFrom(metadata); err != nil {
		return nil, false
	}
	topics = make(map[string]bool, len(s.Topics))
	for _, t := range s.Topics {
		topics[t] = true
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
