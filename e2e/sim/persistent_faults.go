package sim

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// persistentFault is a fault of the liveness or health scenario, with the behavior that it requires.
type persistentFault struct {
	Fault
	affected []metadata.NodeID // all other nodes must be ready; nil if the fault affects all nodes equally
	// evicts is set if the first affected node must lose its readiness, leaderships and ISR
	// memberships.
	evicts   bool
	yields   bool // exactly one affected node must lose its readiness
	harmless bool // writes must resume without any change of leadership
	// restarts is set if a fault that affects all nodes includes a restart, so leaders may change.
	restarts bool
}

// persistentFaultTypes returns one fault of each type. Link faults are between a and b, and node
// faults are on a. Seed n starts with type n, which the mutants rely on.
func (sim *simulation) persistentFaultTypes(a, b metadata.NodeID) []persistentFault {
	onNode := func(f Fault) persistentFault {
		return persistentFault{Fault: f, affected: []metadata.NodeID{a}, evicts: true}
	}
	onLink := func(f Fault) persistentFault { return persistentFault{Fault: f, affected: []metadata.NodeID{a, b}} }

	latency := time.Second + sim.RandDuration(3*time.Second)
	var reconnect func()

	return []persistentFault{
		onNode(Fault{
			Description: fmt.Sprintf("the disk of n%d hangs", a),
			begin:       func(w *simulation) { w.Machines[a].Disk.Hung = true },
			end:         func(w *simulation) { w.Machines[a].Disk.Hung = false },
		}),
		onNode(diskLatencyFault(latency, a)),
		onNode(bulkFault(fmt.Sprintf("from n%d", a), func(from, _ metadata.NodeID) bool { return from == a })),
		onLink(Fault{
			Description: fmt.Sprintf("the link between n%d and n%d is cut", a, b),
			begin: func(w *simulation) {
				w.AdjustBlockCount(a, b, 1)
				w.AdjustBlockCount(b, a, 1)
			},
			end: func(w *simulation) {
				w.AdjustBlockCount(a, b, -1)
				w.AdjustBlockCount(b, a, -1)
			},
		}),
		{Fault: diskLatencyFault(latency, sim.NodeIDs...)},
		{Fault: slowRejoinFault(a), restarts: true},
		onLink(oneWayPartitionFault(a, b, 0)),
		{
			Fault:    bulkFault(fmt.Sprintf("to n%d", a), func(_, to metadata.NodeID) bool { return to == a }),
			affected: []metadata.NodeID{a},
		},
		onLink(bulkFault(fmt.Sprintf("from n%d to n%d", a, b),
			func(from, to metadata.NodeID) bool { return from == a && to == b })),
		onNode(pauseFault(a, 0)),
		onNode(crashFault(a, world.LoseUnsynced, 0)),
		onNode(Fault{
			Description: fmt.Sprintf("n%d is isolated", a),
			begin:       func(w *simulation) { reconnect = w.Isolate(a) },
			end:         func(*simulation) { reconnect() },
		}),
	}
}

func diskLatencyFault(latency time.Duration, nodes ...metadata.NodeID) Fault {
	set := func(d time.Duration) func(*simulation) {
		return func(w *simulation) {
			for _, n := range nodes {
				w.Machines[n].Disk.Latency = d
			}
		}
	}
	return Fault{Description: fmt.Sprintf("syncs take %s on %v", latency, nodes), begin: set(latency), end: set(0)}
}

func bulkFault(routes string, blocked func(from, to metadata.NodeID) bool) Fault {
	return Fault{
		Description: fmt.Sprintf("bulk traffic %s is blocked", routes),
		begin:       func(w *simulation) { w.Network.BulkBlocked = blocked },
		end:         func(w *simulation) { w.Network.BulkBlocked = nil },
	}
}

// slowRejoinFault restarts a node while a round trip exceeds the base handshake timeout.
func slowRejoinFault(n metadata.NodeID) Fault {
	return Fault{
		Description: fmt.Sprintf("n%d restarts on a slow network", n),
		begin: func(w *simulation) {
			w.Network.Latency = 260 * time.Millisecond
			w.Crash(w.Machines[n], world.KeepUnsyncedPrefix, "killed")
			w.After(time.Second, func() { w.Start(w.Machines[n]) })
		},
		end: func(w *simulation) { w.Network.Latency = 0 },
	}
}
