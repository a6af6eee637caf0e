package cases

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// interference is a background workload that should have little effect on other clients.
type interference struct {
	name string // for --only
	// run generates load until ctx is done and summarizes the load since it called onStarted. It is
	// nil for the baseline.
	run func(ctx context.Context, t targetCluster, onStarted func()) (string, error)
	// minDuration is the minimum run time for a representative measurement.
	minDuration time.Duration
}

// interferences lists the workloads. "none" measures the noise that a real effect must exceed.
var interferences = []interference{
	{"none", nil, 0}, {"handshakes", runHandshakes, 0}, {"tenant-one", runTenantOnOneNode, 3 * minTenantDuration},
	{"tenant", runTenantOnAllNodes, minTenantDuration},
	{"hello-flood", runHelloFlood, 0}, {"local-handshakes", runLocalHandshakes, 0}, {"paced-tenant", runPacedTenant, 0},
	{"disk", runDiskWrites, 0},
}

// maxP99Ratio is the target limit for probe p99 latency relative to the baseline.
const maxP99Ratio = 1.2

// runIsolation prints the effect of each selected interference on the p99 latency of a probe
// producer that sends rate records per second.
func runIsolation(ctx context.Context, o *measure.Options, d *securityProfile, rate int, out io.Writer) error {
	for _, x := range interferences {
		if !o.IsSelected(x.name) {
			continue
		}
		var all runPairs
		err := d.withCluster(ctx, o, func(b *measure.Bench) (err error) {
			all, err = x.measurePairs(ctx, d, b, rate, o.Runs)
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", x.name, err)
		}
		fmt.Fprintf(out, "%-16s %v (goal %.2f×)\n", x.name, all, maxP99Ratio)
		fmt.Fprintf(out, "%-16s probe rate %d records/s; baseline CPU idle %.0f %%\n",
			x.name, rate, 100*all.medianIdle())
		if quiet := all.withLowSteal(); 0 < len(quiet) && len(quiet) < len(all) {
			fmt.Fprintf(out, "%-16s runs with low CPU steal: %v\n", x.name, quiet)
		}
	}
	return nil
}

// measurePairs measures the probe with and without x. The order alternates to cancel drift in disk
// speed. Topics are reused so that the partition count stays constant.
func (x interference) measurePairs(
	ctx context.Context, d *securityProfile, b *measure.Bench, rate, runs int,
) (all runPairs, err error) {
	probeTopic, loadTopic := b.CreateTopic(b.Partitions), b.CreateTopic(b.Partitions)
	b = b.With(func(o *measure.Options) { o.Duration = max(o.Duration, x.minDuration) })
	probe := func() (*measure.Sample, error) { return measure.OpenLoopTo(ctx, b, probeTopic, rate, 0) }
	for run := range runs {
		var p runPair
		steps := []func() (err error){
			func() (err error) {
				before := measure.ReadCPUTicks()
				p.baseline, err = p99Of(probe())
				p.idle = measure.ReadCPUTicks().IdleSince(before)
				return err
			},
			func() (err error) {
				p.loaded, err = p99Of(x.measureDuring(ctx, d, b, loadTopic, probe))
				return err
			},
		}
		if run%2 == 1 {
			slices.Reverse(steps)
		}
		before := measure.ReadCPUTicks()
		for _, step := range steps {
			if err := step(); err != nil {
				return nil, err
			}
		}
		p.stolen = measure.ReadCPUTicks().StolenSince(before)
		all = append(all, p)
		measure.Logf("%-16s p99 %.2f ms baseline, %.2f ms with interference; CPU steal %.0f %%",
			x.name, p.baseline, p.loaded, 100*p.stolen)
	}
	return all, nil
}

func p99Of(s *measure.Sample, err error) (float64, error) {
	if err != nil {
		return 0, err
	}
	return s.Latency.P99, nil
}

// measureDuring runs probe while x generates load on a separate topic.
func (x interference) measureDuring(
	ctx context.Context, d *securityProfile, b *measure.Bench, topic string, probe func() (*measure.Sample, error),
) (*measure.Sample, error) {
	end, err := x.startProcess(ctx, d, b, topic)
	if err != nil {
		return nil, err
	}
	s, err := probe()
	summary, stopErr := end()
	if err := errors.Join(err, stopErr); err != nil {
		return nil, err
	}
	measure.Logf("%-16s interference: %s", x.name, summary)
	return s, nil
}

// startProcess runs x in a child process; end stops it and returns its summary. The process has
// idle priority to model remote clients, which use no broker or probe CPU.
func (x interference) startProcess(
	ctx context.Context, d *securityProfile, b *measure.Bench, topic string,
) (end func() (string, error), err error) {
	if x.run == nil {
		return func() (string, error) { return "none", nil }, nil
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c := lowPriorityCommand(ctx, self, interfereCommandName, x.name, "--seeds", strings.Join(b.Cluster.Seeds(), ","),
		"--authority", d.caFile, "--topic", topic, "--dir", b.Dir)
	// Limit GC: even at idle priority, two parallel collections per second raised the probe's p99.
	c.Stderr, c.Env = os.Stderr, append(os.Environ(), "GOMAXPROCS=1", "GOGC=off", "GOMEMLIMIT=256MiB")
	in, err := c.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := c.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := c.Start(); err != nil {
		return nil, err
	}
	output := bufio.NewScanner(out)
	if !output.Scan() {
		return nil, fmt.Errorf("%s did not start: %w", x.name, errors.Join(output.Err(), c.Wait()))
	}
	return func() (string, error) {
		err := in.Close()
		output.Scan()
		return output.Text(), errors.Join(err, output.Err(), c.Wait())
	}, nil
}

// lowPriorityCommand returns a command with the lowest CPU priority. It prefers SCHED_IDLE, which
// is preempted immediately; a niced process finishes its time slice.
func lowPriorityCommand(ctx context.Context, command ...string) *exec.Cmd {
	if _, err := exec.LookPath("chrt"); err == nil {
		return exec.CommandContext(ctx, "chrt", append([]string{"--idle", "0"}, command...)...)
	}
	return exec.CommandContext(ctx, "nice", append([]string{"-n", "19"}, command...)...)
}
