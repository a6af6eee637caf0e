package status

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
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
