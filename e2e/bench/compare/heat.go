package compare

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// compare runs the rounds. What was measured before an error is returned too.
func (o *versusOptions) compare(ctx context.Context) (*Duel, error) {
	d, err := o.begin(ctx)
	if err != nil || o.Rounds == 0 {
		return d, err
	}
	jars, err := cluster.KafkaJars(ctx, kafkaVersion)
	if err != nil {
		return nil, err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	var failed []error
	for i := range o.Rounds {
		began := time.Now()
		for at, g := range o.groups() {
			measure.Say("round %d of %d, %s", i+1, o.Rounds, g.name)
			h, err := o.heat(ctx, g, Order(o.contestants(jars), at+d.heatsOf(g.name)))
			if ctx.Err() != nil { // some had no turn, so that nothing of it can be compared
				return d, errors.Join(append(failed, ctx.Err())...)
			}
			if err != nil {
				failed = append(failed, fmt.Errorf("%s: %w", g.name, err))
			}
			if h != nil {
				d.Heats = append(d.Heats, h)
			}
			if err := measure.Save(o.JSON, d); err != nil {
				return d, errors.Join(append(failed, err)...)
			}
		}
		measure.Say("round %d of %d took %s", i+1, o.Rounds, time.Since(began).Round(time.Second))
	}
	return d, errors.Join(failed...)
}

// groups are those of which a row is wanted, with the wanted rows.
func (o *versusOptions) groups() (wanted []group) {
	all := groupsOfLoad
	if o.Life {
		all = slices.Concat([]group{{"life", RowsOfLife}, groupOfTenThousand}, groupsOfMembers)
	}
	for _, g := range all {
		g.rows = slices.DeleteFunc(slices.Clone(g.rows), func(r row) bool { return !o.Wanted(r.name) })
		if len(g.rows) > 0 {
			wanted = append(wanted, g)
		}
	}
	return wanted
}

// contestants are those who take part.
func (o *versusOptions) contestants(jars string) []contestant {
	return slices.DeleteFunc(contestants(jars, o.Before), func(c contestant) bool { return len(o.Who) > 0 && !slices.Contains(o.Who, c.name) })
}

// Order turns a row and mirrors every second, so that nobody always goes first or always follows
// the same one: three have all six orders in six heats. An even number of them is mirrored once all
// have gone first, or half of them never would.
func Order[T any](all []T, heat int) []T {
	first := heat % max(len(all), 1)
	if len(all) > 0 && len(all)%2 == 0 {
		heat /= len(all)
	}
	turned := slices.Concat(all[first:], all[:first])
	if heat%2 == 1 {
		slices.Reverse(turned)
	}
	return turned
}

// heat runs a group of rows against all contestants. What one could not do is missing from its
// turn, and the others have theirs; nil if nobody could do anything.
func (o *versusOptions) heat(ctx context.Context, g group, all []contestant) (*Heat, error) {
	Settle()
	h := &Heat{When: time.Now().UTC(), Group: g.name, Load: measure.LineOf("/proc/loadavg", "")}
	var err error
	if h.Raw, err = measure.MeasureRaw(ctx, o.Dir); err != nil {
		return nil, err
	}
	var failed []error
	for _, c := range all {
		Settle()
		measure.Say(" %s", c.name)
		t := &Turn{Contestant: c.name, Samples: map[string]*measure.Sample{}}
		if err := o.turn(ctx, c, g, t); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", c.name, err))
		}
		if len(t.Samples) > 0 {
			h.Turns = append(h.Turns, t)
		}
		if ctx.Err() != nil {
			break
		}
	}
	if len(h.Turns) == 0 {
		return nil, errors.Join(failed...)
	}
	return h, errors.Join(failed...)
}

// Settle waits until the disk has done what the cluster before left to it: pages to write, and
// files to forget.
func Settle() { unix.Sync() }

// turn starts a cluster of one contestant on empty directories and runs rows against it. The
// cluster is killed and deleted behind them.
func (o *versusOptions) turn(ctx context.Context, k contestant, g group, t *Turn) error {
	return measure.Guarded(func(h *measure.Host) error {
		settings := []cluster.Option{cluster.NoVerify(), cluster.WithFlavor(k.flavor)}
		for _, name := range slices.Sorted(maps.Keys(k.settings)) {
			settings = append(settings, cluster.Set(name, k.settings[name]))
		}
		if k.commit != "" {
			binary, err := cluster.BinaryAt(k.commit)
			if err != nil {
				return err
			}
			settings = append(settings, cluster.FirstBinary(binary))
		}
		c := cluster.New(h, 3, settings...)
		if setup := setups[g.name]; setup != nil {
			if err := setup(h, c); err != nil {
				return err
			}
		}
		err := o.all(ctx, measure.NewBench(&o.Options, c), g.rows, t)
		if ctx.Err() != nil {
			return nil // of what failed data and logs are kept, and this is nobody's failure
		}
		return err
	})
}

func (o *versusOptions) all(ctx context.Context, b *measure.Bench, rows []row, t *Turn) error {
	if !o.Life {
		Start(b)
		if err := b.WarmUpLong(ctx); err != nil {
			return err
		}
	}
	for _, r := range rows {
		s, err := o.once(ctx, b, r)
		if err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		s.Stages = nil // task bench tells where the time goes
		t.Samples[r.name] = s
		measure.Say("  %-16s %s", r.name, s)
	}
	return nil
}

// once runs a row. Those of a cluster's life end and start nodes, so that what the nodes used
// meanwhile says nothing.
func (o *versusOptions) once(ctx context.Context, b *measure.Bench, r row) (*measure.Sample, error) {
	if o.Life || r.name == "consume-cold" {
		return r.run(ctx, b)
	}
	return b.Measure(ctx, measure.Planned{Title: r.name, Run: r.run}, o.Profile != "")
}

// Start starts all nodes and waits until they take clients.
func Start(b *measure.Bench) {
	for _, n := range b.Cluster.Nodes {
		n.Start()
	}
	b.Cluster.WaitReady()
}

// Setup changes the nodes of a cluster before they are started.
type Setup func(*measure.Host, *cluster.Cluster) error

// setups are those of the groups that have one, by their names.
var setups = map[string]Setup{"10ms": WithPeerDelay(10 * time.Millisecond), "50ms": WithPeerDelay(50 * time.Millisecond), "confined": confined(512)}

func isKafka(c *cluster.Cluster) bool { return c.Flavor() == cluster.Kafka{}.Name() }
