package cases

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

const probeCommandName = "probe"

// latencyProbe is a fixed-rate producer in a child process. It runs separately, at higher priority
// if permitted, so that the load generator does not distort its latencies.
type latencyProbe struct {
	process *exec.Cmd
	in      io.WriteCloser
	out     *bufio.Scanner
}

func startProbe(ctx context.Context, b *measure.Bench, rate int) (*latencyProbe, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	o := &latencyProbe{process: exec.CommandContext(ctx, "nice", "-n", "-10", self, probeCommandName,
		"--seeds", strings.Join(b.Cluster.Seeds(), ","), "--topic", b.CreateTopic(b.Partitions),
		"--rate", strconv.Itoa(rate))}
	o.process.Stderr = os.Stderr
	if o.in, err = o.process.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := o.process.StdoutPipe()
	if err != nil {
		return nil, err
	}
	o.out = bufio.NewScanner(out)
	return o, o.process.Start()
}

// readLatency returns a summary of produce latencies since the previous call.
func (o *latencyProbe) readLatency() (string, error) {
	if _, err := fmt.Fprintln(o.in); err != nil {
		return "", err
	}
	if !o.out.Scan() {
		return "", errors.Join(errors.New("latency probe exited"), o.out.Err())
	}
	return o.out.Text(), nil
}

func (o *latencyProbe) stop() error { return errors.Join(o.in.Close(), o.process.Wait()) }

// ProbeCommand returns the hidden child command that RebalanceCommand starts. For each input line,
// it prints the produce latencies since the previous line.
func ProbeCommand() *cobra.Command {
	var seeds []string
	var topic string
	var rate int
	c := &cobra.Command{
		Use:          probeCommandName,
		Hidden:       true,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		RunE: func(c *cobra.Command, _ []string) error {
			cl, err := kgo.NewClient(kgo.SeedBrokers(seeds...), kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0),
				kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
				kgo.MaxBufferedRecords(1<<20))
			if err != nil {
				return err
			}
			defer cl.Close()
			ctx, stop := context.WithCancel(c.Context())
			defer stop()
			var writes latencyRecorder
			go func() {
				value := make([]byte, 1<<10)
				_ = measure.Pace(ctx, rate, 24*time.Hour, func(due time.Time) { // until it is stopped
					cl.Produce(ctx, &kgo.Record{Value: value}, func(*kgo.Record, error) { writes.add(time.Since(due)) })
				})
			}()
			for input := bufio.NewScanner(c.InOrStdin()); input.Scan(); {
				elapsed := writes.drain()
				fmt.Fprintf(c.OutOrStdout(), "p99 %.0f, max %.0f ms\n", elapsed.P99, elapsed.Max)
			}
			return nil
		},
	}
	c.Flags().StringSliceVar(&seeds, "seeds", nil, "addresses of brokers")
	c.Flags().StringVar(&topic, "topic", "", "topic to produce to")
	c.Flags().IntVar(&rate, "rate", 0, "records produced per second")
	return c
}
