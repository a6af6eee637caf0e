package sim

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// Fleet runs seeds in parallel worker processes, because a process runs one simulation at a time.
type Fleet struct {
	Options          world.Options // shared by all runs; Seed is the first seed
	Seeds            uint64        // maximum number of seeds; 0 is unlimited
	Hours            float64       // maximum simulated hours; 0 is unlimited
	Jobs             int           // number of worker processes
	Tries            int           // maximum runs for minimizing a failure
	ProgressInterval time.Duration // default 10 s
	Out              io.Writer
	// Worker returns a command that runs seeds first, first+step and so on, and prints one Result
	// per line until killed.
	Worker func(ctx context.Context, first, step uint64) *exec.Cmd
}

// Result is the outcome of one seed, which a worker prints as JSON.
type Result struct {
	Seed      uint64        `json:"Seed"`
	Scenario  string        `json:"Scenario"`
	Hash      string        `json:"Hash"`
	Simulated time.Duration `json:"Simulated"`
	Events    uint64        `json:"Events"`
	Acked     int           `json:"Acked"`
	// Transactions counts started transactions, regardless of outcome.
	Transactions int      `json:"Transactions"`
	Violations   []string `json:"Violations"`
}

func resultOf(r Report) Result {
	out := Result{
		Seed:      r.Seed,
		Scenario:  r.Scenario,
		Hash:      fmt.Sprintf("%016x", r.Hash),
		Simulated: r.Simulated,
		Events:    r.Events,
		Acked:     r.Acked,
	}
	for _, n := range r.TxnOutcomes {
		out.Transactions += n
	}
	for _, v := range r.Violations {
		out.Violations = append(out.Violations, v.String())
	}
	return out
}

// RunWorker runs seeds and prints their Results until a write fails. It requires a dedicated
// process.
func RunWorker(o world.Options, step uint64, out io.Writer) error {
	defer tuneWorkerRuntime()()
	for ; ; o.Seed += step {
		line, err := json.Marshal(resultOf(Run(o)))
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(out, "%s\n", line); err != nil {
			return err
		}
	}
}

// Summary aggregates the results of a Fleet.
type Summary struct {
	Seeds     uint64
	Simulated time.Duration
	Elapsed   time.Duration
	Events    uint64
	Acked     int
	// Transactions counts started transactions.
	Transactions int
	Failed       []Result
}

// String returns a one-line summary.
func (s Summary) String() string {
	return fmt.Sprintf(
		"%d seeds, %.2f simulated hours in %s (%.1f simulated hours a minute), "+
			"%d events, %d records acknowledged, %d transactions, %d violations",
		s.Seeds, s.Simulated.Hours(), s.Elapsed.Round(time.Second), SimulatedHoursPerMinute(s.Simulated, s.Elapsed),
		s.Events, s.Acked, s.Transactions, len(s.Failed))
}

func (s Summary) isComplete(f *Fleet) bool {
	reachedSeeds := f.Seeds > 0 && s.Seeds >= f.Seeds
	reachedHours := f.Hours > 0 && s.Simulated.Hours() >= f.Hours
	return reachedSeeds || reachedHours
}

// Run runs the seeds, then minimizes the first failure and prints its trace.
func (f *Fleet) Run(ctx context.Context) (Summary, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := make(chan Result)
	failed := make(chan error, f.Jobs)
	var workers sync.WaitGroup
	for i := range uint64(f.Jobs) {
		workers.Go(func() { failed <- f.superviseWorker(ctx, f.Options.Seed+i, results) })
	}

	sum, err := f.collectResults(ctx, results, failed)
	cancel()
	workers.Wait()

	fmt.Fprintln(f.Out, sum)
	if len(sum.Failed) > 0 {
		f.reportFailure(sum.Failed[0].Seed)
	}
	return sum, err
}

// superviseWorker starts a worker process and forwards its results.
func (f *Fleet) superviseWorker(ctx context.Context, first uint64, results chan<- Result) error {
	cmd := f.Worker(ctx, first, uint64(f.Jobs))
	out, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start a worker: %w", err)
	}

	for lines := bufio.NewScanner(out); lines.Scan(); {
		var r Result
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			continue
		}
		select {
		case results <- r:
		case <-ctx.Done():
		}
	}

	err = cmd.Wait()

	// A worker runs until it is killed, so any exit without a cancellation is a failure.
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("worker exited unexpectedly: %v: %s", err, stderr.String())
}

// collectResults aggregates results until a limit is reached, a worker fails or ctx is canceled.
func (f *Fleet) collectResults(ctx context.Context, results <-chan Result, failed <-chan error) (Summary, error) {
	var sum Summary
	began := time.Now()

	interval := f.ProgressInterval
	if interval == 0 {
		interval = 10 * time.Second
	}
	progress := time.NewTicker(interval)
	defer progress.Stop()

	for !sum.isComplete(f) {
		select {
		case r := <-results:
			sum.add(r)
			if len(r.Violations) > 0 {
				fmt.Fprintf(f.Out, "seed %d (%s): %s\n", r.Seed, r.Scenario, strings.Join(r.Violations, "; "))
			}
		case <-progress.C:
			sum.Elapsed = time.Since(began)
			fmt.Fprintln(f.Out, sum)
		case err := <-failed:
			sum.Elapsed = time.Since(began)
			return sum, err
		case <-ctx.Done():
			sum.Elapsed = time.Since(began)
			return sum, nil
		}
	}

	sum.Elapsed = time.Since(began)
	return sum, nil
}

func (s *Summary) add(r Result) {
	s.Seeds++
	s.Simulated += r.Simulated
	s.Events += r.Events
	s.Acked += r.Acked
	s.Transactions += r.Transactions
	if len(r.Violations) > 0 {
		s.Failed = append(s.Failed, r)
	}
}

// reportFailure minimizes a failing seed and prints its trace.
func (f *Fleet) reportFailure(seed uint64) {
	o := f.Options
	o.Seed = seed
	RunAndMinimize(f.Out, o, f.Tries)
}

// RunAndMinimize runs a seed and, on failure, prints the minimized trace. It returns the report of
// the original run.
func RunAndMinimize(out io.Writer, o world.Options, tries int) Report {
	r := Run(o)
	if len(r.Violations) == 0 {
		return r
	}

	fmt.Fprintf(out, "seed %d failed: %v\nminimizing the failure (up to %d runs)\n", o.Seed, r.Violations[0], tries)
	minimal, report := Minimize(o, r, tries)
	for _, line := range report.Trace {
		fmt.Fprintln(out, line)
	}

	fmt.Fprintf(out, "remaining faults and clients (of %d):\n", len(r.planIndexes()))
	for _, f := range report.Plan {
		if !slices.Contains(minimal.Exclude, f.Number) {
			fmt.Fprintf(out, "  %s\n", f)
		}
	}
	for i, name := range report.Clients {
		if index := clientPlanIndex(i); !slices.Contains(minimal.Exclude, index) {
			fmt.Fprintf(out, "  #%d client %s\n", index, name)
		}
	}

	flags := fmt.Sprintf("--scenario %s --duration %s", report.Scenario, report.Duration)
	if o.Operations > 0 {
		flags = fmt.Sprintf("--operations %d", o.Operations)
	}
	if len(minimal.Exclude) > 0 {
		flags += " --exclude " + joinInts(minimal.Exclude)
	}
	fmt.Fprintf(out, "reproduce with: --seed %d --nodes %d %s --trace\n", o.Seed, report.Nodes, flags)
	return r
}

func joinInts(all []int) string {
	text := make([]string, len(all))
	for i, n := range all {
		text[i] = strconv.Itoa(n)
	}
	return strings.Join(text, ",")
}
