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

const footprintHelp = `What Troupe takes before it is given anything to do: the size of the binary, and for clusters of one and of three on empty directories

  ready     from the start of the processes until every node says at /readyz that it takes clients
  resident  the memory of the largest node after it was left alone (--for), with the pages of the binary
  used      the same after a topic was made, a record written to it and read by a group

Goals: 0.3 s, 45 MiB idle. The container image is the binary and 0.2 MB of authorities; registries keep it compressed.`

// footprint is what the nodes of one start took.
type footprint struct {
	ready      time.Duration
	idle, used measure.Usage // of the node with most resident memory
}

// FootprintCommand is the command that measures the binary, its start, and an idle node.
func FootprintCommand() *cobra.Command {
	o := measure.Options{}
	c := &cobra.Command{
		Use: "footprint", Short: "The size of the binary, how long it takes to start, and the memory of an idle node", Long: footprintHelp, Args: cobra.NoArgs, SilenceUsage: true,
		Example: "  task bench:footprint\n  task bench:footprint -- --runs 1 --for 2m",
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer stop()
			return footprints(ctx, &o, c.OutOrStdout())
		},
	}
	o.AddTo(c)
	c.Flags().IntVar(&o.Runs, "runs", 5, "how often each cluster is started")
	return c
}

func footprints(ctx context.Context, o *measure.Options, out io.Writer) error {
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
			measure.Say("%d nodes, start %d of %d", nodes, i+1, len(all))
			if err := measure.Guarded(func(h *measure.Host) error {
				return all[i].measure(ctx, cluster.New(h, nodes, cluster.NoVerify()), o.For)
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
	fmt.Fprintf(out, "%d of them  ready after %.2f s (goal 0.3); resident %.1f MiB (goal 45), %.1f of them anonymous; used %.1f MiB\n", nodes,
		measure.Median(all, func(f footprint) float64 { return f.ready.Seconds() }), mib(func(f footprint) int64 { return f.idle.Resident }),
		mib(func(f footprint) int64 { return f.idle.Anonymous }), mib(func(f footprint) int64 { return f.used.Resident }))
}

// measure starts the nodes of a cluster, and looks at them after they were alone for a while.
func (f *footprint) measure(ctx context.Context, c *cluster.Cluster, alone time.Duration) (err error) {
	began := time.Now()
	for _, n := range c.Nodes {
		n.Start()
	}
	c.WaitReady()
	f.ready = time.Since(began)
	if f.idle, err = largestAfter(ctx, c, alone); err != nil {
		return err
	}
	if err := firstMessage(ctx, c); err != nil {
		return err
	}
	f.used, err = largestAfter(ctx, c, alone)
	return err
}

// firstMessage makes a topic, writes a record and reads it in a group.
func firstMessage(ctx context.Context, c *cluster.Cluster) error {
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

// largestAfter waits, and tells of the node that has most resident memory then.
func largestAfter(ctx context.Context, c *cluster.Cluster, wait time.Duration) (measure.Usage, error) {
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
