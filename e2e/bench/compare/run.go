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

// runRounds runs the comparison. On error, it also returns the results collected so far.
func (o *compareOptions) runRounds(ctx context.Context) (*Comparison, error) {
	d, err := o.openComparison(ctx)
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
		for at, g := range o.selectedGroups() {
			measure.Logf("round %d of %d, %s", i+1, o.Rounds, g.name)
			h, err := o.runGroup(ctx, g, RunOrder(o.selectedSystems(jars), at+d.runCount(g.name)))
			if ctx.Err() != nil { // discard the incomplete group run
				return d, errors.Join(append(failed, ctx.Err())...)
			}
			if err != nil {
				failed = append(failed, fmt.Errorf("%s: %w", g.name, err))
			}
			if h != nil {
				d.GroupRuns = append(d.GroupRuns, h)
			}
			if err := measure.Save(o.JSON, d); err != nil {
				return d, errors.Join(append(failed, err)...)
			}
		}
		measure.Logf("round %d of %d took %s", i+1, o.Rounds, time.Since(began).Round(time.Second))
	}
	return d, errors.Join(failed...)
}

// selectedGroups returns the case groups filtered by --lifecycle and --only.
func (o *compareOptions) selectedGroups() (wanted []caseGroup) {
	all := loadGroups
	if o.Lifecycle {
		all = slices.Concat([]caseGroup{{"lifecycle", LifecycleCases}, tenThousandPartitions}, membershipGroups)
	}
	for _, g := range all {
		g.cases = slices.DeleteFunc(slices.Clone(g.cases), func(r benchCase) bool { return !o.IsSelected(r.name) })
		if len(g.cases) > 0 {
			wanted = append(wanted, g)
		}
	}
	return wanted
}

// selectedSystems returns the systems filtered by --systems.
func (o *compareOptions) selectedSystems(jars string) []system {
	return slices.DeleteFunc(allSystems(jars, o.Before), func(c system) bool {
		return len(o.Systems) > 0 && !slices.Contains(o.Systems, c.name)
	})
}

// RunOrder rotates and periodically reverses all to remove ordering bias between rounds. Three
// items cover all six permutations in six rounds. An even number of items is reversed only after a
// full rotation; otherwise half would never run first.
func RunOrder[T any](all []T, round int) []T {
	first := round % max(len(all), 1)
	if len(all) > 0 && len(all)%2 == 0 {
		round /= len(all)
	}
	rotated := slices.Concat(all[first:], all[:first])
	if round%2 == 1 {
		slices.Reverse(rotated)
	}
	return rotated
}

// runGroup runs a case group against each system, continuing after failures. The result is nil if
// no system produced a sample.
func (o *compareOptions) runGroup(ctx context.Context, g caseGroup, all []system) (*GroupRun, error) {
	SyncDisks()
	h := &GroupRun{When: time.Now().UTC(), Group: g.name, Load: measure.ReadProcField("/proc/loadavg", "")}
	var err error
	if h.Raw, err = measure.MeasureBaseline(ctx, o.Dir); err != nil {
		return nil, err
	}
	var failed []error
	for _, c := range all {
		SyncDisks()
		measure.Logf(" %s", c.name)
		t := &SystemRun{System: c.name, Samples: map[string]*measure.Sample{}}
		if err := o.runSystem(ctx, c, g, t); err != nil {
			failed = append(failed, fmt.Errorf("%s: %w", c.name, err))
		}
		if len(t.Samples) > 0 {
			h.SystemRuns = append(h.SystemRuns, t)
		}
		if ctx.Err() != nil {
			break
		}
	}
	if len(h.SystemRuns) == 0 {
		return nil, errors.Join(failed...)
	}
	return h, errors.Join(failed...)
}

// SyncDisks flushes the previous cluster's pending writes and deletions.
func SyncDisks() { unix.Sync() }

// runSystem runs a case group on a new cluster of one system, then kills and deletes the cluster.
func (o *compareOptions) runSystem(ctx context.Context, k system, g caseGroup, t *SystemRun) error {
	return measure.WithHost(func(h *measure.Host) error {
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
		err := o.runCases(ctx, measure.NewBench(&o.Options, c), g.cases, t)
		if ctx.Err() != nil {
			return nil // an error would retain the data and logs
		}
		return err
	})
}

func (o *compareOptions) runCases(ctx context.Context, b *measure.Bench, rows []benchCase, t *SystemRun) error {
	if !o.Lifecycle {
		StartCluster(b)
		if err := b.WarmUpLong(ctx); err != nil {
			return err
		}
	}
	for _, r := range rows {
		s, err := o.runCase(ctx, b, r)
		if err != nil {
			return fmt.Errorf("%s: %w", r.name, err)
		}
		s.Stages = nil // stage timings are reported only by task bench
		t.Samples[r.name] = s
		measure.Logf("  %-16s %s", r.name, s)
	}
	return nil
}

// runCase runs one case. It skips resource accounting for cases that restart nodes.
func (o *compareOptions) runCase(ctx context.Context, b *measure.Bench, r benchCase) (*measure.Sample, error) {
	if o.Lifecycle || r.name == "consume-cold" {
		return r.run(ctx, b)
	}
	return b.Measure(ctx, measure.Workload{Title: r.name, Run: r.run}, o.Profile != "")
}

// StartCluster starts all nodes and waits until they are ready.
func StartCluster(b *measure.Bench) {
	for _, n := range b.Cluster.Nodes {
		n.Start()
	}
	b.Cluster.WaitReady()
}

// Setup changes the nodes of a cluster before they are started.
type Setup func(*measure.Host, *cluster.Cluster) error

// setups maps case group names to their optional cluster setup.
var setups = map[string]Setup{
	"10ms":         WithPeerDelay(10 * time.Millisecond),
	"50ms":         WithPeerDelay(50 * time.Millisecond),
	"memory-limit": withMemoryLimit(512),
}

func isKafka(c *cluster.Cluster) bool { return c.Flavor() == cluster.Kafka{}.Name() }
