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

const hourHelp = `Starts three nodes and has them live through an hour: a producer at a steady rate, a group of four that reads and commits, and a reader who catches
up from the start of the log twelve times. The topic keeps a sixth of the hour, so that logs are trimmed and space is given back for most of it.

Latencies count from when a record was due, and are summed up by the minute; a shorter run has sixty parts all the same. The goal is that
they do not drift, and that no record waits more than 250 ms.`

// Hour is what was measured in a long run.
type Hour struct {
	Machine  measure.Machine  `json:"machine"`
	Versions measure.Versions `json:"versions"`
	Plan     mixedload.Plan   `json:"plan"`
	Day      *mixedload.Day   `json:"day"`
	Nodes    []measure.Usage  `json:"nodes"`
}

// HourCommand is the command that measures whether latency drifts or stalls in a long run.
func HourCommand() *cobra.Command {
	o, h, plot := measure.Options{}, Hour{}, ""
	c := &cobra.Command{
		Use: "hour", Short: "An hour of mixed load: p99.9 by the minute", Long: hourHelp, Args: cobra.NoArgs, SilenceUsage: true,
		Example: "  task bench:hour -- --plot hour.svg\n  task bench:hour -- --for 5m --rate 10000",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			if err := h.measure(ctx, &o); err != nil {
				return err
			}
			h.print(c.OutOrStdout())
			return errors.Join(measure.Save(o.JSON, h), h.plot(plot))
		},
	}
	o.AddTo(c)
	f := c.Flags()
	o.For, f.Lookup("for").DefValue = time.Hour, time.Hour.String()
	f.IntVar(&h.Plan.Rate, "rate", 2000, "records a second")
	f.DurationVar(&h.Plan.Linger, "linger", 5*time.Millisecond, "of the producer; it is part of the latencies")
	f.StringVar(&o.JSON, "json", "", "also write the figures of every minute to this file")
	f.StringVar(&plot, "plot", "", "draw them into this file (SVG)")
	return c
}

func (h *Hour) measure(ctx context.Context, o *measure.Options) (err error) {
	if err := o.ValidateCommon(); err != nil {
		return err
	}
	if h.Plan.Rate < 1 {
		return errors.New("--rate: a rate is at least 1 a second")
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	h.Machine = measure.ThisMachine(o.Dir)
	if h.Versions, err = measure.VersionsOf(o.Binary); err != nil {
		return err
	}
	p := &h.Plan
	p.Members, p.Backlog, p.Window = min(4, int(o.Partitions)), 256<<20, o.For/60
	p.Pause, p.Retention = o.For/12, max(o.For/6, time.Minute) // the group has to get the backlog
	return measure.Guarded(func(host *measure.Host) error {
		b := measure.NewBench(o, cluster.Start(host, 3, cluster.NoVerify()))
		s, err := b.Measure(ctx, measure.Planned{Run: func(ctx context.Context, b *measure.Bench) (_ *measure.Sample, err error) {
			h.Day, err = p.Run(ctx, b)
			return &measure.Sample{}, err
		}}, false)
		if err == nil {
			h.Nodes = s.Nodes
		}
		return err
	})
}

// print writes a line for each sixth of the run: the medians of its windows, and its longest wait.
func (h *Hour) print(w io.Writer) {
	fmt.Fprintf(w, "troupe %s; %s, %d cores; %d records acknowledged and read; catching up at %.0f MiB/s\n\n", h.Versions.Troupe, h.Machine.CPU, h.Machine.Cores, h.Day.Records, h.Day.CaughtUp)
	t := measure.Table(w)
	fmt.Fprintln(t, "until\tacknowledged: p50, ms\tp99\tp99.9\tlongest\tread: p50\tp99\tp99.9\tlongest\t")
	const windows = 10
	for at := 0; at < len(h.Day.Acknowledged); at += windows {
		to := min(at+windows, len(h.Day.Acknowledged))
		fmt.Fprintf(t, "%v\t%s\t%s\t\n", (time.Duration(to) * h.Plan.Window).Round(time.Second), summed(h.Day.Acknowledged[at:to]), summed(h.Day.Read[at:to]))
	}
	t.Flush()
	stalled := slices.DeleteFunc(slices.Clone(h.Day.Acknowledged), func(l *measure.Latency) bool { return l.Max <= mixedload.Stall })
	fmt.Fprintf(w, "\n%d of %d windows have a record that waited more than %d ms (goal 0)\n", len(stalled), len(h.Day.Acknowledged), mixedload.Stall)
}

// summed are the cells of some windows.
func summed(windows []*measure.Latency) string {
	var runs []*measure.Sample
	longest := 0.0
	for _, l := range windows {
		runs, longest = append(runs, &measure.Sample{Latency: l}), max(longest, l.Max)
	}
	return fmt.Sprintf("%.1f\t%.1f\t%.1f\t%.1f", measure.Median(runs, func(s *measure.Sample) float64 { return s.Latency.P50 }),
		measure.Median(runs, func(s *measure.Sample) float64 { return s.Latency.P99 }), measure.Median(runs, func(s *measure.Sample) float64 { return s.Latency.P999 }), longest)
}

// plot draws the run into a file; nothing without a path.
func (h *Hour) plot(path string) error {
	if path == "" {
		return nil
	}
	return os.WriteFile(path, []byte(h.Day.Plot(h.Plan)), 0o644)
}
