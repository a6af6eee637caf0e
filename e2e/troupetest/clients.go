package troupetest

import (
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// metadataMinAge is the minimum interval between a client's metadata refreshes. kgo's default of
// five seconds would dominate test time.
const metadataMinAge = 50 * time.Millisecond

// Client returns a new franz-go client for the cluster. It is closed automatically by
// [Cluster.Close] or when the test ends.
func (c *Cluster) Client(opts ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(slices.Concat([]kgo.Opt{
		kgo.SeedBrokers(c.Addresses()...), kgo.MetadataMinAge(metadataMinAge),
	}, c.options.clientOpts, opts)...)
	if err != nil {
		c.t.Fatalf("troupetest: create a client: %v", err)
	}
	c.t.Cleanup(c.clients.add(client))
	return client
}

// Admin returns a new admin client for managing topics, groups, configuration and ACLs. As with
// [Cluster.Client], its requests are subject to injected faults and control functions.
func (c *Cluster) Admin(opts ...kgo.Opt) *kadm.Client {
	c.t.Helper()
	return kadm.NewClient(c.Client(opts...))
}

// clientSet tracks the clients created for a test. The zero value is empty.
type clientSet struct {
	mu      sync.Mutex
	closers []func()
}

// add registers a client and returns an idempotent function that closes it.
func (cs *clientSet) add(client *kgo.Client) (closeClient func()) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	closeClient = sync.OnceFunc(client.Close)
	cs.closers = append(cs.closers, closeClient)
	return closeClient
}

// closeAll closes the clients concurrently, because each may have to leave a group.
func (cs *clientSet) closeAll() {
	cs.mu.Lock()
	closers := cs.closers
	cs.closers = nil
	cs.mu.Unlock()

	var wg sync.WaitGroup
	for _, closeClient := range closers {
		wg.Go(closeClient)
	}
	wg.Wait()
}
