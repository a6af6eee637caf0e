package e2e

import (
	"context"
	"errors"
	"regexp"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// All nodes crash, and one restarts from an older live copy of its disk. Its peers detect the
// rollback from their persisted state.
func TestDiskRollbackDetectedAfterFullClusterCrash(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	r := startRejoin(t)
	r.startLoad()
	r.startWatch()
	restore := r.victim.Snapshot()

	// Allow time for peers to persist the victim's progress. The load is at most 1,500 records per
	// second.
	r.load.Wait(6000, polltest.HangTimeout)

	// Crash all nodes, and start the victim's peers first.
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

// The two older backups form a quorum and overwrite metadata that the newest backup has applied.
// That node must replace its metadata without exiting.
func TestRestoreReplacesDivergedMetadataWithoutExit(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3)
	c.CreateTopic("before", 1, 3)

	// Back up each node. Only the last backup contains the topic "between".
	var restores []func()
	for i, n := range c.Nodes {
		if i == 2 {
			c.CreateTopic("between", 1, 3)
			c.WaitInSync("between")
		}
		c.WaitInSync("before")
		n.Stop()
		restores = append(restores, n.Backup())
		n.Start()
		c.WaitReady()
	}

	for i, n := range c.Nodes {
		n.Kill()
		restores[i]()
		markRestored(t, n)
	}

	// The older backups form a quorum before the newest one starts.
	c.Nodes[0].Start()
	c.Nodes[1].Start()
	c.WaitReady()
	c.Nodes[2].Start()
	polltest.Eventually(t, "the node replaces its metadata", func(context.Context) error {
		if !c.Nodes[2].LogMatches(regexp.MustCompile("restarting node to replace its metadata")) {
			return errors.New("no restart was logged")
		}
		return nil
	})

	c.Nodes[2].WaitReady()
	c.CreateTopic("after", 3, 3)
	c.WaitInSync("before")
	c.WaitInSync("after")
}
