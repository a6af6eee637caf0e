package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// topic finds a topic to read from. Who fetches as a broker follows, which none does here, needs
// the right of a broker instead of one on the topic; it is told no more than others.
func (f *fetching) topic(image *metadata.Image, key fetchKey) (*metadata.Topic, *protocol.Error) {
	byID := f.request.Version >= 13
	switch {
	case !follows(f.request):
		return f.call.TopicOf(image, key.topic, key.id, byID, authz.Read)
	case f.call.ClusterWide(authz.ClusterAction) != nil:
		return nil, errTopicDenied
	}
	return topicBy(image, key.topic, key.id, byID)
}

// follows reports whether a fetch is one as of a broker.
func follows(r *kmsg.FetchRequest) bool { return r.ReplicaID >= 0 || r.ReplicaState.ID >= 0 }
