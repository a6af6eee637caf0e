package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// When two of three stores are corrupt, neither node discards its data, which may hold the only
// copies of acknowledged records. Both log that they are waiting. The cluster resumes after the
// quarantined stores are repaired.
func TestCorruptMajorityWaitsForRepair(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	random := rand.New(rand.NewPCG(1, 1))
	r := startRejoin(t)
	r.startLoad()
	r.startWatch()

	// Corrupt the stores of two nodes.
	victims := r.c.Nodes[1:]
	var flipped [][]cluster.BitFlip
	for _, n := range victims {
		n.Stop() // Shutdown flushes SSTables.
	}
	for _, n := range victims {
		flipped = append(flipped, n.FlipTwo(random, "*.sst"))
		n.Start()
	}

	for _, r.victim = range victims {
		r.waitLogMatch("quarantined corrupt store")
		r.waitLogMatch("waiting to join the cluster")
	}

	// Repair the quarantined stores, which must still contain every acknowledged record.
	for i, n := range victims {
		n.Kill()
		quarantined := n.QuarantinedStores()
		if len(quarantined) != 1 {
			t.Fatalf("node %d: got quarantined stores %v, want one", n.ID, quarantined)
		}
		n.Repair(quarantined[0], flipped[i])
	}
	for _, n := range victims {
		n.Start()
	}

	r.stopAndVerify()
}

// The scrubber detects corruption in unread data, and the affected entry is repaired. A corrupt
// SSTable then crashes the node, which repairs itself on restart.
func TestScrubDetectsColdCorruption(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := newCluster(t, 3)
	skipUnlessTroupe(t, c)
	for _, n := range c.Nodes {
		n.Args("--disk.scrub.interval=1s", "--disk.scrub.bytes.per.second=0")
		n.Start()
	}
	c.WaitReady()
	c.CreateTopic(rejoinTopic, 3, 3)
	r := &rejoinFixture{t: t, c: c, rec: history.NewRecorder(), victim: c.Node(3)}

	// Corrupt a record that no client reads.
	r.prefill(300)
	r.flushWAL(rejoinTopic)
	t.Logf("flipped %s", r.victim.FlipAt("filling-300 "))
	r.waitLogMatch("repaired damaged entries")
	r.waitRepaired()
	r.waitStorageVerified()
	c.WaitInSync(rejoinTopic)

	metrics, err := r.victim.Metrics(polltest.Context(t))
	if err != nil {
		t.Fatalf("read the metrics: %v", err)
	}
	if got := metrics.Value("troupe_scrub_corruptions_total"); got < 1 {
		t.Errorf("troupe_scrub_corruptions_total = %v, want at least 1", got)
	}
	if got := metrics.Value("troupe_scrub_bytes_total"); got < 300_000 {
		t.Errorf("troupe_scrub_bytes_total = %v, want at least 300000", got)
	}

	// Corrupt an SSTable of the running node.
	r.victim.Stop() // Shutdown flushes an SSTable.
	r.victim.Restart()
	c.WaitReady()
	c.WaitInSync(rejoinTopic)
	waitCompacted(t, r.victim)
	r.victim.ExpectCrash()
	t.Logf("flipped %s", r.victim.FlipTwo(rand.New(rand.NewPCG(1, 1)), "*.sst"))
	if code, out := r.victim.WaitExit(polltest.HangTimeout); code == 0 {
		t.Fatalf("the node with a corrupt SSTable exited with code 0, want a failure:\n%s", out)
	}

	// The restart quarantines the store and rebuilds its replicas.
	r.victim.Restart()
	r.waitLogMatch("quarantined corrupt store")
	r.waitRepaired()
	r.waitStorageVerified()
	c.WaitInSync(rejoinTopic)
	polltest.Eventually(t, "metrics report the quarantined store", func(ctx context.Context) error {
		m, err := r.victim.Metrics(ctx)
		if err == nil && m.Value("troupe_storage_quarantined_stores") != 1 {
			err = fmt.Errorf("got %v quarantined stores, want 1", m.Value("troupe_storage_quarantined_stores"))
		}
		return err
	})
}

// A partition's only replica cannot be rebuilt, so it is not quarantined and restoring its files
// repairs it.
func TestOnlyReplicaRecoversAfterFilesAreRestored(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 1)
	skipUnlessTroupe(t, c)
	c.CreateTopic(rejoinTopic, 3, 1)
	n := c.Node(1)
	r := &rejoinFixture{t: t, c: c, victim: n}
	r.prefill(300)
	c.CreateTopic("flush", 1, 1) // Creating a replica flushes the WAL.
	extents := filepath.Join(n.Data(), "store", "extents")
	if n.LogMatches(regexp.MustCompile("hole punching is unavailable")) {
		t.Skip("the file system does not support extents")
	}

	// Without its extent files, the node reports corruption and the remedy.
	if err := os.Rename(extents, extents+".moved"); err != nil {
		t.Fatal(err)
	}
	runAdminCommand(t, n, "storage", "verify")
	r.waitLogMatch("no replica has an intact copy")
	polltest.Eventually(t, "the status names the cause", func(context.Context) error {
		if out, _ := runAdminCommand(t, n, "cluster", "status"); !strings.Contains(out, "troupe salvage") {
			return errors.New(out)
		}
		return nil
	})

	// With the files restored, a restart recovers the replicas.
	if err := os.Rename(extents+".moved", extents); err != nil {
		t.Fatal(err)
	}
	n.Stop()
	n.Restart()
	c.WaitInSync(rejoinTopic)
	r.waitStorageVerified()
}

// waitCompacted waits until Badger has compacted the node's flushed tables and deleted them. Damage
// to such a table would disappear with it.
func waitCompacted(t *testing.T, n *cluster.Node) {
	t.Helper()
	dir := filepath.Join(n.Data(), "store")
	polltest.Eventually(t, "the flushed tables are compacted", func(context.Context) error {
		f, err := os.Open(filepath.Join(dir, badger.ManifestFilename))
		if err != nil {
			return err
		}
		defer f.Close()

		manifest, _, err := badger.ReplayManifestFile(f, 0, badger.DefaultOptions(dir))
		if err != nil {
			return err
		}
		for id, table := range manifest.Tables {
			if table.Level == 0 {
				return fmt.Errorf("table %d is in level 0", id)
			}
		}

		files, err := filepath.Glob(filepath.Join(dir, "*.sst"))
		if err == nil && len(files) != len(manifest.Tables) {
			return fmt.Errorf("got files %v for %d tables", files, len(manifest.Tables))
		}
		return err
	})
}
