package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const snapshotMessagesMetric = "troupe_peer_snapshot_messages_received_total"

// A rejoining node receives its snapshots as actor messages, and no node uses the frame fallback.
func TestSnapshotDeliveredByProtoactorRemoting(t *testing.T) {
	t.Parallel()
	r := startRejoin(t)
	r.rejoinFromSnapshot()
	expectSnapshotMessages(t, "actor", "offer", r.victim)
	expectSnapshotMessages(t, "actor", "chunk", r.victim)
	expectSnapshotMessages(t, "actor", "chunk_request", r.c.Node(1), r.c.Node(2))
	r.stopAndVerify()
}

// expectSnapshotMessages checks that the nodes together received at least one message of the given
// type per partition, and that all of these messages used the given delivery method.
func expectSnapshotMessages(t *testing.T, delivery, messageType string, nodes ...*cluster.Node) {
	t.Helper()
	polltest.Eventually(t, 30*time.Second, "snapshot messages are counted", func(ctx context.Context) error {
		var matching, total float64
		for _, n := range nodes {
			m, err := n.Metrics(ctx)
			if err != nil {
				return err
			}
			total += m.Value(snapshotMessagesMetric, "type", messageType)
			matching += m.Value(snapshotMessagesMetric, "type", messageType, "delivery", delivery)
		}
		if total < 3 || matching != total {
			return fmt.Errorf("%v of %v %s messages used %s delivery, want all and at least 3",
				matching, total, messageType, delivery)
		}
		return nil
	})
}
