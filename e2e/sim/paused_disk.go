package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// pausedDiskScenario makes leaders acknowledge entries that their own disks lack (ADR 40).
var pausedDiskScenario = Scenario{
	Name: "paused-disk", Description: "pauses of one disk, with crashes, power failures and elections inside them",
	minNodes: 3, maxNodes: 5, noClockJumps: true,
	faults: slices.Concat(slices.Repeat([]faultType{faultPausedDisk}, 8), []faultType{
		faultKill, faultPartition, faultOneWayPartition, faultLeaderTransfer, faultSlowLinks, faultShutdown,
	}),
	settings: compactionSettings, topics: compactionTopics,
	workloads: append([]workload{{"keyed-a", clients.RunKeyedProducer}, {"end", clients.RunReadToEndConsumer}},
		defaultWorkloads...),
}

// pausedDiskFault holds the writes of a node for up to 6 seconds. Most pauses contain another
// fault.
func pausedDiskFault(sim *simulation, n metadata.NodeID, d time.Duration) Fault {
	d /= 2
	at := sim.RandDuration(d)
	inner := []Fault{
		crashFault(n, world.LoseUnsynced, d-at),
		crashFault(n, world.KeepUnsyncedPrefix, d-at),
		clusterPowerLossFault(d - at),
		leaderTransferFault(d - at),
		flappingFault(n, d-at),
		{Description: "nothing else fails", begin: func(*simulation) {}},
	}[sim.RandIntN(6)]

	return Fault{
		Description: fmt.Sprintf("the disk of n%d pauses, and then %s", n, inner.Description),
		Duration:    d,
		begin: func(w *simulation) {
			w.Machines[n].Disk.Hung = true
			w.After(at, func() {
				if !w.Healed {
					inner.begin(w)
				}
			})
		},
		end: func(w *simulation) {
			w.Machines[n].Disk.Hung = false
			if inner.end != nil {
				inner.end(w)
			}
		},
	}
}
