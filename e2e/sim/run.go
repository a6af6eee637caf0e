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

// Report is what a run came to.
type Report struct {
	Seed       uint64
	World      string        // its kind
	Hash       uint64        // of everything that happened, in order
	Simulated  time.Duration // virtual time
	Events     uint64
	Acked      int                        // records
	Commits    int                        // of group offsets
	Ends       map[history.TxnOutcome]int // transactions, by how they ended
	Nodes      int
	Replicas   int // of topics
	For        time.Duration
	Plan       []Fault
	Clients    []string // in the plan by -1, -2, …
	Violations []world.Violation
	Story      []string
}

// one is held by the world that runs: chance of the process's libraries is the world's while it
// does.
var one sync.Mutex

// entropy is a reader of the world's chance, in place of crypto/rand's.
type entropy struct{ source *mathrand.ChaCha8 }

func (e entropy) Read(b []byte) (int, error) { return e.source.Read(b) }

// Run runs a world. In one process one world runs at a time, because etcd/raft draws election
// timeouts from crypto/rand.
func Run(o world.Options) Report { return run(o, (*scene).live) }

func run(o world.Options, live func(*scene) []Fault) Report {
	one.Lock()
	defer one.Unlock()
	defer reduceGCFrequency()()
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], o.Seed)
	before := rand.Reader
	rand.Reader = entropy{mathrand.NewChaCha8(seed)}
	uuid.SetRand(rand.Reader)
	defer func() {
		rand.Reader = before
		uuid.SetRand(nil)
	}()
	w := newScene(o)
	plan := live(w)
	w.end()
	return Report{
		Seed: o.Seed, World: w.kind.Name, Replicas: w.Replicas, Hash: w.Hash, Simulated: time.Duration(w.Now), Events: w.Steps, Acked: w.Acked, Commits: w.Commits(), Ends: w.TxnOutcomeCounts(),
		Nodes: w.Options.Nodes, For: w.Options.Duration, Plan: plan, Clients: w.names(), Violations: w.Violations, Story: w.Trace,
	}
}

// scene is a world with its clients, and all that happens to them.
type scene struct {
	*clients.Load
	kind     Scenario
	resting  *world.Machine // in maintenance
	operated bool           // an operator does something in this world
}

// newScene makes what a seed makes of the options that leave it open.
func newScene(o world.Options) *scene {
	kind, replicas := resolveScenario(&o)
	late := 0
	if kind.transactional {
		late = clients.DuplicateOneIn
	}
	w := world.New(o, kind.settings, late)
	w.Memory = kind.memory
	load := clients.New(w, kind.topics, replicas, kind.transactional)
	load.OffsetsExpire = kind.expiresOffsets()
	return &scene{Load: load, kind: kind}
}

// live lets the world live through its trouble and heal.
func (w *scene) live() []Fault {
	plan := w.buildPlan()
	w.begun()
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

// begun starts machines and clients.
func (w *scene) begun() {
	if w.kind.bootstrapFaults {
		w.birth()
	} else {
		for _, id := range w.NodeIDs {
			w.After(w.RandDuration(2*time.Second), func() { w.Start(w.Machines[id]) })
		}
	}
	w.crowd()
}

// end kills everything.
func (w *scene) end() {
	for _, m := range w.RunningMachines() {
		m.Process.Kill()
		m.Process = nil
	}
	w.Clients.Kill()
	w.Close()
}

// has reports whether a client of this world is there, and was not left out.
func (w *scene) has(client string) bool {
	i := slices.Index(w.names(), client)
	return i >= 0 && !w.IsExcluded(-1-i)
}

func (w *scene) names() (all []string) {
	for _, c := range w.kind.workloads {
		all = append(all, c.name)
	}
	return all
}

// crowd starts the clients. Each of them is a part of the plan, with a negative number.
func (w *scene) crowd() {
	w.Spawn("setup", func(c *clients.Client) {
		w.CreateTopics(c)
		for i, member := range w.kind.workloads {
			if !w.IsExcluded(-1 - i) {
				w.Spawn(member.name, member.run)
			}
		}
	})
}

// heal ends every fault.
func (w *scene) heal() {
	w.RecordEvent(w.Clients, "everything is healed")
	w.Healed = true
	clear(w.Network.Blocked)
	w.Network.Noise = nil
	w.ResponseLossPermille = 0
	for _, id := range w.NodeIDs {
		m := w.Machines[id]
		m.Disk.Slow, m.Disk.CrashOnWrite = false, false
		m.Disk.SetFull(false)
		if m.Process != nil {
			w.goOn(m.Process)
		}
		w.Start(m)
	}
	for _, id := range w.NodeIDs {
		w.watchAll(id)
	}
	if m := w.resting; m != nil {
		w.Spawn("operator", func(c *clients.Client) {
			(&operator{Client: c, world: w, patience: thoroughly}).maintain(m)
		})
	}
}

// converge waits until a healed world is at rest, and checks it.
func (w *scene) converge() {
	w.served()
	w.Stopping = true
	w.Run(w.Now.Plus(2 * clients.RequestTimeout)) // clients end
	if !w.rests() {
		return
	}
	w.CheckTransactions()
	w.CheckShareGroup()
	w.CheckStreamsGroup()
	w.CheckConsumerGroup()
	if !w.rests() { // a client that was away for long may have sent its last batches meanwhile
		return
	}
	w.verify()
	w.WaitForResponses()
	w.CheckResourcesReleased()
	w.WaitForCompaction()
}

// rests waits until everything is at rest; false if it does not come to that.
func (w *scene) rests() bool {
	until, reason := w.Now.Plus(clients.ConvergenceTimeout), w.unrest()
	for ; reason != "" && !w.Stopped && w.Now < until; reason = w.unrest() {
		w.Run(w.Now.Plus(500 * time.Millisecond))
	}
	if reason != "" && !w.Stopped {
		w.survey()
		w.ReportViolation(world.Converges, "%s", reason)
	}
	return reason == "" && !w.Stopped
}

// served gives clients the time to go on, and the group that to balance: what of it is gone is so
// for good once its session is over.
func (w *scene) served() {
	healed := w.Now
	w.Run(healed.Plus(clients.RecoveryPeriod))
	members := w.has("member-a") || w.has("member-b")
	for w.TopicsCreated && members && w.LastAssignedAt < healed {
		if w.Now > healed.Plus(clients.ConvergenceTimeout) {
			w.ReportViolation(world.Converges, "no member of the group was given its partitions since everything is healed, for %s", clients.ConvergenceTimeout)
		}
		if w.Stopped {
			return
		}
		w.Run(w.Now.Plus(time.Second))
	}
}

// survey writes into the story what every replica shows.
func (w *scene) survey() {
	for _, m := range w.RunningMachines() {
		image := m.Process.Node.Image()
		for _, s := range slices.Sorted(maps.Keys(w.Checks.RaftGroups)) {
			if ref := m.Process.Node.Replica(s); ref != nil {
				v := ref.View()
				w.Tracef(m.Process, "shard %d: replica %d, role %d in epoch %d, leader %d, shows %d to %d, entry %d, members %v", s, v.Replica, v.Role, v.Epoch, v.Leader,
					v.LogStart, v.HighWatermark, v.Applied(), v.Conf)
			}
			if p := image.RaftGroup(s); p != nil {
				w.Tracef(m.Process, "shard %d in its image: %+v", s, *p)
			}
		}
	}
}

// unrest tells why the cluster is not at rest.
func (w *scene) unrest() string {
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
		return "the cluster has not formed"
	}
	if reason := w.thin(image); reason != "" {
		return reason
	}
	if reason := describeImbalance(image); reason != "" && w.operated {
		return reason
	}
	if reason := w.uneven(metadata.MetaRaftGroup, placement(image.Meta)); reason != "" {
		return reason
	}
	for _, name := range slices.Sorted(maps.Keys(image.Topics)) {
		for _, p := range image.Topics[name].Partitions {
			if reason := w.uneven(p.RaftGroup, placement(p)); reason != "" {
				return fmt.Sprintf("%s-%d: %s", name, p.Index, reason)
			}
		}
	}
	return w.DescribeHangingTxn()
}

// placement is where a partition's replicas live.
func placement(p *metadata.Partition) map[storage.ReplicaID]metadata.NodeID {
	at := make(map[storage.ReplicaID]metadata.NodeID)
	for _, r := range p.Replicas {
		at[r.ID] = r.Node
	}
	return at
}

// uneven tells how the replicas of a shard differ.
func (w *scene) uneven(s storage.RaftGroupID, replicas map[storage.ReplicaID]metadata.NodeID) string {
	var first *replica.View
	leaders := 0
	for _, r := range slices.Sorted(maps.Keys(replicas)) {
		n := replicas[r]
		if w.Machines[n].Process == nil {
			return fmt.Sprintf("n%d is down and has replica %d of shard %d", n, r, s)
		}
		ref := w.Machines[n].Process.Node.Replica(s)
		if ref != nil && ref.View().Role == replica.Leader {
			leaders++
			if conf := ref.View().Conf; len(conf.GetVotersOutgoing()) > 0 {
				return fmt.Sprintf("shard %d is in the middle of a change of members: %v", s, conf)
			}
		}
		if w.IsReplicaCorrupt(r) {
			continue // what is damaged and was not read yet may still lead
		}
		if ref == nil {
			return fmt.Sprintf("n%d has no replica of shard %d", n, s)
		}
		v := ref.View()
		if first == nil {
			first = v
		}
		if v.HighWatermark != first.HighWatermark || v.Applied() != first.Applied() || v.LogStart != first.LogStart {
			return fmt.Sprintf("shard %d ends at %d (entry %d) on replica %d, at %d (entry %d) on replica %d", s, first.HighWatermark, first.Applied(), first.Replica,
				v.HighWatermark, v.Applied(), r)
		}
	}
	if leaders != 1 {
		return fmt.Sprintf("shard %d has %d leaders", s, leaders)
	}
	return ""
}
