package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// A follower fetch requires ClusterAction, regardless of topic permissions.
func TestFollowersNeedClusterAction(t *testing.T) {
	c := newFakeCluster(t, 3)
	for version, setReplicaID := range map[int16]func(r *kmsg.FetchRequest, id int32){
		12: func(r *kmsg.FetchRequest, id int32) { r.ReplicaID = id },
		15: func(r *kmsg.FetchRequest, id int32) { r.ReplicaState.ID = id },
	} {
		for _, broker := range []bool{false, true} {
			for _, granted := range []Permission{readOnTopic, clusterActionOnCluster} {
				c.authorizer = authorizerFunc(func(r Permission) bool { return r == granted })
				r := kmsg.NewPtrFetchRequest()
				if r.Version = version; broker {
					setReplicaID(r, 2)
				}
				f := &fetchState{request: r, call: &Call{Request: &server.Request{}, Cluster: c}}
				got, err := f.authorizedTopic(c.Image(), fetchKey{topic: "t", id: c.Image().Topics["t"].ID})
				if want := (granted.Operation == authz.ClusterAction) == broker; (got != nil) != want ||
					(err == errTopicDenied) == want {
					t.Errorf("version %d, follower=%v, granted %v: unexpected result %v, %v",
						version, broker, granted, got, err)
				}
			}
		}
	}
}
