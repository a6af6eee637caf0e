package e2e

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
)

// All nodes crash, and one restarts from an older live copy of its disk. Its peers detect the
// rollback from their persisted state.
func TestDiskRollbackDetectedAfterFullClusterCrash(t *testing.T) {
	longtest.Require(t)
	r := startRejoin(t)
	r.startLoad()
	r.startWatch()
	restore := r.victim.Snapshot()
	// Allow time for peers to persist the victim's progress. The load is at most 1,500 records per
	// second.
	r.load.Wait(6000, 60*time.Second)
	for _, n := range r.c.Nodes {
		n.Kill()
	}
	restore()
	for _, n := range r.c.Nodes[:2] {
		n.Start()
	}
	for _, n := range r.c.Nodes[:2] {
		n.WaitReady()
	}
	r.victim.Restart()
	r.waitLogMatch("data directory was rolled back")
	r.waitRepaired()
	r.stopAndVerify()
}
