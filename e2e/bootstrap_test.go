package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The only initial member loses its disk while the added nodes are down.
func TestBootstrapDetectsGrownCluster(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := newCluster(t, 1)
	skipUnlessTroupe(t, c)
	first := c.Node(1)
	added := []*cluster.Node{c.Add(), c.Add()}
	var addresses []string
	for _, n := range c.Nodes {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", n.Ports.Control))
	}
	for _, n := range c.Nodes {
		n.Args("--peers=1@"+addresses[0], "--join="+strings.Join(addresses, ","))
		n.Start()
	}
	c.WaitReady()

	// Let the added nodes become voters, so that the cluster can continue without node 1.
	c.CreateTopic("orders", 3, 3)
	waitBalanced(t, first, 1, 2, 3)
	polltest.Eventually(t, "the added nodes are voters", func(ctx context.Context) error {
		if out, code := runAdminCommand(t, added[0], "cluster", "can-restart", "1"); code != 0 {
			return errors.New(out)
		}

		// can-restart follows the Raft group. "cluster replace" follows the metadata, which records
		// the promotion later.
		moves, err := first.Moves(ctx)
		if err != nil {
			return err
		}
		for _, n := range moves.Nodes {
			if n.MetadataRole != "voter" {
				return fmt.Errorf("node %d has the metadata role %q", n.ID, n.MetadataRole)
			}
		}
		return nil
	})
	c.WaitMetadata() // The added nodes must know of their promotion without node 1.

	for _, n := range c.Nodes {
		n.Kill()
	}

	// With an empty disk, node 1 must wait instead of forming a second cluster.
	first.Wipe()
	first.Start()
	waiting := regexp.MustCompile("waiting for nodes to form the cluster.*" + addresses[1])
	polltest.Eventually(t, "node 1 waits for the added nodes", func(ctx context.Context) error {
		if first.Ready(ctx) == nil {
			t.Fatal("node 1 formed a second cluster")
		}
		if !first.LogMatches(waiting) {
			return errors.New("the wait is not logged")
		}
		return nil
	})

	// The returning nodes reject node 1 until the operator replaces it.
	for _, n := range added {
		n.Start()
	}
	code, out := first.WaitExit(polltest.HangTimeout)
	if code != 1 {
		t.Fatalf("node 1 exited with code %d, want 1:\n%s", code, out)
	}
	if want := "cluster replace 1"; !strings.Contains(out, want) {
		t.Fatalf("want the remedy %q in the output:\n%s", want, out)
	}

	added[0].WaitReady()
	if out, code := runAdminCommand(t, added[0], "cluster", "replace", "1", "--yes"); code != 0 {
		t.Fatalf("cluster replace exited with code %d, want 0: %s", code, out)
	}
	first.Start()
	c.WaitReady()
	waitBalanced(t, first, 1, 2, 3)
}
