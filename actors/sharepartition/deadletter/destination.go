package deadletter

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Kafka's settings of the brokers and of a topic for dead letters.
const (
	createSetting = "errors.deadletterqueue.auto.create.topics.enable"
	prefixSetting = "errors.deadletterqueue.topic.name.prefix"
	topicSetting  = "errors.deadletterqueue.group.enable"
)

// Destination is what a group says of its letters.
type Destination struct {
	Topic string
	Copy  bool // a letter has what its record has, else no more than headers
}

// refusal tells why letters may not go to a topic, which is nil if it is not there; nil if they
// may. Whoever names a group's topic need not be allowed to write to it: the name and the topic's
// own setting say that it is meant for this.
func refusal(name string, t *metadata.Topic, setting func(string) configdef.Value) *protocol.Error {
	prefix := setting(prefixSetting).Text()
	switch {
	case name == "":
		return protocol.Errorf(kerr.InvalidConfig, "the group has no topic for dead letters any more")
	case strings.HasPrefix(name, "__") || t != nil && t.Internal:
		return protocol.Errorf(kerr.InvalidConfig, "topic %q is internal", name)
	case !strings.HasPrefix(name, prefix):
		return protocol.Errorf(kerr.InvalidConfig, "the name of topic %q does not begin with %q (%s)", name, prefix, prefixSetting)
	case t == nil && !setting(createSetting).Bool():
		return protocol.Errorf(kerr.InvalidConfig, "there is no topic %q, and %s is false", name, createSetting)
	case t != nil && !t.Settings().DeadLetters:
		return protocol.Errorf(kerr.InvalidConfig, "topic %q takes no dead letters (%s)", name, topicSetting)
	case t != nil && t.Settings().Policy.Compact:
		return protocol.Errorf(kerr.InvalidConfig, "topic %q is compacted: of the dead letters of a key it would keep the last one", name)
	}
	return nil
}

// settingsOfNew are the settings of a topic that is made for letters.
var settingsOfNew = map[string]string{topicSetting: "true", "message.timestamp.type": "CreateTime"}
