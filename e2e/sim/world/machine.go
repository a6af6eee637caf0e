package world

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Machine is a simulated host with a disk and at most one running process.
type Machine struct {
	ID              metadata.NodeID
	Disk            *Disk
	Process         *Process // nil while the node is down
	Peers           map[metadata.NodeID]transport.Address
	Skew            time.Duration // wall clock offset
	StartCount      int
	MayExit         bool // a disk fault was injected, so a fatal exit is allowed
	Absent          bool // not yet added to the cluster
	Decommissioning bool // an operator requested its removal
	Retired         bool // must not be restarted

	UseJoin       bool // joins through existing members instead of using Peers
	Misconfigured bool // its peer list differs from the cluster's

	QuarantineCauses []error // one for each store that the node has set aside
}

func (m *Machine) Name() string { return fmt.Sprintf("n%d", m.ID) }

func (m *Machine) controlAddr() string { return m.Name() + ":9093" }

// fatalExit is the panic value that simulates a node's fatal error exit.
type fatalExit struct{ cause error }

func (f fatalExit) String() string { return f.cause.Error() }

// Start starts the machine's node.
func (w *World) Start(m *Machine) {
	if m.Process != nil || m.Retired || m.Absent {
		return
	}

	p := newProcess(w, m)
	m.Process = p
	m.StartCount++

	if !w.ExactClocks && w.OneIn(4) {
		m.Skew = w.RandDuration(20*time.Second) - 10*time.Second
		w.Observer.OnClockSkew(m.Skew)
	}

	w.RecordEvent(p, "process started (start count %d)", m.StartCount)
	w.RunInProcess(p, func() {
		n, err := node.StartWithEnv(w.nodeEnv(p), w.nodeConfig(m))
		if err != nil {
			panic(fatalExit{err})
		}
		p.Node = n

		(Runtime{p}).Go(func() {
			if (Runtime{p}).Wait(actors.Forever, n.Removed()) == 0 {
				w.After(0, func() { w.handleNodeRemoved(p) })
			}
		})
	})
}

// nodeEnv returns the simulated runtime, storage and network for a node.
func (w *World) nodeEnv(p *Process) node.Env {
	return node.Env{
		Runtime: Runtime{p},
		// A panic fails the simulation, and the Runtime uses panics to end a process.
		PropagatePanics: true,
		Store: func(node.Config) (storage.Store, error) {
			return countingStore{Store: p.Machine.Disk.Store, process: p}, nil
		},
		QuarantineStore: func(_ node.Config, cause error, initial storage.Node) (string, error) {
			p.Machine.QuarantineCauses = append(p.Machine.QuarantineCauses, cause)
			p.Machine.Disk = NewDisk() // No state loss is recorded, because the cluster can reuse the old IDs.
			return "quarantined", p.Machine.Disk.Store.WriteNode(initial)
		},
		Writer: func(_ storage.Store, o groupcommit.Options) node.GroupCommitWriter {
			p.writer = &simWriter{p: p, disk: p.Machine.Disk, options: o}
			return p.writer
		},
		File:       func(_ node.Config, name string) node.File { return simFile{machine: p.Machine, name: name} },
		ProbeDisk:  p.probeDisk,
		DiskID:     func(node.Config) string { return p.Machine.Disk.ID },
		Bucket:     func(context.Context, string) (objstore.Bucket, error) { return bucketClient{p}, nil },
		DialMirror: func(o source.DialOptions) (source.Remote, error) { return w.MirrorSource(Runtime{p}, o), nil },
		Host:       func(actors.Options) node.Host { return simHost{p} },
		Transport: func(o transport.Options) (transport.Transport, error) {
			p.transport = &simTransport{p: p, options: o, peers: make(map[metadata.NodeID]*peerConn)}
			return p.transport, nil
		},
		Server: func(o server.Options) (node.Server, error) {
			p.Handler = o.Handler
			return simServer{p}, nil
		},
	}
}

// simServer stands in for the Kafka listener.
type simServer struct{ p *Process }

// Start implements node.Server.
func (s simServer) Start() {
	s.p.Serving = true
	if s.p.Machine.Misconfigured {
		s.p.world.ReportViolation(OneCluster, "%s accepts clients despite a mismatched peer list", s.p.Name())
	}
	s.p.world.RecordEvent(s.p, "ready to serve clients")
}

// Addresses implements node.Server.
func (s simServer) Addresses() []net.Addr { return nil }

// Stats implements node.Server. The simulator collects no statistics.
func (s simServer) Stats() (none server.Stats) { return none }

// Clients implements node.Server: simulated clients have no connections.
func (s simServer) Clients(string, int) []server.Client { return nil }

// HTTPMemory implements node.Server. Simulated nodes do not serve HTTP.
func (s simServer) HTTPMemory() server.HTTPMemory { return server.HTTPMemory{} }

// CloseConnections implements node.Server: simulated clients have no connections.
func (s simServer) CloseConnections() {}

// Close implements node.Server.
func (s simServer) Close() error {
	s.p.Serving = false
	return nil
}

func (w *World) nodeConfig(m *Machine) node.Config {
	peers := m.Peers
	var join []string
	if m.UseJoin {
		peers, join = nil, w.joinAddresses(m)
	}

	var registry host.Config
	if w.Registry != nil {
		registry = w.Registry(m)
	}

	return node.Config{
		ID:        m.ID,
		Dir:       "sim",
		Rack:      w.Rack(m.ID),
		Listeners: []node.Listener{{Name: "PLAINTEXT", AdvertisedHost: m.Name(), AdvertisedPort: 9092}},
		Control:   node.Endpoint{Advertised: m.controlAddr()},
		Bulk:      node.Endpoint{Advertised: m.Name() + ":9095"},
		Peers:     peers,
		Join:      join,
		Settings:  w.allSettings(),
		Version:   "sim",
		Limits:    w.raftLimits(),
		Memory:    w.Memory,
		Registry:  registry,
		Logger:    slog.New(slog.DiscardHandler),
		Fatal:     func(err error) { panic(fatalExit{err}) },
	}
}

// allSettings returns the default broker settings with the scenario's overrides.
func (w *World) allSettings() map[string]string {
	all := map[string]string{
		"offsets.topic.num.partitions":         "1",
		"transaction.state.log.num.partitions": "2",
		"group.initial.rebalance.delay.ms":     "100",
		"auto.create.topics.enable":            "false",
		"group.min.session.timeout.ms":         "1000",
		"replication.factor.raise.enable":      "false",
	}
	maps.Copy(all, w.Settings)
	return all
}

// raftLimits returns small limits, so that checkpoints, full windows and cache misses are frequent.
func (w *World) raftLimits() raft.Limits {
	if w.UseDefaultLimits {
		return raft.Limits{}
	}
	return raft.Limits{
		CacheBytes:       2 << 10,
		CheckpointCount:  24,
		KeepEntries:      16,
		MessageBytes:     4 << 10,
		InflightMessages: 16,
		InflightBytes:    64 << 10,
	}
}

// CrashMode determines which unsynced writes survive a crash. Writes are ordered and, except with
// TornWrite, atomic.
type CrashMode int

const (
	LoseUnsynced CrashMode = iota // discards all unsynced writes
	// KeepUnsyncedPrefix persists a random prefix, as after SIGKILL or a power failure during a
	// sync.
	KeepUnsyncedPrefix
	// TornWrite persists a prefix and part of the next write, as on a disk that falsely reports
	// syncs.
	TornWrite
)

// Crash kills the machine's process and applies the crash mode to its disk.
func (w *World) Crash(m *Machine, mode CrashMode, reason string) {
	p := m.Process
	if p == nil {
		return
	}

	w.RecordEvent(p, "process exited: %s", reason)
	m.Process = nil
	p.Kill()

	m.Disk.CrashOnWrite = false
	switch mode {
	case TornWrite:
		w.tearPendingWrite(m)
	case KeepUnsyncedPrefix:
		m.Disk.Store.Sync(w.RandIntN(m.Disk.Store.Pending() + 1))
	}
	m.Disk.Store.Crash()

	w.closeConnectionsTo(m.ID)
	w.Observer.Disconnect(m.ID)
}

// handleProcessExit handles a panic or fatal exit, and schedules a restart unless the node was
// removed.
func (w *World) handleProcessExit(p *Process, cause any, stack []byte) {
	m := p.Machine
	fatal, isFatal := cause.(fatalExit)
	removed := isFatal && w.isDecommissioned(m)
	switch {
	case !isFatal:
		w.ReportViolation(NoUnexpectedExit, "%s panicked: %v", p.Name(), cause)
		w.Tracef(p, "%s", stack)
	case !removed && !m.MayExit:
		w.ReportViolation(NoUnexpectedExit, "%s exited with a fatal error: %v", p.Name(), fatal.cause)
	}

	w.Crash(m, LoseUnsynced, fmt.Sprint(cause))
	if removed {
		m.Retired = true
		return
	}

	w.After(time.Second+w.RandDuration(4*time.Second), func() { w.Start(m) })
}

// Rack returns the rack name of a node. A rack holds consecutive IDs, and added nodes repeat the pattern.
func (w *World) Rack(n metadata.NodeID) string {
	if w.Racks > 0 {
		return fmt.Sprintf("rack-%d", int(n)*w.Racks/w.Options.Nodes%w.Racks)
	}
	return fmt.Sprintf("rack-%d", n)
}
