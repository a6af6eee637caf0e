package cluster

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Cluster is a set of nodes of one test.
type Cluster struct {
	Nodes []*Node // ordered by ID, starting at 1

	t        testing.TB
	dir      string
	flavor   Flavor
	settings map[string]string
	peers    []*Node // initial members
	dataDirs []string
	binary   string // see WithBinary
	verify   bool
	tls      bool                   // nodes also have a TLS listener
	machine  func(id int32) Machine // nil runs all nodes on the local host
	cleanups []func()               // called after all nodes have stopped

	credentials    []kgo.Opt // TLS and SASL options of every client
	tolerateStalls bool      // see TolerateStalls
	delayedNode    int32     // see DelayAppends; 0 if none

	once  sync.Once
	admin *kadm.Client
}

// Option changes a cluster before its first start.
type Option func(*Cluster)

// Set applies a Kafka broker setting to all nodes.
func Set(name, value string) Option { return func(c *Cluster) { c.settings[name] = value } }

// WithFlavor overrides the broker implementation selected by the environment.
func WithFlavor(f Flavor) Option { return func(c *Cluster) { c.flavor = f } }

// WithBinary sets the binary that each node runs until Node.UseBinary replaces it.
func WithBinary(path string) Option { return func(c *Cluster) { c.binary = path } }

// WithTLSListener adds a client listener at Node.TLSAddr. keyStore is a PEM file with a key and its
// certificate.
func WithTLSListener(keyStore string) Option {
	return func(c *Cluster) {
		c.tls = true
		c.settings["ssl.keystore.type"] = "PEM"
		c.settings["ssl.keystore.location"] = keyStore
	}
}

// WithCredentials adds TLS and SASL options to all clients of the cluster. A client's own SASL
// mechanism takes precedence.
func WithCredentials(options ...kgo.Opt) Option { return func(c *Cluster) { c.credentials = options } }

// WithDataDirs sets the data directories of the first nodes, in order of ID.
func WithDataDirs(dirs ...string) Option { return func(c *Cluster) { c.dataDirs = dirs } }

// NoVerify skips the final replica comparison, for tests that leave replicas lost or unreachable.
func NoVerify() Option { return func(c *Cluster) { c.verify = false } }

// Machine is an isolated host for a node.
type Machine interface {
	IP() string
	// Data returns the node's data directory, given the default local path.
	Data(other string) string
	// Do runs f on the machine. Processes and connections that f creates belong to the machine.
	Do(f func() error) error
}

// OnMachines runs each node on a separate machine.
func OnMachines(machine func(id int32) Machine) Option {
	return func(c *Cluster) { c.machine = machine }
}

// ReadyTimeout is the maximum time from startup until a node accepts clients.
const ReadyTimeout = 60 * time.Second

// defaults speeds up tests with no initial rebalance delay and small internal topics.
var defaults = map[string]string{
	"auto.create.topics.enable":        "false",
	"group.initial.rebalance.delay.ms": "0",
	"offsets.topic.num.partitions":     "3",
}

// New configures a cluster with n initial members without starting them.
func New(t testing.TB, n int, options ...Option) *Cluster {
	t.Helper()

	c := &Cluster{
		t:        t,
		dir:      createTestDir(t),
		flavor:   flavorFromEnv(),
		settings: maps.Clone(defaults),
		verify:   true,

		delayedNode: delayedNodeFromEnv(t),
	}
	for _, o := range options {
		o(c)
	}

	for range n {
		c.Add()
	}
	c.peers = append(c.peers, c.Nodes...)
	for _, node := range c.Nodes {
		node.peers = c.peers
	}

	t.Cleanup(c.cleanup)
	return c
}

// Start starts n nodes and waits until all of them are ready.
func Start(t testing.TB, n int, options ...Option) *Cluster {
	t.Helper()

	c := New(t, n, options...)
	for _, node := range c.Nodes {
		node.Start()
	}
	c.WaitReady()
	return c
}

// Add configures a node with the next ID. Its peer list contains the initial members, but not the
// node itself.
func (c *Cluster) Add() *Node {
	c.t.Helper()

	id := int32(len(c.Nodes) + 1)
	n := &Node{
		ID:    id,
		Dir:   filepath.Join(c.dir, fmt.Sprintf("node%d", id)),
		Ports: defaultPorts,
		t:     c.t,
		c:     c,
		peers: c.peers,
	}
	n.UseBinary(c.binary)

	if c.machine != nil {
		n.machine = c.machine(id)
	} else {
		ports, release, err := reservePorts()
		if err != nil {
			c.t.Fatalf("node %d: reserve ports: %v", id, err)
		}
		c.cleanups = append(c.cleanups, release)
		n.Ports = ports
	}

	c.Nodes = append(c.Nodes, n)
	return n
}

// createTestDir creates a temporary directory. Unlike t.TempDir, it is retained if the test fails
// or E2E_KEEP is set.
func createTestDir(t testing.TB) string {
	t.Helper()

	name := "troupe-" + strings.NewReplacer("/", "-", " ", "-").Replace(t.Name()) + "-"
	dir, err := os.MkdirTemp("", name)
	if err != nil {
		t.Fatalf("create the cluster's directory: %v", err)
	}

	t.Cleanup(func() {
		if t.Failed() || os.Getenv("E2E_KEEP") != "" {
			t.Logf("data and logs are in %s", dir)
			return
		}
		os.RemoveAll(dir)
	})
	return dir
}

// Flavor returns the name of the broker implementation.
func (c *Cluster) Flavor() string { return c.flavor.Name() }

// Node returns the node with the given ID.
func (c *Cluster) Node(id int32) *Node {
	c.t.Helper()
	if id < 1 || int(id) > len(c.Nodes) {
		c.t.Fatalf("invalid node ID %d: must be between 1 and %d", id, len(c.Nodes))
	}
	return c.Nodes[id-1]
}

// Running returns the nodes that have a live process.
func (c *Cluster) Running() (nodes []*Node) {
	for _, n := range c.Nodes {
		if n.Running() {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// Members returns the nodes that have not exited permanently, including stopped nodes.
func (c *Cluster) Members() (nodes []*Node) {
	for _, n := range c.Nodes {
		if !n.decommissioned {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// WaitReady waits until every running node is ready for clients.
func (c *Cluster) WaitReady() {
	c.t.Helper()
	for _, n := range c.Running() {
		n.WaitReady()
	}
}

// WaitReady waits until the node is ready for clients.
func (n *Node) WaitReady() {
	n.t.Helper()

	err := polltest.Poll(n.c.Timeout(ReadyTimeout), func(ctx context.Context) error {
		if !n.Running() {
			n.t.Fatalf("node %d exited before becoming ready; log:\n%s", n.ID, n.Tail(30))
		}
		return n.c.flavor.Ready(ctx, n.c, n)
	})
	if err != nil {
		n.t.Fatalf("node %d is not ready: %v", n.ID, err)
	}
}

// Ready performs a single readiness check.
func (n *Node) Ready(ctx context.Context) error { return n.c.flavor.Ready(ctx, n.c, n) }

// Restart starts the node again and waits until it is ready.
func (n *Node) Restart() {
	n.t.Helper()
	n.Start()
	n.WaitReady()
}

// Seeds returns the client addresses of all nodes.
func (c *Cluster) Seeds() []string {
	seeds := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		seeds[i] = n.Addr()
	}
	return seeds
}

// cleanup runs the final checks and stops the cluster.
func (c *Cluster) cleanup() {
	defer c.shutdown() // runs even if Verify calls t.Fatal
	if c.verify && !c.t.Failed() {
		c.Verify()
	}
}

func (c *Cluster) shutdown() {
	c.checkForLeaks()

	for _, n := range c.Running() {
		n.killForCleanup()
	}
	for _, n := range c.Nodes {
		if n.process != nil {
			n.checkExitAndLog()
		}
	}

	c.closeClients()
	if c.t.Failed() {
		c.dumpLogs()
	}

	for _, release := range c.cleanups {
		release()
	}
}

// killForCleanup sends SIGKILL. SIGTERM is unsuitable because the last node cannot transfer
// leadership.
func (n *Node) killForCleanup() {
	n.process.exitExpected = true
	_ = n.process.cmd.Process.Kill()
	n.process.wait(n.c.Timeout(10 * time.Second))
}

// checkExitAndLog fails the test if the process exited unexpectedly or any run logged a crash.
func (n *Node) checkExitAndLog() {
	if !n.process.exitExpected {
		n.t.Errorf("node %d exited unexpectedly: %v", n.ID, n.process.err)
	}
	for _, line := range n.findCrashLines() {
		n.t.Errorf("node %d: %s", n.ID, line)
	}
}

func (c *Cluster) dumpLogs() {
	for _, n := range c.Nodes {
		if n.process != nil {
			c.t.Logf("--- log tail of node %d:\n%s", n.ID, n.Tail(40))
		}
	}
}

// Client returns a franz-go client seeded with all nodes and closed at test cleanup. The options
// override the defaults.
func (c *Cluster) Client(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	return c.newClient(c.Seeds(), options)
}

// Client returns a client that uses this node as its only seed broker.
func (n *Node) Client(options ...kgo.Opt) *kgo.Client {
	n.t.Helper()
	return n.c.newClient([]string{n.Addr()}, options)
}

func (c *Cluster) newClient(seeds []string, options []kgo.Opt) *kgo.Client {
	c.t.Helper()

	cl, err := kgo.NewClient(c.clientOptions(seeds, options...)...)
	if err != nil {
		c.t.Fatalf("create a client for %v: %v", seeds, err)
	}
	c.t.Cleanup(cl.Close)
	return cl
}

// Session returns a transactional consume-transform-produce session. The caller must close it.
func (c *Cluster) Session(options ...kgo.Opt) (*kgo.GroupTransactSession, error) {
	return kgo.NewGroupTransactSession(c.clientOptions(c.Seeds(), options...)...)
}

// ClientOptions returns options for fast leader discovery.
func ClientOptions(seeds ...string) []kgo.Opt {
	return []kgo.Opt{
		kgo.SeedBrokers(seeds...),
		kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.MetadataMaxAge(5 * time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }),
		kgo.DialTimeout(2 * time.Second),
		kgo.FetchMaxWait(500 * time.Millisecond),
	}
}

// Admin returns a shared admin client, which stays open until the final checks complete.
func (c *Cluster) Admin() *kadm.Client {
	c.t.Helper()

	c.once.Do(func() {
		cl, err := kgo.NewClient(c.clientOptions(c.Seeds())...)
		if err != nil {
			c.t.Fatalf("create the admin client for %v: %v", c.Seeds(), err)
		}
		c.admin = kadm.NewClient(cl)
	})
	return c.admin
}
