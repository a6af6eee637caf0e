package sim

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"maps"
	mathrand "math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/combined"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

var background = context.Background()

// Report is the result of a simulation run.
type Report struct {
	Seed        uint64
	Scenario    string        // name, including add-ons
	Hash        uint64        // hash of the event sequence
	Simulated   time.Duration // virtual time
	Events      uint64
	Acked       int                        // acknowledged records
	Repairs     int                        // writes that have replaced damaged entries
	Commits     int                        // acknowledged offset commits
	TxnOutcomes map[history.TxnOutcome]int // transaction counts by outcome
	Outcomes    map[string]int             // completed operations of package combined, by type
	Nodes       int
	Replicas    int // replication factor
	Duration    time.Duration
	Plan        []Fault
	Clients     []string // plan indexes are -1, -2 and so on
	Violations  []world.Violation
	Trace       []string
}

// runMu serializes simulations, because each replaces the process-wide random sources.
var runMu sync.Mutex

// seededReader is a deterministic replacement for crypto/rand.Reader.
type seededReader struct{ source *mathrand.ChaCha8 }

func (r seededReader) Read(b []byte) (int, error) { return r.source.Read(b) }

// Run runs one simulation. Concurrent calls are serialized, because etcd/raft reads election
// timeouts from the global crypto/rand.Reader.
func Run(o world.Options) Report { return run(o, (*simulation).runPlan) }

func run(o world.Options, body func(*simulation) []Fault) Report {
	runMu.Lock()
	defer runMu.Unlock()
	defer reduceGCFrequency()()

	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], o.Seed)
	before := rand.Reader
	rand.Reader = seededReader{mathrand.NewChaCha8(seed)}
	uuid.SetRand(rand.Reader)
	defer func() {
		rand.Reader = before
		uuid.SetRand(nil)
	}()

	sim := newSimulation(o)
	plan := body(sim)
	sim.teardown()

	return Report{
		Seed:        o.Seed,
		Scenario:    sim.scenario.Name,
		Replicas:    sim.Replicas,
		Hash:        sim.Hash,
		Simulated:   time.Duration(sim.Now),
		Events:      sim.Steps,
		Acked:       sim.Acked,
		Repairs:     sim.Repairs,
		Commits:     sim.Commits(),
		TxnOutcomes: sim.TxnOutcomeCounts(),
		Outcomes:    sim.outcomes,
		Nodes:       sim.Options.Nodes,
		Duration:    sim.Options.Duration,
		Plan:        plan,
		Clients:     sim.clientNames(),
		Violations:  sim.Violations,
		Trace:       sim.Trace,
	}
}

// simulation is the state of one run: the cluster, clients and scenario.
type simulation struct {
	*clients.Load
	scenario        Scenario
	maintenanceNode *world.Machine // nil if no node is in maintenance
	hasOperations   bool           // the plan includes operator actions
	limitsRebuilds  bool           // limitRebuilds has been called
	outcomes        map[string]int // see Report.Outcomes
}

// newSimulation creates a simulation, deriving unset options from the seed.
func newSimulation(o world.Options) *simulation {
	scenario, replicas := resolveScenario(&o)
	lateResponseOneIn := 0
	if scenario.transactional {
		lateResponseOneIn = clients.DuplicateOneIn
	}

	w := world.New(o, scenario.settings, lateResponseOneIn)
	w.Memory = scenario.memory
	w.Racks = scenario.racks
	w.BulkLaneBytes = scenario.bulkLaneBytes
	if scenario.registry {
		enableRegistry(w)
	}

	load := clients.New(w, scenario.topics, replicas, scenario.transactional)
	load.TopicDefaults = scenario.topicDefaults
	load.OffsetsExpire = scenario.expiresOffsets()
	return &simulation{Load: load, scenario: scenario}
}

// runPlan injects the planned faults, heals them and runs the final checks.
func (sim *simulation) runPlan() []Fault {
	if sim.scenario.healthFaults {
		return sim.runHealthFaults()
	}
	if sim.scenario.moveActions {
		return sim.runMoveActions()
	}
	if sim.scenario.slowLinks {
		return sim.runSlowLinks()
	}
	if sim.scenario.persistentFaults {
		return sim.runPersistentFaults()
	}
	if sim.scenario.run != nil {
		sim.outcomes = sim.scenario.run(sim.World)
		sim.Acked = sim.outcomes[combined.Acknowledged]
		return nil
	}

	plan := sim.buildPlan()
	sim.startCluster()
	sim.schedulePlan(plan)
	if sim.Options.Operations > 0 {
		sim.runOperations(plan)
	} else {
		sim.Run(world.Instant(sim.Options.Duration))
	}

	if !sim.Stopped {
		sim.heal()
		for _, f := range plan {
			if f.afterHealing && !sim.IsExcluded(f.Number) {
				sim.RecordEvent(sim.Clients, "late fault")
				sim.Tracef(sim.Clients, "FAULT %s", f)
				f.begin(sim)
			}
		}
		sim.converge()
	}
	return plan
}

// startCluster starts the machines and clients.
func (sim *simulation) startCluster() {
	sim.startMachines()
	sim.startClients()
}

func (sim *simulation) startMachines() {
	if sim.scenario.bootstrapFaults {
		sim.startWithBootstrapFaults()
	} else {
		for _, id := range sim.NodeIDs {
			sim.After(sim.RandDuration(2*time.Second), func() { sim.Start(sim.Machines[id]) })
		}
	}
}

// teardown kills all processes and releases their resources.
func (sim *simulation) teardown() {
	for _, m := range sim.RunningMachines() {
		m.Process.Kill()
		m.Process = nil
	}
	sim.Clients.Kill()
	sim.Close()
}

// hasClient reports whether the named client is in the scenario and not excluded.
func (sim *simulation) hasClient(client string) bool {
	i := slices.Index(sim.clientNames(), client)
	return i >= 0 && !sim.IsExcluded(clientPlanIndex(i))
}

func (sim *simulation) clientNames() (all []string) {
	if sim.scenario.run != nil {
		return sim.scenario.actors
	}
	for _, c := range sim.scenario.workloads {
		all = append(all, c.name)
	}
	return all
}

// startClients creates the topics, then starts every client that is not excluded.
func (sim *simulation) startClients() {
	sim.Spawn("setup", func(c *clients.Client) {
		sim.CreateTopics(c)
		for i, member := range sim.scenario.workloads {
			if !sim.IsExcluded(clientPlanIndex(i)) {
				sim.Spawn(member.name, member.run)
			}
		}
	})
}

// heal ends every fault.
func (sim *simulation) heal() {
	sim.RecordEvent(sim.Clients, "all faults healed")
	sim.Healed = true

	clear(sim.Network.Blocked)
	sim.Network.Noise = nil
	sim.Network.BytesPerSecond = 0
	sim.ResponseLossPermille = 0
	sim.healBucket()

	for _, id := range sim.NodeIDs {
		m := sim.Machines[id]
		m.Disk.Slow = false
		m.Disk.Hung = false
		m.Disk.CrashOnWrite = false
		m.Disk.SetFull(false)
		if m.Process != nil {
			sim.resumeProcess(m.Process)
		}
		sim.Start(m)
	}

	if m := sim.maintenanceNode; m != nil {
		sim.Spawn("operator", func(c *clients.Client) {
			o := &operator{Client: c, world: sim, retryTimeout: longRetryTimeout}
			o.toggleMaintenance(m)
		})
	}
}

// converge waits for the healed cluster to stabilize and runs the final checks.
func (sim *simulation) converge() {
	sim.waitForClientRecovery()
	sim.Stopping = true
	sim.Run(sim.Now.Plus(2 * clients.RequestTimeout)) // let clients finish
	if !sim.waitForConvergence() {
		return
	}

	sim.CheckTransactions()
	sim.CheckShareGroup()
	sim.CheckStreamsGroup()
	sim.CheckConsumerGroup()
	sim.CheckRegistry()
	if !sim.waitForConvergence() { // a paused client may have sent its last batches during the checks
		return
	}

	sim.verifyHistory()
	sim.WaitForResponses()
	sim.CheckResourcesReleased()
	sim.WaitForCompaction()
	sim.checkBucket()
}

// waitForConvergence waits for the cluster to stabilize. It returns false after a timeout or
// violation.
func (sim *simulation) waitForConvergence() bool {
	deadline := sim.Now.Plus(clients.ConvergenceTimeout)
	reason := sim.describeUnconverged()
	for reason != "" && !sim.Stopped && sim.Now < deadline {
		sim.Run(sim.Now.Plus(500 * time.Millisecond))
		reason = sim.describeUnconverged()
	}

	if reason != "" && !sim.Stopped {
		sim.traceReplicaStates()
		sim.ReportViolation(world.Converges, "%s", reason)
	}
	return reason == "" && !sim.Stopped
}

// waitForClientRecovery runs the clients after healing until the classic group has rebalanced,
// which may require sessions to expire.
func (sim *simulation) waitForClientRecovery() {
	healed := sim.Now
	sim.Run(healed.Plus(clients.RecoveryPeriod))

	members := sim.hasClient("member-a") || sim.hasClient("member-b")
	for sim.TopicsCreated && members && sim.LastAssignedAt < healed {
		if sim.Now > healed.Plus(clients.ConvergenceTimeout) {
			sim.ReportViolation(world.Converges,
				"no group member received an assignment within %s after faults were healed", clients.ConvergenceTimeout)
		}
		if sim.Stopped {
			return
		}
		sim.Run(sim.Now.Plus(time.Second))
	}
}

// traceReplicaStates writes every replica's view to the trace.
func (sim *simulation) traceReplicaStates() {
	for _, m := range sim.RunningMachines() {
		image := m.Process.Node.Image()
		for _, s := range slices.Sorted(maps.Keys(sim.Checks.RaftGroups)) {
			if ref := m.Process.Node.Replica(s); ref != nil {
				v := ref.View()
				sim.Tracef(m.Process,
					"Raft group %d: replica %d, role %d, epoch %d, leader %d, offsets %d-%d, applied %d, members %v",
					s, v.Replica, v.Role, v.Epoch, v.Leader,
					v.LogStart, v.HighWatermark, v.Applied(), v.Conf)
			}
			if p := image.RaftGroup(s); p != nil {
				sim.Tracef(m.Process, "Raft group %d metadata: %+v", s, *p)
			}
		}
	}
}

// describeUnconverged returns the reason that the cluster is not stable, or "".
func (sim *simulation) describeUnconverged() string {
	damage := sim.ScrubDamagedEntries()
	for _, m := range sim.Members() {
		p := m.Process
		switch {
		case p == nil || p.Node == nil:
			return fmt.Sprintf("%s is down", m.Name())
		case p.Node.Status().Quarantined > 0 && !m.MayExit:
			return fmt.Sprintf("%s has a replica in quarantine", m.Name())
		case !p.Serving:
			return fmt.Sprintf("%s does not serve clients", m.Name())
		}
	}

	image := sim.Image()
	if image.Meta == nil {
		return "the cluster has not bootstrapped"
	}
	if reason := sim.describeUnderReplicated(image); reason != "" {
		return reason
	}
	if reason := describeImbalance(image); reason != "" && sim.hasOperations {
		return reason
	}

	if reason := sim.describeDivergence(metadata.MetaRaftGroup, placement(image.Meta)); reason != "" {
		return reason
	}
	for _, name := range slices.Sorted(maps.Keys(image.Topics)) {
		for _, p := range image.Topics[name].Partitions {
			if reason := sim.describeDivergence(p.RaftGroup, placement(p)); reason != "" {
				return fmt.Sprintf("%s-%d: %s", name, p.Index, reason)
			}
		}
	}

	return cmp.Or(damage, sim.DescribeHangingTxn())
}

// placement maps a partition's replicas to their nodes.
func placement(p *metadata.Partition) map[storage.ReplicaID]metadata.NodeID {
	at := make(map[storage.ReplicaID]metadata.NodeID)
	for _, r := range p.Replicas {
		at[r.ID] = r.Node
	}
	return at
}

// describeDivergence returns "" if a Raft group has one leader and its replicas have equal
// progress. Otherwise it describes the problem.
func (sim *simulation) describeDivergence(
	s storage.RaftGroupID, replicas map[storage.ReplicaID]metadata.NodeID,
) string {
	var first *replica.View
	leaders := 0
	for _, r := range slices.Sorted(maps.Keys(replicas)) {
		n := replicas[r]
		if sim.Machines[n].Process == nil {
			return fmt.Sprintf("n%d is down and hosts replica %d of Raft group %d", n, r, s)
		}

		ref := sim.Machines[n].Process.Node.Replica(s)
		if ref != nil && ref.View().Role == replica.Leader {
			leaders++
			if conf := ref.View().Conf; len(conf.GetVotersOutgoing()) > 0 {
				return fmt.Sprintf("Raft group %d is in a joint configuration: %v", s, conf)
			}
		}

		if sim.HasLostState(r) {
			continue // a replica with undetected corruption may still be the leader
		}
		if ref == nil {
			return fmt.Sprintf("n%d has no replica of Raft group %d", n, s)
		}

		v := ref.View()
		if first == nil {
			first = v
		}
		if v.HighWatermark != first.HighWatermark || v.Applied() != first.Applied() || v.LogStart != first.LogStart {
			return fmt.Sprintf(
				"Raft group %d has high watermark %d (applied %d) on replica %d, but %d (applied %d) on replica %d",
				s, first.HighWatermark, first.Applied(), first.Replica,
				v.HighWatermark, v.Applied(), r)
		}
	}

	if leaders != 1 {
		return fmt.Sprintf("Raft group %d has %d leaders, want 1", s, leaders)
	}
	return ""
}
