package backup

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// checkDataLoss fails if clients could not read all records of the point after the restore. With
// AcceptDataLoss or in a dry run, it only warns.
func (r *Restorer) checkDataLoss(ctx context.Context, plan *restorePlan) error {
	var losses, expired []string
	if !plan.FromSource { // Otherwise, the restore copies every tiered object or fails.
		missing, err := r.findMissingTiered(ctx, plan.topics)
		if err != nil {
			return fmt.Errorf("check the tiered objects: %w", err)
		}
		if len(missing) > 0 {
			losses = append(losses, fmt.Sprintf("tiered records are missing from %s: recover the objects that "+
				"`troupe backup verify` lists", joinNames(missing)))
		}
	}

	for _, t := range plan.topics {
		if plan.hasExpiredSegments(t, r.Runtime.Now().UnixMilli()) {
			expired = append(expired, strconv.Quote(t.Name))
		}
	}
	if len(expired) > 0 {
		losses = append(losses, fmt.Sprintf("after the restore, a topic deletes the records older than its "+
			"retention.ms, which affects %s: retain them with --set retention.ms=-1", joinNames(expired)))
	}

	if len(losses) > 0 && !plan.AcceptDataLoss && !plan.DryRun {
		return fmt.Errorf("%s; to restore without these records, add --accept-data-loss", strings.Join(losses, "; "))
	}
	plan.report.Warnings = append(plan.report.Warnings, losses...)
	return nil
}

func (p *restorePlan) hasExpiredSegments(t *topicRestore, nowMS int64) bool {
	policy := partition.PolicyOf(func(name string) configdef.Value {
		return p.local.TopicSetting(p.image, &metadata.Topic{Configs: t.Configs}, name)
	})
	if !policy.Delete || policy.RetentionMS < 0 {
		return false
	}

	return slices.ContainsFunc(t.source.Partitions, func(log Partition) bool {
		return slices.ContainsFunc(slices.Concat(log.Tiered, log.Segments), func(s remotelog.Ref) bool {
			isExpired := s.MaxTimestamp >= 0 && nowMS-s.MaxTimestamp > policy.RetentionMS
			return s.End > log.Start && isExpired
		})
	})
}

// findMissingTiered describes the first lost tiered object of each partition that has one.
func (r Repository) findMissingTiered(ctx context.Context, topics []*topicRestore) ([]string, error) {
	var names []string
	var logs []Partition
	for _, t := range topics {
		for i, log := range t.source.Partitions {
			if len(log.Tiered) > 0 {
				names = append(names, fmt.Sprintf("%s-%d", t.source.Name, i))
				logs = append(logs, log)
			}
		}
	}

	missing := make([]string, len(logs))
	err := r.forEachIndex(ctx, maxConcurrency, len(logs), func(ctx context.Context, i int) error {
		err := r.checkTieredObjects(ctx, logs[i])
		if IsDataLoss(err) {
			missing[i] = fmt.Sprintf("%s (%v)", names[i], err)
			return nil
		}
		return err
	})
	return slices.DeleteFunc(missing, func(text string) bool { return text == "" }), err
}

// checkTieredObjects reads the manifest pages and verifies that their segments exist. It lists the
// directories, which avoids a request per segment.
func (r Repository) checkTieredObjects(ctx context.Context, log Partition) error {
	var listed string
	exists := make(map[string]bool)
	return r.forEachWindow(ctx, log.Tiered, log.Start, func(window remotelog.Manifest) (err error) {
		for _, s := range window {
			if dir, _ := path.Split(s.Key); dir != listed {
				listed = dir
				clear(exists)
				err = r.Bucket.List(ctx, dir, func(o objstore.Object) bool {
					exists[o.Key] = true
					return true
				})
			}
			if err != nil || !exists[s.Key] {
				return cmp.Or(err, objstore.WrapError("find", s.Key, objstore.ErrNotFound))
			}
		}
		return nil
	})
}
