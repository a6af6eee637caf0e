package cases

import (
	"bytes"
	"compress/gzip"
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
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const footprintHelp = `Measure the binary size and the following for new one-node and three-node clusters:

  ready     time from process start until /readyz succeeds on every node
  resident  maximum node RSS after idling for --duration, including the binary's pages
  used      maximum node RSS after creating a topic, producing a record and consuming it in a group

Goals: 0.3 s and 45 MiB idle. The container image adds 0.2 MB of CA certificates and is stored compressed.`

// footprint holds the startup time and memory use of one cluster.
type footprint struct {
	ready      time.Duration
	idle, used measure.Usage // for the node with the highest RSS
}

// FootprintCommand returns the command that measures binary size, startup time and idle memory.
func FootprintCommand() *cobra.Command {
	o := measure.Options{}
	c := &cobra.Command{
		Use:          "footprint",
		Short:        "Measure binary size, startup time and idle memory",
		Long:         footprintHelp,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		Example:      "  task bench:footprint\n  task bench:footprint -- --runs 1 --duration 2m",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return runFootprint(ctx, &o, c.OutOrStdout())
		},
	}
	o.AddCommonFlags(c)
	c.Flags().IntVar(&o.Runs, "runs", 5, "number of starts per cluster size")
	return c
}

func runFootprint(ctx context.Context, o *measure.Options, out io.Writer) error {
	if err := o.ValidateCommon(); err != nil {
		return err
	}
	os.Setenv("E2E_BIN", o.Binary)
	os.Setenv("TMPDIR", o.Dir)
	if err := printSize(o.Binary, out); err != nil {
		return err
	}
	for _, nodes := range []int{1, 3} {
		all := make([]footprint, o.Runs)
		for i := range all {
			measure.Logf("%d nodes, start %d of %d", nodes, i+1, len(all))
			if err := measure.WithHost(func(h *measure.Host) error {
				return all[i].measure(ctx, cluster.New(h, nodes, cluster.NoVerify()), o.Duration)
			}); err != nil {
				return err
			}
		}
		printFootprints(out, nodes, all)
	}
	return nil
}

func printSize(binary string, out io.Writer) error {
	whole, err := os.ReadFile(binary)
	if err != nil {
		return err
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, err = w.Write(whole)
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	fmt.Fprintf(out, "binary     %.1f MB, compressed %.1f MB\n", float64(len(whole))/1e6, float64(packed.Len())/1e6)
	return nil
}

func printFootprints(out io.Writer, nodes int, all []footprint) {
	mib := func(of func(footprint) int64) float64 {
		return measure.Median(all, func(f footprint) float64 { return float64(of(f)) / measure.MiB })
	}
	fmt.Fprintf(out, "%d node(s)  ready after %.2f s (goal 0.3); resident %.1f MiB (goal 45), %.1f MiB "+
		"anonymous; used %.1f MiB\n", nodes,
		measure.Median(all, func(f footprint) float64 { return f.ready.Seconds() }), mib(func(f footprint) int64 {
			return f.idle.Resident
		}),
		mib(func(f footprint) int64 { return f.idle.Anonymous }), mib(func(f footprint) int64 {
			return f.used.Resident
		}))
}

// measure starts c and samples its idle memory before and after the first record.
func (f *footprint) measure(ctx context.Context, c *cluster.Cluster, idleTime time.Duration) (err error) {
	began := time.Now()
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	f.ready = time.Since(began)
	if f.idle, err = maxUsageAfter(ctx, c, idleTime); err != nil {
		return err
	}
	if err := produceAndConsumeOne(ctx, c); err != nil {
		return err
	}
	f.used, err = maxUsageAfter(ctx, c, idleTime)
	return err
}

// produceAndConsumeOne creates a topic, produces one record and consumes it in a group.
func produceAndConsumeOne(ctx context.Context, c *cluster.Cluster) error {
	const topic = "greetings"
	c.CreateTopic(topic, 1, int16(len(c.Nodes)))
	client := c.Client(kgo.ConsumerGroup(topic), kgo.ConsumeTopics(topic))
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("hello")}).FirstErr(); err != nil {
		return err
	}
	return client.PollFetches(ctx).Err()
}

// maxUsageAfter waits and then returns the usage of the node with the highest RSS.
func maxUsageAfter(ctx context.Context, c *cluster.Cluster, wait time.Duration) (measure.Usage, error) {
	select {
	case <-ctx.Done():
		return measure.Usage{}, ctx.Err()
	case <-time.After(wait):
	}
	all := make([]measure.Usage, len(c.Nodes))
	for i, n := range c.Nodes {
		var err error
		if all[i], err = measure.ReadUsage(n.Pid()); err != nil {
			return measure.Usage{}, err
		}
	}
	return slices.MaxFunc(all, func(a, b measure.Usage) int { return int(a.Resident - b.Resident) }), nil
}
