package cli

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The survivor still leads the metadata when the recovery starts, because it has not noticed the
// loss of its quorum yet. The first accepted plan must succeed nevertheless.
func TestRecoverImmediatelyAfterQuorumLoss(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("t", 3))
	leader := awaitMetaLeader(t, c, 1)
	survivor := hooks.Node(c.Broker(leader))

	var lost []metadata.NodeID
	for id := 1; id <= 3; id++ {
		if id != leader {
			c.Kill(id)
			lost = append(lost, metadata.NodeID(id))
		}
	}

	var result error
	polltest.Eventually(t, "a plan is accepted", func(ctx context.Context) error {
		plan, err := survivor.PlanRecovery(ctx, lost)
		if err != nil {
			return err
		}

		_, result = survivor.Recover(polltest.Context(t), lost, plan.ID)
		if isOutdated := protocol.Code(result) == kerr.InvalidRequest.Code; isOutdated {
			return result
		}
		return nil
	})
	if result != nil {
		t.Errorf("got error %v, want a complete recovery", result)
	}
}
