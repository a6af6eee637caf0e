package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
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

// A node changes its version while it is down, then needs snapshots from the other version.
func TestSnapshotTransferBetweenVersions(t *testing.T) {
	longtest.Require(t)
	previous, err := cluster.PreviousBinary()
	if err != nil {
		t.Fatal(err)
	}
	current, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	t.Run("OldToNew", func(t *testing.T) {
		r := startRejoin(t, cluster.FirstBinary(previous))
		r.victim.UseBinary(current)
		r.rejoinFromSnapshot()
		delivery := supportedSnapshotDelivery(t, r.c.Node(1))
		expectSnapshotMessages(t, delivery, "offer", r.victim)
		expectSnapshotMessages(t, delivery, "chunk", r.victim)
		r.stopAndVerify()
	})
	t.Run("NewToOld", func(t *testing.T) {
		// Bootstrap with the previous version so that the cluster's feature level permits a rollback.
		r := startRejoin(t, cluster.FirstBinary(previous))
		for _, n := range r.c.Nodes {
			n.Stop()
			n.UseBinary(current)
			n.Restart()
			waitHealthy(t, n)
		}
		r.victim.UseBinary(previous)
		r.rejoinFromSnapshot()
		expectSnapshotMessages(t, supportedSnapshotDelivery(t, r.victim), "chunk_request", r.c.Node(1), r.c.Node(2))
		r.stopAndVerify()
	})
}

// supportedSnapshotDelivery returns the delivery method that peers must negotiate with n. Only
// versions with snapshot actors export the metric.
func supportedSnapshotDelivery(t *testing.T, n *cluster.Node) string {
	t.Helper()
	m, err := n.Metrics(timeoutContext(t, 30*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	if m.Has(snapshotMessagesMetric) {
		return "actor"
	}
	return "frame"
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
