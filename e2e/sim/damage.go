package sim

import (
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// damageScenario adds frequent damage on all replicas to the default faults.
var damageScenario = Scenario{
	Name: "damage", Description: "damaged entries in different places on all replicas, with the default faults",
	minNodes: 3, maxNodes: 3, noClockJumps: true, latentDamage: true,
	faults:   slices.Concat(defaultFaults, slices.Repeat([]faultType{faultDamage}, len(defaultFaults)/2)),
	settings: compactionSettings, topics: compactionTopics,
	workloads: append([]workload{{"keyed-a", clients.RunKeyedProducer}, {"end", clients.RunReadToEndConsumer}},
		defaultWorkloads...),
}

// damageInterval is the time between two injections of a damageFault on each node.
const damageInterval = 200 * time.Millisecond

// damageFault repeatedly damages committed entries on all nodes, whether or not they are running.
func damageFault(sim *simulation, d time.Duration) Fault {
	unreliable := sim.diskFaultNode() // before any node joins
	return Fault{Description: "committed entries are damaged on all nodes", Duration: d, begin: func(w *simulation) {
		w.limitRebuilds(unreliable)
		for at := time.Duration(0); at < d; at += damageInterval {
			w.After(at, func() {
				if w.Healed {
					return
				}
				for _, m := range w.Members() {
					w.DamageCommittedEntries(m, unreliable)
				}
			})
		}
	}}
}

// rebuildLimitInterval is well below the time for which a replica waits before its rebuild.
const rebuildLimitInterval = time.Second

// limitRebuilds calls World.LimitRebuilds periodically for the rest of the run.
func (sim *simulation) limitRebuilds(unreliable metadata.NodeID) {
	if sim.limitsRebuilds {
		return
	}
	sim.limitsRebuilds = true

	var check func()
	check = func() {
		sim.LimitRebuilds(unreliable)
		sim.After(rebuildLimitInterval, check)
	}
	check()
}
