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

	"github.com/troupe-mq/troupe/e2e/bench/compare"
	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/rebalance"
)

const stormHelp = `Has members of groups of every kind (classic, consumer, share, streams) join a cluster of three, all at once, each by a connection of its own. Then
half of each group leaves at once, they come back, and at last a node is killed that coordinates a third of the groups.

For each of these it prints

  settled      until everybody has a part again: the last group of each kind
  heartbeats   p99 and longest answer to one
  others       p99 and longest write of another process that writes --rate records a second; "alone" is before anybody has joined
  nodes        processor time of all nodes, and resident memory of the largest

The members share the machine's cores with the nodes, and so does whatever else is at work.`

// gale is a storm, and what it is of.
type gale struct {
	*measure.Options
	groups, members, rate int
	within                time.Duration
	kinds                 []string
}

// StormCommand is the command that has thousands of members rebalance.
func StormCommand() *cobra.Command {
	g := gale{Options: &measure.Options{}}
	c := &cobra.Command{
		Use: "storm", Short: "10,000 members of 100 groups of every kind come, go and settle", Long: stormHelp, Args: cobra.NoArgs, SilenceUsage: true,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return g.blow(ctx, c.OutOrStdout())
		},
	}
	g.AddTo(c)
	f := c.Flags()
	f.IntVar(&g.groups, "groups", 100, "how many groups, kind by kind in turn")
	f.IntVar(&g.members, "members", 100, "members of each, and partitions of the topic that all read; share groups have 200 members at most")
	f.IntVar(&g.rate, "rate", 500, "records that others write a second")
	f.DurationVar(&g.within, "within", 3*time.Minute, "how long everybody may take to settle")
	f.StringSliceVar(&g.kinds, "kinds", rebalance.Kinds(), "kinds of groups")
	return c
}

func (g *gale) blow(ctx context.Context, out io.Writer) error {
	if err := g.ValidateCommon(); err != nil {
		return err
	}
	if i := slices.IndexFunc(g.kinds, func(k string) bool { return !slices.Contains(rebalance.Kinds(), k) }); i >= 0 || len(g.kinds) == 0 {
		return fmt.Errorf("--kinds: there are %s", strings.Join(rebalance.Kinds(), ", "))
	}
	os.Setenv("E2E_BIN", g.Binary)
	os.Setenv("TMPDIR", g.Dir)
	return measure.Guarded(func(h *measure.Host) error {
		b := measure.NewBench(g.Options, cluster.Start(h, 3, cluster.NoVerify(), cluster.Set("offsets.topic.num.partitions", "50"), cluster.Set("group.initial.rebalance.delay.ms", "3000")))
		c, err := g.gather(ctx, b)
		if err != nil {
			return err
		}
		defer c.end()
		if c.others, err = startOthers(ctx, b, g.rate); err != nil {
			return err
		}
		return errors.Join(c.phases(ctx, out), c.others.end())
	})
}

// phases are what happens, in order.
func (c *company) phases(ctx context.Context, out io.Writer) error {
	for _, p := range []struct {
		name    string
		noticed bool // it counts when everybody was answered since
		do      func(context.Context)
	}{
		{"alone", false, func(ctx context.Context) { wait(ctx, c.For) }},
		{fmt.Sprintf("%d join", c.gale.groups*c.gale.members), false, func(ctx context.Context) { c.join(ctx, c.gale.members) }},
		{"half of them leave", false, func(ctx context.Context) { c.leave(ctx, c.gale.members/2) }},
		{"as many come", false, func(ctx context.Context) { c.join(ctx, c.gale.members/2) }},
		{"a node is killed", true, func(context.Context) { c.Cluster.Nodes[0].Kill() }},
	} {
		if err := c.phase(ctx, out, p.name, p.noticed, p.do); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

// phase measures from when something happens until everybody has a part.
func (c *company) phase(ctx context.Context, out io.Writer, name string, noticed bool, do func(context.Context)) error {
	before, err := compare.Usages(c.Bench)
	if err != nil {
		return err
	}
	if _, err := c.others.since(); err != nil {
		return err
	}
	c.beats.take()
	begin := time.Now()
	do(ctx)
	heard := time.Time{}
	if noticed {
		heard = begin
	}
	settled, err := c.settled(ctx, begin, heard)
	if err != nil {
		return err
	}
	after, err := compare.Usages(c.Bench)
	if err != nil {
		return err
	}
	beats := c.beats.take()
	others, err := c.others.since()
	fmt.Fprintf(out, "%-20s settled %s; heartbeats p99 %.0f, longest %.0f ms; others %s; nodes %s\n", name, settled, beats.P99, beats.Max, others, used(before, after))
	return err
}

// used is what nodes have used between two moments. One that ended meanwhile is not counted.
func used(before, after []measure.Usage) string {
	var cpu, most float64
	for i, u := range after {
		most = max(most, float64(u.Resident)/measure.MiB)
		if cpu += u.CPU; len(before) == len(after) {
			cpu -= before[i].CPU
		}
	}
	if len(before) != len(after) {
		return fmt.Sprintf("%.0f MiB", most)
	}
	return fmt.Sprintf("%.1f s, %.0f MiB", cpu, most)
}

// settled waits until everybody has a part and was heard, and says how long each kind took.
func (c *company) settled(ctx context.Context, since, heard time.Time) (string, error) {
	if len(c.in[0]) == 0 {
		return "-", nil // nobody has joined yet
	}
	last := make(map[string]time.Duration)
	for idle := []string{""}; len(idle) > 0; wait(ctx, 20*time.Millisecond) {
		idle = nil
		for i, g := range c.groups {
			n, err := g.CountUnassigned(heard)
			if err = errors.Join(err, ctx.Err()); err != nil {
				return "", err
			}
			if n > 0 {
				idle = append(idle, fmt.Sprintf("%s: %d", g.Name, n))
				last[c.kind(i)] = time.Since(since)
			}
		}
		if time.Since(since) > c.gale.within {
			return "", fmt.Errorf("members or partitions are idle after %s: %s", c.gale.within, strings.Join(idle, ", "))
		}
	}
	var all []string
	for _, kind := range c.gale.kinds {
		all = append(all, fmt.Sprintf("%s %.1f s", kind, last[kind].Seconds()))
	}
	return strings.Join(all, ", "), nil
}

func wait(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
