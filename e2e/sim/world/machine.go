package world

import (
	"fmt"
	"log/slog"
	"maps"
	"net"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Machine is a computer: a disk, and a process while one runs.
type Machine struct {
	ID      metadata.NodeID
	Disk    *Disk
	Process *Process // nil while it is down
	Peers   map[metadata.NodeID]transport.Address
	Skew    time.Duration // by how much its clock is wrong
	Lives   int
	Excused bool // its process may end by itself: something was done to its disk
	Absent  bool // it is not there yet
	Leaves  bool // an operator wanted it out of the cluster
	Gone    bool // it is not to be started again

	Joins    bool // it is told to ask the members to be let in
	Intruder bool // it was given other peers than the others
}

func (m *Machine) Name() string { return fmt.Sprintf("n%d", m.ID) }

func (m *Machine) control() string { return m.Name() + ":9093" }

// fatal is the end of a process that could not keep its promises.
type fatal struct{ cause error }

func (f fatal) String() string { return f.cause.Error() }

// Start starts the machine's node.
func (w *World) Start(m *Machine) {
	if m.Process != nil || m.Gone || m.Absent {
		return
	}
	p := newProcess(w, m)
	m.Process = p
	m.Lives++
	if w.Chance(4) {
		m.Skew = w.UpTo(20*time.Second) - 10*time.Second
		w.Above.Wandered(m.Skew)
	}
	w.Event(p, "starts, life %d", m.Lives)
	w.Within(p, func() {
		n, err := node.StartWithEnv(w.world(p), w.config(m))
		if err != nil {
			panic(fatal{err})
		}
		p.Node = n
		(Runtime{p}).Go(func() {
			if (Runtime{p}).Wait(actors.Forever, n.Removed()) == 0 {
				w.After(0, func() { w.departed(p) })
			}
		})
	})
	for _, other := range w.Order {
		w.WatchLink(other, m.ID)
	}
}

// world is the world of a node: this one.
func (w *World) world(p *Process) node.Env {
	return node.Env{
		Runtime: Runtime{p},
		Store:   func(node.Config) (storage.Store, error) { return p.Machine.Disk.Store, nil },
		Writer: func(_ storage.Store, o groupcommit.Options) node.GroupCommitWriter {
			p.journal = &journaling{p: p, disk: p.Machine.Disk, fatal: o.Fatal}
			return p.journal
		},
		Host: func(actors.Options) node.Host { return hosting{p} },
		Transport: func(transport.Options) (transport.Transport, error) {
			p.links = &links{p: p, peers: make(map[metadata.NodeID]*link)}
			return p.links, nil
		},
		Server: func(o server.Options) (node.Server, error) {
			p.Handler = o.Handler
			return serving{p}, nil
		},
	}
}

// serving is where clients come in.
type serving struct{ p *Process }

// Start implements node.Server.
func (s serving) Start() {
	s.p.Open = true
	if s.p.Machine.Intruder {
		s.p.world.Violate(OneCluster, "%s was given another list of peers and serves clients", s.p.Name())
	}
	s.p.world.Event(s.p, "serves clients")
}

// Addresses implements node.Server.
func (s serving) Addresses() []net.Addr { return nil }

// Stats implements node.Server: nothing is measured.
func (s serving) Stats() (none server.Stats) { return none }

// Clients implements node.Server: simulated clients have no connections.
func (s serving) Clients(string, int) []server.Client { return nil }

// Close implements node.Server.
func (s serving) Close() error { s.p.Open = false; return nil }

func (w *World) config(m *Machine) node.Config {
	peers, join := m.Peers, []string(nil)
	if m.Joins {
		peers, join = nil, w.doors(m)
	}
	return node.Config{
		ID:        m.ID,
		Dir:       "sim",
		Rack:      Rack(m.ID),
		Listeners: []node.Listener{{Name: "PLAINTEXT", AdvertisedHost: m.Name(), AdvertisedPort: 9092}},
		Control:   node.Endpoint{Advertised: m.control()},
		Bulk:      node.Endpoint{Advertised: m.Name() + ":9095"},
		Peers:     peers,
		Join:      join,
		Settings:  w.allSettings(),
		Version:   "sim",
		Limits:    w.limits(),
		Memory:    w.Memory,
		Logger:    slog.New(slog.DiscardHandler),
		Fatal:     func(err error) { panic(fatal{err}) },
	}
}

// allSettings are those of every node: what all worlds have, and what this one has of its own.
func (w *World) allSettings() map[string]string {
	all := map[string]string{
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "2", "group.initial.rebalance.delay.ms": "100", "auto.create.topics.enable": "false",
		"group.min.session.timeout.ms": "1000",
	}
	maps.Copy(all, w.Settings)
	return all
}

// limits are small, so that checkpoints, full windows and caches that are too small are met often.
func (w *World) limits() raft.Limits {
	return raft.Limits{CacheBytes: 2 << 10, CheckpointCount: 24, KeepEntries: 16, MessageBytes: 4 << 10, InflightMessages: 16, InflightBytes: 64 << 10}
}

// Loss is what becomes of the writes under way when a process ends. Each is a transaction: of one
// that did not reach the disk as a whole nothing is left, and of those behind it neither.
type Loss int

const (
	KeepsNone Loss = iota // what was not synced is gone
	// some of it reached the disk: the process was killed, or the power went in the middle
	KeepsSome
	// some, and half of the next: the disk had said that it synced what it had not
	KeepsHalf
)

// Crash ends the machine's process.
func (w *World) Crash(m *Machine, l Loss, why string) {
	p := m.Process
	if p == nil {
		return
	}
	w.Event(p, "ends: %s", why)
	m.Process = nil
	p.End()
	m.Disk.Tears = false
	switch l {
	case KeepsHalf:
		w.tear(m)
	case KeepsSome:
		m.Disk.Store.Sync(w.Pick(m.Disk.Store.Pending() + 1))
	}
	m.Disk.Store.Crash()
	for _, other := range w.Order {
		w.WatchLink(other, m.ID)
	}
	w.Above.Disconnect(m.ID)
}

// died is called when a process ended by itself, or panicked.
func (w *World) died(p *Process, cause any, stack []byte) {
	m := p.Machine
	f, ended := cause.(fatal)
	expelled := ended && w.expelled(m)
	switch {
	case !ended:
		w.Violate(NoSurprise, "%s panicked: %v", p.Name(), cause)
		w.Note(p, "%s", stack)
	case !expelled && !m.Excused:
		w.Violate(NoSurprise, "%s gave up: %v", p.Name(), f.cause)
	}
	w.Crash(m, KeepsNone, fmt.Sprint(cause))
	if expelled {
		m.Gone = true
		return
	}
	w.After(time.Second+w.UpTo(4*time.Second), func() { w.Start(m) })
}

// Rack is where a machine stands.
func Rack(n metadata.NodeID) string { return fmt.Sprintf("rack-%d", n) }
