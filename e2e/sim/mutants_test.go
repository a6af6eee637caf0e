package sim

import (
	"bufio"
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/sim/mutants"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// failingRun identifies a run that detects a mutant.
type failingRun struct {
	scenario string
	seed     int
}

// Each mutant must be detected within its seed budget, and the same run must pass without it. The
// last known failing seed is tried first, so one run usually suffices.
func TestMutantsAreDetected(t *testing.T) {
	longtest.Require(t)
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	binaries, err := mutants.Build(root, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	binary := binaries.Worker
	runs := make([]failingRun, len(mutants.Trials))
	t.Run("with", func(t *testing.T) {
		for i, mutant := range mutants.Trials {
			t.Run(mutant.Name, func(t *testing.T) {
				t.Parallel()
				if mutant.Test != "" {
					expectTestDetects(t, binaries.Tests, mutant)
					return
				}
				runs[i] = findFailingRun(t, binary, mutant)
			})
		}
	})
	checked := make(map[failingRun]bool)
	t.Run("without", func(t *testing.T) {
		for _, run := range runs {
			if run.scenario == "" || checked[run] {
				continue
			}
			checked[run] = true
			t.Run(run.scenario+"-"+strconv.Itoa(run.seed), func(t *testing.T) {
				t.Parallel()
				if _, reason := runSeedsUntilFailure(t, binary, run.scenario, "", run.seed, 1); reason != "" {
					t.Errorf("seed %d of scenario %s fails without a mutant: %s", run.seed, run.scenario, reason)
				}
			})
		}
	})
}

// expectTestDetects checks that the mutant's test fails with it, and passes without it.
func expectTestDetects(t *testing.T, binary string, mutant mutants.Mutant) {
	t.Helper()
	for enabled, verdict := range map[string]string{mutant.Name: "FAIL", "": "PASS"} {
		c := exec.Command(binary, "-test.v", "-test.run", "^"+mutant.Test+"$")
		c.Env = append(os.Environ(), mutants.EnvVar+"="+enabled)
		if out, err := c.CombinedOutput(); !strings.Contains(string(out), "--- "+verdict+": "+mutant.Test) {
			t.Errorf("with mutant %q: got %v, want %s:\n%s", enabled, err, verdict, out)
		}
	}
}

// findFailingRun tries the mutant's recorded seed, then searches from seed 0.
func findFailingRun(t *testing.T, binary string, mutant mutants.Mutant) failingRun {
	t.Helper()
	scenario := cmp.Or(mutant.Scenario, "basic")
	seed, reason := runSeedsUntilFailure(t, binary, scenario, mutant.Name, mutant.KnownSeed, 1)
	if reason == "" {
		seed, reason = runSeedsUntilFailure(t, binary, scenario, mutant.Name, 0, mutant.MaxSeeds)
		t.Logf("seed %d no longer detects the mutant; update it in e2e/sim/mutants", mutant.KnownSeed)
	}
	if reason == "" {
		t.Fatalf("mutant not detected within %d seeds: %s", mutant.MaxSeeds, mutant.Description)
	}
	t.Logf("seed %d: %s", seed, reason)
	return failingRun{scenario, seed}
}

// runSeedsUntilFailure runs seeds with a mutant enabled and returns the first failing seed and its
// violation. The reason is empty if all pass.
func runSeedsUntilFailure(t *testing.T, binary, scenario, mutant string, first, seeds int) (seed int, reason string) {
	t.Helper()
	c := exec.Command(binary, scenario, strconv.Itoa(first))
	c.Env = append(os.Environ(), mutants.EnvVar+"="+mutant)
	out, err := c.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		c.Process.Kill()
		c.Wait()
	}()
	lines := bufio.NewScanner(out)
	for seed = first; seed < first+seeds; seed++ {
		if !lines.Scan() {
			t.Fatalf("worker exited before completing seed %d", seed)
		}
		var r Result
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			t.Fatal(err)
		}
		if len(r.Violations) > 0 {
			return seed, r.Violations[0]
		}
	}
	return seed, ""
}
