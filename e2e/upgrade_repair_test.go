//go:build long

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A record is damaged on every node, so its repair is pending throughout an upgrade and a rollback.
// After a second upgrade, the nodes know of it without a read, and repair it once a copy exists.
// The directories are secured and the topic is protected by the previous release.
func TestRollingUpgradeAndRollbackWithPendingRepair(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	_, previous, previousErr := cluster.PreviousRelease()
	current, err := cluster.Binary()
	if err := errors.Join(previousErr, err); err != nil {
		t.Fatal(err)
	}

	const damaged = 30
	c := startStoppedWithRecords(t, cluster.WithBinary(previous),
		cluster.Set(configdef.AuthorizerClass, configdef.StandardAuthorizer),
		cluster.Set(configdef.SuperUsers, "User:ANONYMOUS"))
	var flip cluster.BitFlip // of node 3
	for _, n := range c.Nodes {
		flip = n.FlipAt(repairValue(damaged)[:20])
		n.Start()
	}
	c.WaitReady()
	if _, err := c.Node(1).VerifyStorage(polltest.Context(t)); err == nil {
		t.Fatal("node 1 found no damage")
	}

	polltest.Eventually(t, "protect the topic", func(ctx context.Context) error {
		protection := []kadm.AlterConfig{{Name: configdef.DeletionProtection, Value: new("true")}}
		responses, err := c.Admin().AlterTopicConfigs(ctx, protection, repairTopic)
		if err != nil {
			return err
		}
		return responses[0].Err
	})

	end := repairRecords
	for _, binary := range []string{current, previous} {
		for _, n := range c.Nodes {
			n.UseBinary(binary)
			if binary == current {
				polltest.Eventually(t, "check the upgrade", func(context.Context) error { return n.CheckUpgrade() })
			}

			// The builds can disagree, so every node must approve.
			for _, judge := range c.Nodes {
				requireAdminSuccess(t, judge, "cluster", "can-restart", fmt.Sprint(n.ID), "--wait")
			}
			n.Stop()
			n.Restart()

			requireProtection(t, c, n)
			produceRepairRecords(t, c, end, end+1)
			end++
		}
	}

	// No running node could remind another of the damage.
	c.WaitCaughtUp(repairTopic)
	for _, n := range c.Nodes {
		n.Stop()
	}
	for _, n := range c.Nodes {
		n.UseBinary(current)
		n.Start()
	}
	c.WaitReady()
	polltest.Eventually(t, "the status reports the damage", func(ctx context.Context) error {
		status, err := c.Node(1).Health(ctx)
		if err == nil && status.Healthy {
			t.Fatal("the cluster is healthy after the second upgrade")
		}
		if !slices.ContainsFunc(status.Problems, func(p adminapi.Problem) bool { return p.Kind == "corrupt-log" }) {
			return fmt.Errorf("got problems %+v (error: %v), want corrupt-log", status.Problems, err)
		}
		return nil
	})

	c.Node(3).Stop()
	c.Node(3).Revert(flip)
	c.Node(3).Restart()
	for _, n := range c.Nodes {
		polltest.Eventually(t, "the repair ends", func(context.Context) error {
			if _, err := os.Stat(filepath.Join(n.Data(), "damage.json")); !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("node %d still has its list of damage (error: %v)", n.ID, err)
			}
			return nil
		})
	}
	requireRepairRecords(t, c, 0, end)
	c.WaitStorageIntact()
	requireNoQuarantine(t, c)
}

// requireProtection checks that n has its security mark, and that the topic cannot be deleted.
func requireProtection(t *testing.T, c *cluster.Cluster, n *cluster.Node) {
	t.Helper()

	if _, err := os.Stat(filepath.Join(n.Data(), "SECURED")); err != nil {
		t.Errorf("node %d lacks its security mark: %v", n.ID, err)
	}

	polltest.Eventually(t, "the deletion is rejected", func(ctx context.Context) error {
		_, err := c.Admin().DeleteTopic(ctx, repairTopic)
		switch {
		case err == nil:
			t.Fatalf("the protected topic was deleted after the restart of node %d", n.ID)
		case errors.Is(err, kerr.PolicyViolation):
			return nil
		}
		return err
	})
}
