package cases

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/bench/mixedload"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const enduranceHelp = `Run a mixed workload on three nodes for one hour: a fixed-rate producer, a four-member consumer group,
and twelve catch-up reads from the log start. Retention is one sixth of the run, so log trimming and
space reclamation are active for most of it.

Latency is measured from each record's scheduled send time and reported in 60 windows. The goals are
no drift and no latency above 250 ms.`

// EnduranceReport holds the results of a long mixed-workload run.
type EnduranceReport struct {
	Machine  measure.Machine   `json:"machine"`
	Versions measure.Versions  `json:"versions"`
	Plan     mixedload.Plan    `json:"plan"`
	Result   *mixedload.Result `json:"day"`
	Nodes    []measure.Usage   `json:"nodes"`
}

// EnduranceCommand returns the command that checks for latency drift and stalls in a long run.
func EnduranceCommand() *cobra.Command {
	o, h, plot := measure.Options{}, EnduranceReport{}, ""
	c := &cobra.Command{
		Use:          "endurance",
		Short:        "Measure p99.9 latency per minute during a one-hour mixed workload",
		Long:         enduranceHelp,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		Example:      "  task bench:endurance -- --plot hour.svg\n  task bench:endurance -- --duration 5m --rate 10000",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			if err := h.measure(ctx, &o); err != nil {
				return err
			}
			h.print(c.OutOrStdout())
			return errors.Join(measure.Save(o.JSON, h), h.writePlot(plot))
		},
	}
	o.AddCommonFlags(c)
	f := c.Flags()
	o.Duration, f.Lookup("duration").DefValue = time.Hour, time.Hour.String()
	f.IntVar(&h.Plan.Rate, "rate", 2000, "records produced per second")
	f.DurationVar(&h.Plan.Linger, "linger", 5*time.Millisecond, "producer linger time, included in latencies")
	f.StringVar(&o.JSON, "json", "", "write per-window results to this JSON file")
	f.StringVar(&plot, "plot", "", "write a latency chart to this SVG file")
	return c
}

func (h *EnduranceReport) measure(ctx context.Context, o *measure.Options) (err error) {
	if err := o.ValidateCommon(); err != nil {
		return err
	}
	if h.Plan.Rate < 1 {
		return errors.New("--rate must be at least 1")
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	h.Machine = measure.DescribeMachine(o.Dir)
	if h.Versions, err = measure.ReadVersions(o.Binary); err != nil {
		return err
	}
	p := &h.Plan
	p.Members, p.Backlog, p.Window = min(4, int(o.Partitions)), 256<<20, o.Duration/60
	p.Pause, p.Retention = o.Duration/12, max(o.Duration/6, time.Minute) // allow time to consume the backlog
	return measure.WithHost(func(host *measure.Host) error {
		b := measure.NewBench(o, cluster.Start(host, 3, cluster.NoVerify()))
		s, err := b.Measure(ctx, measure.Workload{
			Run: func(ctx context.Context, b *measure.Bench) (_ *measure.Sample, err error) {
				h.Result, err = p.Run(ctx, b)
				return &measure.Sample{}, err
			},
		}, false)
		if err == nil {
			h.Nodes = s.Nodes
		}
		return err
	})
}

// print reports the median window percentiles and maximum latency for each sixth of the run.
func (h *EnduranceReport) print(w io.Writer) {
	fmt.Fprintf(w, "troupe %s; %s, %d cores; %d records acknowledged and read; catching up at %.0f MiB/s\n\n",
		h.Versions.Troupe, h.Machine.CPU, h.Machine.Cores, h.Result.Records, h.Result.CatchUpMiBPerSec)
	t := measure.NewTable(w)
	fmt.Fprintln(t, "until\tacknowledged: p50, ms\tp99\tp99.9\tmax\tread: p50\tp99\tp99.9\tmax\t")
	const windows = 10
	for at := 0; at < len(h.Result.Acknowledged); at += windows {
		to := min(at+windows, len(h.Result.Acknowledged))
		fmt.Fprintf(t, "%v\t%s\t%s\t\n", (time.Duration(to) * h.Plan.Window).Round(time.Second),
			formatWindows(h.Result.Acknowledged[at:to]), formatWindows(h.Result.Read[at:to]))
	}
	t.Flush()
	stalled := slices.DeleteFunc(slices.Clone(h.Result.Acknowledged), func(l *measure.Latency) bool {
		return l.Max <= mixedload.StallThresholdMS
	})
	fmt.Fprintf(w, "\n%d of %d windows have a record that waited more than %d ms (goal 0)\n",
		len(stalled), len(h.Result.Acknowledged), mixedload.StallThresholdMS)
}

// formatWindows formats the median percentiles and maximum latency of windows as table cells.
func formatWindows(windows []*measure.Latency) string {
	var runs []*measure.Sample
	maxLatency := 0.0
	for _, l := range windows {
		runs, maxLatency = append(runs, &measure.Sample{Latency: l}), max(maxLatency, l.Max)
	}
	return fmt.Sprintf("%.1f\t%.1f\t%.1f\t%.1f",
		measure.Median(runs, func(s *measure.Sample) float64 { return s.Latency.P50 }),
		measure.Median(runs, func(s *measure.Sample) float64 { return s.Latency.P99 }),
		measure.Median(runs, func(s *measure.Sample) float64 { return s.Latency.P999 }), maxLatency)
}

// writePlot writes the latency chart to path, unless path is empty.
func (h *EnduranceReport) writePlot(path string) error {
	if path == "" {
		return nil
	}
	return os.WriteFile(path, []byte(h.Result.Plot(h.Plan)), 0o644)
}
