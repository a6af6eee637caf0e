package sim

import (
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
	Commits     int                        // acknowledged offset commits
	TxnOutcomes map[history.TxnOutcome]int // transaction counts by outcome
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

func (e seededReader) Read(b []byte) (int, error) { return e.source.Read(b) }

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
	w := newSimulation(o)
	plan := body(w)
	w.teardown()
	return Report{
		Seed:        o.Seed,
		Scenario:    w.scenario.Name,
		Replicas:    w.Replicas,
		Hash:        w.Hash,
		Simulated:   time.Duration(w.Now),
		Events:      w.Steps,
		Acked:       w.Acked,
		Commits:     w.Commits(),
		TxnOutcomes: w.TxnOutcomeCounts(),
		Nodes:       w.Options.Nodes,
		Duration:    w.Options.Duration,
		Plan:        plan,
		Clients:     w.clientNames(),
		Violations:  w.Violations,
		Trace:       w.Trace,
	}
}

// simulation is the state of one run: the cluster, clients and scenario.
type simulation struct {
	*clients.Load
	scenario        Scenario
	maintenanceNode *world.Machine // nil if no node is in maintenance
	hasOperations   bool           // the plan includes operator actions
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
	load := clients.New(w, scenario.topics, replicas, scenario.transactional)
	load.TopicDefaults = scenario.topicDefaults
	load.OffsetsExpire = scenario.expiresOffsets()
	return &simulation{Load: load, scenario: scenario}
}

// runPlan injects the planned faults, heals them and runs the final checks.
func (w *simulation) runPlan() []Fault {
	if w.scenario.persistentFaults {
		return w.runPersistentFaults()
	}
	plan := w.buildPlan()
	w.startCluster()
	w.schedulePlan(plan)
	if w.Options.Operations > 0 {
		w.runOperations(plan)
	} else {
		w.Run(world.Instant(w.Options.Duration))
	}
	if !w.Stopped {
		w.heal()
		for _, f := range plan {
			if f.afterHealing && !w.IsExcluded(f.Number) {
				w.RecordEvent(w.Clients, "late fault")
				w.Tracef(w.Clients, "FAULT %s", f)
				f.begin(w)
			}
		}
		w.converge()
	}
	return plan
}

// startCluster starts the machines and clients.
func (w *simulation) startCluster() {
	if w.scenario.bootstrapFaults {
		w.startWithBootstrapFaults()
	} else {
		for _, id := range w.NodeIDs {
			w.After(w.RandDuration(2*time.Second), func() { w.Start(w.Machines[id]) })
		}
	}
	w.startClients()
}

// teardown kills all processes and releases their resources.
func (w *simulation) teardown() {
	for _, m := range w.RunningMachines() {
		m.Process.Kill()
		m.Process = nil
	}
	w.Clients.Kill()
	w.Close()
}

// hasClient reports whether the named client is in the scenario and not excluded.
func (w *simulation) hasClient(client string) bool {
	i := slices.Index(w.clientNames(), client)
	return i >= 0 && !w.IsExcluded(-1-i)
}

func (w *simulation) clientNames() (all []string) {
	for _, c := range w.scenario.workloads {
		all = append(all, c.name)
	}
	return all
}

// startClients creates the topics, then starts every client that is not excluded.
func (w *simulation) startClients() {
	w.Spawn("setup", func(c *clients.Client) {
		w.CreateTopics(c)
		for i, member := range w.scenario.workloads {
			if !w.IsExcluded(-1 - i) {
				w.Spawn(member.name, member.run)
			}
		}
	})
}

// heal ends every fault.
func (w *simulation) heal() {
	w.RecordEvent(w.Clients, "all faults healed")
	w.Healed = true
	clear(w.Network.Blocked)
	w.Network.Noise = nil
	w.ResponseLossPermille = 0
	w.healBucket()
	for _, id := range w.NodeIDs {
		m := w.Machines[id]
		m.Disk.Slow, m.Disk.CrashOnWrite = false, false
		m.Disk.SetFull(false)
		if m.Process != nil {
			w.resumeProcess(m.Process)
		}
		w.Start(m)
	}
	for _, id := range w.NodeIDs {
		w.scheduleAllPeerChecks(id)
	}
	if m := w.maintenanceNode; m != nil {
		w.Spawn("operator", func(c *clients.Client) {
			(&operator{Client: c, world: w, retryTimeout: longRetryTimeout}).toggleMaintenance(m)
		})
	}
}

// converge waits for the healed cluster to stabilize and runs the final checks.
func (w *simulation) converge() {
	w.waitForClientRecovery()
	w.Stopping = true
	w.Run(w.Now.Plus(2 * clients.RequestTimeout)) // let clients finish
	if !w.waitForConvergence() {
		return
	}
	w.CheckTransactions()
	w.CheckShareGroup()
	w.CheckStreamsGroup()
	w.CheckConsumerGroup()
	if !w.waitForConvergence() { // a paused client may have sent its last batches during the checks
		return
	}
	w.verifyHistory()
	w.WaitForResponses()
	w.CheckResourcesReleased()
	w.WaitForCompaction()
	w.checkBucket()
}

// waitForConvergence waits for the cluster to stabilize. It returns false after a timeout or
// violation.
func (w *simulation) waitForConvergence() bool {
	deadline, reason := w.Now.Plus(clients.ConvergenceTimeout), w.describeUnconverged()
	for ; reason != "" && !w.Stopped && w.Now < deadline; reason = w.describeUnconverged() {
		w.Run(w.Now.Plus(500 * time.Millisecond))
	}
	if reason != "" && !w.Stopped {
		w.traceReplicaStates()
		w.ReportViolation(world.Converges, "%s", reason)
	}
	return reason == "" && !w.Stopped
}

// waitForClientRecovery runs the clients after healing until the classic group has rebalanced,
// which may require sessions to expire.
func (w *simulation) waitForClientRecovery() {
	healed := w.Now
	w.Run(healed.Plus(clients.RecoveryPeriod))
	members := w.hasClient("member-a") || w.hasClient("member-b")
	for w.TopicsCreated && members && w.LastAssignedAt < healed {
		if w.Now > healed.Plus(clients.ConvergenceTimeout) {
			w.ReportViolation(world.Converges,
				"no group member received an assignment within %s after faults were healed", clients.ConvergenceTimeout)
		}
		if w.Stopped {
			return
		}
		w.Run(w.Now.Plus(time.Second))
	}
}

// traceReplicaStates writes every replica's view to the trace.
func (w *simulation) traceReplicaStates() {
	for _, m := range w.RunningMachines() {
		image := m.Process.Node.Image()
		for _, s := range slices.Sorted(maps.Keys(w.Checks.RaftGroups)) {
			if ref := m.Process.Node.Replica(s); ref != nil {
				v := ref.View()
				w.Tracef(m.Process,
					"Raft group %d: replica %d, role %d, epoch %d, leader %d, offsets %d-%d, applied %d, members %v",
					s, v.Replica, v.Role, v.Epoch, v.Leader,
					v.LogStart, v.HighWatermark, v.Applied(), v.Conf)
			}
			if p := image.RaftGroup(s); p != nil {
				w.Tracef(m.Process, "Raft group %d metadata: %+v", s, *p)
			}
		}
	}
}

// describeUnconverged returns the reason that the cluster is not stable, or "".
func (w *simulation) describeUnconverged() string {
	for _, m := range w.Members() {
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
	image := w.Image()
	if image.Meta == nil {
		return "the cluster has not bootstrapped"
	}
	if reason := w.describeUnderReplicated(image); reason != "" {
		return reason
	}
	if reason := describeImbalance(image); reason != "" && w.hasOperations {
		return reason
	}
	if reason := w.describeDivergence(metadata.MetaRaftGroup, placement(image.Meta)); reason != "" {
		return reason
	}
	for _, name := range slices.Sorted(maps.Keys(image.Topics)) {
		for _, p := range image.Topics[name].Partitions {
			if reason := w.describeDivergence(p.RaftGroup, placement(p)); reason != "" {
				return fmt.Sprintf("%s-%d: %s", name, p.Index, reason)
			}
		}
	}
	return w.DescribeHangingTxn()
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
func (w *simulation) describeDivergence(s storage.RaftGroupID, replicas map[storage.ReplicaID]metadata.NodeID) string {
	var first *replica.View
	leaders := 0
	for _, r := range slices.Sorted(maps.Keys(replicas)) {
		n := replicas[r]
		if w.Machines[n].Process == nil {
			return fmt.Sprintf("n%d is down and hosts replica %d of Raft group %d", n, r, s)
		}
		ref := w.Machines[n].Process.Node.Replica(s)
		if ref != nil && ref.View().Role == replica.Leader {
			leaders++
			if conf := ref.View().Conf; len(conf.GetVotersOutgoing()) > 0 {
				return fmt.Sprintf("Raft group %d is in a joint configuration: %v", s, conf)
			}
		}
		if w.IsReplicaCorrupt(r) {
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
