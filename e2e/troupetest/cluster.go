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
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// patience is how long anything of the cluster may take before the test is failed; far longer than
// it takes on a machine that is busy.
const patience = 2 * time.Minute

// Cluster is a running cluster. Its methods are for the test's goroutine; they fail the test when
// they cannot do what they say.
type Cluster struct {
	t       testing.TB
	options options
	network *broker.Network
	peers   map[metadata.NodeID]transport.Address
	nodes   []*member // by id, from 1 on

	clients  clients
	drops    faultinject.Drops
	controls controls

	began  time.Time
	events tail // what was done to it
}

// Start starts a cluster and waits until it serves clients and its topics have leaders. It ends
// with the test.
func Start(t testing.TB, all ...Option) *Cluster {
	t.Helper()
	options, err := optionsOf(all)
	if err != nil {
		t.Fatalf("troupetest: %v", err)
	}
	c := &Cluster{t: t, options: options, began: time.Now(), network: broker.NewNetwork(), peers: make(map[metadata.NodeID]transport.Address)}
	if c.options.nodes < 1 {
		t.Fatalf("troupetest: a cluster of %d nodes", c.options.nodes)
	}
	if err := files.Supported(); err != nil && c.options.disk {
		t.Skipf("troupetest: OnDisk: %v", err)
	}
	for id := 1; id <= c.options.nodes; id++ {
		c.peers[metadata.NodeID(id)] = transport.Address{Control: fmt.Sprintf("node-%d:1", id), Bulk: fmt.Sprintf("node-%d:2", id)}
		c.nodes = append(c.nodes, c.newMember(id))
	}
	t.Cleanup(c.end)
	for _, m := range c.nodes {
		c.start(m)
	}
	c.hurry()
	for _, m := range c.nodes {
		c.awaitReady(m)
	}
	for _, topic := range c.options.topics {
		c.CreateTopic(topic.name, topic.partitions)
	}
	return c
}

// Close ends the cluster before its test does: first the clients that it has made, then the
// brokers, all at once, since nobody is left to hand anything over to. Their ports are free when it
// returns. It may be called more than once, and need not be called at all.
func (c *Cluster) Close() {
	c.t.Helper()
	c.clients.close()
	c.audit()
	var all sync.WaitGroup
	for _, m := range c.nodes {
		m.noteStatus() // the test may yet fail
		all.Go(func() { c.stop(m, (*broker.Broker).Kill) })
	}
	all.Wait()
}

// end is what the end of the test does.
func (c *Cluster) end() {
	c.Close()
	if c.t.Failed() {
		c.report()
	}
}

// node returns a broker by its id, from 1 on.
func (c *Cluster) node(id int) *member {
	c.t.Helper()
	if id < 1 || id > len(c.nodes) {
		c.t.Fatalf("troupetest: there is no node %d among %d", id, len(c.nodes))
	}
	return c.nodes[id-1]
}

// Broker is one of the brokers as it runs now, for tests that want something of its inside.
func (c *Cluster) Broker(id int) *broker.Broker { return c.node(id).broker }

// Address is the host:port of a broker for clients. It stays the same when the broker starts again.
func (c *Cluster) Address(id int) string {
	c.t.Helper()
	return c.node(id).address
}

// Addresses are those of all brokers, for clients to begin with, in the order of their ids.
func (c *Cluster) Addresses() []string {
	all := make([]string, len(c.nodes))
	for i, m := range c.nodes {
		all[i] = m.address
	}
	return all
}

// AddressesAt are those of all brokers at a listener that was added by the option Listener.
func (c *Cluster) AddressesAt(listener string) []string {
	c.t.Helper()
	at := slices.Index(c.options.listeners, listener)
	if at < 0 {
		c.t.Fatalf("troupetest: there is no listener %s", listener)
	}
	all := make([]string, len(c.nodes))
	for i, m := range c.nodes {
		all[i] = m.others[at]
	}
	return all
}

// Log is the end of a broker's log.
func (c *Cluster) Log(id int) string {
	c.t.Helper()
	return c.node(id).log.last(shownLines)
}

// Stop stops a broker in good order: it hands its leaderships over first.
func (c *Cluster) Stop(id int) {
	c.t.Helper()
	c.note("Stop", id)
	c.stop(c.node(id), (*broker.Broker).Stop)
}

// Kill stops a broker that hands nothing over: the others have to notice, and elect.
func (c *Cluster) Kill(id int) {
	c.t.Helper()
	c.note("Kill", id)
	c.stop(c.node(id), (*broker.Broker).Kill)
}

// stop ends a broker, if it runs, in one of its ways. One that is paused is not any more.
func (c *Cluster) stop(m *member, how func(*broker.Broker, context.Context) error) {
	paused := m.gate.isShut()
	m.gate.open() // what waits there would hold the end up
	if m.broker != nil {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		if err := how(m.broker, ctx); err != nil {
			c.t.Errorf("troupetest: node %d: %v", m.id, err)
		}
		m.image, m.broker = m.broker.Node().Image(), nil
	}
	if paused {
		c.network.Rejoin(metadata.NodeID(m.id))
	}
}

// Restart starts a broker again with the data it had, at the address it had, and waits until it
// serves clients. One that runs is stopped before.
func (c *Cluster) Restart(id int) {
	c.t.Helper()
	c.note("Restart", id)
	m := c.node(id)
	c.stop(m, (*broker.Broker).Stop)
	c.start(m)
	c.awaitReady(m)
}
