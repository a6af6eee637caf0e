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

// AwaitMetadata waits until every running node has applied the acknowledged changes to topics,
// configurations, ACLs and users. See [troupetest.Cluster.AwaitCaughtUp].
func AwaitMetadata(t testing.TB, c *troupetest.Cluster) {
	t.Helper()
	c.AwaitCaughtUp()
}
