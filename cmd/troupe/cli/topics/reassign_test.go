package topics

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestShrinkingRemovesLaggingISRMember(t *testing.T) {
	p := kadm.PartitionDetail{Leader: 1, Replicas: []int32{1, 3, 2}, ISR: []int32{1, 2, 3}}

	got, err := newReplicaPlacer(nil, nil).chooseReplicas(p, 2)
	if err != nil || !slices.Equal(got, []int32{1, 2}) {
		t.Errorf("got replicas %v and error %v, want [1 2]", got, err)
	}
}

func TestGrowingBeyondAvailableBrokersFails(t *testing.T) {
	p := kadm.PartitionDetail{Topic: "t", Leader: 1, Replicas: []int32{1}, ISR: []int32{1}}
	available := kadm.BrokerDetails{{NodeID: 1}, {NodeID: 2}}

	_, err := newReplicaPlacer(available, nil).chooseReplicas(p, 5)
	want := "t-0 cannot have 5 replicas: the cluster has 2 available brokers"
	if err == nil || err.Error() != want {
		t.Errorf("got error %v, want %q", err, want)
	}
}
