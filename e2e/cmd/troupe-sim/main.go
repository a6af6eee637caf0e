// Command troupe-sim runs deterministic simulations of Troupe clusters under injected faults.
//
// It exits with status 1 if an invariant is violated or a flag is invalid.
package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim"
)

func main() {
	if err := simCommand().Execute(); err != nil {
		os.Exit(1)
	}
}

// simulation is what the flags of `troupe-sim` say.
type simulation struct {
	sim.Fleet
	worker, story bool
	step          uint64
}

func simCommand() *cobra.Command {
	s := simulation{Fleet: sim.Fleet{Tries: 150}}
	c := &cobra.Command{
		Use:   "troupe-sim",
		Short: "Simulate clusters under faults, and check that nothing acknowledged is ever lost",
		Long: `Runs whole clusters of this very build in one goroutine each, under a virtual clock, with a network that loses, delays, reorders and splits, with
disks that forget what was not synced, fill up, slow down and rot, and with processes that die at any step; clients of every kind work meanwhile. After every
event the invariants are checked, and at the end everything has to converge. All of it follows from the seed: the same seed does the same again, which the hash
that is printed shows. A seed that fails is made as small as it can be, and its story is told.`,
		Example:      "  troupe-sim --hours 1            # from seed 1 on, until an hour was simulated\n  troupe-sim --seed 4711 --story  # one seed, and all that happens in it",
		Args:         cobra.NoArgs,
		SilenceUsage: true,
	}
	f := c.Flags()
	f.Uint64Var(&s.Options.Seed, "seed", 1, "the first seed")
	f.Uint64Var(&s.Seeds, "seeds", 0, "how many seeds; 1 unless --hours is given")
	f.Float64Var(&s.Hours, "hours", 0, "simulated hours, over as many seeds as that takes")
	f.StringVar(&s.Options.Scenario, "world", "", "the kind of all worlds; drawn by the seed by default. Kinds: "+sim.ScenarioNames())
	f.BoolVar(&s.Options.AllWorkloads, "everything", false, "have transactions and members of every kind of group in every world that is drawn")
	f.IntVar(&s.Options.Nodes, "nodes", 0, "nodes of each cluster; drawn by the seed by default")
	f.IntVar(&s.Options.Operations, "operations", 0, "instead of faults: so many operations of an operator, after each of which the cluster must become calm")
	f.DurationVar(&s.Options.Duration, "for", s.Options.Duration, "how long the trouble of one seed lasts; by default 2m, or 20m in the seeds of calm worlds")
	f.IntSliceVar(&s.Options.Exclude, "without", nil, "faults and clients of the plan to leave out, by number")
	f.BoolVar(&s.story, "story", false, "run one seed and print everything that happens")
	f.IntVar(&s.Jobs, "jobs", runtime.NumCPU(), "processes at once")
	f.IntVar(&s.Tries, "tries", s.Tries, "runs to spend on making a failing seed small")
	f.BoolVar(&s.worker, "worker", false, "run seeds for another process")
	f.Uint64Var(&s.step, "step", 1, "from one seed of a worker to the next")
	for _, hidden := range []string{"worker", "step"} {
		_ = f.MarkHidden(hidden)
	}
	c.RunE = func(c *cobra.Command, _ []string) error { return s.run(c) }
	return c
}

func (s *simulation) validate() error {
	if _, err := sim.ParseScenario(s.Options.Scenario); err != nil {
		return err
	}
	switch {
	case s.Options.AllWorkloads && (s.Options.Scenario != "" || s.Options.Operations > 0):
		return fmt.Errorf("--everything is about worlds that are drawn: leave out --world and --operations, or add to the kind: --world plain%s", sim.AllAddonsSuffix())
	case s.Options.Nodes < 0 || s.Options.Nodes > 9 || s.Jobs < 1:
		return fmt.Errorf("--nodes must be from 0 to 9, --jobs at least 1")
	case s.Options.Operations < 0 || s.Options.Operations > 0 && s.Options.Nodes > 0 && s.Options.Nodes < opsplan.MinNodes:
		return fmt.Errorf("--operations %d: operations need --nodes %d at least", s.Options.Operations, opsplan.MinNodes)
	}
	return nil
}

func (s *simulation) run(c *cobra.Command) error {
	out := c.OutOrStdout()
	if err := s.validate(); err != nil {
		return err
	}
	switch {
	case s.worker:
		return sim.RunWorker(s.Options, s.step, os.Stdout)
	case s.story || s.Hours == 0 && s.Seeds <= 1:
		s.Options.Trace = s.story
		r := sim.RunAndMinimize(out, s.Options, s.Tries)
		if s.story && len(r.Violations) == 0 {
			for _, line := range r.Trace {
				fmt.Fprintln(out, line)
			}
		}
		fmt.Fprintf(out, "seed %d: world %s, %d nodes, %d replicas, %s simulated, %d events, %d records acknowledged, %d violations, hash %016x\n",
			r.Seed, r.Scenario, r.Nodes, r.Replicas, r.Simulated, r.Events, r.Acked, len(r.Violations), r.Hash)
		return verdict(len(r.Violations))
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	self, err := os.Executable()
	if err != nil {
		return err
	}
	s.Out = out
	s.Worker = func(ctx context.Context, first, step uint64) *exec.Cmd {
		return exec.CommandContext(ctx, self, "--worker", "--seed", strconv.FormatUint(first, 10), "--step", strconv.FormatUint(step, 10),
			"--world", s.Options.Scenario, "--nodes", strconv.Itoa(s.Options.Nodes), "--for", s.Options.Duration.String(), "--operations", strconv.Itoa(s.Options.Operations),
			"--everything="+strconv.FormatBool(s.Options.AllWorkloads))
	}
	sum, err := s.Fleet.Run(ctx)
	if err != nil {
		return err
	}
	return verdict(len(sum.Failed))
}

func verdict(violations int) error {
	if violations > 0 {
		return fmt.Errorf("invariants did not hold")
	}
	return nil
}
