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
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const restartHelp = `Fill a fully replicated cluster, SIGKILL all nodes after the last acknowledgement, and restart them.
Measure the time from process start until:

  ready           /readyz succeeds on every node
  acknowledged    the first record is acknowledged
  all partitions  a record is acknowledged on every partition
  fetched         a consumer receives its first record

When run as root, repeat with a cold page cache. The goal is 3 s for 10 GB in 1,000 partitions.
The data is deleted afterward.`

// RestartReport holds the results of the crash recovery benchmark.
type RestartReport struct {
	Machine     measure.Machine  `json:"machine"`
	Versions    measure.Versions `json:"versions"`
	Nodes       int              `json:"nodes"`
	Partitions  int32            `json:"partitions"`
	Bytes       int64            `json:"bytes"`        // record value bytes per node
	FillSeconds float64          `json:"fill_seconds"` // time to produce the data
	Starts      []*restartTimes  `json:"starts"`
}

// restartTimes holds the seconds from process start to each recovery milestone.
type restartTimes struct {
	Pages        string  `json:"pages"` // page cache state: "warm" or "cold"
	Ready        float64 `json:"ready_seconds"`
	Acknowledged float64 `json:"acknowledged_seconds"`
	All          float64 `json:"all_partitions_acknowledged_seconds"`
	Fetched      float64 `json:"fetched_seconds"`
	Resident     float64 `json:"resident_mib"`
}

func (s *restartTimes) timeToServe() float64 { return max(s.Ready, s.Acknowledged, s.Fetched) }

// RestartCommand returns the command that measures crash recovery time.
func RestartCommand() *cobra.Command {
	o := measure.Options{}
	var gibs float64
	var nodes int
	c := &cobra.Command{
		Use:          "restart",
		Short:        "Measure crash recovery time with a large data set",
		Long:         restartHelp,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		Example:      "  task bench:restart\n  task bench:restart -- --gib 2 --nodes 3",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			r, err := runRestart(ctx, &o, nodes, int64(gibs*measure.GiB))
			if err != nil {
				return err
			}
			r.print(c.OutOrStdout())
			return measure.Save(o.JSON, r)
		},
	}
	f := c.Flags()
	o.AddCommonFlags(c)
	o.Partitions, f.Lookup("partitions").DefValue = 1000, "1000"
	f.Float64Var(&gibs, "gib", 10e9/measure.GiB, "GiB of values on every node; the default is 10 GB")
	f.IntVar(&nodes, "nodes", 1, "number of nodes and replication factor: 1 or 3")
	f.IntVar(&o.Runs, "runs", 1, "number of restarts per page cache state")
	f.StringVar(&o.JSON, "json", "", "write the results to this JSON file")
	return c
}

// restartLinger produces larger batches during the fill, when many partitions share the client
// buffer.
const restartLinger = 20 * time.Millisecond

func runRestart(ctx context.Context, o *measure.Options, nodes int, bytes int64) (*RestartReport, error) {
	if err := o.ValidateCommon(); err != nil {
		return nil, err
	}
	if nodes != 1 && nodes != 3 || bytes < 1 || o.Runs < 1 {
		return nil, fmt.Errorf("--nodes must be 1 or 3, and --gib and --runs must be positive")
	}
	if err := checkFreeSpace(o.Dir, int64(nodes)*bytes); err != nil {
		return nil, err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	r := &RestartReport{Machine: measure.DescribeMachine(o.Dir), Nodes: nodes, Partitions: o.Partitions}
	var err error
	if r.Versions, err = measure.ReadVersions(o.Binary); err != nil {
		return nil, err
	}
	err = measure.WithHost(func(h *measure.Host) error {
		err := r.measure(ctx, measure.NewBench(o, cluster.New(h, nodes, cluster.NoVerify())), bytes)
		if ctx.Err() != nil {
			return nil // an error would retain the data directories
		}
		return err
	})
	return r, errors.Join(err, ctx.Err())
}

func (r *RestartReport) measure(ctx context.Context, b *measure.Bench, bytes int64) error {
	startCluster(b)
	measure.Logf("writing %.1f GiB to %d partitions", float64(bytes)/measure.GiB, b.Partitions)
	s, err := measure.RunThroughput(ctx, b, 1, restartLinger, func(_ time.Duration, sent int) bool {
		return int64(sent)*int64(b.RecordBytes) < bytes
	})
	if err != nil {
		return err
	}
	r.Bytes, r.FillSeconds = s.Bytes, s.Seconds
	measure.Logf("%.0f s, %.0f MiB/s", s.Seconds, s.MiBPerSec())
	starts := []bool{false, true}
	if os.Geteuid() != 0 {
		measure.Logf("skipping cold restart: dropping the page cache requires root")
		starts = starts[:1]
	}
	for _, dropCache := range slices.Repeat(starts, b.Runs) {
		start, err := restartAll(ctx, b, dropCache)
		if err != nil {
			return err
		}
		r.Starts = append(r.Starts, start)
		measure.Logf("%s page cache: serving after %.2f s", start.Pages, start.timeToServe())
	}
	return nil
}

// checkFreeSpace returns an error if dir cannot hold the given value bytes plus storage overhead.
func checkFreeSpace(dir string, bytes int64) error {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return err
	}
	free, need := int64(s.Bavail)*int64(s.Bsize), bytes+bytes/8+2*measure.GiB
	if free < need {
		return fmt.Errorf(
			"%s has %.1f GiB free, need %.1f GiB: free disk space, change --dir, or reduce --gib or --nodes",
			dir, float64(free)/measure.GiB, float64(need)/measure.GiB)
	}
	return nil
}

// restartAll kills and restarts all nodes and measures their recovery as seen by clients.
func restartAll(ctx context.Context, b *measure.Bench, dropCache bool) (*restartTimes, error) {
	s := &restartTimes{Pages: "warm"}
	for _, n := range b.Cluster.Nodes {
		n.Kill()
	}
	if dropCache {
		s.Pages = "cold"
		if err := measure.DropPageCache(); err != nil {
			return nil, err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, measure.ConsumeTimeout)
	defer cancel()
	base := append(cluster.ClientOptions(b.Cluster.Seeds()...), kgo.RecordRetries(1<<20),
		kgo.DefaultProduceTopic(b.Dataset.Topic))
	producer, err := b.NewClient(append(base, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		return nil, err
	}
	defer producer.Close()
	consumer, err := b.NewClient(append(base, kgo.ConsumeTopics(b.Dataset.Topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		return nil, err
	}
	defer consumer.Close()
	begin := time.Now()
	for _, n := range b.Cluster.Nodes {
		n.Start()
	}
	acked := make(chan error, 1)
	go func() { acked <- timeFirstAcks(ctx, b, producer, s, begin) }()
	fetched := make(chan error, 1)
	go func() { fetched <- timeFirstFetch(ctx, consumer, s, begin) }()
	b.Cluster.WaitReady()
	s.Ready = time.Since(begin).Seconds()
	for _, c := range []chan error{acked, fetched} {
		if err := <-c; err != nil {
			return nil, err
		}
	}
	usages, err := readUsages(b)
	for _, u := range usages {
		s.Resident = max(s.Resident, float64(u.Resident)/measure.MiB)
	}
	return s, err
}

// timeFirstAcks produces one record per partition and records the first and last acknowledgement
// times.
func timeFirstAcks(ctx context.Context, b *measure.Bench, cl *kgo.Client, s *restartTimes, begin time.Time) error {
	elapsed := make(chan time.Duration, b.Partitions)
	first := measure.FirstError{}
	for p := range b.Partitions {
		cl.Produce(ctx, &kgo.Record{Partition: p, Value: b.Payload.Next()}, func(_ *kgo.Record, err error) {
			if err != nil {
				first.Set(err)
				return
			}
			elapsed <- time.Since(begin)
		})
	}
	if err := cl.Flush(ctx); err != nil {
		return err
	}
	if err := first.Get(); err != nil {
		return err
	}
	close(elapsed)
	var all []time.Duration
	for t := range elapsed {
		all = append(all, t)
	}
	s.Acknowledged, s.All = slices.Min(all).Seconds(), slices.Max(all).Seconds()
	return nil
}

// timeFirstFetch records the time at which the consumer receives its first record.
func timeFirstFetch(ctx context.Context, cl *kgo.Client, s *restartTimes, begin time.Time) error {
	for {
		fetches := cl.PollFetches(ctx)
		if fetches.NumRecords() > 0 {
			s.Fetched = time.Since(begin).Seconds()
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("nothing was fetched: %w", ctx.Err())
		}
	}
}

const restartGoal = 3.0 // seconds, for 10 GB in 1,000 partitions

// print writes a line for each start.
func (r *RestartReport) print(w io.Writer) {
	fmt.Fprintf(w, "troupe %s, %s; %s, %d cores, %s, Linux %s, %s; load %s\n",
		r.Versions.Troupe, r.Versions.Go, r.Machine.CPU, r.Machine.Cores,
		r.Machine.Memory, r.Machine.Kernel, r.Machine.FileSystem, r.Machine.Load)
	fmt.Fprintf(w,
		"kill -9 of %d of %d nodes with %.1f GiB in %d partitions each (written in %.0f s), seconds from the start; goal: serving within %g\n\n",
		r.Nodes, r.Nodes, float64(r.Bytes)/measure.GiB, r.Partitions, r.FillSeconds, restartGoal)
	t := measure.NewTable(w)
	fmt.Fprintln(t, strings.Join([]string{
		"pages", "ready", "acknowledged", "all partitions", "fetched", "serving", "resident MiB", "",
	}, "\t"))
	for _, s := range r.Starts {
		fmt.Fprintf(t, "%s\t%.2f\t%.2f\t%.2f\t%.2f\t%.2f\t%.0f\t\n", s.Pages, s.Ready, s.Acknowledged, s.All, s.Fetched,
			s.timeToServe(), s.Resident)
	}
	t.Flush()
}
