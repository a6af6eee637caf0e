package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
)

// Worlds of transactions have some of every sort, or their checks would prove nothing.
func TestTransactions(t *testing.T) {
	longtest.Require(t)
	ends := map[history.TxnOutcome]int{}
	for seed := range seeds(3) {
		r := Run(world.Options{Seed: seed, Scenario: "transactions", Duration: time.Minute})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
		for end, n := range r.Ends {
			ends[end] += n
		}
	}
	if ends[history.TxnCommitted] < 100 || ends[history.TxnAborted] < 20 {
		t.Errorf("transactions by their ends: %v", ends)
	}
	t.Log(ends)
}

// Transactions are whole where offsets expire, and where there is hardly room for them.
func TestTransactionsWhereOffsetsExpire(t *testing.T) {
	longtest.Require(t)
	for _, kind := range []string{"many+transactions", "scant+transactions"} {
		committed := 0
		for seed := range seeds(1) {
			r := Run(world.Options{Seed: seed, Scenario: kind, Duration: 90 * time.Second})
			for _, v := range r.Violations {
				t.Errorf("%s, seed %d: %v", kind, seed, v)
			}
			committed += r.Ends[history.TxnCommitted]
		}
		if committed < 20 {
			t.Errorf("%s: %d transactions were committed", kind, committed)
		}
	}
}

// TestAPartitionIsAwayForAnHour: of partitions that were written to in transactions the only
// replica is gone for an hour. Their coordinator has not given up: once it is back every
// transaction ends there, too, and committed readers go on.
func TestAPartitionIsAwayForAnHour(t *testing.T) {
	longtest.Require(t)
	r := run(world.Options{Seed: 1, Scenario: "transactions", Nodes: 3, Duration: 30 * time.Second}, func(w *scene) []Fault {
		w.TimeScale, w.Replicas = 1, 1
		w.begun()
		w.Run(world.Instant(30 * time.Second))
		m := w.Machines[2]
		w.Crash(m, world.LoseUnsynced, "it is away for an hour")
		w.Run(w.Now.Plus(time.Hour))
		held := ""
		w.Spawn("observer", func(c *clients.Client) { held = c.DescribeUnfinishedTxn() })
		w.Run(w.Now.Plus(time.Second))
		if !strings.Contains(held, "Prepare") {
			t.Errorf("no transaction waits for the partition: %s", held)
		}
		w.Start(m)
		w.heal()
		w.converge()
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
	if r.Ends[history.TxnCommitted] < 20 {
		t.Errorf("transactions by their ends: %v", r.Ends)
	}
	t.Log(r.Ends, r.Simulated)
}
