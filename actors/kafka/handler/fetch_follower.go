package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// authorizedTopic authorizes the fetch and returns the topic. A follower fetch, which Troupe nodes
// never send, requires ClusterAction instead of Read on the topic. It returns the same data as a
// consumer fetch.
func (f *fetchState) authorizedTopic(image *metadata.Image, key fetchKey) (*metadata.Topic, *protocol.Error) {
	byID := f.request.Version >= 13
	switch {
	case !isFollowerFetch(f.request):
		return f.call.TopicInImage(image, key.topic, key.id, byID, authz.Read)
	case f.call.AuthorizeCluster(authz.ClusterAction) != nil:
		return nil, errTopicDenied
	}
	return topicByNameOrID(image, key.topic, key.id, byID)
}

// isFollowerFetch reports whether r has a replica ID, which identifies the sender as a broker.
func isFollowerFetch(r *kmsg.FetchRequest) bool { return r.ReplicaID >= 0 || r.ReplicaState.ID >= 0 }
