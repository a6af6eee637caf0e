package e2e

import (
	"context"
	"fmt"
	"regexp"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A throttle prolongs the rebuild until the test has seen it in the API, the CLI and the console.
func TestStatusShowsRebuildProgress(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	// The supervisor rebuilds four replicas at a time, so the fifth is queued.
	const partitions, recordsPerPartition, recordBytes = 5, 32, 256 << 10
	const totalBytes = partitions * recordsPerPartition * recordBytes

	c := startCluster(t, 3, cluster.NoVerify())
	skipUnlessTroupe(t, c)
	c.CreateTopic("t", partitions, 3)

	var records []*kgo.Record
	for i := range int32(partitions * recordsPerPartition) {
		records = append(records, &kgo.Record{Topic: "t", Partition: i % partitions, Value: make([]byte, recordBytes)})
	}
	produce(t, c.Client(manualPartitioner(), noCompression), records...)

	observer, victim := c.Node(1), c.Node(3)
	throttleNewReplicas(t, c, 256<<10)
	victim.Kill()
	victim.Wipe()
	polltest.Eventually(t, "the disk is declared lost", func(ctx context.Context) error {
		_, err := observer.RunAdminCommand(ctx, "cluster", "replace", "3", "--yes")
		return err
	})
	victim.Start()

	var got adminapi.RecoveringNode
	polltest.Eventually(t, "the rebuild has an expected time", func(ctx context.Context) error {
		status, err := observer.Health(ctx)
		if err != nil {
			return err
		}
		if len(status.RecoveringNodes) != 1 {
			return fmt.Errorf("got recovering nodes %+v, want one", status.RecoveringNodes)
		}
		got = status.RecoveringNodes[0]
		if got.RemainingSeconds <= 0 {
			return fmt.Errorf("got %+v, want a positive remaining time", got)
		}
		return nil
	})

	if got.Node != victim.ID {
		t.Errorf("got node %d, want %d", got.Node, victim.ID)
	}
	if got.RebuildingReplicas != partitions {
		t.Errorf("got %d rebuilding replicas, want %d", got.RebuildingReplicas, partitions)
	}
	if got.RemainingBytes <= 0 || got.RemainingBytes >= totalBytes {
		t.Errorf("got %d remaining bytes, want a part of %d", got.RemainingBytes, totalBytes)
	}

	cliRow := regexp.MustCompile(`node 3 .* MiB .*B/s +shrinking +about \d`)
	consoleRow := regexp.MustCompile(`B/s\s+<td><span class="tag good">shrinking</span><td>about \d`)
	polltest.Eventually(t, "the CLI and the console show it", func(ctx context.Context) error {
		// The command fails, because the cluster is not healthy.
		if out, _ := observer.RunAdminCommand(ctx, "cluster", "status"); !cliRow.MatchString(out) {
			return fmt.Errorf("got status without a match for %q:\n%s", cliRow, out)
		}
		if page, err := observer.Get(ctx, "/console/"); !consoleRow.Match(page) {
			return fmt.Errorf("got error %v and a page without a match for %q:\n%s", err, consoleRow, page)
		}
		return nil
	})

	throttleNewReplicas(t, c, 1<<30)
	polltest.Eventually(t, "the rebuild ends", func(ctx context.Context) error {
		status, err := observer.Health(ctx)
		switch {
		case err != nil:
			return err
		case !status.Healthy:
			return fmt.Errorf("got problems %+v, want a healthy cluster", status.Problems)
		case len(status.RecoveringNodes) > 0:
			return fmt.Errorf("got recovering nodes %+v, want none", status.RecoveringNodes)
		}
		return nil
	})
}

// throttleNewReplicas limits the bytes per second that each node receives for moves and rebuilds.
func throttleNewReplicas(t *testing.T, c *cluster.Cluster, rate int) {
	t.Helper()
	responses, err := c.Admin().AlterBrokerConfigs(polltest.Context(t), []kadm.AlterConfig{
		{Name: "replication.throttle.all.enable", Value: kadm.StringPtr("true")},
		{Name: "follower.replication.throttled.rate", Value: kadm.StringPtr(fmt.Sprint(rate))},
	})
	if err != nil {
		t.Fatal(err)
	}

	for _, r := range responses {
		if r.Err != nil {
			t.Fatalf("set the throttle: %v: %s", r.Err, r.ErrMessage)
		}
	}
}
