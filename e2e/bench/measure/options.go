package measure

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const help = `Benchmark a temporary local three-node cluster with franz-go: replication factor 3, acks=all, idempotence,
and fsync on a majority before acknowledgement. Progress goes to stderr and median results to stdout.

Workloads (select with --only):

  throughput         maximum produce rate across --partitions, with batches up to --batch and no linger
  throughput-linger  maximum produce rate with 5 ms linger
  consume            read the throughput topic with one client, from the page cache if it fits
  rate               open loop at each of --rates; latency is measured from the scheduled send time
                     to avoid coordinated omission
  sequential         one record in flight, on one partition
  end-to-end         open loop at 1,000 records/s, from scheduled send time to consumption

Compare results with the hardware baseline, measured first: append + fdatasync and a loopback round trip.
Clients share CPUs with the nodes, so their CPU time is also reported.

The latency breakdown aggregates /debug/stages over all runs of a workload:

  check      validate batches and send them to the replicas
  queue      wait in the replica's mailbox
  stage      pass entries to peer connections and the group commit writer
  wait       wait for the previous sync (covers all writes, including follower writes)
  sync       write and sync (group_writes and group_bytes give the group commit size)
  replicate  wait for a quorum after the local sync
  apply      apply the entries and reply from the replica
  response   write the response to the socket
  request    total server-side latency`

// Options holds the benchmark flags.
type Options struct {
	Binary      string        `json:"-"`
	Dir         string        `json:"-"`
	Runs        int           `json:"runs"`
	Duration    time.Duration `json:"run_ns"`
	Rates       []int         `json:"rates"`
	Only        []string      `json:"only,omitempty"`
	Partitions  int32         `json:"partitions"`
	RecordBytes int           `json:"record_bytes"`
	BatchBytes  int32         `json:"batch_bytes"`
	Codec       string        `json:"codec,omitempty"` // producer compression; empty disables it
	JSON        string        `json:"-"`
	Profile     string        `json:"-"`
	Set         []string      `json:"set,omitempty"` // node settings as name=value
}

// Command returns the root command, which runs the default workloads.
func Command() *cobra.Command {
	o := Options{}
	c := &cobra.Command{
		Use: "bench", Short: "Measure produce and fetch throughput and latency on a three-node cluster", Long: help,
		Example:      "  task bench\n  task bench -- --only throughput,sequential --runs 5\n  task bench -- --json before.json --profile /tmp/profiles",
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := o.validate(); err != nil {
				return err
			}
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			r, err := runBenchmark(ctx, &o)
			if err != nil {
				return err
			}
			r.print(c.OutOrStdout())
			return Save(o.JSON, r)
		},
	}
	f := c.Flags()
	o.AddCommonFlags(c)
	f.IntVar(&o.Runs, "runs", 3, "number of runs per workload")
	f.IntSliceVar(&o.Rates, "rates", []int{2000, 8000, 20000}, "open-loop rates in records per second")
	f.StringSliceVar(&o.Only, "only", nil, "workloads to run: "+strings.Join(workloadNames(), ", "))
	f.StringVar(&o.JSON, "json", "", "write all samples and histograms to this JSON file")
	f.StringArrayVar(&o.Set, "set", nil, "setting to apply to every node, as name=value (repeatable)")
	f.StringVar(&o.Codec, "compression", "",
		"producer codec: gzip, snappy, lz4 or zstd; also makes values about 2:1 compressible (default: none)")
	f.StringVar(&o.Profile, "profile", "", "write node CPU profiles for each workload's first run to this directory")
	return c
}

// settings converts --set values to cluster options.
func (o *Options) settings() (all []cluster.Option) {
	for _, s := range o.Set {
		name, value, _ := strings.Cut(s, "=")
		all = append(all, cluster.Set(name, value))
	}
	return all
}

// AddCommonFlags registers the flags shared by all benchmark commands.
func (o *Options) AddCommonFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&o.Binary, "binary", "bin/troupe", "path of the troupe binary to measure")
	f.StringVar(&o.Dir, "dir", os.TempDir(), "parent directory for temporary data, on the disk to measure")
	f.DurationVar(&o.Duration, "duration", 6*time.Second, "duration of each run")
	f.Int32Var(&o.Partitions, "partitions", 16, "partitions per topic (the sequential workload always uses 1)")
	f.IntVar(&o.RecordBytes, "record", 1024, "record value size in bytes; incompressible unless --compression is set")
	f.Int32Var(&o.BatchBytes, "batch", 128<<10, "maximum record batch size in bytes")
}

func (o *Options) validate() error {
	for _, name := range o.Only {
		if !slices.Contains(workloadNames(), name) {
			return fmt.Errorf("--only: unknown workload %s: must be one of %s",
				name, strings.Join(workloadNames(), ", "))
		}
	}
	switch {
	case o.Codec != "" && codecs[o.Codec] == nil:
		return fmt.Errorf("--compression: unknown codec %s: must be gzip, snappy, lz4 or zstd", o.Codec)
	case o.Runs < 1:
		return fmt.Errorf("--runs must be at least 1")
	case slices.ContainsFunc(o.Rates, func(r int) bool { return r < 1 }):
		return fmt.Errorf("--rates values must be at least 1")
	}
	return o.ValidateCommon()
}

// ValidateCommon validates the flags registered by AddCommonFlags.
func (o *Options) ValidateCommon() error {
	if o.Duration < time.Second || o.Partitions < 1 || o.RecordBytes < timeBytes {
		return fmt.Errorf("--duration must be at least 1s, --partitions at least 1, and --record at least %d bytes",
			timeBytes)
	}
	if _, err := os.Stat(o.Binary); err != nil {
		return fmt.Errorf("--binary: %w (run `task build` to create bin/troupe)", err)
	}
	return nil
}

// IsSelected reports whether --only is empty or includes name.
func (o *Options) IsSelected(name string) bool {
	return len(o.Only) == 0 || slices.Contains(o.Only, name)
}
