package schemaregistry

import (
	"context"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Merge implements host.Service.
func (s *Service) Merge(ctx context.Context, r host.MergeRequest) (host.MergeReport, error) {
	var report host.MergeReport
	origin := registry.NewOrigin(r.From)
	origin.Restore = r.Restore
	if err := r.Read(func(batches []byte) error { return origin.Load(batches, s.node.MaxBytes) }); err != nil {
		return report, err
	}

	var selected []registry.Selected
	if r.Subjects == nil {
		selected = origin.SelectAll()
	}
	for _, subject := range r.Subjects {
		selected = append(selected, origin.Select(subject.Name, subject.NewName)...)
	}

	syncCtx, cancel := s.node.Timeout(ctx, RequestTimeout)
	defer cancel()
	state, err := s.Current(syncCtx)
	if err != nil {
		return report, err
	}

	merged, err := origin.MergeInto(state.SkipPresent(func(c registry.Command) (registry.Result, error) {
		ctx, cancel := s.node.Timeout(ctx, RequestTimeout)
		defer cancel()

		result, err := s.Execute(ctx, c)
		if err == nil && result.Merged != "" {
			adminlog.RequesterOf(ctx).LogChange(adminlog.RegistryChanged(authz.Create, string(c.Operation), c.Subject))
		}
		return result, err
	}), selected, r.Related)

	for _, m := range merged {
		if m.Conflict {
			report.Conflicts = append(report.Conflicts, m.String())
		} else {
			report.Added = append(report.Added, m.String())
		}
	}

	for v := range origin.WithPrefix(registry.AllContexts, registry.All) {
		if registry.First(s.Cached().ByID(v.ID, registry.ContextOf(v.Subject))) == nil {
			report.Missing++
		}
	}
	return report, err
}

// Knows implements host.Service.
func (s *Service) Knows(id recordcodec.Identifier, subject string) bool {
	state := s.Cached()
	switch {
	case id.IsGUID():
		return registry.First(state.ByGUID(id.GUID())) != nil
	case state.ByIDInSubject(id.Number(), subject) != nil:
		return true
	}
	// With several contexts, the ID alone does not identify a schema.
	return len(state.Contexts()) == 1 && registry.First(state.ByID(id.Number(), "")) != nil
}

// CheckComplete returns a retriable error while a mirror supplies the schemas. An unknown ID can
// then belong to a schema that has not arrived.
func (s *Service) CheckComplete() error {
	if name := supplyingMirror(s.node.Image()); name != "" {
		return registry.Errorf(registry.Unavailable, "The schema is unknown, but mirror %q may not have copied it "+
			"yet; retry, or run `troupe mirror status %[1]s`", name)
	}
	return nil
}

// supplyingMirror returns the name of the mirror that copies or may create _schemas, or "".
func supplyingMirror(image *metadata.Image) string {
	if t := image.Topics[metadata.Schemas]; t != nil {
		if t.Mirror.Active() {
			return t.Mirror.Name
		}
		return ""
	}

	for _, name := range slices.Sorted(maps.Keys(image.Mirrors)) {
		topics, err := image.Mirrors[name].Options.MirroredTopics()
		if err == nil && topics.MatchesTopic(metadata.Schemas) && !image.Mirrors[name].IsCutOver(metadata.Schemas) {
			return name
		}
	}
	return ""
}

// hasMirrored reports whether the cluster has a mirror, or a topic that a mirror has promoted.
func hasMirrored(image *metadata.Image) bool {
	for _, t := range image.Topics {
		if t.WasMirrored {
			return true
		}
	}
	return len(image.Mirrors) > 0
}
