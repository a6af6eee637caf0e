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

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// disturbance is what some clients do, of which others are to notice little.
type disturbance struct {
	name string // for --only
	// do does it until ctx is done, and tells how much there was of it since it called counts. nil
	// does nothing.
	do func(ctx context.Context, t target, counts func()) (string, error)
}

// Beside nothing, the two figures differ by what else the machine and its disk do: a disturbance
// is seen only beyond that.
var disturbances = []disturbance{{"nothing", nil}, {"handshakes", crowd}, {"tenant", greed}}

// How much others write, and by how much their p99 may grow.
const (
	othersRate = 1000
	othersGoal = 1.2
)

// disturbAll has others write once without and once beside each disturbance, for every run, and
// prints the medians of their p99.
func disturbAll(ctx context.Context, o *measure.Options, d *door, out io.Writer) error {
	for _, x := range disturbances {
		if !o.Wanted(x.name) {
			continue
		}
		var alone, beside []*measure.Sample
		err := d.within(ctx, o, func(b *measure.Bench) (err error) {
			alone, beside, err = x.among(ctx, d, b, o.Runs)
			return err
		})
		if err != nil {
			return fmt.Errorf("%s: %w", x.name, err)
		}
		p99 := func(s *measure.Sample) float64 { return s.Latency.P99 }
		was, is := measure.Median(alone, p99), measure.Median(beside, p99)
		fmt.Fprintf(out, "%-10s p99 of others %.2f ms, without %.2f ms  %.2f× (goal %.2f×)\n", x.name, is, was, is/was, othersGoal)
	}
	return nil
}

// among measures others as often without the disturbance as beside it. What comes first changes
// from run to run, so that a disk that becomes slower or faster meanwhile does so for both.
func (x disturbance) among(ctx context.Context, d *door, b *measure.Bench, runs int) (alone, beside []*measure.Sample, err error) {
	topic := b.Topic(b.Partitions) // for the disturbance: no run has to wait until it is made
	calm := func() error {
		s, err := measure.OpenLoop(ctx, b, othersRate, 0)
		alone = append(alone, s)
		return err
	}
	disturbed := func() error {
		s, err := x.beside(ctx, d, b, topic)
		beside = append(beside, s)
		return err
	}
	for run := range runs {
		turns := []func() error{calm, disturbed}
		if run%2 == 1 {
			slices.Reverse(turns)
		}
		for _, turn := range turns {
			if err := turn(); err != nil {
				return nil, nil, err
			}
		}
		measure.Say("%-10s p99 %.2f ms, beside it %.2f ms", x.name, alone[run].Latency.P99, beside[run].Latency.P99)
	}
	return alone, beside, nil
}

// beside measures others while the disturbance lasts.
func (x disturbance) beside(ctx context.Context, d *door, b *measure.Bench, topic string) (*measure.Sample, error) {
	end, err := x.begin(ctx, d, b, topic)
	if err != nil {
		return nil, err
	}
	s, err := measure.OpenLoop(ctx, b, othersRate, 0)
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
	c := humbly(ctx, self, disturbName, x.name, "--seeds", strings.Join(b.Cluster.Seeds(), ","), "--authority", d.authority, "--topic", topic)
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
