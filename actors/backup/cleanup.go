package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// CleanupReport describes the cleanup of a former cluster, or its plan.
type CleanupReport struct {
	tiering.CleanupResult
	Points int       // number of deleted restore points
	Latest PointInfo // latest of these points
	// Warnings names the topics of that point that would be lost or have no backup.
	Warnings []string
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
		if report.Warnings, err = r.cleanupWarnings(ctx, image, report.Latest); IsDataLoss(err) {
			report.Warnings = []string{fmt.Sprintf("cannot determine which topics lose their backup: %v", err)}
		} else if err != nil {
			return nil, err
		}
	}

	// The points are deleted first; see tiering.Cleanup.BackupDirs.
	c.BackupDirs = []string{pointsDir(c.OwnerID), c.OwnerID + "/backup/"}
	if report.CleanupResult, err = c.Run(ctx); err != nil {
		return nil, err
	}
	return report, nil
}

// cleanupWarnings compares a former cluster's latest point with the topics and the latest point of
// the image's cluster. It matches topics by ID or origin, because a client can recreate a name.
func (r Repository) cleanupWarnings(ctx context.Context, image *metadata.Image, latest PointInfo) ([]string, error) {
	former, err := r.Load(ctx, latest)
	if err != nil {
		return nil, err
	}

	own := new(Point)
	info, err := r.Latest(ctx, image.BucketOwnerID())
	if err == nil && info.ID != "" {
		own, err = r.Load(ctx, info)
	}
	if err != nil {
		return nil, err
	}

	backedUp := make(map[metadata.TopicID]bool) // has a key for each topic and its origin
	for _, t := range image.Topics {
		saved := own.Topic(t.Name)
		for _, id := range []metadata.TopicID{t.ID, originTopic(t)} {
			backedUp[id] = backedUp[id] || (saved != nil && saved.topicID() == t.ID)
		}
	}

	topics := former.Topics
	for _, o := range former.Omitted { // An earlier point may contain the topic.
		topics = append(topics, Topic{Name: o.Name, ID: o.ID, Internal: o.Internal})
	}

	var missing, unprotected, warnings []string
	for _, t := range topics {
		switch safe, exists := backedUp[t.topicID()]; {
		case t.Internal || safe: // No warning is needed.
		case exists:
			unprotected = append(unprotected, strconv.Quote(t.Name))
		default:
			missing = append(missing, strconv.Quote(t.Name))
		}
	}

	if missing != nil {
		warnings = append(warnings,
			"the cleanup deletes the backups of topics that this cluster has not restored: "+joinNames(missing))
	}
	if unprotected != nil {
		warnings = append(warnings, fmt.Sprintf("this cluster's own backup lacks %s: run `troupe backup create`",
			joinNames(unprotected)))
	}
	return warnings, nil
}
