package inprocess

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// Start is like [troupetest.Start], but the cluster's clients default to [clienttest.Options].
func Start(t testing.TB, options ...troupetest.Option) *troupetest.Cluster {
	t.Helper()

	retries := troupetest.ClientOptions(clienttest.RetryOptions()...)
	return troupetest.Start(t, append([]troupetest.Option{retries}, options...)...)
}

// AwaitCaughtUp waits until every running node has stored and applied the acknowledged metadata
// changes, and the acknowledged writes to its replicas of the given topics. See
// [troupetest.Cluster.AwaitCaughtUp].
func AwaitCaughtUp(t testing.TB, c *troupetest.Cluster, topics ...string) {
	t.Helper()
	c.AwaitCaughtUp(topics...)
}

// AwaitMetadata is AwaitCaughtUp for the metadata alone: topics, configurations, ACLs and users.
func AwaitMetadata(t testing.TB, c *troupetest.Cluster) {
	t.Helper()
	AwaitCaughtUp(t, c)
}
