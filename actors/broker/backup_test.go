package broker_test

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/storage/objstore"
)

func TestBackupAppearsInConsoleAndMetrics(t *testing.T) {
	bucket := objstore.FileURL(t.TempDir())
	b, _ := startConsoleBrokerWith(t, func(c *broker.Config) {
		c.Settings = map[string]string{"object.store.url": bucket, "backup.enable": "true"}
	})
	report, err := hooks.Node(b).Backups().Create(t.Context(), backup.CreateRequest{}, new(backup.Tracker))
	if err != nil {
		t.Fatal(err)
	}
	checkContains(t, getPage(t, b, "/console/backups"), report.Point.ID, "The latest restore point is")
	checkContains(t, getPage(t, b, "/console/events"), "A manual backup created a restore point")
	checkContains(t, getPage(t, b, "/metrics"), "troupe_backup_age_seconds", "troupe_backup_interval_seconds",
		"troupe_backup_runs_total", "troupe_backup_pending_partitions", "troupe_backup_transferred_bytes_total")
}
