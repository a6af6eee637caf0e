package status

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/sharepartition"
)

func TestDeadLetterWaitsAreBoundedByPartitions(t *testing.T) {
	denied := errors.New("denied")
	got := deadLetterWaits([]sharepartition.DeadLetterFailure{
		{RaftGroup: 7, Group: "a", Err: denied},
		{RaftGroup: 7, Group: "b", Err: errors.New("too large")},
		{RaftGroup: 8, Group: "b", Err: denied},
	})

	const kind = clusterhealth.DeadLettersFailing
	want := []activeWait{
		{kind: kind, raftGroup: 7, detail: `share group "a" cannot write dead letters: denied; ` +
			`share group "b" cannot write dead letters: too large`},
		{kind: kind, raftGroup: 8, detail: `share group "b" cannot write dead letters: denied`},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestDeadLetterStallIsLoggedAgainForAnotherGroup(t *testing.T) {
	failures := []sharepartition.DeadLetterFailure{
		{RaftGroup: 7, Group: "a", Err: errors.New("denied")},
		{RaftGroup: 7, Group: "b", Err: errors.New("denied")},
	}

	var tracker stallTracker
	for i, step := range []struct{ groups, wantLogged int }{{1, 0}, {1, 1}, {1, 0}, {2, 1}, {2, 0}} {
		now := time.UnixMilli(int64(i) * clusterhealth.StallThresholdMS)
		started, ended := tracker.update(now, deadLetterWaits(failures[:step.groups]))
		if len(started) != step.wantLogged || ended != nil {
			t.Errorf("step %d: got started %+v and ended %+v, want %d and 0", i, started, ended, step.wantLogged)
		}
	}
}
