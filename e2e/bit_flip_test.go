package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// longFlips is the number of bits that TestBitFlipsHeal flips with E2E_LONG=1.
const longFlips = 100

// TestBitFlipsHeal repeatedly stops a node under load and flips bits in its data files. Each flip
// must be repaired automatically or affect only unused space. The first rounds corrupt several
// files, including files essential to the store. E2E_LONG=1 adds single flips at random locations,
// for a total of 100.
func TestBitFlipsHeal(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	// In the other storage modes, a node may have no extent file.
	bulkFiles := "extents/*"
	if os.Getenv("E2E_EXTENTS") != "" {
		bulkFiles = "*.vlog"
	}

	rounds := [][]string{{"*.sst", "MANIFEST"}, {"*.sst"}, {"*.vlog", bulkFiles, "KEYREGISTRY", "*"}}
	wantOutcomes := []string{outcomeQuarantined, outcomeRepaired} // of the first rounds
	flips := 7
	isLong := os.Getenv("E2E_LONG") != ""
	if isLong {
		for ; flips < longFlips; flips++ {
			rounds = append(rounds, []string{"*"})
		}
	}

	random := rand.New(rand.NewPCG(longtest.Seed(t), 0))
	r := startRejoin(t)
	if isLong {
		// Reduce the load, because the last round rebuilds the data from all rounds.
		r.produceInterval = 20 * time.Millisecond
	}
	r.writeExtent()
	r.startLoad()
	r.startWatch()

	outcomes := map[string]int{}
	for i, patterns := range rounds {
		r.victim = r.c.Nodes[random.IntN(len(r.c.Nodes))]
		waitSafeToRestart(t, r.victim, r.victim) // The ISR may still include a newly quarantined replica.
		r.victim.WaitCaughtUp(bulkTopic)         // Otherwise, its extent file can be empty.

		begin := time.Now()
		locations, outcome := r.flipBitsAndRecover(random, patterns)
		outcomes[outcome]++
		t.Logf("round %d: node %d, %s: %s; recovered after %s", i+1, r.victim.ID, strings.Join(locations, ", "),
			outcome, time.Since(begin).Round(100*time.Millisecond))

		if i < len(wantOutcomes) && outcome != wantOutcomes[i] {
			t.Errorf("flips in %v: got outcome %q, want %q", patterns, outcome, wantOutcomes[i])
		}
	}
	t.Logf("%d bits flipped in %d rounds: %v", flips, len(rounds), outcomes)

	r.stopAndVerify()
	for _, n := range r.c.Nodes {
		polltest.Eventually(t, "at most one quarantined store is retained",
			func(context.Context) error {
				if kept := n.QuarantinedStores(); len(kept) > 1 {
					return fmt.Errorf("node %d retains %v", n.ID, kept)
				}
				return nil
			})
	}
}

const (
	outcomeQuarantined = "store quarantined" // the corruption invalidates the entire store
	outcomeRepaired    = "repaired"          // the node retains all its replicas
)

// flipBitsAndRecover stops the victim, flips one bit per file pattern and waits for recovery. It
// returns the corrupted locations and the outcome.
func (r *rejoinFixture) flipBitsAndRecover(random *rand.Rand, patterns []string) (locations []string, outcome string) {
	r.t.Helper()
	before := r.countCorruptionEvents()
	if patterns[0] == "*.sst" { // A graceful shutdown flushes the memtable to an SSTable.
		r.victim.Stop()
	} else {
		r.victim.Kill()
	}

	r.load.Wait(100, polltest.HangTimeout)
	for _, p := range patterns {
		locations = append(locations, r.victim.Flip(random, p).String())
	}

	r.victim.Restart()
	r.waitRepaired()
	out, code := runAdminCommand(r.t, r.victim, "storage", "verify") // Detect corruption in unread data.
	after := r.countCorruptionEvents()

	switch {
	case after.quarantined > before.quarantined:
		outcome = outcomeQuarantined
		if len(r.victim.QuarantinedStores()) == 0 {
			r.t.Errorf("node %d did not retain the quarantined store", r.victim.ID)
		}
		r.checkQuarantineStatus()
	case after.replaced > before.replaced:
		outcome = "replicas replaced"
	case after.foundOnRead > before.foundOnRead:
		outcome = "found by a reader, replicas replaced"
	case code != 0:
		outcome = "found by verify"
	case after.repaired > before.repaired:
		outcome = outcomeRepaired
	default:
		outcome = "unused space"
	}

	if code != 0 && !strings.Contains(out, "CORRUPT") {
		r.t.Fatalf("troupe storage verify exited with code %d, want 0 or a report of corruption:\n%s", code, out)
	}

	r.waitRepaired()
	r.waitStorageVerified()
	r.c.WaitInSync(rejoinTopic)
	return locations, outcome
}

// corruptionEvents counts the corruption messages in a node's log.
type corruptionEvents struct{ quarantined, replaced, foundOnRead, repaired int }

func (r *rejoinFixture) countCorruptionEvents() (f corruptionEvents) {
	r.t.Helper()
	log, err := os.ReadFile(r.victim.Log())
	if err != nil {
		r.t.Fatal(err)
	}
	return corruptionEvents{
		quarantined: strings.Count(string(log), "quarantined corrupt store"),
		replaced:    strings.Count(string(log), "failed its integrity check"),
		foundOnRead: strings.Count(string(log), "replica quarantined;"),
		repaired: strings.Count(string(log), "repaired corrupt store metadata") +
			strings.Count(string(log), "repaired damaged entries"),
	}
}

// checkQuarantineStatus checks that the cluster status reports the victim's quarantined store.
func (r *rejoinFixture) checkQuarantineStatus() {
	r.t.Helper()
	out, _ := runAdminCommand(r.t, r.victim, "cluster", "status")
	if !strings.Contains(strings.Join(strings.Fields(out), " "), fmt.Sprintf("store-quarantined %d ", r.victim.ID)) {
		r.t.Errorf("troupe cluster status does not report the quarantined store:\n%s", out)
	}
}
