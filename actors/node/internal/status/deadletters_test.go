package status

import (
	"errors"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/sharepartition"
)

func TestDeadLetterWaitsAreBoundedByPartitions(t *testing.T) {
	denied := errors.New("denied")
	got := deadLetterWaits([]sharepartition.DeadLetterFailure{
		{RaftGroup: 7, Group: "a", Err: denied},
		{RaftGroup: 7, Group: "b", Err: denied},
		{RaftGroup: 8, Group: "b", Err: denied},
	})

	const kind = clusterhealth.DeadLettersFailing
	want := []activeWait{
		{kind: kind, raftGroup: 7, detail: `share group "a" cannot write dead letters: denied (2 groups are affected)`},
		{kind: kind, raftGroup: 8, detail: `share group "b" cannot write dead letters: denied`},
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
