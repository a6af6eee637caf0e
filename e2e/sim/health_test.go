package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func runHealthTest(t *testing.T, nodes int, test func(*simulation, []*clients.Probe)) {
	t.Helper()
	r := run(world.Options{Seed: 1, Scenario: "health", Nodes: nodes}, func(w *simulation) []Fault {
		test(w, w.startHealthCluster())
		return nil
	})
	for _, v := range r.Violations {
		t.Error(v)
	}
}

func TestClusterPauseCausesNoElections(t *testing.T) {
	runHealthTest(t, 3, func(w *simulation, probes []*clients.Probe) {
		for _, d := range []time.Duration{2 * time.Second, 10 * time.Second} {
			f := w.clusterPauseFault(d)
			f.Duration = failoverLimit + time.Second
			w.runPersistentFault(f, probes)
		}
	})
}

func TestHalfConnectedNodeYields(t *testing.T) {
	runHealthTest(t, 5, func(w *simulation, probes []*clients.Probe) {
		f := w.lostLinksFault(w.Machines[0].Process.Node.MetaLeader(), 0b1100, bothDirections)
		f.Duration = healthFaultDuration
		w.runPersistentFault(f, probes)
	})
	// The lowest other ID reaches only the metadata leader.
	runHealthTest(t, 5, func(w *simulation, probes []*clients.Probe) {
		leader := int(w.Machines[0].Process.Node.MetaLeader())
		rest := slices.Delete(slices.Clone(w.NodeIDs), leader, leader+1)
		f := persistentFault{Fault: cutFault(rest[:1], rest[1:], bothDirections), affected: rest[:1], yields: true}
		f.Duration = healthFaultDuration
		w.runPersistentFault(f, probes)
	})
}

// The nodes of an isolated rack must not refer clients to each other.
func TestClientsLeaveIsolatedRack(t *testing.T) {
	runHealthTest(t, 5, func(w *simulation, probes []*clients.Probe) {
		rack := w.NodeIDs[:2]
		f := persistentFault{Fault: cutFault(rack, w.NodeIDs[2:], bothDirections), affected: rack, evicts: true}
		f.Duration = healthFaultDuration
		w.runPersistentFault(f, probes)
	})
}

func (sim *simulation) leadsProbePartition(n metadata.NodeID) bool {
	witness := sim.healthyMachine([]metadata.NodeID{n}).Process.Node
	return slices.ContainsFunc(probePartitions(witness), func(p *metadata.Partition) bool {
		l := witness.Leadership(p.RaftGroup)
		return l.Known && l.Node == n
	})
}

func TestLeadershipStaysAwayFromFlappingNode(t *testing.T) {
	runHealthTest(t, 3, func(w *simulation, _ []*clients.Probe) {
		f := flappingNodeFault(2)
		f.begin(w)
		for pauses := range 5 {
			if leads := w.leadsProbePartition(2); leads != (pauses < 2) {
				t.Errorf("after %d pauses: leads = %t", pauses, leads)
			}
			w.Run(w.Now.Plus(2 * flapInterval))
		}
	})
}

func TestLeadershipReturnsAfterEveryGracefulRestart(t *testing.T) {
	runHealthTest(t, 3, func(w *simulation, _ []*clients.Probe) {
		for restart := range 4 {
			w.stopGracefully(w.Machines[2], func() bool { return true })
			if w.Run(w.Now.Plus(6 * time.Second)); !w.leadsProbePartition(2) {
				t.Errorf("leadership did not return after restart %d", restart)
			}
		}
	})
}

// Between its vote and the new leader's first append, a replica has no leader.
func TestLeadershipTransferLeavesNodesReady(t *testing.T) {
	runHealthTest(t, 3, func(w *simulation, _ []*clients.Probe) {
		witness := w.Machines[0].Process.Node
		group := probePartitions(witness)[0].RaftGroup
		before := witness.Leadership(group)

		leader := w.Machines[before.Node].Process
		w.RunInProcess(leader, func() { leader.Node.Replica(group).Send(&replica.TransferLeadership{}) })

		for end := w.Now.Plus(200 * time.Millisecond); w.Now < end; w.Run(w.Now.Plus(100 * time.Microsecond)) {
			if problem := w.describeUnready(nil); problem != "" {
				t.Errorf("during the transfer, %s", problem)
				return
			}
		}
		if got := witness.Leadership(group).Epoch; got == before.Epoch {
			t.Errorf("the leader epoch is still %d, want a later one", got)
		}
	})
}

// Under packet loss, TCP's retransmission backoff stalls each connection of the node independently.
//
// The two ends of a broken link identify the lossy one by their other links: its links have all
// failed within the last minute, and those between its peers have not. The scenario ensures both.
func TestPacketLossLeavesPeersReady(t *testing.T) {
	runHealthTest(t, 3, func(w *simulation, _ []*clients.Probe) {
		// A link also counts as failed before it is first established.
		w.Run(w.Now.Plus(time.Minute))

		// Node health can miss a shorter stall, so two of those never follow each other.
		const visibleStall = 3200 * time.Millisecond
		var stall func(Fault, time.Duration)
		stall = func(f Fault, d time.Duration) {
			f.begin(w)
			w.After(d, func() { f.end(w) })

			next := 200 * time.Millisecond << w.RandIntN(7)
			if d < visibleStall {
				next = max(next, visibleStall)
			}
			w.After(d+w.RandDuration(20*time.Second), func() { stall(f, next) })
		}

		lossy := w.Machines[0].Process.Node.MetaLeader()
		for link := range 2 {
			stall(w.lostLinksFault(lossy, 1<<link, outgoing).Fault, visibleStall)
			stall(w.lostLinksFault(lossy, 1<<link, incoming).Fault, visibleStall)
		}

		duration := longtest.Size(time.Minute, 3*time.Minute)
		for end := w.Now.Plus(duration); w.Now < end && !w.Stopped; w.Run(w.Now.Plus(50 * time.Millisecond)) {
			if problem := w.describeUnready([]metadata.NodeID{lossy}); problem != "" {
				w.ReportViolation(world.AccurateStatus, "%s", problem)
			}
		}
	})
}

func TestHealthScenario(t *testing.T) {
	longtest.Require(t)
	for seed := range seedCount(4) {
		for _, v := range Run(world.Options{Seed: seed, Scenario: "health"}).Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
	}
}
