package cluster

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// Broker returns a client that sends requests only to this node, without retries. Fetch and Produce
// use the last version that has topic names.
func (n *Node) Broker() *kgo.Broker {
	n.t.Helper()

	n.once.Do(func() {
		versions := kversion.Stable()
		versions.SetMaxKeyVersion(kmsg.Produce.Int16(), 12)
		versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)

		cl, err := kgo.NewClient(append([]kgo.Opt{
			kgo.SeedBrokers(n.Addr()),
			kgo.MaxVersions(versions),
			kgo.RequestRetries(0),
			kgo.DialTimeout(n.requestTimeout(time.Second)),
			kgo.RetryTimeout(5 * time.Second),
			kgo.RequestTimeoutOverhead(n.requestTimeout(5 * time.Second)),
		}, n.c.credentials...)...)
		if err != nil {
			n.t.Fatalf("node %d: create a client for %s: %v", n.ID, n.Addr(), err)
		}
		n.client = cl
	})

	return n.client.SeedBrokers()[0]
}
