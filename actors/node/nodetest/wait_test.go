package nodetest

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// newProgress returns the progress of a node with one replica each of the topics "a" and "b".
func newProgress(metadata, a, b uint64) adminapi.Progress {
	return adminapi.Progress{MetadataIndex: metadata, Replicas: []adminapi.ReplicaProgress{
		{Topic: "a", RaftGroup: 256, Applied: a},
		{Topic: "b", RaftGroup: 257, Applied: b},
	}}
}

func TestWaitCaughtUpEndsAtHighestIndexOfCluster(t *testing.T) {
	cluster := []Node{
		InProcess(1, func() adminapi.Progress { return newProgress(7, 20, 90) }),
		InProcess(2, func() adminapi.Progress { return newProgress(9, 15, 90) }),
	}

	// The follower advances with every poll. It never catches up with topic "b", which is not
	// awaited.
	steps := []adminapi.Progress{
		{MetadataIndex: 5}, // does not know its replicas yet
		newProgress(8, 20, 0),
		newProgress(9, 19, 0),
		newProgress(9, 20, 0),
		newProgress(9, 21, 0),
	}
	polls := 0
	follower := InProcess(3, func() adminapi.Progress {
		polls++
		return steps[polls-1]
	})

	WaitCaughtUp(t, cluster, []Node{follower}, "a")

	if polls != 4 {
		t.Errorf("the wait ended after %d polls, want 4", polls)
	}
}
