package topics

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestShrinkingRemovesLaggingISRMember(t *testing.T) {
	p := kadm.PartitionDetail{Leader: 1, Replicas: []int32{1, 3, 2}, ISR: []int32{1, 2, 3}}

	if got := newReplicaPlacer(nil, nil).chooseReplicas(p, 2); !slices.Equal(got, []int32{1, 2}) {
		t.Errorf("got replicas %v, want [1 2]", got)
	}
}
