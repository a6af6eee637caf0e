package troupetest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// operationTimeout limits each cluster operation. It is generous enough for a busy machine.
const operationTimeout = 2 * time.Minute

// Cluster is a running in-process cluster. Call its methods from the test's goroutine. Instead of
// returning errors, they fail the test. Unless documented otherwise, waits time out after two
// minutes.
type Cluster struct {
	t       testing.TB
	options options
	network *transport.Network
	peers   map[int32]broker.Peer
	nodes   []*testNode // indexed by node ID minus 1

	clients  clientSet
	drops    faultinject.Drops
	controls controlRegistry

	startTime time.Time
	events    logTail // history of injected faults, for the failure report
}

// Start starts a cluster, by default of one broker. It returns when all brokers serve clients and
// know each other, and all initial topics have leaders. The cluster is closed when the test ends.
func Start(t testing.TB, opts ...Option) *Cluster {
	t.Helper()
	options, err := resolveOptions(opts)
	if err != nil {
		t.Fatalf("troupetest: invalid cluster options: %v", err)
	}
	if _, set := options.settings[objectStoreSetting]; !set {
		options.settings[objectStoreSetting] = objstore.FileURL(t.TempDir())
	}

	c := &Cluster{
		t:         t,
		options:   options,
		startTime: time.Now(),
		network:   transport.NewNetwork(),
		peers:     make(map[int32]broker.Peer),
	}

	if c.options.nodes < 1 {
		t.Fatalf("troupetest: invalid node count %d: must be at least 1", c.options.nodes)
	}
	if err := files.CheckPlatform(); err != nil && c.options.onDisk {
		t.Skipf("troupetest: OnDisk: %v", err)
	}

	for id := 1; id <= c.options.nodes; id++ {
		c.peers[int32(id)] = broker.Peer{
			Control: fmt.Sprintf("node-%d:1", id), Bulk: fmt.Sprintf("node-%d:2", id),
		}
		c.nodes = append(c.nodes, c.newTestNode(id))
	}

	t.Cleanup(c.cleanup)
	for _, n := range c.nodes {
		c.startNode(n)
	}
	c.fastForwardStartup()
	for _, n := range c.nodes {
		c.awaitReady(n)
	}

	// A broker is ready after its own registration, so it may not know the later ones yet.
	c.AwaitCaughtUp()
	c.awaitStartupImpairments()

	for _, topic := range c.options.topics {
		c.CreateTopic(topic.name, topic.partitions)
	}
	return c
}

// Close closes the clients that the cluster created, then stops all brokers concurrently without
// transferring leadership. Their ports are free when it returns. Close is idempotent and is called
// automatically when the test ends.
func (c *Cluster) Close() {
	c.t.Helper()
	c.clients.closeAll()
	c.maybeCheckInFlight()

	var wg sync.WaitGroup
	for _, n := range c.nodes {
		n.captureStatus() // the test may still fail later
		wg.Go(func() { c.stopNode(n, (*broker.Broker).Kill) })
	}
	wg.Wait()
}

// cleanup closes the cluster and reports diagnostics if the test failed.
func (c *Cluster) cleanup() {
	c.Close()
	if c.t.Failed() {
		c.reportFailure()
	}
}

// nodeByID returns the node with the given ID, or fails the test.
func (c *Cluster) nodeByID(id int) *testNode {
	c.t.Helper()
	if id < 1 || id > len(c.nodes) {
		c.t.Fatalf("troupetest: invalid node ID %d: must be between 1 and %d", id, len(c.nodes))
	}
	return c.nodes[id-1]
}

// Broker returns the broker with the given ID, or nil if it is stopped. Each restart creates a new
// Broker.
//
// Experimental: this method and package broker can change or be removed in any release.
func (c *Cluster) Broker(id int) *broker.Broker { return c.nodeByID(id).broker }

// Address returns a broker's client address as host:port. It does not change across restarts.
func (c *Cluster) Address(id int) string {
	c.t.Helper()
	return c.nodeByID(id).address
}

// Addresses returns the client addresses of all brokers in ID order, for use as bootstrap servers.
func (c *Cluster) Addresses() []string {
	all := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		all[i] = n.address
	}
	return all
}

// ListenerAddresses is like [Cluster.Addresses] for a listener added with the [Listener] option.
func (c *Cluster) ListenerAddresses(listener string) []string {
	c.t.Helper()
	index := slices.Index(c.options.listeners, listener)
	if index < 0 {
		c.t.Fatalf("troupetest: unknown listener %s; add it with the Listener option", listener)
	}

	all := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		all[i] = n.extraAddresses[index]
	}
	return all
}

// RegistryURLs returns the schema registry URL of each broker, in the order of [Cluster.Addresses].
// A broker retains its URL when it restarts. It requires the option registrytest.Enable.
func (c *Cluster) RegistryURLs() []string {
	c.t.Helper()
	if c.options.registry == nil {
		c.t.Fatalf("troupetest: the schema registry is disabled; pass registrytest.Enable() to Start")
	}

	all := make([]string, len(c.nodes))
	for i, n := range c.nodes {
		all[i] = n.registryURL
	}
	return all
}

// Log returns the last 100 lines that a broker logged.
func (c *Cluster) Log(id int) string {
	c.t.Helper()
	return c.nodeByID(id).log.lastLines(maxPrintedLines)
}

// Stop shuts a broker down gracefully after transferring its leaderships.
func (c *Cluster) Stop(id int) {
	c.t.Helper()
	c.recordEvent("Stop", id)
	c.stopNode(c.nodeByID(id), (*broker.Broker).Stop)
}

// Kill stops a broker without transferring leadership. The remaining brokers must detect the
// failure and elect new leaders.
func (c *Cluster) Kill(id int) {
	c.t.Helper()
	c.recordEvent("Kill", id)
	c.stopNode(c.nodeByID(id), (*broker.Broker).Kill)
}

// stopNode stops the node's broker, if running, with stopFunc. It also cancels a Pause.
func (c *Cluster) stopNode(n *testNode, stopFunc func(*broker.Broker, context.Context) error) {
	paused := n.gate.isPaused()
	n.gate.resume() // blocked requests would delay shutdown

	if n.broker != nil {
		ctx, cancel := context.WithTimeout(context.Background(), operationTimeout)
		defer cancel()
		if err := stopFunc(n.broker, ctx); err != nil {
			c.t.Errorf("troupetest: stop node %d: %v", n.id, err)
		}
		n.image = hooks.Node(n.broker).Image()
		n.broker = nil
	}

	if paused {
		c.network.Rejoin(metadata.NodeID(n.id))
	}
}

// Restart starts a broker with its previous data and address, and waits until it serves clients. A
// running broker is first stopped gracefully.
func (c *Cluster) Restart(id int) {
	c.t.Helper()
	c.recordEvent("Restart", id)

	n := c.nodeByID(id)
	c.stopNode(n, (*broker.Broker).Stop)
	c.startNode(n)
	c.awaitReady(n)
}
