package cases

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/rebalance"
)

const rebalanceHelp = `Join members of classic, consumer, share and streams groups to a three-node cluster concurrently, each
on its own connection. Then remove half of each group, replace them, and kill one coordinator node.

Each phase reports:

  stable      time until all members have assignments, per group type
  heartbeats  p99 and maximum heartbeat latency
  probe       p99 and maximum latency of a separate producer that sends --rate records per second
  nodes       total CPU time and maximum RSS

The baseline phase has no members. Members and nodes share this machine's CPUs.`

// rebalanceConfig holds the options of the rebalance benchmark.
type rebalanceConfig struct {
	*measure.Options
	groups, members, rate int
	timeout               time.Duration
	kinds                 []string
}

// RebalanceCommand returns the command that benchmarks large concurrent rebalances.
func RebalanceCommand() *cobra.Command {
	g := rebalanceConfig{Options: &measure.Options{}}
	c := &cobra.Command{
		Use:          "rebalance",
		Short:        "Measure rebalances with 10,000 members in 100 groups",
		Long:         rebalanceHelp,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return g.run(ctx, c.OutOrStdout())
		},
	}
	g.AddCommonFlags(c)
	f := c.Flags()
	f.IntVar(&g.groups, "groups", 100, "number of groups, distributed across --kinds")
	f.IntVar(&g.members, "members", 100, "members per group and topic partition count (at most 200 for share groups)")
	f.IntVar(&g.rate, "rate", 500, "records per second sent by the latency probe")
	f.DurationVar(&g.timeout, "timeout", 3*time.Minute, "maximum time for all groups to stabilize")
	f.StringSliceVar(&g.kinds, "kinds", rebalance.Kinds(), "group types to include")
	return c
}

func (g *rebalanceConfig) run(ctx context.Context, out io.Writer) error {
	if err := g.ValidateCommon(); err != nil {
		return err
	}
	if i := slices.IndexFunc(g.kinds, func(k string) bool { return !slices.Contains(rebalance.Kinds(), k) }); i >= 0 ||
		len(g.kinds) == 0 {
		return fmt.Errorf("--kinds must be one or more of %s", strings.Join(rebalance.Kinds(), ", "))
	}
	os.Setenv("E2E_BIN", g.Binary)
	os.Setenv("TMPDIR", g.Dir)
	return measure.WithHost(func(h *measure.Host) error {
		b := measure.NewBench(g.Options, cluster.Start(h, 3, cluster.NoVerify(),
			cluster.Set("offsets.topic.num.partitions", "50"), cluster.Set("group.initial.rebalance.delay.ms", "3000")))
		c, err := g.newGroupFleet(ctx, b)
		if err != nil {
			return err
		}
		defer c.stopAll()
		if c.probe, err = startProbe(ctx, b, g.rate); err != nil {
			return err
		}
		return errors.Join(c.runPhases(ctx, out), c.probe.stop())
	})
}

// runPhases runs the benchmark phases in order.
func (c *groupFleet) runPhases(ctx context.Context, out io.Writer) error {
	for _, p := range []struct {
		name            string
		requireResponse bool // every member must receive a response after the phase starts
		do              func(context.Context)
	}{
		{"baseline", false, func(ctx context.Context) { sleepContext(ctx, c.Duration) }},
		{fmt.Sprintf("%d join", c.config.groups*c.config.members), false, func(ctx context.Context) {
			c.addMembers(ctx, c.config.members)
		}},
		{"half of them leave", false, func(ctx context.Context) { c.removeMembers(ctx, c.config.members/2) }},
		{"replacements join", false, func(ctx context.Context) { c.addMembers(ctx, c.config.members/2) }},
		{"a node is killed", true, func(context.Context) { c.Cluster.Nodes[0].Kill() }},
	} {
		if err := c.runPhase(ctx, out, p.name, p.requireResponse, p.do); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// runPhase calls do, waits for all groups to stabilize and prints the results.
func (c *groupFleet) runPhase(
	ctx context.Context, out io.Writer, name string, requireResponse bool, do func(context.Context),
) error {
	before, err := readUsages(c.Bench)
	if err != nil {
		return err
	}
	if _, err := c.probe.readLatency(); err != nil {
		return err
	}
	c.heartbeats.drain()
	begin := time.Now()
	do(ctx)
	respondedSince := time.Time{}
	if requireResponse {
		respondedSince = begin
	}
	stableTimes, err := c.awaitStable(ctx, begin, respondedSince)
	if err != nil {
		return err
	}
	after, err := readUsages(c.Bench)
	if err != nil {
		return err
	}
	heartbeats := c.heartbeats.drain()
	probe, err := c.probe.readLatency()
	fmt.Fprintf(out, "%-20s stable %s; heartbeats p99 %.0f, max %.0f ms; probe %s; nodes %s\n",
		name, stableTimes, heartbeats.P99, heartbeats.Max, probe, formatUsageDelta(before, after))
	return err
}

// formatUsageDelta formats total CPU time and maximum RSS. It omits CPU time if a node exited
// between the samples.
func formatUsageDelta(before, after []measure.Usage) string {
	var cpu, maxRSS float64
	for i, u := range after {
		maxRSS = max(maxRSS, float64(u.Resident)/measure.MiB)
		if cpu += u.CPU; len(before) == len(after) {
			cpu -= before[i].CPU
		}
	}
	if len(before) != len(after) {
		return fmt.Sprintf("%.0f MiB", maxRSS)
	}
	return fmt.Sprintf("%.1f s, %.0f MiB", cpu, maxRSS)
}

// awaitStable waits until every member has an assignment and a response after respondedSince. It
// returns the formatted duration per group type.
func (c *groupFleet) awaitStable(ctx context.Context, since, respondedSince time.Time) (string, error) {
	if len(c.members[0]) == 0 {
		return "-", nil // no members yet
	}
	last := make(map[string]time.Duration)
	for idle := []string{""}; len(idle) > 0; sleepContext(ctx, 20*time.Millisecond) {
		idle = nil
		for i, g := range c.groups {
			n, err := g.CountUnassigned(respondedSince)
			if err = errors.Join(err, ctx.Err()); err != nil {
				return "", err
			}
			if n > 0 {
				idle = append(idle, fmt.Sprintf("%s: %d", g.Name, n))
				last[c.groupType(i)] = time.Since(since)
			}
		}
		if time.Since(since) > c.config.timeout {
			return "", fmt.Errorf("members or partitions are idle after %s: %s",
				c.config.timeout, strings.Join(idle, ", "))
		}
	}
	var all []string
	for _, kind := range c.config.kinds {
		all = append(all, fmt.Sprintf("%s %.1f s", kind, last[kind].Seconds()))
	}
	return strings.Join(all, ", "), nil
}

func sleepContext(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
