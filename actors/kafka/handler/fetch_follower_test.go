package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// Who fetches as a broker needs the right of one, whatever it may do to topics.
func TestFollowersNeedClusterAction(t *testing.T) {
	c := newFakeCluster(t, 3)
	for version, as := range map[int16]func(r *kmsg.FetchRequest, id int32){
		12: func(r *kmsg.FetchRequest, id int32) { r.ReplicaID = id },
		15: func(r *kmsg.FetchRequest, id int32) { r.ReplicaState.ID = id },
	} {
		for _, broker := range []bool{false, true} {
			for _, may := range []Permission{readOnTopic, clusterActionOnCluster} {
				c.authorizer = allowing(func(r Permission) bool { return r == may })
				r := kmsg.NewPtrFetchRequest()
				if r.Version = version; broker {
					as(r, 2)
				}
				f := &fetchState{request: r, call: &Call{Request: &server.Request{}, Cluster: c}}
				got, err := f.authorizedTopic(c.Image(), fetchKey{topic: "t", id: c.Image().Topics["t"].ID})
				if want := (may.Operation == authz.ClusterAction) == broker; (got != nil) != want || (err == errTopicDenied) == want {
					t.Errorf("version %d as a broker (%v) with %v: %v, %v", version, broker, may, got, err)
				}
			}
		}
	}
}
