package offsite

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestBackupCleanupOfFormerClusterFollowsRestoredTopic(t *testing.T) {
	longtest.Require(t)
	dir, fast := t.TempDir(), troupetest.Setting("remote.log.manager.task.interval.ms", "20")
	old := startBackupCluster(t, objstore.FileURL(dir), 1, fast)
	old.createTieredEvents(t)
	id := old.createPoint().ClusterID
	c := startBackupCluster(t, objstore.FileURL(dir), 1, fast)
	c.check(c.restore(backup.Selector{ClusterID: id, Topic: "events"}, ""))
	old.Stop(1)

	_, err := c.admin.DeleteRecords(c.ctx, kadm.Offsets{"events": {0: {Topic: "events", At: 1}}})
	c.check(err)
	request := tiering.CleanupRequest{OwnerID: id, KeepReferenced: true}
	report, err := c.service().Cleanup(c.ctx, request, new(backup.Tracker))
	c.check(err)
	if r := report.Cleanup; r.Points != 1 || !slices.Equal(r.Holders, []string{`topic "events" of this cluster`}) {
		t.Errorf("report = %+v", r)
	}
	if len(report.Warnings) != 1 {
		t.Errorf("got warnings %q, want one about the missing backup", report.Warnings)
	}
	segments, _ := filepath.Glob(filepath.Join(dir, id, "*/*/*/*.seg"))
	if points, err := c.service().List(c.ctx); err != nil || len(points) > 0 || len(segments) != 1 {
		t.Fatalf("remaining segments %v and points %v (%v)", segments, points, err)
	}
	if name, _ := remotelog.ParseName(filepath.Base(segments[0])); name.Start != 1 {
		t.Errorf("the remaining segment is %s", segments[0])
	}
}

func TestRestoredTopicReleasesTrimmedObjects(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	c := startBackupCluster(t, objstore.FileURL(dir), 1,
		troupetest.Setting("remote.log.manager.task.interval.ms", "20"))
	c.createTieredEvents(t)
	c.createPoint()
	c.check(c.restore(backup.Selector{Topic: "events"}, "new"))
	_, err := c.admin.DeleteTopic(c.ctx, "events")
	c.check(err)
	for at := 1; at <= 2; at++ {
		_, err = c.admin.DeleteRecords(c.ctx, kadm.Offsets{"new": {0: {Topic: "new", At: int64(at)}}})
		c.check(err)
		_, err = c.service().Delete(c.ctx, backup.DeleteRequest{All: true, AcceptDataLoss: true}, new(backup.Tracker))
		c.check(err)
		polltest.Until(t, "the deletion of exactly the trimmed segments", func() bool {
			segments, _ := filepath.Glob(filepath.Join(dir, "*/tiered/*/*/*.seg"))
			return len(segments) == 2-at
		})
	}
}

// createTieredEvents creates the topic "events" with two remote segments.
func (c *backupCluster) createTieredEvents(t *testing.T) {
	c.createTopic("events", "remote.storage.enable", "true", "local.retention.ms", "1")
	for end := int64(1); end <= 2; end++ { // one segment each
		c.produce("events", 1)
		polltest.Until(t, "the upload", func() bool {
			starts, _ := c.admin.ListLocalLogStartOffsets(c.ctx, "events")
			o, _ := starts.Lookup("events", 0)
			return o.Offset == end
		})
	}
}
