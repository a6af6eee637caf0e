package cli

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// Nobody coordinates for a moment whenever a leadership is handed over, as after every restart.
func TestCommandsWaitForACoordinator(t *testing.T) {
	s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(1), troupetest.Topic("t", 1))}
	if _, _, err := s.client(kgo.TransactionalID("x")).ProducerID(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, e := range []expect{
		{line: "group reset g --to start --topic t --yes", out: "t 0"},
		{line: "group describe g", out: "g Empty"},
		{line: "kafka-consumer-groups --reset-offsets --group g --all-topics --shift-by -1 --execute", out: "g t 0"},
		{line: "txn describe x", out: "x"},
		{line: "group delete g --yes", out: "deleted"},
	} {
		s.cluster.ControlKey(kmsg.FindCoordinator.Int16(), nobodyCoordinates)
		s.expects(e)
	}
}

// Who writes dead letters again asks two coordinators: how far it came, and what the group reads.
func TestARedriveWaitsForItsCoordinators(t *testing.T) {
	for _, group := range []string{deadletter.Memory("workers"), "workers"} {
		t.Run(group, func(t *testing.T) {
			s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(1), troupetest.Topic("tasks", 1), troupetest.Topic("dlq.tasks", 1))}
			hasRead(s, "workers", "tasks")
			writeLetter(s, s.client(), "workers", "tasks", 0, []byte("again"))
			var refused atomic.Bool
			s.cluster.ControlKey(kmsg.FindCoordinator.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				if !slices.Contains(r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys, group) {
					return nil, nil, false
				}
				refused.Store(true)
				return nobodyCoordinates(r)
			})
			s.expects(
				expect{line: "group redrive workers --letters dlq.tasks --yes", out: "GONE tasks tasks 1 0"},
				expect{line: "consume tasks --exit", out: "again"},
			)
			if !refused.Load() {
				t.Error("nobody has asked who coordinates")
			}
		})
	}
}

func nobodyCoordinates(r kmsg.Request) (kmsg.Response, error, bool) {
	out := r.ResponseKind().(*kmsg.FindCoordinatorResponse)
	for _, key := range r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys {
		out.Coordinators = append(out.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, ErrorCode: kerr.CoordinatorNotAvailable.Code})
	}
	return out, nil, true
}
