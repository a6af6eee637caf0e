package troupetest

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// metadataAge is how soon a client may ask again who leads: by kgo's own five seconds a test would
// mostly wait.
const metadataAge = 50 * time.Millisecond

// Client makes a client of the cluster, which is closed with the test, or by Close.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(slices.Concat([]kgo.Opt{kgo.SeedBrokers(c.Addresses()...), kgo.MetadataMinAge(metadataAge)}, c.options.client, opts)...)
	if err != nil {
		c.t.Fatalf("troupetest: %v", err)
	}
	c.t.Cleanup(c.clients.add(client))
	return client
}

// Admin makes a client that administers the cluster: its topics, groups, settings and rights. It is
// one of the test's, as those of Client are: its requests meet faults, and Control sees them.
func (c *Cluster) Admin(opts ...kgo.Opt) *kadm.Client {
	c.t.Helper()
	return kadm.NewClient(c.Client(opts...))
}

// clients are those that were made for the test. The zero value has none.
type clients struct {
	mu   sync.Mutex
	ends []func()
}

// add notes a client, and returns what closes it unless close has.
func (cs *clients) add(client *kgo.Client) (end func()) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	end = sync.OnceFunc(client.Close)
	cs.ends = append(cs.ends, end)
	return end
}

// close closes all of them at once: each may have a group to leave.
func (cs *clients) close() {
	cs.mu.Lock()
	ends := cs.ends
	cs.ends = nil
	cs.mu.Unlock()
	var all sync.WaitGroup
	for _, end := range ends {
		all.Go(end)
	}
	all.Wait()
}
