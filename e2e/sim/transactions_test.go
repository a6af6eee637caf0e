package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The scenario must produce both commits and aborts for its checks to be meaningful.
func TestTransactions(t *testing.T) {
	longtest.Require(t)
	outcomes := map[history.TxnOutcome]int{}
	for seed := range seedCount(3) {
		r := Run(world.Options{Seed: seed, Scenario: "transactions", Duration: time.Minute})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
		for end, n := range r.TxnOutcomes {
			outcomes[end] += n
		}
	}
	if outcomes[history.TxnCommitted] < 100 || outcomes[history.TxnAborted] < 20 {
		t.Errorf("got outcomes %v, want at least 100 commits and 20 aborts", outcomes)
	}
	t.Log(outcomes)
}

// Transactions remain atomic with offset expiry and under memory pressure.
func TestTransactionsWithExpiringOffsets(t *testing.T) {
	longtest.Require(t)
	for _, scenario := range []string{"many-groups+transactions", "low-memory+transactions"} {
		committed := 0
		for seed := range seedCount(1) {
			r := Run(world.Options{Seed: seed, Scenario: scenario, Duration: 90 * time.Second})
			for _, v := range r.Violations {
				t.Errorf("%s, seed %d: %v", scenario, seed, v)
			}
			committed += r.TxnOutcomes[history.TxnCommitted]
		}
		if committed < 20 {
			t.Errorf("%s: got %d commits, want at least 20", scenario, committed)
		}
	}
}

// The only replica of some transactional partitions is offline for an hour. The coordinator must
// continue retrying, so that all transactions complete when it returns.
func TestTransactionsCompleteAfterLongPartitionOutage(t *testing.T) {
	longtest.Require(t)
	r := run(world.Options{Seed: 1, Scenario: "transactions", Nodes: 3, Duration: 30 * time.Second},
		func(w *simulation) []Fault {
			w.TimeScale, w.Replicas = 1, 1
			w.startCluster()
			w.Run(world.Instant(30 * time.Second))
			m := w.Machines[2]
			w.Crash(m, world.LoseUnsynced, "one-hour outage")
			w.Run(w.Now.Plus(time.Hour))
			unfinished := ""
			w.Spawn("observer", func(c *clients.Client) { unfinished = c.DescribeUnfinishedTxn() })
			w.Run(w.Now.Plus(time.Second))
			if !strings.Contains(unfinished, "Prepare") {
				t.Errorf("no transaction waits for the partition: %s", unfinished)
			}
			w.Start(m)
			w.heal()
			w.converge()
			return nil
		})
	for _, v := range r.Violations {
		t.Error(v)
	}
	if r.TxnOutcomes[history.TxnCommitted] < 20 {
		t.Errorf("got outcomes %v, want at least 20 commits", r.TxnOutcomes)
	}
	t.Log(r.TxnOutcomes, r.Simulated)
}
