package cli

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// All coordinators move after the first broker has received the list request, so no broker lists
// the coordinator that moves to it. The user may not describe the state topics.
func TestListIsCompleteWhileCoordinatorsMove(t *testing.T) {
	const nodes, entries = 3, 12
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(nodes), troupetest.Topic("orders", 1),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
		troupetest.Setting("allow.everyone.if.no.acl.found", "true"),
		troupetest.Setting("offsets.topic.num.partitions", fmt.Sprint(nodes)),
		troupetest.Setting("transaction.state.log.num.partitions", fmt.Sprint(nodes)))}
	s.commitGroups(entries)
	client := s.client()
	for i := range entries {
		request := kmsg.NewPtrInitProducerIDRequest()
		request.TransactionalID, request.TransactionTimeoutMillis = new(fmt.Sprint("till", i)), 60_000
		polltest.Eventually(t, "the transactional ID exists", func(ctx context.Context) error {
			response, err := request.RequestWith(ctx, client)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(response.ErrorCode)
		})
	}

	for _, c := range []struct {
		line, field, stateTopic string
		key                     kmsg.Key
	}{
		{"group list --no-lag", `"group"`, "__consumer_offsets", kmsg.ListGroups},
		{"txn list", `"transactional_id"`, "__transaction_state", kmsg.ListTransactions},
	} {
		rotate := func(shift int) {
			for p := range nodes {
				s.cluster.MoveLeader(c.stateTopic, int32(p), (p+shift)%nodes+1)
			}
		}
		rotate(0)
		s.mustRun("", "acl create --deny ANONYMOUS --operation describe --topic "+c.stateTopic)

		var requests atomic.Int32
		started, moved := make(chan struct{}), make(chan struct{})
		s.cluster.ControlKey(c.key.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
			if requests.Add(1) == 1 {
				close(started)
			} else {
				s.cluster.SleepControl(func() { <-moved })
			}
			return nil, nil, false
		})

		result := make(chan commandResult, 1)
		go func() { result <- s.runWithInput(strings.NewReader(""), strings.Fields(c.line+" --format json")...) }()
		polltest.Receive(t, "a broker receives the request", started)
		func() {
			defer close(moved)
			s.mustRun("", "acl delete --deny ANONYMOUS --yes") // The moves need the permission.
			rotate(1)
		}()

		got := polltest.Receive(t, "the command ends", result)
		if got.code != 0 || strings.Count(got.out, c.field) != entries {
			t.Errorf("%s: got %+v, want %d entries", c.line, got, entries)
		}
	}
}
