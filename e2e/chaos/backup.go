//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startStandby creates the bucket and the standby, which can read it. It returns the options that
// make the cluster under test back up continuously.
func (r *Run) startStandby(parent string, options ...cluster.Option) []cluster.Option {
	r.t.Helper()

	dir, err := os.MkdirTemp(parent, "troupe-bucket-")
	r.must("create the bucket", err)
	r.t.Cleanup(func() {
		if r.t.Failed() {
			r.t.Logf("the bucket is in %s", dir)
			return
		}
		r.must("delete the bucket", os.RemoveAll(dir))
	})

	url := objstore.FileURL(dir)
	r.standby = cluster.Start(r.t, standbyNodes, append(options, cluster.Set("backup.source.url", url))...)

	return []cluster.Option{
		cluster.Set("object.store.url", url),
		cluster.Set("backup.enable", "true"),
		cluster.Set("backup.interval.ms", "2000"),
		// Each backup pauses all transaction coordinators, which is costly at this interval.
		cluster.Set("transaction.state.log.num.partitions", "3"),
		// Shorten the ownership check that follows a restart of all nodes.
		cluster.Set("remote.log.manager.task.interval.ms", "1000"),
	}
}

// awaitPoint waits until the latest restore point is complete and began after the call. It returns
// all points in order.
func (r *Run) awaitPoint() (points []adminapi.RestorePoint) {
	r.t.Helper()

	now := time.Now().UnixMilli()
	polltest.Within(r.t, r.Cluster.Timeout(recoveryTimeout), "wait for a complete restore point",
		func(ctx context.Context) error {
			body, err := r.node(1).Get(ctx, "/admin/backups")
			if err != nil {
				return err
			}

			var list adminapi.BackupList
			r.must("decode the backup list", json.Unmarshal(body, &list))
			points = list.Points
			if slices.ContainsFunc(points, func(p adminapi.RestorePoint) bool { return p.ClusterID != list.ClusterID }) {
				r.t.Fatalf("the cluster took the new owner ID %s, although it was not copied", list.ClusterID)
			}

			// A backup begins after the preceding point, so a predecessor that is newer than this
			// call proves that the last point began after the call.
			n := len(points)
			beganAfterCall := n >= 2 && points[n-2].TimeMS > now
			if !beganAfterCall || points[n-1].Partial {
				return fmt.Errorf("backup status: %+v", list.Status)
			}
			return nil
		})

	return points
}

// selectPoints returns the indexes of the points to restore: the first after each fault began, the
// partial points and the last point.
func selectPoints(points []adminapi.RestorePoint, faults []time.Time) (selected []int) {
	for i := 1; i < len(points); i++ {
		followsFault := slices.ContainsFunc(faults, func(t time.Time) bool {
			return points[i-1].TimeMS < t.UnixMilli() && t.UnixMilli() <= points[i].TimeMS
		})
		laterPartial := points[i].Partial && len(selected) > 0
		isLast := i == len(points)-1
		if followsFault || laterPartial || isLast {
			selected = append(selected, i)
		}
	}
	return selected
}

// restorePoint restores a point on the standby and returns the topics that it lacks. It first
// deletes all earlier points, which must not affect the objects that they share with this point.
func (r *Run) restorePoint(p adminapi.RestorePoint) (omitted []string) {
	r.t.Helper()

	r.runCommand(r.Cluster, "backup", "delete", "--accept-data-loss",
		"--before="+time.UnixMilli(p.TimeMS-1).UTC().Format(time.RFC3339Nano))

	out := r.runCommand(r.standby, "backup", "restore", "--from-source", "--all", "--point="+p.ID,
		"--missing-topics=skip", "--format=json")
	var report adminapi.BackupReport
	_, fields, _ := strings.Cut(out, "{\n") // Progress and warnings precede the report.
	r.must("decode "+out, json.Unmarshal([]byte("{"+fields), &report))

	for _, t := range report.Omitted {
		r.t.Logf("point %s lacks %s: %s", p.ID, t.Name, t.Reason)
		omitted = append(omitted, t.Name)
	}

	if p.Partial != (len(omitted) > 0) {
		r.t.Fatalf("point %+v: the restore reports the omitted topics %q", p, omitted)
	}

	return omitted
}
