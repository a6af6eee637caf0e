package backup

import (
	"context"
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// schemasID returns the topic ID of the registry that assigned the schema IDs in the point's
// records.
func (p *Point) schemasID() (id metadata.TopicID, known bool) {
	if t := p.Topic(metadata.Schemas); t != nil {
		return t.topicID(), true
	}
	for _, o := range p.Omitted {
		if o.Name == metadata.Schemas {
			return parseTopicID(o.ID), true
		}
	}
	return metadata.TopicID{}, false
}

// checkSchemaIDs requires a confirmation if the target's registry could resolve the IDs in the
// restored records to other schemas. A copy of the original registry cannot, because it skips IDs
// (ADR 34).
func (p *restorePlan) checkSchemaIDs() error {
	if !p.usesLocalRegistry() {
		return nil
	}

	original, known := p.point.schemasID()
	switch local := p.image.Topics[metadata.Schemas]; {
	case !known:
		if local != nil && !slices.Contains(Lineage(p.image), p.point.ClusterID) {
			p.warnf("the point has no _schemas topic; if the restored records contain schema IDs, " +
				"decode them with their original registry")
		}
	case local == nil:
		return p.requireConfirmation(fmt.Errorf("this cluster's registry would assign the schema IDs of the "+
			"restored records to other schemas: first run `troupe backup restore --topic %s` with this or a later "+
			"point, or accept this with --yes", metadata.Schemas))
	case !isRelated(local, original):
		return p.requireConfirmation(fmt.Errorf("the schema IDs of the restored records can identify other "+
			"schemas in this cluster's registry: restore into another cluster, replace the topic %s with its backup, "+
			"or accept this with --yes", metadata.Schemas))
	}
	return nil
}

// isRelated reports whether local, which may be nil, is the topic original or a copy of it.
func isRelated(local *metadata.Topic, original metadata.TopicID) bool {
	if local == nil {
		return false
	}

	isMirror := local.Mirror != nil && local.Mirror.SourceID == original
	return local.ID == original || originTopic(local) == original || isMirror
}

// usesLocalRegistry reports whether the plan restores records, but not the built-in registry's log.
func (p *restorePlan) usesLocalRegistry() bool {
	return p.image.RegistryOwns(metadata.Schemas) && len(p.topics) > 0 &&
		!slices.ContainsFunc(p.topics, func(t *topicRestore) bool { return t.source.Name == metadata.Schemas })
}

// mergesRegistry reports whether the request restores only _schemas, into an existing registry.
func (p *restorePlan) mergesRegistry() bool {
	local := p.image.Topics[metadata.Schemas]
	registryExists := local != nil && !local.Restoring
	return p.image.RegistryOwns(p.Topic) && p.NewName == "" && !p.SkipExisting && registryExists
}

// subjects returns the subjects of the topic's records. The default subjects follow the topic's
// name, from which serializers, validation and ACLs derive them.
func (t *topicRestore) subjects() (all []host.MergedSubject) {
	for _, field := range []string{"key", "value"} {
		subject := host.MergedSubject{Name: t.source.Name + "-" + field}
		if t.Name != t.source.Name {
			subject.NewName = t.Name + "-" + field
		}
		all = append(all, subject)
		for _, name := range configdef.List(t.source.Configs["troupe."+field+".schema.subjects"]) {
			all = append(all, host.MergedSubject{Name: name})
		}
	}
	return all
}

// mergeSchemas adds the schemas of the restored topics to the target's registry. After a conflict
// or failure, only a confirmed restore continues.
func (r *Restorer) mergeSchemas(ctx context.Context, plan *restorePlan, progress *Tracker) error {
	if !plan.mergesRegistry() && !plan.usesLocalRegistry() {
		return nil
	}

	progress.startPhase("merging schemas", 0)
	if plan.mergesRegistry() {
		return r.mergeFrom(ctx, plan, plan.point, nil)
	}

	var points []*Point
	subjects := make(map[*Point][]host.MergedSubject)
	for _, t := range plan.topics {
		if subjects[t.point] == nil {
			points = append(points, t.point)
		}
		subjects[t.point] = append(subjects[t.point], t.subjects()...)
	}

	for _, p := range points {
		if err := r.mergeFrom(ctx, plan, p, subjects[p]); err != nil && plan.Confirmed {
			plan.warnf("the restored records may lack their schemas: %v", err)
		} else if err != nil {
			return fmt.Errorf("%w; to restore the records without these schemas, add --yes", err)
		}
	}
	return nil
}

// mergeFrom merges some subjects of a point, or all of them if subjects is nil.
func (r *Restorer) mergeFrom(ctx context.Context, plan *restorePlan, p *Point, subjects []host.MergedSubject) error {
	t := p.Topic(metadata.Schemas)
	if t == nil {
		if p.Omission(metadata.Schemas) != nil {
			plan.warnf("point %s lacks the schemas; if any are missing, run `troupe backup restore --topic %s` "+
				"with another point", p.ID, metadata.Schemas)
		}
		return nil
	}

	report, err := r.Target.MergeSchemas(ctx, host.MergeRequest{
		Subjects: subjects, Related: isRelated(plan.image.Topics[metadata.Schemas], t.topicID()), Restore: true,
		Read: func(load func([]byte) error) error { return r.readLog(ctx, t.Partitions[0], load) },
	})
	if len(report.Added) > 0 {
		plan.warnf("the restore added to the registry: %s", joinNames(report.Added))
	}

	switch {
	case err != nil:
		return fmt.Errorf("merge the schemas of point %s: %w", p.ID, err)
	case len(report.Conflicts) > 0:
		return fmt.Errorf("point %s conflicts with this cluster's registry: %s", p.ID, joinNames(report.Conflicts))
	case report.Missing > 0 && subjects != nil:
		plan.warnf("the registry lacks %d schema versions of other subjects; if the restored records use them, run "+
			"`troupe backup restore --point %s --topic %s`", report.Missing, p.ID, metadata.Schemas)
	}
	return nil
}

// readLog passes the batches of a partition without tiered segments to load, in order.
func (r Repository) readLog(ctx context.Context, log Partition, load func([]byte) error) error {
	return r.forEachWindow(ctx, log.Segments, log.Start, func(window remotelog.Manifest) error {
		batches, err := r.readWindow(ctx, window, log.Start)
		if err != nil {
			return err
		}
		return load(batches)
	})
}
