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

// disturbance is what some clients do, of which others are to notice little.
type disturbance struct {
	name string // for --only
	// do does it until ctx is done, and tells how much there was of it since it called counts. nil
	// does nothing.
	do func(ctx context.Context, t target, counts func()) (string, error)
	// least is how long a run has to last to see all of it
	least time.Duration
}

// Beside nothing, the two figures differ by what else the machine and its disk do: a disturbance
// is seen only beyond that.
var disturbances = []disturbance{
	{"nothing", nil, 0}, {"handshakes", crowd, 0}, {"tenant-one", greedAtOne, 3 * greedySpan}, {"tenant", greedAtAll, greedySpan},
	{"siege", siege, 0}, {"aside", crowdAside, 0}, {"modest", modesty, 0}, {"disk", bareDisk, 0},
}

// othersGoal is by how much the p99 of others may grow.
const othersGoal = 1.2

// disturbAll has others write once without and once beside each disturbance, for every run, and
// prints what that did to their p99. They write so many records a second.
func disturbAll(ctx context.Context, o *measure.Options, d *door, rate int, out io.Writer) error {
	for _, x := range disturbances {
		if !o.Wanted(x.name) {
			continue
		}
		var all pairs
		err := d.within(ctx, o, func(b *measure.Bench) (err error) {
			all, err = x.among(ctx, d, b, rate, o.Runs)
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", x.name, err)
		}
		fmt.Fprintf(out, "%-10s %v (goal %.2f×)\n", x.name, all, othersGoal)
		fmt.Fprintf(out, "%-10s others wrote %d records a second, and without it left %.0f %% of the processors idle\n", x.name, rate, 100*all.idle())
		if quiet := all.quiet(); 0 < len(quiet) && len(quiet) < len(all) {
			fmt.Fprintf(out, "%-10s while the host took little of the processors: %v\n", x.name, quiet)
		}
	}
	return nil
}

// among measures others as often without the disturbance as beside it. What comes first changes
// from run to run, so that a disk that becomes slower or faster meanwhile does so for both. All
// runs have the same topics: the cluster would else have more partitions with each.
func (x disturbance) among(ctx context.Context, d *door, b *measure.Bench, rate, runs int) (all pairs, err error) {
	theirs, own := b.Topic(b.Partitions), b.Topic(b.Partitions)
	b = b.With(func(o *measure.Options) { o.For = max(o.For, x.least) })
	others := func() (*measure.Sample, error) { return measure.OpenLoopTo(ctx, b, theirs, rate, 0) }
	for run := range runs {
		var p pair
		turns := []func() (err error){
			func() (err error) {
				before := measure.ReadTicks()
				p.alone, err = p99Of(others())
				p.idle = measure.ReadTicks().IdleSince(before)
				return err
			},
			func() (err error) { p.beside, err = p99Of(x.beside(ctx, d, b, own, others)); return err },
		}
		if run%2 == 1 {
			slices.Reverse(turns)
		}
		before := measure.ReadTicks()
		for _, turn := range turns {
			if err := turn(); err != nil {
				return nil, err
			}
		}
		p.stolen = measure.ReadTicks().StolenSince(before)
		all = append(all, p)
		measure.Say("%-10s p99 %.2f ms, beside it %.2f ms; the host took %.0f %%", x.name, p.alone, p.beside, 100*p.stolen)
	}
	return all, nil
}

func p99Of(s *measure.Sample, err error) (float64, error) {
	if err != nil {
		return 0, err
	}
	return s.Latency.P99, nil
}

// beside measures others while the disturbance lasts, which has a topic of its own.
func (x disturbance) beside(ctx context.Context, d *door, b *measure.Bench, topic string, others func() (*measure.Sample, error)) (*measure.Sample, error) {
	end, err := x.begin(ctx, d, b, topic)
	if err != nil {
		return nil, err
	}
	s, err := others()
	what, wrong := end()
	if err := errors.Join(err, wrong); err != nil {
		return nil, err
	}
	measure.Say("%-10s beside %s", x.name, what)
	return s, nil
}

// begin does it in a process of its own, until end, which tells how much there was of it. Such
// clients have machines of their own: here they get what time nobody else wants, and take none from
// the nodes or from the one that measures.
func (x disturbance) begin(ctx context.Context, d *door, b *measure.Bench, topic string) (end func() (string, error), err error) {
	if x.do == nil {
		return func() (string, error) { return "nothing", nil }, nil
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	c := humbly(ctx, self, disturbName, x.name, "--seeds", strings.Join(b.Cluster.Seeds(), ","), "--authority", d.authority, "--topic", topic, "--dir", b.Dir)
	// Else it collects its garbage twice a second on all processors, and even a process of the idle
	// class was seen to lengthen the p99 of others.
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
	said := bufio.NewScanner(out)
	if !said.Scan() {
		return nil, fmt.Errorf("%s did not begin: %w", x.name, errors.Join(said.Err(), c.Wait()))
	}
	return func() (string, error) {
		err := in.Close()
		said.Scan()
		return said.Text(), errors.Join(err, said.Err(), c.Wait())
	}, nil
}

// humbly is a command of the lowest priority. One that is only nice keeps a processor for the rest
// of its time slice when another wakes; one of Linux's idle class gives it up at once.
func humbly(ctx context.Context, command ...string) *exec.Cmd {
	if _, err := exec.LookPath("chrt"); err == nil {
		return exec.CommandContext(ctx, "chrt", append([]string{"--idle", "0"}, command...)...)
	}
	return exec.CommandContext(ctx, "nice", append([]string{"-n", "19"}, command...)...)
}
