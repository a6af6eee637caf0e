package inprocess

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Start is like [troupetest.Start], but the cluster's clients default to [clienttest.Options].
func Start(t testing.TB, options ...troupetest.Option) *troupetest.Cluster {
	t.Helper()

	retries := troupetest.ClientOptions(clienttest.RetryOptions()...)
	return troupetest.Start(t, append([]troupetest.Option{retries}, options...)...)
}

// AwaitMetadata waits until every running node has applied all acknowledged metadata changes, such
// as those to topics, configurations, ACLs and users. No running node may be paused or isolated.
func AwaitMetadata(t testing.TB, c *troupetest.Cluster) {
	t.Helper()

	// At least one node applies a change before it is acknowledged.
	var running []int
	var latest uint64
	for id := 1; id <= len(c.Addresses()); id++ {
		if c.Broker(id) != nil {
			running = append(running, id)
			latest = max(latest, appliedIndex(c, id))
		}
	}

	for _, id := range running {
		polltest.Until(t, fmt.Sprintf("node %d applies metadata index %d", id, latest), func() bool {
			return appliedIndex(c, id) >= latest
		})
	}
}

func appliedIndex(c *troupetest.Cluster, id int) uint64 {
	return hooks.Node(c.Broker(id)).Image().Index
}
