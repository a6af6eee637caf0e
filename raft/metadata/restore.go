package metadata

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// FinishRestore atomically clears Topic.Restoring. It is idempotent.
type FinishRestore struct {
	Topics []TopicID `json:"Topics"`
}

func (r *FinishRestore) apply(i *Image, _ *Result) *protocol.Error {
	i.cloneTopicMaps()
	for _, id := range r.Topics {
		if i.ByID[id] == nil {
			return protocol.Errorf(kerr.UnknownTopicID, "a topic was deleted during its restore")
		}

		t := *i.ByID[id]
		t.Restoring = false

		// The cached settings of a restoring topic disable retention and compaction.
		t.settings = nil
		i.resolveTopicSettings(&t)
		i.putTopic(&t)
	}
	return nil
}

// CheckAvailable returns a retriable error if clients may neither read nor write the topic.
func (t *Topic) CheckAvailable() *protocol.Error {
	if t.Restoring {
		// Unlike NOT_LEADER_OR_FOLLOWER, this code causes no immediate retry at another node.
		return protocol.Errorf(kerr.KafkaStorageError,
			"topic %q is being restored: if the restore was interrupted, repeat `troupe backup restore`", t.Name)
	}
	return nil
}
