package troupetest

import (
	"context"
	"errors"
	"sync"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Partition cuts the network between two brokers, both ways. Clients still reach both.
func (c *Cluster) Partition(a, b int) {
	c.t.Helper()
	c.note("Partition", a, b)
	c.cut(a, b)
}

func (c *Cluster) cut(a, b int) {
	c.t.Helper()
	from, to := metadata.NodeID(c.node(a).id), metadata.NodeID(c.node(b).id)
	c.network.Cut(from, to)
	c.network.Cut(to, from)
}

// Isolate cuts a broker off from all others. Clients still reach it.
func (c *Cluster) Isolate(id int) {
	c.t.Helper()
	c.note("Isolate", id)
	c.cutOff(id)
}

func (c *Cluster) cutOff(id int) {
	c.t.Helper()
	for other := range c.nodes {
		if other+1 != id {
			c.cut(id, other+1)
		}
	}
}

// Heal ends all that Partition and Isolate have cut.
func (c *Cluster) Heal() {
	c.note("Heal")
	for _, m := range c.nodes {
		c.network.Rejoin(metadata.NodeID(m.id))
	}
	for _, m := range c.nodes {
		if m.gate.isShut() {
			c.cutOff(m.id) // it is paused, which Resume ends
		}
	}
}

// Pause has a broker stand still, as a process that is stopped or a machine that hangs: it answers
// neither clients nor other brokers, and closes no connection. Resume has it go on.
func (c *Cluster) Pause(id int) {
	c.t.Helper()
	c.note("Pause", id)
	c.node(id).gate.shut()
	c.cutOff(id)
}

// Resume ends Pause, and what Partition has cut around the broker.
func (c *Cluster) Resume(id int) {
	c.t.Helper()
	c.note("Resume", id)
	m := c.node(id)
	m.gate.open()
	c.network.Rejoin(metadata.NodeID(m.id))
	for _, other := range c.nodes {
		if other != m && other.gate.isShut() {
			c.cut(id, other.id)
		}
	}
}

// errPower is what a disk without power says to whoever writes.
var errPower = errors.New("troupetest: the power is gone")

// PowerLoss takes a broker's power: at once nothing of it reaches the disk any more, and it ends.
// What it has acknowledged is there when it is started again by Restart, and nothing that was still
// on its way to the disk.
func (c *Cluster) PowerLoss(id int) {
	c.t.Helper()
	c.note("PowerLoss", id)
	m := c.node(id)
	m.dying.Store(true)
	m.unpower(errPower)
	if b := m.broker; b != nil {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		_ = b.Kill(ctx) // it ends over its disk, which is what it says
		if ctx.Err() != nil {
			c.t.Fatalf("troupetest: node %d does not end without power", id)
		}
		m.image, m.broker = b.Node().Image(), nil
	}
	if m.store != nil {
		m.store.Crash()
	}
	m.unpower(nil)
	m.dying.Store(false)
}

// unpower has the broker's disk refuse whatever is written from now on, nil ends that.
func (m *member) unpower(err error) {
	m.faults.Unpower(err != nil)
	if m.store != nil {
		m.store.Fail(err)
	}
}

// gate is what requests of clients pass on their way to a broker. The zero value is open.
type gate struct {
	mu     sync.Mutex
	closed chan struct{} // nil while it is open; closed when it opens again
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed == nil {
		g.closed = make(chan struct{})
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed != nil {
		close(g.closed)
		g.closed = nil
	}
}

func (g *gate) isShut() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.closed != nil
}

// pass returns once the gate is open.
func (g *gate) pass() {
	g.mu.Lock()
	closed := g.closed
	g.mu.Unlock()
	if closed != nil {
		<-closed
	}
}

// gated is a broker's handler behind its gate.
type gated struct {
	server.Handler
	gate *gate
}

// Handle implements server.Handler.
func (h gated) Handle(r *server.Request, p *server.Pending) {
	h.gate.pass()
	h.Handler.Handle(r, p)
}

// behind is a world whose clients come through a gate.
func behind(w node.Env, g *gate) node.Env {
	inside := w
	inside.Server = func(o server.Options) (node.Server, error) {
		o.Handler = gated{o.Handler, g}
		return w.Server(o)
	}
	return inside
}

// world is where a broker keeps its data, and the store if that is in memory.
func world(onDisk bool) (node.Env, *memory.Store) {
	if onDisk {
		return node.DefaultEnv(), nil
	}
	store := memory.New()
	return *broker.InMemory(store), store
}
