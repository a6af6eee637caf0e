package cases

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/bench/compare"
	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const distanceHelp = `Starts three nodes that are so far apart, and clients near all of them, and measures for each distance:

  alone   a round trip of 1 KiB between two who answer at once: what the distance takes by itself, on this machine and at this moment
  one     one record at a time
  flood   all that the cluster takes, on --partitions
  pour    the same on one partition: a client has five requests under way, and in each a batch, so --batch bounds it, too

A distance is a round trip. A relay in this process delays what nodes send each other, and does not throttle it. Distances take turns, each on a
cluster of its own, and medians are shown.`

// apart is a distance, and what was measured at it.
type apart struct {
	trip time.Duration
	runs map[string][]*measure.Sample
}

// DistanceCommand is the command that measures nodes that are far from each other.
func DistanceCommand() *cobra.Command {
	o := measure.Options{}
	var trips []time.Duration
	c := &cobra.Command{
		Use: "distance", Short: "Nodes that are milliseconds apart", Long: distanceHelp, Args: cobra.NoArgs, SilenceUsage: true,
		Example: "  go run ./e2e/bench distance --for 4s\n  go run ./e2e/bench distance --apart 10ms --only one --runs 5",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return distances(ctx, &o, trips, c.OutOrStdout())
		},
	}
	o.AddTo(c)
	f := c.Flags()
	o.Batch, f.Lookup("batch").DefValue = 1<<20, strconv.Itoa(1<<20)
	f.IntVar(&o.Runs, "runs", 1, "how often every distance has a turn")
	f.StringSliceVar(&o.Only, "only", nil, "only these: one, flood, pour")
	f.DurationSliceVar(&trips, "apart", []time.Duration{0, 2 * time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond}, "round trips between nodes")
	return c
}

func distances(ctx context.Context, o *measure.Options, trips []time.Duration, out io.Writer) error {
	if err := o.ValidateCommon(); err != nil {
		return err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	var all []*apart
	for _, t := range trips {
		all = append(all, &apart{t, make(map[string][]*measure.Sample)})
	}
	for round := range o.Runs {
		for _, a := range compare.Order(all, round) {
			if err := errors.Join(a.measure(ctx, o), ctx.Err()); err != nil {
				return fmt.Errorf("%v apart: %w", a.trip, err)
			}
		}
	}
	t := measure.Table(out)
	fmt.Fprintln(t, "apart\talone: p50, ms\tone: p50\tp99\tflood, MiB/s\ts/GiB\tpour, MiB/s\ts/GiB\t")
	speed, cost := (*measure.Sample).MiBPerSec, (*measure.Sample).CpuPerGiB
	p50, p99 := func(s *measure.Sample) float64 { return s.Latency.P50 }, func(s *measure.Sample) float64 { return s.Latency.P99 }
	for _, a := range all {
		fmt.Fprintln(t, strings.Join([]string{a.trip.String(), a.median("alone", p50), a.median("one", p50), a.median("one", p99),
			a.median("flood", speed), a.median("flood", cost), a.median("pour", speed), a.median("pour", cost), ""}, "\t"))
	}
	return t.Flush()
}

// median is a figure as it is printed.
func (a *apart) median(what string, f func(*measure.Sample) float64) string {
	if len(a.runs[what]) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.4g", measure.Median(a.runs[what], f))
}

// measure starts a cluster on empty directories and runs everything once.
func (a *apart) measure(ctx context.Context, o *measure.Options) error {
	trips, err := alone(ctx, a.trip)
	if err != nil {
		return err
	}
	a.runs["alone"] = append(a.runs["alone"], &measure.Sample{Latency: &trips})
	return measure.Guarded(func(h *measure.Host) error {
		b := measure.NewBench(o, cluster.New(h, 3, cluster.NoVerify()))
		if err := compare.Apart(a.trip)(h, b.Cluster); err != nil {
			return err
		}
		compare.Start(b)
		if err := b.WarmUp(ctx); err != nil {
			return err
		}
		onOne := b.With(func(o *measure.Options) { o.Partitions = 1 })
		return errors.Join(a.run(ctx, onOne, "one", measure.OneByOne), a.run(ctx, b, "flood", measure.Flooding(0)), a.run(ctx, onOne, "pour", measure.Flooding(0)))
	})
}

func (a *apart) run(ctx context.Context, b *measure.Bench, what string, run func(context.Context, *measure.Bench) (*measure.Sample, error)) error {
	if !b.Wanted(what) {
		return nil
	}
	s, err := b.Measure(ctx, measure.Planned{Title: what, Run: run}, false)
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	measure.Say("%4v apart  %-5s  %s", a.trip, what, s)
	a.runs[what] = append(a.runs[what], s)
	return nil
}

// alone are round trips to who answers at once, so far away.
func alone(ctx context.Context, trip time.Duration) (measure.Latency, error) {
	var between compare.Relays
	defer between.Close()
	return measure.RoundTrips(ctx, func(to string) (string, error) { return between.To(to, trip) })
}
