package sim

import (
	"cmp"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

const staleVolumeSeeds = 3 // each node is the witness once

// staleVolume is a cluster in which the node stale has an old copy of its disk. The node lagging
// has missed its later state, which the node witness has seen.
type staleVolume struct {
	*simulation
	t                       *testing.T
	witness, stale, lagging *world.Machine
	others                  []*world.Machine // the fourth and fifth node
}

// runStaleVolume creates a staleVolume under load, stops all nodes, and continues with script. The
// first missing of the other nodes also miss the later state.
func runStaleVolume(t *testing.T, seed uint64, nodes, missing int, script func(*staleVolume)) {
	t.Helper()
	r := run(world.Options{Seed: seed, Scenario: "basic", Nodes: nodes}, func(w *simulation) []Fault {
		w.startCluster()
		w.TimeScale = 1
		for w.Checks.ClusterID == "" {
			w.Run(w.Now.Plus(100 * time.Millisecond))
		}

		// The seed also selects the roles, so that the witness is the leader of other partitions.
		first := int(seed) % nodes
		roles := slices.Concat(w.Members()[first:], w.Members()[:first])
		v := &staleVolume{simulation: w, t: t, witness: roles[0], stale: roles[1], lagging: roles[2], others: roles[3:]}
		v.wait(8 * time.Second)
		v.kill(roles[2 : 3+missing]...)
		backup := v.stale.Disk.Store.Backup()
		v.wait(6 * time.Second)

		v.kill(w.RunningMachines()...)
		v.stale.Disk.Store.RestoreBackup(backup)
		w.ResetHistory()

		script(v)
		return nil
	})
	for _, violation := range r.Violations {
		t.Error(violation)
	}
	if t.Failed() {
		t.Fatalf("failed with seed %d", seed)
	}
}

// useOldCopy runs the stale and the lagging node for longer or shorter than the lost history.
func (v *staleVolume) useOldCopy() {
	v.Diverged = true
	v.start(v.stale, v.lagging)
	v.wait(time.Duration(4+4*(v.Options.Seed%3)) * time.Second)
}

func (v *staleVolume) start(machines ...*world.Machine) {
	for _, m := range machines {
		v.Start(m)
	}
}

func (v *staleVolume) wait(d time.Duration) { v.Run(v.Now.Plus(d)) }

func (v *staleVolume) kill(machines ...*world.Machine) {
	for _, m := range machines {
		m.MayExit = true
		v.Crash(m, world.KeepUnsyncedPrefix, "killed")
	}
}

// checkOneHistory waits until the cluster has recovered, and compares all replicas.
func (v *staleVolume) checkOneHistory() {
	deadline := v.Now.Plus(clients.ConvergenceTimeout)
	for v.wait(10 * time.Second); v.describeUnconverged() != ""; v.wait(time.Second) {
		if v.Stopped || v.Now > deadline {
			v.t.Errorf("cluster did not recover: %s", v.describeUnconverged())
			return
		}
	}
	clusterhealth.ForEachPartition(v.Image(), func(p *metadata.Partition) { v.checkReplicasIdentical(v.t, p) })
}

// operate calls f in a task of a node, and waits for its result.
func (v *staleVolume) operate(m *world.Machine, f func(*node.Node) error) {
	p, isDone := m.Process, false
	v.RunInProcess(p, func() {
		(world.Runtime{Process: p}).Go(func() {
			if err := f(p.Node); err != nil {
				v.t.Errorf("n%d: %v", m.ID, err)
			}
			isDone = true
		})
	})
	for !isDone && !v.Stopped {
		v.wait(time.Second)
	}
}

// expectDiverged returns an error unless the status of a node reports a diverged history as wanted.
func expectDiverged(want bool) func(*node.Node) error {
	return func(n *node.Node) error {
		problems := n.Health(background).Problems
		isDiverged := func(p clusterhealth.Problem) bool { return p.Kind == clusterhealth.HistoryDiverged }
		if got := slices.ContainsFunc(problems, isDiverged); got != want {
			return fmt.Errorf("got diverged=%t, want %t: %+v", got, want, problems)
		}
		return nil
	}
}

// checkSeparated verifies that every node reports the divergence, and that none has given up data.
func (v *staleVolume) checkSeparated() {
	for _, m := range v.RunningMachines() {
		v.operate(m, expectDiverged(true))

		id, _ := m.Disk.Store.Node()
		if suspect := m.Disk.Store.SuspectReplicas(); id.RetiredIncarnation != 0 || len(suspect) > 0 {
			v.t.Errorf("n%d has retired disk %d and replicas %v, want none", m.ID, id.RetiredIncarnation, suspect)
		}
		if m.Process.Node.MetaLeader() >= 0 {
			v.checkOmitsOtherSide(m, id.Separations)
		}
	}
}

// checkOmitsOtherSide verifies that a node sends no client to a node with another history.
func (v *staleVolume) checkOmitsOtherSide(m *world.Machine, separations []storage.Separation) {
	client := retentionFixture{simulation: v.simulation, t: v.t}
	response, _ := client.request(m.ID, &kmsg.MetadataRequest{Version: 9}).(*kmsg.MetadataResponse)
	if response == nil {
		v.t.Errorf("n%d has a metadata leader, but does not respond to Metadata", m.ID)
		return
	}

	for _, s := range separations {
		isPeer := func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == int32(s.Peer.Node) }
		if v.Machines[s.Peer.Node].Process != nil && slices.ContainsFunc(response.Brokers, isPeer) {
			v.t.Errorf("n%d lists n%d, which has another history", m.ID, s.Peer.Node)
		}
	}
}

// watchLogs returns a function that verifies that a node's committed entries have not changed
// since, unless a client has deleted their topic. The node must be running during that call.
func (v *staleVolume) watchLogs(m *world.Machine) (check func()) {
	type position struct {
		group   storage.RaftGroupID
		replica storage.ReplicaID
		index   uint64
	}

	store := m.Disk.Store
	checksums := make(map[position]uint32)
	for _, s := range store.Backup().States() {
		for i := s.Start.Index + 1; i <= s.Commit; i++ {
			e, _ := store.EntryInfo(memory.Durable, s.Replica, i)
			checksums[position{s.RaftGroup, s.Replica, i}] = e.CRC
		}
	}

	return func() {
		for at, want := range checksums {
			s, exists := store.State(memory.Durable, at.replica)
			if !exists && m.Process.Node.Image().RaftGroup(at.group) == nil {
				continue // The metadata log, which records the deletion, is verified too.
			}

			isTrimmed := exists && at.index <= s.Start.Index
			if e, _ := store.EntryInfo(memory.Durable, at.replica, at.index); !isTrimmed && e.CRC != want {
				v.t.Errorf("n%d has lost entry %d of replica %d", m.ID, at.index, at.replica)
				return
			}
		}
	}
}

// recoverWithout runs a forced recovery, if any Raft group needs it.
func recoverWithout(n *node.Node, lost []metadata.NodeID) error {
	plan, err := n.PlanRecovery(background, lost)
	if err == nil && len(plan.Steps)+len(plan.Recreations) > 0 {
		_, err = n.Recover(background, lost, plan.ID)
	}
	return err
}

// keepOneSide follows the steps of the status. The seed selects the side.
func (v *staleVolume) keepOneSide(kept, discarded []*world.Machine) {
	if v.Options.Seed%2 == 1 {
		kept, discarded = discarded, kept
	}
	v.kill(discarded...)
	v.ResetHistory()
	v.Diverged = false
	v.wait(10 * time.Second)

	image := kept[0].Process.Node.Image()
	var lost []metadata.NodeID
	for _, m := range discarded {
		lost = append(lost, m.ID)
	}
	v.operate(kept[0], func(n *node.Node) (err error) {
		if len(kept) > len(discarded) {
			for _, id := range lost {
				err = cmp.Or(err, n.Replace(background, node.ReplaceRequest{Node: id, AcceptDataLoss: true}))
			}
			lost = nil
		}

		// The recovered metadata can delete a topic of the plan, and the command then asks for a
		// repetition.
		if err == nil && recoverWithout(n, lost) != nil {
			err = recoverWithout(n, lost)
		}
		return err
	})

	for _, m := range discarded {
		// The kept history can assign an ID that only the discarded history has given to this node.
		// That replica has lost no state.
		for _, s := range m.Disk.Store.Backup().States() {
			isThisReplica := func(r metadata.Replica) bool { return r.ID == s.Replica && r.Node == m.ID }
			if p := image.RaftGroup(s.RaftGroup); p == nil || !slices.ContainsFunc(p.Members(), isThisReplica) {
				m.Disk.Store.LoseReplica(s.Replica)
			}
		}
		v.ReplaceDisk(m, "set aside")
		v.Start(m)
	}
	v.checkOneHistory()
	for _, m := range v.RunningMachines() {
		v.operate(m, expectDiverged(false))
	}
}

// A rolled-back node and a lagging node run before the other nodes return with records that they
// lack. Among five voters, they have no metadata quorum, but elect leaders in the partitions that
// they share.
func TestStaleVolumeSeparatesHistories(t *testing.T) {
	longtest.Require(t)

	for _, c := range []struct {
		name    string
		returns func(*staleVolume)
	}{
		{"all nodes run", func(v *staleVolume) { v.Start(v.witness) }},
		{"the rolled-back node has restarted", func(v *staleVolume) {
			for range 2 {
				v.kill(v.stale)
				v.Start(v.stale)
				v.wait(6 * time.Second)
			}
			v.Start(v.witness)
		}},
		{"the rolled-back node is down", func(v *staleVolume) {
			v.kill(v.stale)
			v.Start(v.witness)
			v.wait(15 * time.Second)
			v.Start(v.stale)
		}},
		{"all nodes start together", func(v *staleVolume) {
			v.kill(v.stale, v.lagging)
			v.start(v.Members()...)
		}},
		{"the returning node is killed repeatedly", func(v *staleVolume) {
			for uptime := time.Millisecond; uptime < 4*time.Second; uptime *= 2 {
				v.Start(v.witness)
				v.wait(uptime)
				v.kill(v.witness)
			}
			v.Start(v.witness)
		}},
	} {
		for _, voters := range []int{3, 5} {
			t.Run(fmt.Sprintf("%s/%d voters", c.name, voters), func(t *testing.T) {
				for seed := range uint64(staleVolumeSeeds) {
					runStaleVolume(t, seed, voters, 0, func(v *staleVolume) {
						v.useOldCopy()
						checkOriginal, checkCopy := v.watchLogs(v.witness), v.watchLogs(v.lagging)

						c.returns(v)
						v.start(v.others...)
						v.wait(20 * time.Second)

						v.checkSeparated()
						checkOriginal()
						checkCopy()
						v.keepOneSide(append(v.others, v.witness), []*world.Machine{v.stale, v.lagging})
					})
				}
			})
		}
	}
}

// Three of five voters continue from the old copy, so both histories have had a metadata quorum.
func TestStaleVolumeInMajorityOfFiveVoters(t *testing.T) {
	longtest.Require(t)

	for seed := range uint64(staleVolumeSeeds) {
		runStaleVolume(t, seed, 5, 1, func(v *staleVolume) {
			witnesses := []*world.Machine{v.witness, v.others[1]}
			v.Start(v.others[0])
			v.useOldCopy()
			checkOriginal, checkCopy := v.watchLogs(v.witness), v.watchLogs(v.lagging)

			v.start(witnesses...)
			v.wait(20 * time.Second)

			v.checkSeparated()
			checkOriginal()
			checkCopy()
			v.keepOneSide(witnesses, []*world.Machine{v.stale, v.lagging, v.others[0]})
		})
	}
}

// The fourth of five voters has missed both histories, and returns while the rolled-back node is
// down. If it exchanged messages with both sides, one could overwrite the other.
func TestStaleVolumeIsNotBridgedByAbsentNode(t *testing.T) {
	longtest.Require(t)

	for seed := range uint64(staleVolumeSeeds) {
		runStaleVolume(t, seed, 5, 1, func(v *staleVolume) {
			absent := v.others[0]
			v.useOldCopy()
			v.kill(v.stale)
			checkOriginal, checkCopy := v.watchLogs(v.witness), v.watchLogs(v.lagging)

			v.start(v.witness, absent, v.others[1])
			v.wait(20 * time.Second)

			v.checkSeparated()
			checkOriginal()
			checkCopy()
		})
	}
}

// The rolled-back node runs alone until the witness rejects it. It then meets the lagging node.
func TestStaleVolumeDetectedInTimeIsRebuilt(t *testing.T) {
	longtest.Require(t)

	for seed := range uint64(staleVolumeSeeds) {
		runStaleVolume(t, seed, 3, 0, func(v *staleVolume) {
			for _, m := range []*world.Machine{v.stale, v.witness, v.lagging} {
				v.Start(m)
				v.wait(5 * time.Second)
			}

			v.checkOneHistory()
			v.operate(v.witness, expectDiverged(false))
		})
	}
}
