package cli

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// The coordinator is briefly unavailable during each leadership transfer, such as after a restart.
func TestCommandsWaitForCoordinator(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("t", 1))}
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
		s.cluster.ControlKey(kmsg.FindCoordinator.Int16(), respondCoordinatorUnavailable)
		s.checkCommands(e)
	}
}

// A redrive queries two coordinators: for its own progress and for the share group's topics.
func TestRedriveWaitsForCoordinators(t *testing.T) {
	for _, group := range []string{deadletter.RedriveGroupID("workers"), "workers"} {
		t.Run(group, func(t *testing.T) {
			s := shell{
				t: t,
				cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("tasks", 1),
					troupetest.Topic("dlq.tasks", 1)),
			}
			initShareOffsets(s, "workers", "tasks")
			writeDeadLetter(s, s.client(), "workers", "tasks", 0, []byte("again"))
			var rejected atomic.Bool
			s.cluster.ControlKey(kmsg.FindCoordinator.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
				if !slices.Contains(r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys, group) {
					return nil, nil, false
				}
				rejected.Store(true)
				return respondCoordinatorUnavailable(r)
			})
			s.checkCommands(
				expect{
					line: "group redrive workers --dead-letter-topic dlq.tasks --yes",
					out:  "UNRECOVERABLE tasks tasks 1 0",
				},
				expect{line: "consume tasks --exit", out: "again"},
			)
			if !rejected.Load() {
				t.Error("no FindCoordinator request was sent for the group")
			}
		})
	}
}

func respondCoordinatorUnavailable(r kmsg.Request) (kmsg.Response, error, bool) {
	out := r.ResponseKind().(*kmsg.FindCoordinatorResponse)
	for _, key := range r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys {
		out.Coordinators = append(out.Coordinators, kmsg.FindCoordinatorResponseCoordinator{
			Key: key, NodeID: -1, ErrorCode: kerr.CoordinatorNotAvailable.Code,
		})
	}
	return out, nil, true
}
