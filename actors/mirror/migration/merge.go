package migration

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// maxLoadedSchemaBytes limits the memory for one cluster's schemas.
const maxLoadedSchemaBytes = 4 << 30

// mergeSchemas adds the schemas that only the former source has to the new primary, because the
// saved records need them. A dry run only predicts the result.
func (f Failback) mergeSchemas(ctx context.Context, s survey, r Report, dryRun bool) ([]registry.Merged, error) {
	diverged := slices.Contains(r.divergentTopics(), metadata.Schemas)
	skipped := slices.ContainsFunc(r.Skipped, func(t SkippedTopic) bool { return t.Topic == metadata.Schemas })
	if !diverged && !skipped {
		return nil, nil
	}

	shared := s.topics[metadata.Schemas].shared(0)
	local, errA := s.local.loadOrigin(ctx, shared)
	primary, errB := s.primary.loadOrigin(ctx, 0)
	if err := errors.Join(errA, errB); err != nil {
		return nil, fmt.Errorf("compare the schemas of both clusters: %w", err)
	}

	execute := func(c registry.Command) (registry.Result, error) { return f.sendMerge(ctx, c) }
	if dryRun && f.Registry != nil {
		execute = func(c registry.Command) (registry.Result, error) { return predictMerge(primary.State, c) }
	}
	merged, err := local.MergeInto(primary.SkipPresent(execute), local.SelectAll(), shared >= 0)
	if err != nil {
		err = fmt.Errorf("add this cluster's schemas to the promoted cluster: %w; correct this and retry", err)
	}
	return merged, err
}

// loadOrigin reads the cluster's _schemas topic, which need not exist. See registry.NewOrigin.
func (c cluster) loadOrigin(ctx context.Context, from int64) (origin *registry.Origin, err error) {
	if !c.layout.IsUserTopic(metadata.Schemas) {
		return registry.NewOrigin(from), nil
	}

	err = retryRead(ctx, func() error {
		r, err := c.reader(ctx, source.Key{Topic: metadata.Schemas}, source.HighWatermark)
		if err != nil {
			return err
		}
		origin = registry.NewOrigin(from)
		return eachBatch(ctx, r, func(b batch.Batch) error { return origin.Load(b, maxLoadedSchemaBytes) })
	})
	return origin, err
}

// predictMerge executes c on a private copy of the primary's state.
func predictMerge(state *registry.State, c registry.Command) (registry.Result, error) {
	result, records, err := state.Decide(c, registry.Environment{MaxBytes: math.MaxInt32})
	for _, r := range records {
		err = errors.Join(err, state.Apply(r))
	}
	return result, err
}

// sendMerge executes c on the new primary.
func (f Failback) sendMerge(ctx context.Context, c registry.Command) (registry.Result, error) {
	var result registry.Result
	if f.Registry == nil { // This code is a conflict, which does not stop the failback.
		return result, registry.Errorf(registry.InvalidSubject, "the promoted cluster advertises no built-in registry")
	}

	ctx, cancel := context.WithTimeout(ctx, source.RequestTimeout)
	defer cancel()
	err := f.Registry.Do(ctx, http.MethodPost, "/subjects/"+url.PathEscape(c.Subject)+"/merge", c, &result)
	if e, ok := errors.AsType[*sr.ResponseError](err); ok {
		return result, registry.Errorf(registry.Code(e.ErrorCode), "%v", e)
	}
	if err == nil && result.Version == nil {
		err = errors.New("the registry's response contains no version")
	}
	return result, err
}
