package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// CleanupReport describes the cleanup of a former cluster, or its plan.
type CleanupReport struct {
	tiering.CleanupResult
	Points int       // number of deleted restore points
	Latest PointInfo // latest of these points
}

// Cleanup executes c, whose BackupDirs it sets, unless the image's cluster is restoring from one of
// the affected points.
func (r Repository) Cleanup(ctx context.Context, image *metadata.Image, c tiering.Cleanup) (*CleanupReport, error) {
	points, err := r.List(ctx, c.OwnerID)
	if err != nil {
		return nil, err
	}
	unfinished := UnfinishedRestores(image)
	for _, topic := range slices.Sorted(maps.Keys(unfinished)) {
		if slices.ContainsFunc(points, func(p PointInfo) bool { return p.ID == unfinished[topic] }) {
			return nil, fmt.Errorf("topic %q is being restored from cluster %s: finish the restore or delete the topic",
				topic, c.OwnerID)
		}
	}
	report := &CleanupReport{Points: len(points)}
	if len(points) > 0 {
		report.Latest = points[len(points)-1]
	}
	c.BackupDirs = []string{pointsDir(c.OwnerID), c.OwnerID + "/backup/"}
	if report.CleanupResult, err = c.Run(ctx); err != nil {
		return nil, err
	}
	return report, nil
}
