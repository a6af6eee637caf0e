package troupetest

import (
	"context"
	"errors"
	"sync"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Partition blocks traffic between brokers a and b in both directions until [Cluster.Heal]. Clients
// can still reach both.
func (c *Cluster) Partition(a, b int) {
	c.t.Helper()
	c.recordEvent("Partition", a, b)
	c.disconnectPair(a, b)
}

func (c *Cluster) disconnectPair(a, b int) {
	c.t.Helper()
	from := metadata.NodeID(c.nodeByID(a).id)
	to := metadata.NodeID(c.nodeByID(b).id)
	c.network.Cut(from, to)
	c.network.Cut(to, from)
}

// Isolate blocks traffic between a broker and all of its peers until [Cluster.Heal]. Clients can
// still reach it.
func (c *Cluster) Isolate(id int) {
	c.t.Helper()
	c.recordEvent("Isolate", id)
	c.disconnectFromPeers(id)
}

func (c *Cluster) disconnectFromPeers(id int) {
	c.t.Helper()
	for other := range c.nodes {
		if other+1 != id {
			c.disconnectPair(id, other+1)
		}
	}
}

// Heal removes all network partitions created by Partition and Isolate.
func (c *Cluster) Heal() {
	c.recordEvent("Heal")
	for _, n := range c.nodes {
		c.network.Rejoin(metadata.NodeID(n.id))
	}

	for _, n := range c.nodes {
		if n.gate.isPaused() {
			c.disconnectFromPeers(n.id) // paused brokers stay isolated until Resume
		}
	}
}

// Pause simulates a frozen process until [Cluster.Resume]. The broker responds to neither clients
// nor peers, but leaves client connections open.
func (c *Cluster) Pause(id int) {
	c.t.Helper()
	c.recordEvent("Pause", id)
	c.nodeByID(id).gate.pause()
	c.disconnectFromPeers(id)
}

// Resume undoes [Cluster.Pause] and also removes the network partitions that involve the broker.
func (c *Cluster) Resume(id int) {
	c.t.Helper()
	c.recordEvent("Resume", id)

	n := c.nodeByID(id)
	n.gate.resume()
	c.network.Rejoin(metadata.NodeID(n.id))

	// Rejoin has also reconnected the broker to paused peers, which must stay isolated.
	for _, other := range c.nodes {
		if other != n && other.gate.isPaused() {
			c.disconnectPair(id, other.id)
		}
	}
}

// errPowerLoss is returned by writes during a simulated power loss.
var errPowerLoss = errors.New("troupetest: simulated power loss")

// PowerLoss immediately blocks a broker's disk writes and stops it. After [Cluster.Restart],
// acknowledged records are present and writes that had not reached the disk are lost.
func (c *Cluster) PowerLoss(id int) {
	c.t.Helper()
	c.recordEvent("PowerLoss", id)

	n := c.nodeByID(id)
	n.expectFatal.Store(true)
	n.setWriteError(errPowerLoss)

	if b := n.broker; b != nil {
		ctx, cancel := context.WithTimeout(context.Background(), operationTimeout)
		defer cancel()
		_ = b.Kill(ctx) // a disk error is expected
		if ctx.Err() != nil {
			c.t.Fatalf("troupetest: node %d did not stop after power loss", id)
		}
		n.image = hooks.Node(b).Image()
		n.broker = nil
	}

	if n.store != nil {
		n.store.Crash()
	}

	n.setWriteError(nil)
	n.expectFatal.Store(false)
}

// setWriteError causes all subsequent store writes to fail. A nil error restores them.
func (n *testNode) setWriteError(err error) {
	n.faults.SetPowerOff(err != nil)
	if n.store != nil {
		n.store.FailWrites(err)
	}
}

// pauseGate blocks client requests while a broker is paused. The zero value is not paused.
type pauseGate struct {
	mu      sync.Mutex
	resumed chan struct{} // nil unless paused; closed on resume
}

func (g *pauseGate) pause() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resumed == nil {
		g.resumed = make(chan struct{})
	}
}

func (g *pauseGate) resume() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resumed != nil {
		close(g.resumed)
		g.resumed = nil
	}
}

func (g *pauseGate) isPaused() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.resumed != nil
}

// waitWhilePaused blocks until the broker is not paused.
func (g *pauseGate) waitWhilePaused() {
	g.mu.Lock()
	resumed := g.resumed
	g.mu.Unlock()
	if resumed != nil {
		<-resumed
	}
}

// pausableHandler blocks requests at a pauseGate before handling them.
type pausableHandler struct {
	server.Handler
	gate *pauseGate
}

// Handle implements server.Handler.
func (h pausableHandler) Handle(r *server.Request, p *server.Pending) {
	h.gate.waitWhilePaused()
	h.Handler.Handle(r, p)
}

// withPauseGate returns a copy of w whose client requests pass through g.
func withPauseGate(w node.Env, g *pauseGate) node.Env {
	wrapped := w
	wrapped.Server = func(o server.Options) (node.Server, error) {
		o.Handler = pausableHandler{Handler: o.Handler, gate: g}
		return w.Server(o)
	}
	return wrapped
}

// newStorageEnv returns a disk-backed environment, or an in-memory environment and its store.
func newStorageEnv(onDisk bool) (node.Env, *memory.Store) {
	if onDisk {
		return node.DefaultEnv(), nil
	}
	store := memory.New()
	return *hooks.InMemory(store), store
}
