package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/client/evidence"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// diagnoseGroup returns the causes of a group's lag. Each page refresh contributes one sample, and
// the result is empty until the samples allow a conclusion.
func (c *Console) diagnoseGroup(
	ctx context.Context, r *http.Request, client *userClient, g *group,
) ([]diagnosis.Finding, error) {
	if err := cmp.Or(g.Err, g.CommittedErr, g.Committed.Error()); err != nil {
		return nil, err
	}

	observed := evidence.NewGroup(&g.Group, g.Partitions)
	for _, p := range observed.Partitions {
		if err := client.permissions.Topic(p.Topic).require(authz.Describe); err != nil {
			return nil, err
		}
	}
	if err := evidence.LoadPermittedOffsets(ctx, client.Raw, observed.Partitions, client.permissions.canRead); err != nil {
		return nil, err
	}
	evidence.LoadTraffic(ctx, client.Client, &g.Group, &observed)

	// The problems name other groups, so they require permission to see the cluster status.
	if observed.Share && c.authorizeClusterSection(r) == nil {
		clusterhealth.AddDeadLetterEvidence(&observed, c.options.Node.Health(ctx).Problems)
	}

	observed.History = c.groupSamples.add(groupViewer{user: client.owner, group: g.Name}, observed.Sample())
	findings, _ := observed.Diagnose()
	return slices.DeleteFunc(findings, func(f diagnosis.Finding) bool { return f.Code == diagnosis.Inconclusive }), nil
}

// Limits of a groupSampleCache, which uses at most about 4 MiB.
const (
	groupSampleRetention   = diagnosis.MaxHistory
	minGroupSampleInterval = 4 * time.Second
	maxSampledGroups       = 32
	maxSampledOffsets      = 20_000
)

// groupViewer separates the samples of different users, who may see different partitions.
type groupViewer struct{ user, group string }

// groupSampleCache retains recent samples of the viewed groups. The zero value is empty.
type groupSampleCache struct {
	mu      sync.Mutex
	samples map[groupViewer][]diagnosis.Sample
}

// add returns the samples that precede s, and retains s if the limits allow it.
func (c *groupSampleCache) add(key groupViewer, s diagnosis.Sample) []diagnosis.Sample {
	c.mu.Lock()
	defer c.mu.Unlock()

	retained := map[groupViewer][]diagnosis.Sample{}
	offsets := len(s.Partitions)
	for k, samples := range c.samples {
		for _, old := range samples {
			if s.Time.Sub(old.Time) <= groupSampleRetention {
				retained[k] = append(retained[k], old)
				offsets += len(old.Partitions)
			}
		}
	}
	c.samples = retained

	history := slices.Clone(retained[key])
	due := len(retained) < maxSampledGroups
	if len(history) > 0 {
		due = s.Time.Sub(history[len(history)-1].Time) >= minGroupSampleInterval
	}
	if due && offsets <= maxSampledOffsets {
		retained[key] = append(retained[key], s)
	}

	return slices.DeleteFunc(history, func(old diagnosis.Sample) bool { return !old.Time.Before(s.Time) })
}
