package controller

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/storage"
)

// A report must stay small for a healthy partition, because a node can lead thousands of them.
func TestReportedMatchesOmitHealthyFollowers(t *testing.T) {
	followers := []replica.FollowerStatus{
		{Replica: 1, Received: 9, Lag: 1, InSync: true},
		{Replica: 2, Received: 9, Lag: 1, Learner: true}, // readable
		{Replica: 3, Received: 10},                       // unreachable, but complete
		{Replica: 4, Received: 5, Lag: 5, MissingBytes: 500},
		{Replica: 5, Lag: 10, MissingBytes: 1000, InSync: true}, // presumed in sync by a new leader
		{Replica: 6, Received: 10, InSync: true},                // pending
	}

	got := reportedMatches(followers, replica.Members{{Replica: 6, Pending: true}}, []storage.ReplicaID{1, 2})

	want := []supervisor.Match{
		{Replica: 4, Upto: 5, MissingBytes: 500},
		{Replica: 5, MissingBytes: 1000, InSync: true},
		{Replica: 6, Upto: 10, InSync: true},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
