package status

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

func TestLagWithinLimitIsHealthy(t *testing.T) {
	const maxLagMS = 30_000

	for follower, want := range map[replica.FollowerStatus]bool{
		{Reachable: true, LagTime: 20 * time.Second, InSync: true}:  false,
		{Reachable: true, LagTime: 20 * time.Second}:                true,
		{Reachable: true, LagTime: 20 * time.Second, Learner: true}: false,
		{Reachable: true, LagTime: 30 * time.Second, Learner: true}: true,
		{Reachable: false}: true,
	} {
		if got := isLagging(follower, maxLagMS); got != want {
			t.Errorf("isLagging(%+v) = %t, want %t", follower, got, want)
		}
	}
}

func TestLaggingOmitsReplicaBeingCopied(t *testing.T) {
	const copying, promoted, reader = 1, 2, 3
	image := metadata.NewMachine().Image()
	image.Meta = &metadata.Partition{RaftGroup: metadata.MetaRaftGroup, Replicas: []metadata.Replica{
		{ID: copying, Pending: true},
		{ID: promoted, Pending: true},
		{ID: reader, Role: metadata.Reader},
	}}

	var leader ReplicaStats
	leader.Status.RaftGroup = metadata.MetaRaftGroup
	leader.Status.Established = true
	leader.Status.Followers = []replica.FollowerStatus{
		{Replica: copying, Learner: true, Reachable: true, LagTime: time.Hour},
		{Replica: promoted, Reachable: true, LagTime: time.Hour},
		{Replica: reader, Learner: true, Reachable: true, LagTime: time.Hour},
	}

	var got []storage.ReplicaID
	for _, f := range laggingFollowers(image, []ReplicaStats{leader}, 30_000) {
		got = append(got, f.Replica)
	}
	if want := []storage.ReplicaID{promoted, reader}; !slices.Equal(got, want) {
		t.Errorf("got lagging replicas %v, want %v", got, want)
	}
}
