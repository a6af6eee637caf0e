package mirror

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// mergeTimeout prevents an unreachable source from withholding the report of a failover.
const mergeTimeout = 10 * time.Second

// mergeSchemas adds the source's uncopied schemas to the registry after a failover, if the source
// responds. It does nothing while _schemas is excluded or still mirrored.
func (p promotion) mergeSchemas(ctx context.Context) (found diff.List) {
	image := p.node.Image()
	selector, _ := source.NewSelector(p.mirror.Options) // Create and Update validated the patterns.
	t := image.Topics[metadata.Schemas]
	unselected := t == nil && !p.selected(metadata.Schemas)
	stillMirrored := t != nil && t.Mirror.Active()
	if !image.RegistryOwns(metadata.Schemas) || selector.Excludes(metadata.Schemas) || unselected || stillMirrored {
		return nil
	}

	if t != nil && !hasSameSource(image, t, p.mirror) {
		t = nil
	}
	report, err := p.mergeFromSource(ctx, t)

	subject := "topic " + metadata.Schemas
	if err != nil {
		found.Addf(diff.Incomplete, false, subject, "the source may have schemas that were not copied; to merge "+
			"them, fail back when it is available: %s", describe(err))
	}

	if checkRegistry(image, p.mirror) == errRegistryConflict && (err != nil || len(report.Conflicts) > 0) {
		found.Addf(diff.Incomplete, false, subject,
			"was not copied: do not decode the mirrored records with this cluster's schema registry")
	}
	for _, text := range report.Conflicts {
		found.Addf(diff.Incomplete, false, subject, "%s", text)
	}
	for _, text := range report.Added {
		found.Addf(diff.MergedSchemas, false, subject, "%s", text)
	}

	return found.Resolve(nil)
}

// mergeFromSource merges the schemas that follow the promoted copy, or all schemas if copied is
// nil.
func (p promotion) mergeFromSource(ctx context.Context, copied *metadata.Topic) (host.MergeReport, error) {
	var none host.MergeReport
	ctx, cancel := p.node.Timeout(ctx, mergeTimeout)
	defer cancel()

	client, err := p.dial(source.DialOptions{Source: p.mirror.Source})
	if err != nil {
		return none, err
	}
	defer client.Close()

	layout, err := client.Layout(ctx, []string{metadata.Schemas})
	err = cmp.Or(err, checkCluster(p.mirror, layout), checkRegistryVisible(layout))
	if err != nil || lacksRegistry(layout) {
		return none, err
	}
	leader, err := layout.Locate(schemasKey)
	if err != nil {
		return none, err
	}

	r := host.MergeRequest{
		Read: func(load func([]byte) error) error { return p.readSource(ctx, p.mirror, leader, 0, load) },
	}
	if copied != nil && checkTopic(copied, layout) == nil {
		status, err := p.schemasStatus(ctx, copied)
		if err != nil {
			return none, err
		}
		if !status.Diverged {
			r.From = status.End
			r.Related = true
		}
	}

	return p.options.Registry.Merge(ctx, r)
}

// readSource passes the batches of a source partition to load, beginning at offset from.
func (s *Service) readSource(
	ctx context.Context, m *metadata.Mirror, leader source.Partition, from int64, load func([]byte) error,
) error {
	options := source.FetchOptions{
		MaxBytes: maxFetchBytes, MaxBatchBytes: s.node.Image().MaxBatchBytes(), MaxWait: fetchMaxWait,
	}

	client, err := s.dial(source.DialOptions{Source: m.Source, Leader: leader.Address})
	if err != nil {
		return err
	}
	defer client.Close()

	start := client.ListOffsets(ctx, []source.Partition{leader}, source.LogStart)[leader.Key]
	if start.Err != nil {
		return start.Err
	}

	for offset := max(from, start.Offset); ctx.Err() == nil; {
		f := client.Fetch(ctx, []source.Position{{Partition: leader, Offset: offset}}, options)[0]
		if errors.Is(f.Err, source.ErrThrottled) {
			continue
		}
		if f.Err != nil {
			return f.Err
		}

		if err := load(f.Batches); err != nil || f.Next >= f.HighWatermark {
			return err
		}
		offset = f.Next
	}
	return ctx.Err()
}
