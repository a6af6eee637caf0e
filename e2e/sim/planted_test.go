package sim

import (
	"bufio"
	"cmp"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/sim/mutants"
)

// found is a run that shows a bug.
type found struct {
	world string
	seed  int
}

// TestPlantedBugsAreFound shows that the simulator has teeth: each planted bug is found within its
// number of seeds, and in the very same runs nothing is found without it. The seed that found a bug
// last is tried first, so that as a rule one run is all that a bug takes.
func TestPlantedBugsAreFound(t *testing.T) {
	longtest.Require(t)
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	binary, err := mutants.Build(root, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	by := make([]found, len(mutants.Bugs))
	t.Run("with", func(t *testing.T) {
		for i, bug := range mutants.Bugs {
			t.Run(bug.Name, func(t *testing.T) {
				t.Parallel()
				by[i] = find(t, binary, bug)
			})
		}
	})
	once := make(map[found]bool)
	t.Run("without", func(t *testing.T) {
		for _, run := range by {
			if run.world == "" || once[run] {
				continue
			}
			once[run] = true
			t.Run(run.world+"-"+strconv.Itoa(run.seed), func(t *testing.T) {
				t.Parallel()
				if _, reason := hunt(t, binary, run.world, "", run.seed, 1); reason != "" {
					t.Errorf("seed %d of world %s fails although no bug is turned on: %s", run.seed, run.world, reason)
				}
			})
		}
	})
}

// find looks for a bug where it was found last, and from the first seed on if it is there no more.
func find(t *testing.T, binary string, bug mutants.Bug) found {
	t.Helper()
	world := cmp.Or(bug.World, "plain")
	seed, reason := hunt(t, binary, world, bug.Name, bug.Seed, 1)
	if reason == "" {
		seed, reason = hunt(t, binary, world, bug.Name, 0, bug.Seeds)
		t.Logf("seed %d does not find it any more: write down another one in e2e/sim/mutants", bug.Seed)
	}
	if reason == "" {
		t.Fatalf("not found within %d seeds: %s", bug.Seeds, bug.Why)
	}
	t.Logf("seed %d: %s", seed, reason)
	return found{world, seed}
}

// hunt runs so many seeds of a kind of world with a bug turned on, until one fails: which, and why.
func hunt(t *testing.T, binary, world, bug string, first, seeds int) (seed int, reason string) {
	t.Helper()
	c := exec.Command(binary, world, strconv.Itoa(first))
	c.Env = append(os.Environ(), mutants.Variable+"="+bug)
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
			t.Fatalf("the worker ended before it had run seed %d", seed)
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
