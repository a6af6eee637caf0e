package sim

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// seedCount returns SIM_SEEDS if set, and fallback otherwise.
func seedCount(fallback uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv("SIM_SEEDS"), 10, 64); err == nil {
		return n
	}
	return fallback
}

// TestSeeds runs random scenarios with fault injection.
func TestSeeds(t *testing.T) {
	began, acked, commits, simulated := time.Now(), 0, 0, time.Duration(0)
	for seed := range seedCount(longtest.Size[uint64](2, 24)) {
		r := Run(world.Options{Seed: seed, Duration: 2 * time.Minute})
		acked += r.Acked
		commits += r.Commits
		simulated += r.Simulated
		for _, v := range r.Violations {
			t.Errorf("seed %d (%s): %v", seed, r.Scenario, v)
		}
	}
	if acked < 1000 || commits < 100 {
		t.Errorf("got %d acknowledged records and %d commits, want at least 1000 and 100", acked, commits)
	}
	t.Logf("%d records acknowledged, %d offsets committed, %s simulated, %.1f simulated hours a minute",
		acked, commits, simulated, SimulatedHoursPerMinute(simulated, time.Since(began)))
}

func TestGroupCommitsCompleteOutOfOrder(t *testing.T) {
	reordered := 0
	for seed := range seedCount(longtest.Size[uint64](1, 3)) {
		o := world.Options{Seed: seed, Scenario: "variable-size", Nodes: 3, Duration: 30 * time.Second}
		r := run(o, func(sim *simulation) []Fault {
			plan := sim.runPlan()
			reordered += sim.ReorderedCommits
			return plan
		})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
	if reordered == 0 {
		t.Error("all group commits completed in order")
	}
}

// TestOperations runs 100 operations per seed under load. Each must complete and leave a stable
// cluster, which must end balanced. One seed is random.
func TestOperations(t *testing.T) {
	longtest.Require(t)
	randomSeed := longtest.Seed(t) % 1e9
	done := map[string]int{}
	for _, seed := range append([]uint64{randomSeed}, seedRange(seedCount(8))...) {
		r := Run(world.Options{Seed: seed, Operations: 100})
		for _, v := range r.Violations {
			t.Errorf("%v\nreproduce with: troupe-sim --operations 100 --seed %d --trace", v, seed)
		}
		for _, f := range r.Plan {
			if f.At != unscheduled {
				done[f.operation.Kind]++
			}
		}
		if len(r.Violations) == 0 && r.Acked < 300 {
			t.Errorf("seed %d: only %d records were acknowledged", seed, r.Acked)
		}
	}
	if len(done) != len(opsplan.Names()) {
		t.Errorf("got operations %v, want every type", done)
	}
	t.Log(done)
}

// seedRange returns the seeds 0 through n-1.
func seedRange(n uint64) (all []uint64) {
	for i := range n {
		all = append(all, i)
	}
	return all
}

// Equal seeds produce equal run hashes, with or without tracing. Different seeds produce different
// hashes.
func TestSeedIsDeterministic(t *testing.T) {
	var before Report
	for seed := uint64(100); seed < longtest.Size[uint64](101, 107); seed++ {
		o := world.Options{Seed: seed, Duration: longtest.Size(15*time.Second, time.Minute)}
		switch {
		case seed == 106:
			o.Scenario = "transactions"
		case seed >= 104:
			o.Operations = 25
		}
		a, b := Run(o), Run(o)
		if a.Hash != b.Hash || a.Events != b.Events || a.Acked != b.Acked {
			t.Errorf("seed %d: hash %x of %d events, then %x of %d", seed, a.Hash, a.Events, b.Hash, b.Events)
		}
		if a.Hash == before.Hash {
			t.Errorf("seeds %d and %d have the same hash", before.Seed, seed)
		}
		before = a
		o.Trace = true
		if traced := Run(o); traced.Hash != a.Hash || len(traced.Trace) == 0 {
			t.Errorf("seed %d: hash is %x with tracing and %x without", seed, traced.Hash, a.Hash)
		}
	}
}

// Excluding faults and clients does not change the generated plan.
func TestExcludePreservesPlan(t *testing.T) {
	o := world.Options{Seed: 3, Duration: longtest.Size(20*time.Second, time.Minute), Trace: true}
	all := Run(o)
	o.Exclude = all.planIndexes()
	none := Run(o)
	if len(none.Plan) != len(all.Plan) || len(all.Plan) == 0 || none.Acked != 0 {
		t.Errorf("%d faults planned, then %d; %d records acknowledged without clients",
			len(all.Plan), len(none.Plan), none.Acked)
	}
	for i, f := range all.Plan {
		if f.String() != none.Plan[i].String() {
			t.Errorf("%s became %s", f, none.Plan[i])
		}
	}
	if traced := strings.Join(none.Trace, "\n"); strings.Contains(traced, "FAULT") {
		t.Errorf("excluded fault was injected:\n%s", traced)
	}
}
