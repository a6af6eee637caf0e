package offsite

import (
	"errors"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The default retention is reduced below the topic's local retention, which CreateTopics rejects.
func TestRestoreConflictingSettingsFromAnotherBucket(t *testing.T) {
	source := newBucketURL(t)
	c := startBackupCluster(t, source, 1, troupetest.Setting("remote.log.manager.task.interval.ms", "50"))
	c.createTopic("t", "remote.storage.enable", "true", "local.retention.ms", "1", "segment.ms", "1")
	c.produce("t", 10)
	polltest.Until(t, "the upload", func() bool { return c.view("t").Remote().End() == 10 })
	threeDays := []kadm.AlterConfig{{Name: "local.retention.ms", Value: new("259200000")}}
	topics, err := c.admin.AlterTopicConfigs(c.ctx, threeDays, "t")
	c.check(err)
	oneDay := []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("86400000")}}
	altered, err := c.admin.AlterBrokerConfigs(c.ctx, oneDay)
	c.check(err)
	c.check(topics[0].Err, altered[0].Err)
	want, s := c.read("t"), backup.Selector{Point: c.createPoint().ID, FromSource: true}
	if err := c.restore(s, ""); !errors.Is(err, backup.ErrNoSource) {
		t.Fatalf("got error %v, want ErrNoSource", err)
	}
	c.Stop(1)

	target := startBackupCluster(t, newBucketURL(t), 1, troupetest.Setting("backup.source.url", source))
	if points, err := target.service().ListSource(c.ctx); err != nil || len(points) != 1 {
		t.Fatalf("got points %v (%v), want one", points, err)
	}
	report, err := target.service().Verify(c.ctx, backup.VerifyRequest{Selector: s}, new(backup.Tracker))
	if err != nil || len(report.Problems) > 0 {
		t.Fatalf("got problems %q (%v)", report.Problems, err)
	}
	req := backup.RestoreRequest{Selector: s, Configs: map[string]string{"retention.ms": "1"}, AcceptDataLoss: true}
	if _, err := target.service().Restore(c.ctx, req, new(backup.Tracker)); err == nil {
		t.Fatal("a conflicting override was accepted")
	}
	report, err = target.service().Restore(c.ctx, backup.RestoreRequest{Selector: s}, new(backup.Tracker))
	if err != nil || !strings.Contains(strings.Join(report.Warnings, "\n"), "conflicting settings") {
		t.Fatalf("got warnings %q (%v)", report.Warnings, err)
	}
	b, err := objstore.Open(c.ctx, source)
	c.check(err)
	c.check(b.List(c.ctx, "", func(o objstore.Object) bool { return b.Delete(c.ctx, o.Key) == nil }))
	target.wantRecords("t", want)
}

func TestBackupMissingSourceIsReported(t *testing.T) {
	c := startBackupCluster(t, newBucketURL(t), 1,
		troupetest.Setting("backup.source.url", objstore.FileURL(t.TempDir())+"/missing"))
	if _, err := c.service().ListSource(c.ctx); !errors.Is(err, backup.ErrEmptySource) {
		t.Fatalf("got error %v, want ErrEmptySource", err)
	}
}
