package inprocess

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/actors/node/nodetest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// Start is like [troupetest.Start], but the cluster's clients default to [clienttest.Options].
func Start(t testing.TB, options ...troupetest.Option) *troupetest.Cluster {
	t.Helper()

	retries := troupetest.ClientOptions(clienttest.RetryOptions()...)
	return troupetest.Start(t, append([]troupetest.Option{retries}, options...)...)
}

// AwaitCaughtUp waits until every running node has stored and applied the acknowledged metadata
// changes, and the acknowledged writes to its replicas of the given topics. No running node may be
// paused or isolated. See [nodetest.WaitCaughtUp].
func AwaitCaughtUp(t testing.TB, c *troupetest.Cluster, topics ...string) {
	t.Helper()

	var running []nodetest.Node
	for id := 1; id <= len(c.Addresses()); id++ {
		if b := c.Broker(id); b != nil {
			running = append(running, nodetest.InProcess(int32(id), hooks.Node(b).Progress))
		}
	}
	nodetest.WaitCaughtUp(t, running, running, topics...)
}

// AwaitMetadata is AwaitCaughtUp for the metadata alone: topics, configurations, ACLs and users.
func AwaitMetadata(t testing.TB, c *troupetest.Cluster) {
	t.Helper()
	AwaitCaughtUp(t, c)
}
