package world

import (
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Options are what a world is made of. The same options make the same run.
type Options struct {
	Seed  uint64
	World string // the kind of world by its name; drawn by the seed if it is empty
	Nodes int    // drawn by the seed if it is 0
	// Everything: each world that is drawn has transactions and members of every kind of group.
	Everything bool
	// of trouble; then everything is healed. By default 2 minutes, or 20 in a calm world
	For time.Duration
	// Operations, if there are any, come instead of all trouble: the cluster is operated so many
	// times, and has to become calm after each.
	Operations int
	Without    []int // faults and clients that are left out, by their numbers in the plan
	Story      bool  // write down what happens
}

// Above is who lives in a world, as far as what happens there concerns them.
type Above interface {
	// Disconnect ends all connections to a machine whose process ended.
	Disconnect(n metadata.NodeID)
	// Wandered notes by how much a node's clock is wrong.
	Wandered(by time.Duration)
	// Aged holds the records that a leader has just deleted, from one offset on, against their ages.
	Aged(p *Process, v *replica.View, from int64)
	// Committed is given the data of an entry when it is first shown to be committed.
	Committed(p *Process, s storage.RaftGroupID, data []byte)
}

// World is one simulated cluster: machines, the network between them, and time.
type World struct {
	Options  Options           // of which nothing is left open any more
	Settings map[string]string // of every node, beside those that all worlds have
	strays   int               // one answer from node to node in so many comes late; 0: none
	Above    Above
	Random   *rand.Rand
	Now      Instant
	Agenda   agenda
	Hash     uint64
	Steps    uint64
	Pace     int   // how slow everything is: calm worlds live longer
	wire     bool  // messages are copied in full on the way
	Memory   int64 // that a node may use, of which it gives each of its parts a share; 0: not known
	// TurnCost is how long a node's one processor takes for a turn; those that come meanwhile wait
	TurnCost time.Duration

	Machines map[metadata.NodeID]*Machine
	Order    []metadata.NodeID // of those that are there, or were
	Network  *network
	Clients  *Process // all clients live in one process that never dies
	Checks   *checks
	Healed   bool
	Over     bool
	Rewound  bool // every disk is a copy of some time ago, and an operator wants it so

	Story      []string
	Violations []Violation

	coroutines coroutines
}

// New makes a world of options that leave nothing open but For.
func New(o Options, settings map[string]string, strays int) *World {
	w := &World{
		Pace:     1,
		Options:  o,
		Settings: settings,
		strays:   strays,
		Random:   rand.New(rand.NewPCG(o.Seed, 0x74726f757065)),
		Hash:     14695981039346656037,
		Machines: make(map[metadata.NodeID]*Machine),
		Network:  newNetwork(),
		Checks:   newChecks(),
	}
	if w.Chance(3) {
		w.Pace = 10
	}
	if w.Options.For == 0 {
		w.Options.For = 2 * time.Minute * time.Duration(w.Pace)
	}
	w.wire = w.Chance(8)
	w.Clients = newProcess(w, nil)
	peers := make(map[metadata.NodeID]transport.Address)
	for id := range metadata.NodeID(o.Nodes) {
		peers[id] = transport.Address{Control: fmt.Sprintf("n%d:9093", id), Bulk: fmt.Sprintf("n%d:9095", id)}
	}
	for id := range metadata.NodeID(o.Nodes) {
		w.Machines[id] = &Machine{ID: id, Disk: NewDisk(), Peers: peers}
		w.Order = append(w.Order, id)
		w.Checks.RaftGroup(metadata.MetaRaftGroup).lives(metadata.MetaReplica(id), id)
	}
	return w
}

// End ends what the world keeps for what is to come. Its processes have ended.
func (w *World) End() { w.coroutines.end() }

// Chance is true once in n times.
func (w *World) Chance(n int) bool { return w.Random.IntN(n) == 0 }

func (w *World) Permille(n int) bool { return n > 0 && w.Random.IntN(1000) < n }

// Pick is one of n.
func (w *World) Pick(n int) int { return w.Random.IntN(n) }

// UpTo is a duration below d.
func (w *World) UpTo(d time.Duration) time.Duration {
	if d <= 0 {
		return 0
	}
	return time.Duration(w.Random.Int64N(int64(d)))
}

func (w *World) syncTime(d *Disk) time.Duration {
	t := 200*time.Microsecond + w.UpTo(1500*time.Microsecond)
	if d.Slow {
		t += w.UpTo(2 * time.Second)
	}
	return t
}

// After has f done to the world once d has passed.
func (w *World) After(d time.Duration, f func()) { w.Clients.After(d, f) }

// Run does what is to come up to a moment.
func (w *World) Run(until Instant) {
	for !w.Over && len(w.Agenda.events) > 0 && w.Agenda.events[0].At <= until {
		w.step(w.Agenda.next())
	}
	if !w.Over {
		w.Now = until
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
	switch p := e.On; {
	case !p.Alive:
	case p.Paused:
		p.Delayed = append(p.Delayed, e)
	default:
		w.Steps++
		w.Mix(uint64(e.At))
		w.Mix(e.seq)
		w.Within(p, e.Do)
	}
}

// Within does something in a process, and what follows from it there. A panic ends the process, as
// in production.
func (w *World) Within(p *Process, f func()) {
	defer func() {
		if cause := recover(); cause != nil {
			if p.Machine == nil {
				panic(cause)
			}
			p.running = nil
			w.died(p, cause, debug.Stack())
		}
	}()
	f()
	p.settle()
}

// Mix adds a number to the hash of the run.
func (w *World) Mix(v uint64) {
	w.Hash ^= v
	w.Hash *= 1099511628211
	w.Hash ^= w.Hash >> 29
}

func (w *World) MixBytes(b []byte) {
	for len(b) >= 8 {
		w.Mix(uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16 | uint64(b[3])<<24 | uint64(b[4])<<32 | uint64(b[5])<<40 | uint64(b[6])<<48 | uint64(b[7])<<56)
		b = b[8:]
	}
	for _, c := range b {
		w.Mix(uint64(c))
	}
}

// Event notes something that happened: it is part of the hash, and of the story.
func (w *World) Event(p *Process, format string, a ...any) {
	if !w.Options.Story {
		w.MixBytes([]byte(format))
		return
	}
	w.MixBytes([]byte(format))
	w.Note(p, format, a...)
}

// Note adds a line to the story.
func (w *World) Note(p *Process, format string, a ...any) {
	if !w.Options.Story {
		return
	}
	w.Story = append(w.Story, fmt.Sprintf("%12s  %-7s  %s", time.Duration(w.Now).Round(time.Microsecond), p.Name(), fmt.Sprintf(format, a...)))
}

// Up are the machines that have a process, in order.
func (w *World) Up() []*Machine {
	var up []*Machine
	for _, id := range w.Order {
		if m := w.Machines[id]; m.Process != nil {
			up = append(up, m)
		}
	}
	return up
}

// Left reports whether a part of the plan is left out.
func (w *World) Left(part int) bool { return slices.Contains(w.Options.Without, part) }
