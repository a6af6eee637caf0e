package commands

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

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

func nobodyCoordinates(r kmsg.Request) (kmsg.Response, error, bool) {
	out := r.ResponseKind().(*kmsg.FindCoordinatorResponse)
	for _, key := range r.(*kmsg.FindCoordinatorRequest).CoordinatorKeys {
		out.Coordinators = append(out.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: key, NodeID: -1, ErrorCode: kerr.CoordinatorNotAvailable.Code})
	}
	return out, nil, true
}
