package cluster

import (
	"os"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/actors/node/nodetest"
)

// delayedNodeEnv is faultinject.DelayedNodeEnv. Importing that package would link the whole broker
// into every test of real processes.
const delayedNodeEnv = "TROUPETEST_DELAYED_NODE"

// DelayAppends makes one node receive its appends a few hundred milliseconds late, while it stays
// in the ISR. It overrides the variable TROUPETEST_DELAYED_NODE, which does the same for every
// cluster.
func DelayAppends(id int32) Option { return func(c *Cluster) { c.delayedNode = id } }

// delayedNodeFromEnv returns the ID in delayedNodeEnv, or 0 if the variable is not set.
func delayedNodeFromEnv(t testing.TB) int32 {
	t.Helper()

	text := os.Getenv(delayedNodeEnv)
	if text == "" {
		return 0
	}
	id, err := strconv.ParseInt(text, 10, 32)
	if err != nil || id < 1 {
		t.Fatalf("%s must be a positive node ID, got %q", delayedNodeEnv, text)
	}
	return int32(id)
}

func (n *Node) isDelayed() bool { return n.ID == n.c.delayedNode }

// WaitCaughtUp waits until this node has stored and applied the acknowledged metadata changes, and
// the acknowledged writes to its replicas of the given topics. Call it before a test stops, damages
// or queries the node and expects it to have those writes; a full ISR does not show that. It
// requires Troupe.
//
// Call it before you stop or pause a leader, which can be the only node that has applied its latest
// write. See [nodetest.WaitCaughtUp].
func (n *Node) WaitCaughtUp(topics ...string) {
	n.t.Helper()
	nodetest.WaitCaughtUp(n.t, n.c.responsiveNodes(), []nodetest.Node{n.progressSource()}, topics...)
}

// WaitCaughtUp is like Node.WaitCaughtUp for all running nodes that are not paused.
func (c *Cluster) WaitCaughtUp(topics ...string) {
	c.t.Helper()
	nodes := c.responsiveNodes()
	nodetest.WaitCaughtUp(c.t, nodes, nodes, topics...)
}

// WaitMetadata is WaitCaughtUp for the metadata alone: topics, configurations, ACLs and users.
func (c *Cluster) WaitMetadata() {
	c.t.Helper()
	c.WaitCaughtUp()
}

// responsiveNodes returns the running nodes that are not paused.
func (c *Cluster) responsiveNodes() (nodes []nodetest.Node) {
	for _, n := range c.Running() {
		if !n.process.paused {
			nodes = append(nodes, n.progressSource())
		}
	}
	return nodes
}

func (n *Node) progressSource() nodetest.Node {
	return nodetest.Node{ID: n.ID, Progress: n.Progress}
}
