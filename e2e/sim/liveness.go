package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	failoverLimit = 15 * time.Second // from the start of a fault until writes must succeed
	// maxProbeGap is the time allowed between successful probes after failoverLimit. It covers
	// attempts through a faulty bootstrap node.
	maxProbeGap = 5 * time.Second
	// statusGrace is the time for which a status may be wrong, because the workloads create topics
	// and transfer leaderships.
	statusGrace             = 10 * time.Second
	persistentFaultDuration = 45 * time.Second // long enough for metadata fencing
	faultFreeDuration       = 25 * time.Second // before each fault
)

// runPersistentFaults injects one fault at a time and checks the cluster while the fault lasts.
func (sim *simulation) runPersistentFaults() (plan []Fault) {
	faults := sim.planPersistentFaults()
	sim.startCluster()
	probes := sim.StartProbes(0)

	for _, f := range faults {
		plan = append(plan, f.Fault)
		sim.Run(max(sim.Now, world.Instant(f.At)))
		if !sim.Stopped && !sim.IsExcluded(f.Number) {
			sim.awaitRecovery()
			sim.runPersistentFault(f, probes)
			sim.Run(sim.Now.Plus(faultFreeDuration))
		}
	}

	sim.finishPersistentFaults()
	return plan
}

func (sim *simulation) runPersistentFault(f persistentFault, probes []*clients.Probe) {
	sim.RecordEvent(sim.Clients, "fault begins")
	sim.Tracef(sim.Clients, "FAULT %s", f.Fault)

	f.begin(sim)
	if f.affected == nil && !f.harmless {
		sim.checkUniformFault(f)
	} else {
		sim.checkPartialFault(f, probes)
	}
	f.end(sim)
}

func (sim *simulation) finishPersistentFaults() {
	sim.awaitRecovery()
	if !sim.Stopped {
		sim.heal()
		sim.converge()
	}
}

// awaitRecovery waits for the current hold-downs to end, and verifies that the cluster has recovered.
func (sim *simulation) awaitRecovery() {
	var longest time.Duration
	for _, m := range sim.RunningMachines() {
		for _, s := range m.Process.Node.HealthView().Nodes {
			longest = max(longest, s.HoldDown)
		}
	}

	sim.Run(sim.Now.Plus(longest))
	sim.expectStatus("without a fault", sim.describeIncompleteRecovery)
}

func (sim *simulation) planPersistentFaults() (plan []persistentFault) {
	for at := faultFreeDuration; at < sim.Options.Duration; at += persistentFaultDuration + faultFreeDuration {
		order := sim.Random.Perm(len(sim.NodeIDs))
		types := sim.persistentFaultTypes(sim.NodeIDs[order[0]], sim.NodeIDs[order[len(order)-1]])
		f := types[(sim.Options.Seed+uint64(len(plan)))%uint64(len(types))]
		f.Number = len(plan) + 1
		f.At = at + sim.RandDuration(time.Second)
		f.Duration = persistentFaultDuration
		plan = append(plan, f)
	}
	return plan
}

// checkUniformFault verifies that a uniformly slow cluster does not fail over, and that nodes rejoin.
func (sim *simulation) checkUniformFault(f persistentFault) {
	before := sim.probeEpochs(sim.healthyMachine(nil))
	sim.Run(sim.Now.Plus(f.Duration))
	if after := sim.probeEpochs(sim.healthyMachine(nil)); !f.restarts && !slices.Equal(before, after) {
		sim.ReportViolation(world.StableLeaders, "%s: leader epochs changed from %v to %v",
			f.Description, before, after)
	}

	for _, m := range sim.RunningMachines() {
		if s := m.Process.Node.HealthView().Local(); !s.Serving() {
			sim.ReportViolation(world.AccurateStatus, "%s: %s is unhealthy: %s", f.Description, m.Name(), s.Cause)
		}
	}

	if f.restarts {
		sim.expectStatus(f.Description, func() string { return sim.describeUnready(nil) })
	}
}

// checkPartialFault verifies that writes resume and continue, and that the status shows the fault.
func (sim *simulation) checkPartialFault(f persistentFault, probes []*clients.Probe) {
	start := sim.Now
	witness := sim.healthyMachine(f.affected)
	before := sim.probeEpochs(witness)

	// A fault that is not harmless may change leaders until failoverLimit, so the epochs are
	// compared from then on.
	sim.Run(start.Plus(failoverLimit))
	if !f.harmless {
		before = sim.probeEpochs(witness)
	}

	for ; sim.Now < start.Plus(f.Duration) && !sim.Stopped; sim.Run(sim.Now.Plus(time.Second)) {
		for _, p := range probes {
			if gap := time.Duration(sim.Now - p.WaitingSince); gap > maxProbeGap {
				sim.ReportViolation(world.Available, "%s: after %s, %s has accepted no write for %s",
					f.Description, time.Duration(sim.Now-start), p.Name, gap)
			}
		}
	}

	if after := sim.probeEpochs(witness); (f.evicts || f.harmless) && !slices.Equal(before, after) {
		sim.ReportViolation(world.StableLeaders, "%s: leader epochs changed from %v to %v after the failover",
			f.Description, before, after)
	}

	sim.expectStatus(f.Description, func() string { return sim.describeUnready(f.affected) })
	sim.expectStatus(f.Description, func() string { return sim.describeHiddenFault(f, witness) })
}

// expectStatus reports a violation unless describe returns "" within statusGrace.
func (sim *simulation) expectStatus(situation string, describe func() string) {
	for deadline := sim.Now.Plus(statusGrace); !sim.Stopped; sim.Run(sim.Now.Plus(100 * time.Millisecond)) {
		problem := describe()
		if problem == "" {
			return
		}
		if sim.Now > deadline {
			sim.ReportViolation(world.AccurateStatus, "%s: %s", situation, problem)
		}
	}
}

// describeUnready returns the reason that a node outside except is not ready, or "".
func (sim *simulation) describeUnready(except []metadata.NodeID) string {
	for _, m := range sim.RunningMachines() {
		if err := m.Process.Node.CheckReady(); err != nil && !slices.Contains(except, m.ID) {
			return fmt.Sprintf("%s is not ready: %v", m.Name(), err)
		}
	}
	return ""
}

// describeIncompleteRecovery returns "" if the cluster is healthy, ready and balanced.
func (sim *simulation) describeIncompleteRecovery() string {
	witness := sim.healthyMachine(nil).Process
	if h := sim.assessHealth(witness); !h.Healthy {
		return fmt.Sprintf("the cluster is unhealthy: %+v", h.Problems)
	}

	for _, p := range probePartitions(witness.Node) {
		if witness.Node.Leadership(p.RaftGroup).Node != p.Replicas[0].Node {
			return fmt.Sprintf("%s is not led by its preferred replica", clusterhealth.PartitionName(p))
		}
	}
	return sim.describeUnready(nil)
}

// describeHiddenFault returns "" if readiness, cluster health and the ISR reflect the fault.
func (sim *simulation) describeHiddenFault(f persistentFault, witness *world.Machine) string {
	h := sim.assessHealth(witness.Process)
	if sim.Stopped {
		return ""
	}

	unready := 0
	for _, id := range f.affected {
		reported := slices.ContainsFunc(h.Problems, func(p clusterhealth.Problem) bool {
			return p.Node == id && slices.Contains(nodeProblems, p.Kind)
		})
		p := sim.Machines[id].Process
		ready := p != nil && !p.Paused && p.Node.CheckReady() == nil

		contradictsReport := reported && (ready || h.Healthy)
		hidesUnready := !ready && h.Healthy
		omitsEviction := f.evicts && !reported
		if contradictsReport || hidesUnready || omitsEviction {
			return fmt.Sprintf("n%d has ready=%t, but cluster healthy=%t: %+v", id, ready, h.Healthy, h.Problems)
		}
		if !ready {
			unready++
		}
	}

	if f.yields && unready != 1 {
		return fmt.Sprintf("%d of the nodes %v are not ready, want 1", unready, f.affected)
	}
	if f.evicts {
		return sim.describeStaleLeadership(witness.Process.Node, f.affected[0])
	}
	return ""
}

var nodeProblems = []clusterhealth.Kind{clusterhealth.NodeDown, clusterhealth.NodeImpaired, clusterhealth.NodeFenced}

// describeStaleLeadership returns "" if the evicted node leads no probe partition, and is in an ISR
// only if it can still replicate.
func (sim *simulation) describeStaleLeadership(witness *node.Node, evicted metadata.NodeID) string {
	replicates := sim.Network.BulkBlocked != nil // only its outgoing appends are blocked
	for _, p := range probePartitions(witness) {
		l := witness.Leadership(p.RaftGroup)
		staleISR := !replicates && slices.Contains(l.InSync, evicted)
		if !l.Known || l.Node == evicted || staleISR {
			return fmt.Sprintf("%s has leadership %+v", clusterhealth.PartitionName(p), l)
		}
	}
	return ""
}

// assessHealth runs the simulation until the node has assessed the cluster health.
func (sim *simulation) assessHealth(p *world.Process) (h clusterhealth.Cluster) {
	done := false
	sim.RunInProcess(p, func() {
		world.Runtime{Process: p}.Go(func() {
			h = p.Node.Health(background)
			done = true
		})
	})

	for !done && !sim.Stopped {
		sim.Run(sim.Now.Plus(10 * time.Millisecond))
	}
	return h
}

// healthyMachine returns the first running machine that is not affected, or any machine otherwise.
func (sim *simulation) healthyMachine(affected []metadata.NodeID) *world.Machine {
	all := sim.RunningMachines()
	unaffected := slices.IndexFunc(all, func(m *world.Machine) bool { return !slices.Contains(affected, m.ID) })
	return all[max(0, unaffected)]
}

// probeEpochs returns the leader epochs of the probe partitions, as known to a machine.
func (sim *simulation) probeEpochs(m *world.Machine) (epochs []int32) {
	if sim.Stopped {
		return nil // the node may have exited
	}
	for _, p := range probePartitions(m.Process.Node) {
		epochs = append(epochs, m.Process.Node.Leadership(p.RaftGroup).Epoch)
	}
	return epochs
}

func probePartitions(n *node.Node) []*metadata.Partition {
	if t := n.Image().Topics[clients.ProbePlan.Name]; t != nil {
		return t.Partitions
	}
	return nil
}
