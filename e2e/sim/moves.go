package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
)

const (
	movedTopic       = "moved"
	rebootDuration   = 70 * time.Second // exceeds the time after which automatic moves are redirected
	reclamationLimit = 15 * time.Second // for deleted records that a new replica is copying
)

var movesScenario = Scenario{
	Name: "moves", Description: "canceled and throttled moves within racks, to rebooting and impaired nodes",
	sizes: []int{6}, racks: 3, moveActions: true,
	topics:    []clients.TopicPlan{{Name: movedTopic, Partitions: 1, Dedicated: true}},
	workloads: []workload{{"idem", clients.RunIdempotentProducer}, {"reader", clients.RunConsumer}},
}

// moveActions are the operator actions of the moves scenario. Seed n starts with action n, which the mutants rely on.
var moveActions = []struct {
	description string
	run         func(*operator) error
}{
	{"cancel and repeat moves", (*operator).reviseMoves},
	{"move to a rebooting node", (*operator).moveToRebootingNode},
	{"delete records during a throttled move", (*operator).trimDuringThrottledMove},
	{"drain a node while another is impaired", (*operator).drainWithImpairedNode},
}

// runMoveActions runs one action at a time, and waits for a stable cluster in between.
func (sim *simulation) runMoveActions() (plan []Fault) {
	sim.hasOperations = true
	sim.startMachines()
	sim.Run(sim.Now.Plus(healthRecoveryTime)) // the topics must span all racks
	sim.After(0, sim.startClients)

	done := false
	sim.Spawn("operator", func(c *clients.Client) {
		o := &operator{Client: c, world: sim, waitForCompletion: true, retryTimeout: longRetryTimeout}
		for !sim.TopicsCreated {
			c.Wait(time.Second)
		}

		for len(plan) == 0 || sim.Now < world.Instant(sim.Options.Duration) {
			action := moveActions[(sim.Options.Seed+uint64(len(plan)))%uint64(len(moveActions))]
			f := Fault{Number: len(plan) + 1, At: time.Duration(sim.Now), Description: action.description}
			plan = append(plan, f)

			o.requireSuccess("wait for stable cluster before "+f.String(), o.retry(o.checkStable))
			if !sim.IsExcluded(f.Number) {
				sim.Tracef(sim.Clients, "OPERATION %s", f)
				o.requireSuccess(f.Description, action.run(o))
			}
		}
		done = true
	})

	for !done && !sim.Stopped {
		sim.Run(sim.Now.Plus(time.Second))
	}
	if !sim.Stopped {
		sim.heal()
		sim.converge()
	}
	return plan
}

// rackPeer returns another node in the rack of n, or n if it is alone.
func (sim *simulation) rackPeer(n metadata.NodeID) metadata.NodeID {
	for _, id := range sim.NodeIDs {
		if id != n && sim.Rack(id) == sim.Rack(n) {
			return id
		}
	}
	return n
}

// moveWithinRacks starts moving count random voters of a topic's first partition, each within its rack. The first
// replica of the returned operation is a destination.
func (o *operator) moveWithinRacks(topic string, count int) (op opsplan.Operation, err error) {
	voters := o.world.LatestImage().Partition(topic, 0).VoterNodes()
	for i, at := range o.world.Random.Perm(len(voters)) {
		n := voters[at]
		if peer := o.world.rackPeer(n); i < count && !slices.Contains(voters, peer) {
			n = peer
		}
		op.Replicas = append(op.Replicas, int(n))
	}
	return op, o.retry(func() error { return o.reassignTo(topic, op) })
}

// reviseMoves starts, cancels and repeats moves whose copies finish at different times.
func (o *operator) reviseMoves() error {
	for range 12 {
		op, err := o.moveWithinRacks(clients.MainTopic, 1+o.world.RandIntN(o.world.Replicas))
		if err != nil {
			return err
		}

		disk := o.world.Machines[metadata.NodeID(op.Replicas[0])].Disk
		disk.Latency = o.world.RandDuration(200 * time.Millisecond)
		o.reviseReassignment(clients.MainTopic, op)
		disk.Latency = 0
	}
	return nil
}

// moveToRebootingNode verifies that a move ends on the requested node although that node was down.
func (o *operator) moveToRebootingNode() error {
	op, err := o.moveWithinRacks(movedTopic, 1)
	if err != nil {
		return err
	}

	if err := o.perform(opsplan.Operation{Kind: "kill", Node: op.Replicas[0], Duration: rebootDuration}); err != nil {
		return err
	}
	if err := o.retry(o.checkStable); err != nil {
		return err
	}

	if got := o.world.LatestImage().Partition(movedTopic, 0).VoterNodes(); int(got[0]) != op.Replicas[0] {
		return fmt.Errorf("the move to nodes %v ended on %v", op.Replicas, got)
	}
	return nil
}

// trimDuringThrottledMove verifies that the voters reclaim deleted records that a new replica has yet to copy.
func (o *operator) trimDuringThrottledMove() error {
	at := clients.Partition{Topic: movedTopic}
	o.Fill(at, 1<<20)

	if err := o.setThrottle(new("1000")); err != nil {
		return err
	}
	if _, err := o.moveWithinRacks(movedTopic, 1); err != nil {
		return err
	}

	o.Wait(3 * time.Second)
	o.DeleteAllRecords(at)
	o.Wait(reclamationLimit)

	for _, r := range o.world.LatestImage().Partition(movedTopic, 0).CurrentVoters() {
		const maxControlEntries = 8 // Fill wrote 32 entries
		s, _ := o.world.Machines[r.Node].Disk.Store.State(memory.Live, r.ID)
		if retained := s.Last.Index - s.Start.Index; retained > maxControlEntries {
			return fmt.Errorf("n%d retains %d entries %s after their deletion", r.Node, retained, reclamationLimit)
		}
	}

	return o.setThrottle(nil)
}

// setThrottle limits all moves to rate bytes per second. A nil rate removes the limit.
func (o *operator) setThrottle(rate *string) error {
	return o.submitCommand(noNode, metadata.Command{AlterConfigs: &metadata.AlterConfigs{
		Node: new(metadata.DefaultNode),
		Set: map[string]*string{
			configdef.ThrottleAllReplicas:         new("true"),
			"follower.replication.throttled.rate": rate,
		},
	}})
}

// drainWithImpairedNode verifies that a node with a failing disk receives no replicas, although it is the only other
// node in the rack of a draining node.
func (o *operator) drainWithImpairedNode() error {
	w := o.world
	source := w.LatestImage().Partition(movedTopic, 0).Replicas[0].Node
	impaired := w.Machines[w.rackPeer(source)]
	impaired.Disk.Hung = true

	// Only a write reveals the fault, and the producer may be idle. Every node stores the metadata.
	anyChange := metadata.Command{AlterConfigs: &metadata.AlterConfigs{
		Node: new(metadata.DefaultNode),
		Set:  map[string]*string{"follower.replication.throttled.rate": nil},
	}}
	if err := o.submitCommand(impaired.ID, anyChange); err != nil {
		return err
	}
	o.Wait(healthFaultDuration)

	before := w.LatestImage().Partition(movedTopic, 0).VoterNodes()
	if err := o.submitCommand(impaired.ID, metadata.Command{DrainNode: &metadata.DrainNode{Node: source}}); err != nil {
		return err
	}

	// A pinned partition would wait for the impaired node.
	unpin := metadata.Command{UnpinReplicas: &metadata.UnpinReplicas{Topic: movedTopic}}
	if err := o.submitCommand(impaired.ID, unpin); err != nil {
		return err
	}

	// Cancel the drain as soon as the move starts, so that the node is not removed.
	after := before
	for end := w.Now.Plus(shortRetryTimeout); slices.Contains(after, source) && w.Now < end; {
		o.Wait(10 * time.Millisecond)
		after = w.LatestImage().Partition(movedTopic, 0).VoterNodes()
	}

	stillOnSource := slices.Contains(after, source)
	movedToImpaired := slices.Contains(after, impaired.ID) && !slices.Contains(before, impaired.ID)
	if stillOnSource || movedToImpaired {
		return fmt.Errorf("draining n%d changed voters %v to %v while the disk of n%d hung",
			source, before, after, impaired.ID)
	}

	impaired.Disk.Hung = false
	return o.submitCommand(impaired.ID, metadata.Command{DrainNode: &metadata.DrainNode{Node: source, Cancel: true}})
}
