package e2e

import (
	"context"
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const snapshotMessagesMetric = "troupe_peer_snapshot_messages_received_total"

// A rejoining node receives its snapshots as actor messages.
func TestSnapshotDeliveredByProtoactorRemoting(t *testing.T) {
	t.Parallel()

	r := startRejoin(t)
	r.rejoinFromSnapshot()

	expectSnapshotMessages(t, "offer", r.victim)
	expectSnapshotMessages(t, "chunk", r.victim)
	expectSnapshotMessages(t, "chunk_request", r.c.Node(1), r.c.Node(2))

	r.stopAndVerify()
}

// expectSnapshotMessages checks that the nodes together received at least one message of the given
// type per partition.
func expectSnapshotMessages(t *testing.T, messageType string, nodes ...*cluster.Node) {
	t.Helper()
	polltest.Eventually(t, "snapshot messages are counted", func(ctx context.Context) error {
		var total float64
		for _, n := range nodes {
			m, err := n.Metrics(ctx)
			if err != nil {
				return err
			}
			total += m.Value(snapshotMessagesMetric, "type", messageType)
		}

		if total < 3 {
			return fmt.Errorf("got %v %s messages, want at least 3", total, messageType)
		}
		return nil
	})
}
