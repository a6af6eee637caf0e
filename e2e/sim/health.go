package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	healthFaultDuration = 30 * time.Second
	healthRecoveryTime  = 15 * time.Second
	healthProbePause    = 2 * time.Second // the probes dominate the cost of a run
)

var healthScenario = Scenario{
	Name: "health", Description: "starvation, pauses, clock jumps, rack loss and all link failures of one node",
	sizes: []int{3, 5, 9}, racks: 3, duration: 9 * time.Minute, healthFaults: true,
	topics:   []clients.TopicPlan{clients.ProbePlan},
	settings: map[string]string{"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3"},
}

// runHealthFaults alternates between link failures and other faults. Consecutive seeds continue the
// enumeration of both for each cluster size.
func (sim *simulation) runHealthFaults() (plan []Fault) {
	probes := sim.startHealthCluster()

	pairs := max(1, int(sim.Options.Duration/(healthFaultDuration+healthRecoveryTime)/2))
	first := int(uint32(sim.Options.Seed)) / len(sim.scenario.sizes) * pairs

	for i := 0; i < 2*pairs && !sim.Stopped; i++ {
		target := sim.NodeIDs[sim.RandIntN(len(sim.NodeIDs))]
		if leader := sim.Machines[target].Process.Node.MetaLeader(); leader >= 0 && sim.OneIn(3) {
			target = leader
		}

		index := first + i/2
		linkSets := 1<<(len(sim.NodeIDs)-1) - 1 // nonempty sets of the target's links
		f := sim.lostLinksFault(target, 1+index%linkSets, linkDirections[sim.RandIntN(3)])
		if i%2 == 1 {
			types := sim.healthFaultTypes(target)
			f = types[index%len(types)]
		}

		f.Number = i + 1
		f.At = time.Duration(sim.Now)
		f.Duration = healthFaultDuration
		plan = append(plan, f.Fault)
		if !sim.IsExcluded(f.Number) {
			sim.runPersistentFault(f, probes)
			sim.Run(sim.Now.Plus(healthRecoveryTime + sim.RandDuration(time.Second)))
			sim.awaitRecovery()
		}
	}

	sim.finishPersistentFaults()
	return plan
}

// startHealthCluster creates the topics after all nodes have registered, so that they span all racks.
func (sim *simulation) startHealthCluster() []*clients.Probe {
	sim.startMachines()
	sim.Run(sim.Now.Plus(healthRecoveryTime))
	sim.After(0, sim.startClients)
	probes := sim.StartProbes(healthProbePause)
	sim.Run(sim.Now.Plus(faultFreeDuration))
	sim.awaitRecovery()
	return probes
}

// healthFaultTypes returns one fault of each type, on node n, its rack or all nodes.
func (sim *simulation) healthFaultTypes(n metadata.NodeID) []persistentFault {
	node := []metadata.NodeID{n}
	var rack, outside []metadata.NodeID
	var crashes []Fault
	for _, id := range sim.NodeIDs {
		if sim.Rack(id) == sim.Rack(n) {
			rack = append(rack, id)
			crashes = append(crashes, crashFault(id, world.LoseUnsynced, 0))
		} else {
			outside = append(outside, id)
		}
	}

	restart := Fault{end: func(*simulation) {}, begin: func(w *simulation) {
		w.Crash(w.Machines[n], world.LoseUnsynced, "power failure")
		w.After(time.Second, func() { w.Start(w.Machines[n]) })
	}}
	cutOff := cutFault(rack, outside, bothDirections)

	return []persistentFault{
		sim.clusterPauseFault(time.Second + sim.RandDuration(9*time.Second)),
		{Fault: starvationFault(0, 900*time.Millisecond, sim.NodeIDs...)},
		{Fault: starvationFault(2*time.Second, 6*time.Second, n), affected: node},
		{Fault: flappingNodeFault(n), affected: node},
		{Fault: clockJumpFault(sim, n, 0), harmless: true},
		{Fault: combineFaults(fmt.Sprintf("rack %v loses power", rack), crashes...), affected: rack, evicts: true},
		{Fault: cutOff, affected: rack, evicts: true},
		{Fault: combineFaults(fmt.Sprintf("n%d restarts while %s", n, cutOff.Description), cutOff, restart),
			affected: rack, evicts: true},
		{Fault: pauseFault(n, 0), affected: node, evicts: true},
	}
}

// linkDirection selects the traffic that a link failure drops.
type linkDirection string

const (
	bothDirections linkDirection = "to and from"
	outgoing       linkDirection = "to"
	incoming       linkDirection = "from"
)

var linkDirections = [3]linkDirection{bothDirections, outgoing, incoming}

// lostLinksFault cuts the links of node n that the bits of mask select.
func (sim *simulation) lostLinksFault(n metadata.NodeID, mask int, d linkDirection) persistentFault {
	position := slices.Index(sim.NodeIDs, n)
	var lost []metadata.NodeID
	for i := range len(sim.NodeIDs) - 1 {
		if mask&(1<<i) != 0 {
			lost = append(lost, sim.NodeIDs[(position+1+i)%len(sim.NodeIDs)])
		}
	}

	f := persistentFault{Fault: cutFault([]metadata.NodeID{n}, lost, d), affected: []metadata.NodeID{n}, yields: true}
	if len(lost) == 1 { // the two ends are indistinguishable
		f.affected = append(f.affected, lost[0])
	}
	return f
}

func cutFault(nodes, others []metadata.NodeID, d linkDirection) Fault {
	adjust := func(w *simulation, delta int) {
		for _, a := range nodes {
			for _, b := range others {
				if d != incoming {
					w.AdjustBlockCount(a, b, delta)
				}
				if d != outgoing {
					w.AdjustBlockCount(b, a, delta)
				}
			}
		}
	}

	return Fault{
		Description: fmt.Sprintf("traffic of %v %s %v is lost", nodes, d, others),
		begin:       func(w *simulation) { adjust(w, 1) },
		end:         func(w *simulation) { adjust(w, -1) },
	}
}

func combineFaults(description string, all ...Fault) Fault {
	return Fault{
		Description: description,
		begin: func(w *simulation) {
			for _, f := range all {
				f.begin(w)
			}
		},
		end: func(w *simulation) {
			for _, f := range all {
				f.end(w)
			}
		},
	}
}

// clusterPauseFault pauses all nodes once. They resume at slightly different times.
func (sim *simulation) clusterPauseFault(d time.Duration) persistentFault {
	schedule := func(w *simulation) (paused, running time.Duration) {
		return d + w.RandDuration(100*time.Millisecond), time.Hour
	}
	pause := stallFault(fmt.Sprint("all nodes pause for ", d), schedule, sim.NodeIDs)
	return persistentFault{Fault: pause, harmless: true}
}

// starvationFault gives nodes the CPU only briefly, between stalls of a random length.
func starvationFault(minStall, maxStall time.Duration, nodes ...metadata.NodeID) Fault {
	schedule := func(w *simulation) (paused, running time.Duration) {
		return minStall + w.RandDuration(maxStall-minStall), 20 * time.Millisecond
	}
	return stallFault(fmt.Sprintf("%v wait up to %s for the CPU", nodes, maxStall), schedule, nodes)
}

const flapInterval = 6 * time.Second

func flappingNodeFault(n metadata.NodeID) Fault {
	schedule := func(*simulation) (paused, running time.Duration) { return flapInterval, flapInterval }
	return stallFault(fmt.Sprintf("n%d pauses repeatedly", n), schedule, []metadata.NodeID{n})
}

// stallFault pauses and resumes each node according to a schedule until the fault ends.
func stallFault(
	description string, schedule func(*simulation) (paused, running time.Duration), nodes []metadata.NodeID,
) Fault {
	ended := false
	var stall func(w *simulation, p *world.Process)
	stall = func(w *simulation, p *world.Process) {
		if ended {
			return
		}

		p.Paused = true
		paused, running := schedule(w)
		w.After(paused, func() { w.resumeProcess(p) })
		w.After(paused+running, func() { stall(w, p) })
	}

	return Fault{Description: description, end: func(*simulation) { ended = true }, begin: func(w *simulation) {
		for _, n := range nodes {
			stall(w, w.Machines[n].Process)
		}
	}}
}
