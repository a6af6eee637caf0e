package topics

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// kafkaBroker records a request and responds without private tags.
type kafkaBroker struct {
	received *kmsg.AlterPartitionAssignmentsRequest
}

func (b *kafkaBroker) Request(_ context.Context, r kmsg.Request) (kmsg.Response, error) {
	b.received = r.(*kmsg.AlterPartitionAssignmentsRequest)
	return r.ResponseKind(), nil
}

func TestResizeOnKafkaRequiresExplicitAssignment(t *testing.T) {
	broker := &kafkaBroker{}
	selected := []moveRow{{Topic: "t"}}

	_, _, err := requestResize(t.Context(), broker, &cli.Tool{}, selected, clusterinfo.ResizeRequest{Voters: 3})

	if err == nil || !strings.Contains(err.Error(), "--to") {
		t.Errorf("got error %v, want a reference to --to", err)
	}
	if got := broker.received.Topics[0].Partitions[0].Replicas; !slices.Equal(got, []int32{-1}) {
		t.Errorf("got replicas %v, want [-1], which neither starts nor cancels a reassignment", got)
	}
}
