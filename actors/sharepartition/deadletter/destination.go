package deadletter

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Kafka's broker and topic settings for dead-letter queues.
const (
	createSetting = "errors.deadletterqueue.auto.create.topics.enable"
	prefixSetting = "errors.deadletterqueue.topic.name.prefix"
	topicSetting  = "errors.deadletterqueue.group.enable"
)

// Destination is a share group's dead-letter configuration.
type Destination struct {
	Topic string
	Copy  bool // copy the source record in addition to the context headers

	topicOwner, copyOwner *authz.Client // clients that set Topic and Copy; nil if unknown
}

// CheckTopic returns an error if the group's dead letters could not be written to the named topic
// on behalf of owner. setting returns a broker setting.
func CheckTopic(
	image *metadata.Image, group, name string, a authz.Authorizer, owner authz.Client,
	setting func(string) configdef.Value,
) *protocol.Error {
	return validateDestination(group, name, image.Topics[name], mayCreateTopic(a, owner, name), setting)
}

// validateDestination checks that a topic may receive the group's dead letters. t is nil if the
// topic does not exist. As in Kafka, the name prefix and the topic's setting serve as the opt-in.
func validateDestination(
	group, name string, t *metadata.Topic, mayCreate bool, setting func(string) configdef.Value,
) *protocol.Error {
	prefix := setting(prefixSetting).Text()
	internal := strings.HasPrefix(name, "__") || (t != nil && t.Internal)

	switch {
	case internal:
		return protocol.Errorf(kerr.InvalidConfig, "topic %q is internal", name)
	case !strings.HasPrefix(name, prefix):
		return protocol.Errorf(kerr.InvalidConfig, "dead-letter topic name %q does not begin with %q (%s)",
			name, prefix, prefixSetting)
	case t == nil && !setting(createSetting).Bool():
		return protocol.Errorf(kerr.InvalidConfig,
			"dead-letter topic %q does not exist: create it with %s=true, or enable %s",
			name, topicSetting, createSetting)
	case t == nil && !mayCreate:
		return protocol.Errorf(kerr.TopicAuthorizationFailed,
			"dead-letter topic %q does not exist: create it with %s=true, or set %s as a user with Create on it",
			name, topicSetting, configdef.DeadLetterTopic)
	case t != nil && !t.Settings().DeadLetters:
		return protocol.Errorf(kerr.InvalidConfig, "topic %q is not enabled as a dead-letter topic: set %s=true",
			name, topicSetting)
	case t != nil && t.Settings().Policy.Compact:
		return protocol.Errorf(kerr.InvalidConfig,
			"dead-letter topic %q is compacted and would retain only the last record per key: set cleanup.policy=delete",
			name)
	case t != nil && t.Settings().MaxMessageBytes < minLetterBytes(group):
		return protocol.Errorf(kerr.InvalidConfig,
			"dead-letter topic %q has max.message.bytes=%d, which no dead letter fits: set it to at least %d",
			name, t.Settings().MaxMessageBytes, sufficientLetterBytes(group))
	}
	return nil
}

// newTopicSettings configures automatically created dead-letter topics.
var newTopicSettings = map[string]string{topicSetting: "true", "message.timestamp.type": "CreateTime"}
