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

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const networkDelayHelp = `Measure a three-node cluster at each inter-node round-trip time. Client traffic is not delayed.

  echo              round trip of 1 KiB to an echo server, as a baseline
  sequential        one record at a time
  throughput        maximum throughput across --partitions
  single-partition  maximum throughput on one partition, limited to five in-flight batches of --batch bytes

An in-process proxy delays peer traffic without limiting bandwidth. Round-trip times are interleaved,
each on a new cluster. The report shows medians.`

// delayResults holds the samples for one round-trip time, by workload.
type delayResults struct {
	rtt  time.Duration
	runs map[string][]*measure.Sample
}

// NetworkDelayCommand returns the command that benchmarks a cluster with inter-node latency.
func NetworkDelayCommand() *cobra.Command {
	o := measure.Options{}
	var trips []time.Duration
	c := &cobra.Command{
		Use:          "network-delay",
		Short:        "Measure performance with network latency between nodes",
		Long:         networkDelayHelp,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		Example: "  go run ./e2e/bench network-delay --duration 4s\n" +
			"  go run ./e2e/bench network-delay --rtt 10ms --only sequential --runs 5",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return runNetworkDelay(ctx, &o, trips, c.OutOrStdout())
		},
	}
	o.AddCommonFlags(c)
	f := c.Flags()
	o.BatchBytes, f.Lookup("batch").DefValue = 1<<20, strconv.Itoa(1<<20)
	f.IntVar(&o.Runs, "runs", 1, "number of runs per round-trip time")
	f.StringSliceVar(&o.Only, "only", nil, "workloads to run: sequential, throughput, single-partition")
	f.DurationSliceVar(&trips, "rtt", []time.Duration{
		0, 2 * time.Millisecond, 10 * time.Millisecond, 50 * time.Millisecond,
	}, "round-trip times between nodes")
	return c
}

func runNetworkDelay(ctx context.Context, o *measure.Options, trips []time.Duration, out io.Writer) error {
	if err := o.ValidateCommon(); err != nil {
		return err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	var all []*delayResults
	for _, t := range trips {
		all = append(all, &delayResults{t, make(map[string][]*measure.Sample)})
	}
	for round := range o.Runs {
		for _, a := range runOrder(all, round) {
			if err := errors.Join(a.measure(ctx, o), ctx.Err()); err != nil {
				return fmt.Errorf("RTT %v: %w", a.rtt, err)
			}
		}
	}
	t := measure.NewTable(out)
	fmt.Fprintln(t,
		"RTT\techo: p50, ms\tsequential: p50\tp99\tthroughput, MiB/s\ts/GiB\tsingle-partition, MiB/s\ts/GiB\t")
	speed, cost := (*measure.Sample).MiBPerSec, (*measure.Sample).CPUPerGiB
	p50, p99 := func(s *measure.Sample) float64 {
		return s.Latency.P50
	}, func(s *measure.Sample) float64 { return s.Latency.P99 }
	for _, a := range all {
		fmt.Fprintln(t,
			strings.Join([]string{a.rtt.String(), a.formatMedian("echo", p50), a.formatMedian("sequential", p50),
				a.formatMedian("sequential", p99),
				a.formatMedian("throughput", speed), a.formatMedian("throughput", cost),
				a.formatMedian("single-partition", speed), a.formatMedian("single-partition", cost), ""}, "\t"))
	}
	return t.Flush()
}

// formatMedian formats the median of f for a workload, or "-" if it did not run.
func (a *delayResults) formatMedian(workload string, f func(*measure.Sample) float64) string {
	if len(a.runs[workload]) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.4g", measure.Median(a.runs[workload], f))
}

// measure starts a cluster on empty directories and runs everything once.
func (a *delayResults) measure(ctx context.Context, o *measure.Options) error {
	trips, err := measureEchoLatency(ctx, a.rtt)
	if err != nil {
		return err
	}
	a.runs["echo"] = append(a.runs["echo"], &measure.Sample{Latency: &trips})
	return measure.WithHost(func(h *measure.Host) error {
		b := measure.NewBench(o, cluster.New(h, 3, cluster.NoVerify()))
		if err := delayPeers(h, b.Cluster, a.rtt); err != nil {
			return err
		}
		startCluster(b)
		if err := b.WarmUp(ctx); err != nil {
			return err
		}
		onOne := b.With(func(o *measure.Options) { o.Partitions = 1 })
		return errors.Join(a.run(ctx, onOne, "sequential", measure.ProduceSequentially),
			a.run(ctx, b, "throughput", measure.ThroughputWorkload(0)),
			a.run(ctx, onOne, "single-partition", measure.ThroughputWorkload(0)))
	})
}

func (a *delayResults) run(
	ctx context.Context, b *measure.Bench, workload string,
	run func(context.Context, *measure.Bench) (*measure.Sample, error),
) error {
	if !b.IsSelected(workload) {
		return nil
	}
	s, err := b.Measure(ctx, measure.Workload{Title: workload, Run: run}, false)
	if err != nil {
		return fmt.Errorf("%s: %w", workload, err)
	}
	measure.Logf("%4v RTT  %-16s  %s", a.rtt, workload, s)
	a.runs[workload] = append(a.runs[workload], s)
	return nil
}

// measureEchoLatency measures round trips to an echo server through a delay proxy.
func measureEchoLatency(ctx context.Context, rtt time.Duration) (measure.Latency, error) {
	var between relays
	defer between.Close()
	return measure.MeasureRoundTrips(ctx, func(to string) (string, error) { return between.DelayedAddress(to, rtt) })
}
