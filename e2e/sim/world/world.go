package world

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/invariants"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// The simulator also runs outside tests, and must check the nodes' own assertions there too.
func init() { invariants.Enable() }

// Options configures a simulation. Equal options produce identical runs.
type Options struct {
	Seed     uint64
	Scenario string // derived from the seed if empty
	Nodes    int    // derived from the seed if 0
	// AllWorkloads adds transactions and every group type to a scenario derived from the seed.
	AllWorkloads bool
	// Duration is the length of the fault injection phase. The default is 2 minutes multiplied by
	// World.TimeScale.
	Duration time.Duration
	// Operations, if positive, replaces fault injection with this many cluster operations. The
	// cluster must stabilize after each.
	Operations int
	Exclude    []int // plan indexes of faults and clients to omit
	Trace      bool  // record an event trace
}

// Observer receives the simulation events that affect client workloads.
type Observer interface {
	// Disconnect closes all client connections to a machine whose process exited.
	Disconnect(n metadata.NodeID)
	// OnClockSkew reports a node's new wall clock offset.
	OnClockSkew(by time.Duration)
	// OnLogTrimmed reports that a leader deleted the offsets in [from, v.LogStart).
	OnLogTrimmed(p *Process, v *replica.View, from int64)
	// OnCommit receives an entry's data when it is first observed as committed.
	OnCommit(p *Process, s storage.RaftGroupID, data []byte)
}

// environment is the state that all clusters of a simulation share.
type environment struct {
	Random  *rand.Rand
	Now     Instant
	Events  eventQueue
	Hash    uint64
	Steps   uint64
	Bucket  *Bucket
	Clients *Process // runs all clients and never crashes
	Stopped bool

	Trace      []string
	Violations []Violation

	coroutines coroutinePool
}

// World is one simulated cluster: machines, the network between them, and time.
type World struct {
	*environment
	Name              string            // distinguishes the clusters of a simulation in traces
	Options           Options           // with all defaults resolved
	Settings          map[string]string // broker setting overrides for all nodes
	lateResponseOneIn int               // delay one in this many RPC responses; 0 disables
	Observer          Observer
	TimeScale         int   // multiplier for the run duration and activity intervals
	deepCopyMessages  bool  // do not share entries between nodes
	ExactClocks       bool  // nodes start without clock skew
	Memory            int64 // memory budget per node in bytes; 0 if unspecified
	Racks             int   // number of racks; 0 gives each node its own
	// UseDefaultLimits gives the nodes that start afterwards the Raft limits of production.
	UseDefaultLimits bool
	// BatchCost is the simulated CPU time per mailbox batch. Batches queue for a node's single CPU.
	BatchCost time.Duration
	// BulkLaneBytes overrides groupcommit.Queue.BulkBytes, so that small workloads use both lanes.
	// It also slows the bulk lane, as large writes would.
	BulkLaneBytes int64
	// ReorderedCommits counts the group commits that became durable before an earlier one.
	ReorderedCommits int

	Machines           map[metadata.NodeID]*Machine
	NodeIDs            []metadata.NodeID // all added machines, including retired machines
	Network            *network
	Checks             *invariantState
	Repairs            int // writes that have replaced damaged entries
	damaged            []damagedEntry
	Healed             bool
	RestoredFromBackup bool // an operator restored every disk from backup
	Diverged           bool // two histories run, and allocate the same IDs

	// MirrorSource connects a process to the source of all mirrors. Set it before creating a
	// mirror.
	MirrorSource func(Runtime, source.DialOptions) source.Remote
	// Registry, if set, configures the schema registry of a node.
	Registry func(*Machine) host.Config
}

// New creates a World. All options except Duration must be resolved.
func New(o Options, settings map[string]string, lateResponseOneIn int) *World {
	w := &World{
		environment: &environment{
			Random: rand.New(rand.NewPCG(o.Seed, 0x74726f757065)),
			Hash:   14695981039346656037,
			Bucket: &Bucket{Memory: objstore.NewMemory()},
		},
		TimeScale:         1,
		Options:           o,
		Settings:          settings,
		lateResponseOneIn: lateResponseOneIn,
	}

	if w.OneIn(3) {
		w.TimeScale = 10
	}
	if w.Options.Duration == 0 {
		w.Options.Duration = 2 * time.Minute * time.Duration(w.TimeScale)
	}

	w.deepCopyMessages = w.OneIn(8)
	w.Clients = newProcess(w, nil)
	w.addInitialMachines()
	return w
}

// NewCluster returns another cluster that shares the time, clients and bucket of w. The caller must
// set its Observer, start its machines and finally kill their processes.
func (w *World) NewCluster(name string, nodes int, settings map[string]string) *World {
	other := &World{
		environment: w.environment, Name: name, Options: w.Options, Settings: settings, TimeScale: w.TimeScale,
	}
	other.Options.Nodes = nodes
	other.addInitialMachines()
	return other
}

func (w *World) addInitialMachines() {
	w.Machines = make(map[metadata.NodeID]*Machine)
	w.Network = newNetwork()
	w.Checks = newInvariantState()

	peers := make(map[metadata.NodeID]transport.Address)
	for id := range metadata.NodeID(w.Options.Nodes) {
		peers[id] = transport.Address{Control: fmt.Sprintf("n%d:9093", id), Bulk: fmt.Sprintf("n%d:9095", id)}
	}

	for id := range metadata.NodeID(w.Options.Nodes) {
		w.Machines[id] = &Machine{ID: id, Disk: NewDisk(), Peers: peers}
		w.NodeIDs = append(w.NodeIDs, id)
		w.Checks.RaftGroup(metadata.MetaRaftGroup).addMember(metadata.MetaReplica(id), id)
	}
}

// Close releases pooled coroutines. All processes must have been killed.
func (w *World) Close() { w.coroutines.close() }

// OneIn returns true with probability 1/n.
func (w *World) OneIn(n int) bool { return w.Random.IntN(n) == 0 }

// Permille returns true with probability n/1000.
func (w *World) Permille(n int) bool { return n > 0 && w.Random.IntN(1000) < n }

// RandIntN returns a random integer in [0, n).
func (w *World) RandIntN(n int) int { return w.Random.IntN(n) }

// RandDuration returns a random duration in [0, d), or 0 if d is not positive.
func (w *World) RandDuration(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return time.Duration(w.Random.Int64N(int64(d)))
}

func (w *World) syncTime(d *Disk) time.Duration {
	t := d.Latency + 200*time.Microsecond + w.RandDuration(1500*time.Microsecond)
	if d.Slow {
		t += w.RandDuration(2 * time.Second)
	}
	return t
}

// After schedules f in the client process after d.
func (w *World) After(d time.Duration, f func()) { w.Clients.After(d, f) }

// Run processes events until the deadline or the first violation.
func (w *World) Run(deadline Instant) {
	for !w.Stopped && len(w.Events.events) > 0 && w.Events.events[0].At <= deadline {
		w.step(w.Events.pop())
	}
	if !w.Stopped {
		w.Now = max(w.Now, deadline) // Skip can pass the deadline.
	}
}

func (w *World) step(e Event) {
	w.Now = e.At
	if e.stop != nil {
		if e.stop.stopped {
			return
		}
		e.stop.done = true
	}

	switch p := e.Process; {
	case !p.Alive:
		// The events of a process end with it.
	case p.Paused:
		p.Delayed = append(p.Delayed, e)
	default:
		w.Steps++
		w.HashUint64(uint64(e.At))
		w.HashUint64(e.seq)
		w.RunInProcess(p, e.Do)
	}
}

// RunInProcess calls f in p, then runs p until it is idle. A panic terminates the process, as in
// production.
func (w *World) RunInProcess(p *Process, f func()) {
	defer func() {
		if cause := recover(); cause != nil {
			if p.Machine == nil {
				panic(cause)
			}
			p.running = nil
			p.world.handleProcessExit(p, cause, debug.Stack())
		}
	}()

	f()
	p.runUntilIdle()
}

// HashUint64 adds v to the run hash.
func (w *World) HashUint64(v uint64) {
	w.Hash ^= v
	w.Hash *= 1099511628211
	w.Hash ^= w.Hash >> 29
}

// HashBytes adds b to the run hash.
func (w *World) HashBytes(b []byte) {
	for len(b) >= 8 {
		w.HashUint64(binary.LittleEndian.Uint64(b))
		b = b[8:]
	}
	for _, c := range b {
		w.HashUint64(uint64(c))
	}
}

// RecordEvent adds the format string to the run hash and the formatted message to the trace.
func (w *World) RecordEvent(p *Process, format string, a ...any) {
	w.HashBytes([]byte(format))
	w.Tracef(p, format, a...)
}

// Tracef appends a line to the trace if tracing is enabled.
func (w *World) Tracef(p *Process, format string, a ...any) {
	if !w.Options.Trace {
		return
	}
	w.Trace = append(w.Trace, fmt.Sprintf("%12s  %-7s  %s",
		time.Duration(w.Now).Round(time.Microsecond), p.Name(), fmt.Sprintf(format, a...)))
}

// RunningMachines returns the machines that have a process, in NodeIDs order.
func (w *World) RunningMachines() []*Machine {
	var up []*Machine
	for _, id := range w.NodeIDs {
		if m := w.Machines[id]; m.Process != nil {
			up = append(up, m)
		}
	}
	return up
}

// IsExcluded reports whether Options.Exclude contains the plan index.
func (w *World) IsExcluded(part int) bool { return slices.Contains(w.Options.Exclude, part) }
