package troupetest

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/faultinject"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
)

// member is one broker of a cluster through all its lives.
type member struct {
	id      int
	world   node.Env // where its data is, and what its clients come through
	dir     string
	store   *memory.Store // nil if the data is on disk
	gate    gate
	faults  faultinject.Faults
	clock   clock
	dying   atomic.Bool // without power: what it complains of is meant
	log     *tail
	address string          // for clients; "" before it first listened
	others  []string        // of the other listeners, in the order of the options
	broker  *broker.Broker  // nil while it is down
	image   *metadata.Image // the metadata as it knew them when it was stopped last
	status  status          // as it was at Close
}

func (c *Cluster) newMember(id int) *member {
	c.t.Helper()
	m := &member{id: id, dir: c.t.TempDir(), log: &tail{}, faults: faultinject.Faults{Dropped: &c.drops, Spared: ownClient}, clock: clock{call: c.labelled, passed: -headStart, alarms: map[*alarm]struct{}{}}}
	if name := c.options.release; name != "" {
		var err error
		if m.faults.Release, err = faultinject.ParseRelease(name); err != nil {
			c.t.Fatalf("troupetest: %v", err)
		}
	}
	m.world, m.store = world(c.options.disk)
	m.world.Runtime = &m.clock
	m.world = c.controls.world(m.faults.World(behind(m.world, &m.gate)), id)
	return m
}

// memoryOfEach is what a broker believes to have: it divides that among requests and caches, and
// takes little of it in a test.
const memoryOfEach = 256 << 20

// config is what the broker is started with.
func (c *Cluster) config(m *member) broker.Config {
	listen := m.address
	if listen == "" {
		listen = "127.0.0.1:0"
	}
	listeners := []node.Listener{{Name: "PLAINTEXT", Listen: listen}}
	for i, name := range c.options.listeners {
		l := node.Listener{Name: name, Listen: "127.0.0.1:0"}
		if m.others != nil {
			l.Listen = m.others[i]
		}
		listeners = append(listeners, l)
	}
	id := metadata.NodeID(m.id)
	return broker.Config{
		Environment: broker.WithNetwork(&m.world, c.network, id),
		Node: node.Config{
			ID: id, Dir: m.dir, Peers: c.peers, Settings: c.options.settings, Version: "troupetest", Memory: memoryOfEach,
			Listeners: listeners, Disk: node.Disk{Watermarks: faultinject.Watermarks},
			Logger: slog.New(slog.NewTextHandler(m.log, nil)),
		},
		OnFatal: func(err error) {
			if !m.dying.Load() {
				c.t.Errorf("troupetest: node %d is broken: %v", m.id, err)
			}
		},
	}
}

// start starts a broker. Its port may be in the hands of somebody else for a moment if it had it
// before.
func (c *Cluster) start(m *member) {
	c.t.Helper()
	for deadline := time.Now().Add(patience); ; <-time.After(10 * time.Millisecond) {
		var b *broker.Broker
		var err error
		c.labelled(func() { b, err = broker.Start(c.t.Context(), c.config(m)) })
		if err == nil {
			m.broker, m.address, m.others = b, b.Addresses().Kafka[0].Advertised, nil
			m.status = status{}
			for _, l := range b.Addresses().Kafka[1:] {
				m.others = append(m.others, l.Advertised)
			}
			return
		}
		if m.address == "" || time.Now().After(deadline) {
			c.t.Fatalf("troupetest: node %d does not start: %v", m.id, err)
		}
	}
}

// awaitReady waits until a broker serves clients.
func (c *Cluster) awaitReady(m *member) {
	c.t.Helper()
	select {
	case <-m.broker.Ready():
	case <-m.broker.Done():
		c.t.Fatalf("troupetest: node %d has ended: %v", m.id, m.broker.Err())
	case <-time.After(patience):
		c.t.Fatalf("troupetest: node %d does not serve clients: %v", m.id, m.broker.Unready())
	}
}
