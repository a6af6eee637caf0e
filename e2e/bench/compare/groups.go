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

// groupsOfMembers compare consumer groups (KIP-848) when their members come, go and die, and what
// they cost while nothing happens.
var groupsOfMembers = []group{
	{"group-leave", []row{{"group-leave", leaving, append([]figure{
		{"1,000 members join at once → everybody reads", "s", named("join"), false, []goal{{kafkaName, 0.5}}},
	}, without("leaves")...)}}},
	{"group-death", []row{{"group-death", dying, without("dies")}}},
	{"group-idle", []row{{"group-idle", idleGroups, []figure{
		{"1,000 groups of a member each: processor time of a node", "%", named("cpu"), false, []goal{{kafkaName, 1}}},
		{"  without them", "%", named("cpu_before"), false, nil},
		{"  resident memory that they take of a node", "MiB", named("resident"), false, nil},
	}}}},
}

// without are the figures of groups that lose a member.
func without(what string) (all []figure) {
	for _, s := range sizes {
		all = append(all, figure{fmt.Sprintf("a member of %d %s → everybody reads", s.members, what), "s", named(s.name()), false, []goal{{kafkaName, 0.5}}})
	}
	return all
}

// sizes are the groups that are measured, smaller ones several times at once: when somebody hears
// of a change is chance.
var sizes = []size{{10, 10}, {100, 3}, {1000, 1}}

type size struct{ members, groups int }

func (s size) name() string { return fmt.Sprint(s.members) }

// crowds are groups of all sizes, whose topics have a partition for each member.
type crowds struct {
	groups map[size][]*members.Group
	reader *kgo.Client
}

func (c *crowds) close() {
	for _, all := range c.groups {
		for _, g := range all {
			g.Close()
		}
	}
	c.reader.Close()
}

// gather has the members of all groups come, and notes how long the largest takes until everybody
// reads.
func gather(ctx context.Context, b *measure.Bench, f map[string]float64) (*crowds, error) {
	c, err := start(b)
	if err != nil {
		return nil, err
	}
	for _, s := range sizes {
		took, err := c.join(ctx, b, s)
		if err != nil {
			c.close()
			return nil, err
		}
		f["join"] = took.Seconds()
		measure.Say("    %d members in %d groups: everybody reads after %.2f s", s.members*s.groups, s.groups, took.Seconds())
	}
	return c, nil
}

// start starts the cluster. There are no groups yet.
func start(b *measure.Bench) (*crowds, error) {
	Start(b)
	reader, err := b.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	return &crowds{groups: map[size][]*members.Group{}, reader: reader}, err
}

// join makes the groups of a size, and returns how long the last of them took.
func (c *crowds) join(ctx context.Context, b *measure.Bench, s size) (time.Duration, error) {
	name := b.Topic(int32(s.members))
	topic, err := members.Describe(ctx, c.reader, name)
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
	all, err := settled(ctx, c.groups[s], begin)
	return slices.Max(all), err
}

// settled returns how long after a time everybody reads, by group.
func settled(ctx context.Context, groups []*members.Group, since time.Time) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	all := make([]time.Duration, len(groups))
	var first measure.FirstError
	var waiting sync.WaitGroup
	for i, g := range groups {
		waiting.Go(func() {
			at, err := g.Settled(ctx)
			first.Set(err)
			all[i] = at.Sub(since)
		})
	}
	waiting.Wait()
	return all, first.Get()
}

// leaving has a member of each group leave in good order, several times.
func leaving(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	return losing(ctx, b, 3, func(g *members.Group) error { return g.Leave(ctx) })
}

// dying has a member of each group end without a word.
func dying(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	return losing(ctx, b, 1, func(g *members.Group) error { g.Kill(); return nil })
}

// losing has all groups lose a member, so many times, and notes how long it takes until everybody
// reads: the median of the groups of a size.
func losing(ctx context.Context, b *measure.Bench, times int, lose func(*members.Group) error) (*measure.Sample, error) {
	f, begin := map[string]float64{}, time.Now()
	c, err := gather(ctx, b, f)
	if err != nil {
		return nil, err
	}
	defer c.close()
	took := map[size][]time.Duration{}
	for range times {
		if err := c.lose(ctx, lose, took); err != nil {
			return nil, err
		}
	}
	for s, all := range took {
		f[s.name()] = measure.LatencyOf(all).P50 / 1000
	}
	return &measure.Sample{Seconds: time.Since(begin).Seconds(), Figures: f}, nil
}

func (c *crowds) lose(ctx context.Context, lose func(*members.Group) error, took map[size][]time.Duration) error {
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
				one, err := settled(ctx, []*members.Group{g}, begin)
				first.Set(err)
				mu.Lock()
				defer mu.Unlock()
				took[s] = append(took[s], one...)
			})
		}
	}
	all.Wait()
	return first.Get()
}

// manyGroups are what idleGroups makes.
const manyGroups = 1000

// idleGroups compares what nodes use with and without many groups that do nothing.
func idleGroups(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	begin := time.Now()
	c, err := start(b)
	if err != nil {
		return nil, err
	}
	defer c.close()
	before, err := idle(ctx, b)
	if err != nil {
		return nil, err
	}
	if _, err := c.join(ctx, b, size{1, manyGroups}); err != nil {
		return nil, err
	}
	after, err := idle(ctx, b)
	if err != nil {
		return nil, err
	}
	f := map[string]float64{"cpu": after.cpu, "cpu_before": before.cpu, "resident": after.resident - before.resident}
	return &measure.Sample{Seconds: time.Since(begin).Seconds(), Figures: f}, nil
}
