package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	cloneDetected = "already running with a copy of this data directory"
	cloneMarked   = "troupe storage unmark-clone"
)

// addClone returns a stopped node with the member's ID and peers, and a snapshot of its directory.
func addClone(t *testing.T, c *cluster.Cluster, member *cluster.Node) *cluster.Node {
	t.Helper()
	clone := c.Add()
	clone.Args(fmt.Sprint("--node.id=", member.ID))

	member.Pause()
	defer member.Resume()
	copyDataDir(t, member, clone)
	return clone
}

// wantExitCause waits for the node to exit, and checks the last line of its log.
func wantExitCause(t *testing.T, n *cluster.Node, want string) {
	t.Helper()
	_, output := n.WaitExit(polltest.HangTimeout)
	if got := n.Tail(1); !strings.Contains(got, want) {
		t.Fatalf("got the exit cause %q, want %q; log:\n%s", got, want, output)
	}
}

func TestCloneStaysRejectedWhileMemberRestarts(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	for name, isReaddressed := range map[string]bool{"unchanged peers": false, "own address": true} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, 3)
			c.CreateTopic("orders", 3, 3)
			c.WaitInSync("orders")
			member := c.Node(3)
			clone := addClone(t, c, member)
			if isReaddressed {
				clone.Args(fmt.Sprintf("--peers=1@127.0.0.1:%d,2@127.0.0.1:%d,3@127.0.0.1:%d",
					c.Node(1).Ports.Control, c.Node(2).Ports.Control, clone.Ports.Control))
			}

			clone.Start()
			wantExitCause(t, clone, cloneDetected)

			// Without the member, the peers could not distinguish the clone from a move.
			member.Kill()
			clone.Start()
			wantExitCause(t, clone, cloneMarked)
			member.Restart()
			c.WaitInSync("orders")

			if output, err := clone.Troupe("storage", "unmark-clone", "--dir", clone.Data()); err != nil {
				t.Fatalf("remove the mark: %v: %s", err, output)
			}
			clone.Start()
			wantExitCause(t, clone, cloneDetected)
		})
	}
}

// The clone starts while the member is down, so it is running when the member returns.
func TestCloneIsRejectedInsteadOfRestartedMember(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3)
	c.CreateTopic("orders", 3, 3)
	c.WaitInSync("orders")
	member := c.Node(3)
	clone := addClone(t, c, member)
	member.Kill()
	clone.Start()
	clone.WaitForLog(t, `event=node\.isolated`)

	member.Restart()
	wantExitCause(t, clone, cloneDetected)

	// The peers may not have noticed the end of one run when the next one begins.
	for range 3 {
		member.Kill()
		member.Restart()
	}
	c.WaitInSync("orders")
}
