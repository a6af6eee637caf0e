package offsite

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestBackupTrimAfterCutDoesNotChangePoint(t *testing.T) {
	longtest.Require(t)
	const records = 10
	c := startBackupCluster(t, newBucketURL(t), 1, troupetest.Topic("queue", 1),
		troupetest.Setting("backup.upload.max.bytes.per.second", fmt.Sprint(2<<20)))
	producer := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range records { // The second segment is read about two seconds after the first.
		c.check(producer.ProduceSync(c.ctx, &kgo.Record{Topic: "queue", Value: make([]byte, 600<<10)}).FirstErr())
	}
	result := make(chan error, 1)
	go func() {
		_, err := c.service().Create(c.ctx, backup.CreateRequest{RequireComplete: true}, new(backup.Tracker))
		result <- err
	}()
	polltest.Until(t, "the upload", func() bool {
		s, err := c.service().Status(c.ctx)
		return err == nil && s.Progress.Phase == "uploading" || len(result) > 0
	})
	trimmed, err := c.admin.DeleteRecords(c.ctx, offsetOf("queue", records))
	c.check(err, trimmed.Error(), <-result, c.restore(backup.Selector{Topic: "queue"}, "copy"))
	if v := c.view("copy"); v.LogStart != 0 || v.HighWatermark != records {
		t.Errorf("the restored log has offsets [%d, %d), want [0, %d)", v.LogStart, v.HighWatermark, records)
	}
}

func TestBackupOfflinePartitionWithPendingCommitAffectsOnlyItsTopic(t *testing.T) {
	longtest.Require(t)
	c := startBackupCluster(t, newBucketURL(t), 3, troupetest.Topic("orders", 1))
	_, err := c.admin.CreateTopic(c.ctx, 1, 1, nil, "scratch")
	c.check(err)
	stuck := c.Client(kgo.TransactionalID("stuck"))
	c.check(stuck.BeginTransaction(),
		stuck.ProduceSync(c.ctx, &kgo.Record{Topic: "scratch"}, &kgo.Record{Topic: "orders"}).FirstErr())
	failed := c.LeaderOf("scratch", 0)
	c.Stop(failed)
	c.via = failed%3 + 1
	c.check(stuck.EndTransaction(c.ctx, kgo.TryCommit))
	want := c.read("orders")

	var report backup.Report
	polltest.Until(t, "a partial point", func() bool {
		report, err = c.service().Create(c.ctx, backup.CreateRequest{RequireComplete: true}, new(backup.Tracker))
		return len(report.Omitted) == 1
	})
	if err == nil || report.Omitted[0].Name != "scratch" || !report.Point.Partial {
		t.Fatalf("got report %+v (%v), want an error about a point without the offline topic", report, err)
	}
	isReported := func(p clusterhealth.Problem) bool {
		return p.Kind == clusterhealth.BackupPartial && strings.Contains(p.Reason, "scratch-0 has no leader")
	}
	if got := hooks.Node(c.Broker(c.via)).Health(c.ctx).Problems; !slices.ContainsFunc(got, isReported) {
		t.Errorf("got problems %+v, want one about the partial point", got)
	}
	c.Restart(failed)
	c.check(c.restore(backup.Selector{Point: report.Point.ID, Topic: "orders"}, "copy"))
	c.wantRecords("copy", want)
}
