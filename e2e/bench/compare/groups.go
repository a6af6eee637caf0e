package compare

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/bench/members"
)

// membershipGroups measure KIP-848 rebalance times after joins, leaves and crashes, and the cost of
// idle groups.
var membershipGroups = []caseGroup{
	{"group-leave", []benchCase{{"group-leave", measureMemberLeave, append([]metric{
		{"1,000 members join concurrently → stable", "s", customMetric("join"), false, []goal{{kafkaName, 0.5}}},
	}, memberLossMetrics("leaves")...)}}},
	{"group-death", []benchCase{{"group-death", measureMemberCrash, memberLossMetrics("dies")}}},
	{"group-idle", []benchCase{{"group-idle", measureIdleGroups, []metric{
		{"1,000 single-member groups: node CPU", "%", customMetric("cpu"), false, []goal{{kafkaName, 1}}},
		{"  without groups", "%", customMetric("cpu_before"), false, nil},
		{"  additional RSS per node", "MiB", customMetric("resident"), false, nil},
	}}}},
}

// memberLossMetrics returns a rebalance time metric for each group size.
func memberLossMetrics(event string) (all []metric) {
	for _, s := range groupSizes {
		all = append(all, metric{
			fmt.Sprintf("1 of %d members %s → stable", s.members, event), "s", customMetric(s.name()), false,
			[]goal{{kafkaName, 0.5}},
		})
	}
	return all
}

// groupSizes lists the measured sizes. Small groups have several concurrent instances because
// rebalance time depends on heartbeat timing.
var groupSizes = []groupSize{{10, 10}, {100, 3}, {1000, 1}}

type groupSize struct{ members, groups int }

func (s groupSize) name() string { return fmt.Sprint(s.members) }

// groupFleet holds consumer groups by size. Each topic has one partition per member.
type groupFleet struct {
	groups map[groupSize][]*members.Group
	reader *kgo.Client
}

func (c *groupFleet) close() {
	for _, all := range c.groups {
		for _, g := range all {
			g.Close()
		}
	}
	c.reader.Close()
}

// populateGroups creates groups of all sizes and stores the largest group's time to stabilize in f.
func populateGroups(ctx context.Context, b *measure.Bench, f map[string]float64) (*groupFleet, error) {
	c, err := newGroupFleet(b)
	if err != nil {
		return nil, err
	}
	for _, s := range groupSizes {
		elapsed, err := c.createGroups(ctx, b, s)
		if err != nil {
			c.close()
			return nil, err
		}
		f["join"] = elapsed.Seconds()
		measure.Logf("    %d members in %d groups: stable after %.2f s",
			s.members*s.groups, s.groups, elapsed.Seconds())
	}
	return c, nil
}

// newGroupFleet starts the cluster and returns an empty fleet.
func newGroupFleet(b *measure.Bench) (*groupFleet, error) {
	StartCluster(b)
	reader, err := b.NewClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return &groupFleet{groups: map[groupSize][]*members.Group{}, reader: reader}, err
}

// createGroups creates and fills the groups of one size. It returns the maximum time to stabilize.
func (c *groupFleet) createGroups(ctx context.Context, b *measure.Bench, s groupSize) (time.Duration, error) {
	name := b.CreateTopic(int32(s.members))
	topic, err := members.PrepareTopic(ctx, c.reader, name)
	if err != nil {
		return 0, err
	}
	for i := range s.groups {
		g, err := members.NewGroup(ctx, c.reader, fmt.Sprintf("%s-%d", name, i), topic)
		if err != nil {
			return 0, err
		}
		c.groups[s] = append(c.groups[s], g)
	}
	begin := time.Now()
	for _, g := range c.groups[s] {
		if err := g.Join(ctx, s.members); err != nil {
			return 0, err
		}
	}
	all, err := awaitStable(ctx, c.groups[s], begin)
	return slices.Max(all), err
}

// awaitStable waits for all groups to stabilize and returns each group's duration, measured from
// since.
func awaitStable(ctx context.Context, groups []*members.Group, since time.Time) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	all := make([]time.Duration, len(groups))
	var first measure.FirstError
	var waiting sync.WaitGroup
	for i, g := range groups {
		waiting.Go(func() {
			at, err := g.AwaitStable(ctx)
			first.Set(err)
			all[i] = at.Sub(since)
		})
	}
	waiting.Wait()
	return all, first.Get()
}

// measureMemberLeave measures rebalances after graceful departures.
func measureMemberLeave(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	return measureMemberLoss(ctx, b, 3, func(g *members.Group) error { return g.Leave(ctx) })
}

// measureMemberCrash measures rebalances after a member stops without leaving.
func measureMemberCrash(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	return measureMemberLoss(ctx, b, 1, func(g *members.Group) error { g.Kill(); return nil })
}

// measureMemberLoss repeatedly removes a member from each group and reports the median rebalance
// time per group size.
func measureMemberLoss(
	ctx context.Context, b *measure.Bench, times int, lose func(*members.Group) error,
) (*measure.Sample, error) {
	f, begin := map[string]float64{}, time.Now()
	c, err := populateGroups(ctx, b, f)
	if err != nil {
		return nil, err
	}
	defer c.close()
	elapsed := map[groupSize][]time.Duration{}
	for range times {
		if err := c.removeOneFromEach(ctx, lose, elapsed); err != nil {
			return nil, err
		}
	}
	for s, all := range elapsed {
		f[s.name()] = measure.SummarizeLatencies(all).P50 / 1000
	}
	return &measure.Sample{Seconds: time.Since(begin).Seconds(), Metrics: f}, nil
}

func (c *groupFleet) removeOneFromEach(
	ctx context.Context, lose func(*members.Group) error, elapsed map[groupSize][]time.Duration,
) error {
	var mu sync.Mutex
	var all sync.WaitGroup
	var first measure.FirstError
	for s, groups := range c.groups {
		for _, g := range groups {
			all.Go(func() {
				begin := time.Now()
				if err := lose(g); err != nil {
					first.Set(err)
					return
				}
				one, err := awaitStable(ctx, []*members.Group{g}, begin)
				first.Set(err)
				mu.Lock()
				defer mu.Unlock()
				elapsed[s] = append(elapsed[s], one...)
			})
		}
	}
	all.Wait()
	return first.Get()
}

// idleGroupCount is the number of groups that measureIdleGroups creates.
const idleGroupCount = 1000

// measureIdleGroups compares node resource use before and after creating many idle groups.
func measureIdleGroups(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	begin := time.Now()
	c, err := newGroupFleet(b)
	if err != nil {
		return nil, err
	}
	defer c.close()
	before, err := measureIdle(ctx, b)
	if err != nil {
		return nil, err
	}
	if _, err := c.createGroups(ctx, b, groupSize{1, idleGroupCount}); err != nil {
		return nil, err
	}
	after, err := measureIdle(ctx, b)
	if err != nil {
		return nil, err
	}
	f := map[string]float64{"cpu": after.cpu, "cpu_before": before.cpu, "resident": after.resident - before.resident}
	return &measure.Sample{Seconds: time.Since(begin).Seconds(), Metrics: f}, nil
}
