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

// simFlags holds the command-line flags.
type simFlags struct {
	sim.Fleet
	worker, trace bool
	step          uint64
}

func simCommand() *cobra.Command {
	s := simFlags{Fleet: sim.Fleet{Tries: 150}}
	c := &cobra.Command{
		Use:   "troupe-sim",
		Short: "Simulate clusters under faults and verify their invariants",
		Long: `Run simulated clusters with a virtual clock, client workloads and injected network, disk and
process faults. Invariants are checked after every event, and the cluster must converge at the end.

Each run is determined by its seed and identified by a hash of its events. A failing run is
minimized and its trace is printed.`,
		Example: "  troupe-sim --hours 1            # simulate one hour, starting at seed 1\n" +
			"  troupe-sim --seed 4711 --trace  # print the event trace of one seed",
		Args:         cobra.NoArgs,
		SilenceUsage: true,
	}

	f := c.Flags()
	f.Uint64Var(&s.Options.Seed, "seed", 1, "first seed to run")
	f.Uint64Var(&s.Seeds, "seeds", 0, "number of seeds; 1 unless --hours is set")
	f.Float64Var(&s.Hours, "hours", 0, "total simulated hours across all seeds")
	f.StringVar(&s.Options.Scenario,
		"scenario", "", "scenario to run (default: derived from the seed): "+sim.ScenarioNames())
	f.BoolVar(&s.Options.AllWorkloads, "all-workloads", false,
		"add transactions and all group types to each scenario derived from a seed")
	f.IntVar(&s.Options.Nodes, "nodes", 0, "number of nodes (default: derived from the seed)")
	f.IntVar(&s.Options.Operations, "operations", 0, "run this many cluster operations instead of faults")
	f.DurationVar(&s.Options.Duration, "duration", s.Options.Duration,
		"simulated fault injection time per seed (default: 2m or 20m, depending on the seed)")
	f.IntSliceVar(&s.Options.Exclude, "exclude", nil, "plan indexes of faults and clients to omit")
	f.BoolVar(&s.trace, "trace", false, "run one seed and print its event trace")
	f.IntVar(&s.Jobs, "jobs", runtime.NumCPU(), "number of worker processes")
	f.IntVar(&s.Tries, "minimize-runs", s.Tries, "maximum number of runs for minimizing a failure")

	f.BoolVar(&s.worker, "worker", false, "run as a worker process")
	f.Uint64Var(&s.step, "step", 1, "seed increment for a worker")
	for _, hidden := range []string{"worker", "step"} {
		_ = f.MarkHidden(hidden)
	}

	c.RunE = func(c *cobra.Command, _ []string) error { return s.run(c) }
	return c
}

func (s *simFlags) validate() error {
	if _, err := sim.ParseScenario(s.Options.Scenario); err != nil {
		return err
	}

	hasTooFewNodes := s.Options.Nodes > 0 && s.Options.Nodes < opsplan.MinNodes
	switch {
	case s.Options.AllWorkloads && (s.Options.Scenario != "" || s.Options.Operations > 0):
		return fmt.Errorf("--all-workloads cannot be combined with --scenario or --operations; list the add-ons "+
			"instead, as in --scenario basic%s", sim.AllAddonsSuffix())
	case len(s.Options.Exclude) > 0 && (s.Hours > 0 || s.Seeds > 1):
		return fmt.Errorf("--exclude refers to the plan of one seed and cannot be combined with --hours or --seeds")
	case s.Options.Nodes < 0 || s.Options.Nodes > 9 || s.Jobs < 1:
		return fmt.Errorf("--nodes must be from 0 to 9, --jobs at least 1")
	case s.Options.Operations < 0 || (s.Options.Operations > 0 && hasTooFewNodes):
		return fmt.Errorf("--operations %d requires at least %d nodes", s.Options.Operations, opsplan.MinNodes)
	}
	return nil
}

func (s *simFlags) run(c *cobra.Command) error {
	out := c.OutOrStdout()
	if err := s.validate(); err != nil {
		return err
	}

	singleSeed := s.Hours == 0 && s.Seeds <= 1
	switch {
	case s.worker:
		return sim.RunWorker(s.Options, s.step, os.Stdout)
	case s.trace || singleSeed:
		s.Options.Trace = s.trace
		r := sim.RunAndMinimize(out, s.Options, s.Tries)
		if s.trace && len(r.Violations) == 0 {
			for _, line := range r.Trace {
				fmt.Fprintln(out, line)
			}
		}

		fmt.Fprintf(out, "seed %d: scenario %s, %d nodes, %d replicas, %s simulated, %d events, %d records "+
			"acknowledged, %d violations, hash %016x\n",
			r.Seed, r.Scenario, r.Nodes, r.Replicas, r.Simulated, r.Events, r.Acked, len(r.Violations), r.Hash)
		return violationsError(len(r.Violations))
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()

	self, err := os.Executable()
	if err != nil {
		return err
	}

	s.Out = out
	s.Worker = func(ctx context.Context, first, step uint64) *exec.Cmd {
		return exec.CommandContext(ctx, self, "--worker", "--seed", strconv.FormatUint(first, 10),
			"--step", strconv.FormatUint(step, 10),
			"--scenario", s.Options.Scenario, "--nodes", strconv.Itoa(s.Options.Nodes),
			"--duration", s.Options.Duration.String(), "--operations", strconv.Itoa(s.Options.Operations),
			"--all-workloads="+strconv.FormatBool(s.Options.AllWorkloads))
	}

	sum, err := s.Fleet.Run(ctx)
	if err != nil {
		return err
	}
	return violationsError(len(sum.Failed))
}

func violationsError(violations int) error {
	if violations > 0 {
		return fmt.Errorf("simulation found invariant violations")
	}
	return nil
}
