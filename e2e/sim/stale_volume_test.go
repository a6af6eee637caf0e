package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

const staleVolumeSeeds = 3 // each node is the witness once

// staleVolume is a cluster in which the node stale runs on an old copy of its disk. The node
// lagging has missed its later state, and all other nodes, which have not, are down.
type staleVolume struct {
	*simulation
	t                       *testing.T
	witness, stale, lagging *world.Machine
	oldImage                *metadata.Image // the witness's last image
}

// runStaleVolume creates a staleVolume under load, and continues with script.
func runStaleVolume(t *testing.T, seed uint64, nodes int, script func(*staleVolume)) {
	t.Helper()
	r := run(world.Options{Seed: seed, Scenario: "basic", Nodes: nodes}, func(w *simulation) []Fault {
		w.startCluster()
		w.TimeScale = 1
		for w.Checks.ClusterID == "" {
			w.Run(w.Now.Plus(100 * time.Millisecond))
		}

		// The seed also selects the roles, so that the witness is the leader of other partitions.
		role := func(i int) *world.Machine { return w.Members()[(int(seed)+i)%nodes] }
		v := &staleVolume{simulation: w, t: t, witness: role(0), stale: role(1), lagging: role(2)}
		v.wait(8 * time.Second)
		v.kill(v.lagging)
		backup := v.stale.Disk.Store.Backup()
		v.wait(6 * time.Second)

		v.oldImage = v.witness.Process.Node.Image()
		v.kill(w.RunningMachines()...)
		v.stale.Disk.Store.RestoreBackup(backup)
		w.ResetHistory()
		w.Start(v.stale)
		w.Start(v.lagging)
		v.wait(time.Duration(4+4*(seed%3)) * time.Second) // The new history is shorter or longer.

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

// checkLossesReported verifies that the witness has set its old store aside, and has reported the
// results of firstLostOffsets.
func (v *staleVolume) checkLossesReported(lost map[string]int64) {
	causes := v.witness.QuarantineCauses
	if len(lost) == 0 || len(causes) != 1 || !errors.Is(causes[0], storage.ErrDisplaced) {
		v.t.Errorf("got lost offsets %v and quarantines %q, want losses in one displaced store", lost, causes)
		return
	}

	for name, offset := range lost {
		_, report, _ := strings.Cut(causes[0].Error(), "\n"+name+": ")
		var first, last int64
		_, err := fmt.Sscanf(report, "offsets %d to %d", &first, &last)
		if err != nil || offset < first || offset > last {
			v.t.Errorf("the report lacks offset %d of %s:\n%v", offset, name, causes[0])
		}
	}
}

// firstLostOffsets returns, by partition, the witness's first offset that the lagging node lacks.
func (v *staleVolume) firstLostOffsets() map[string]int64 {
	oldStore, newStore := v.witness.Disk.Store, v.lagging.Disk.Store
	newStates := make(map[storage.RaftGroupID]storage.State) // The new history can lack a partition.
	for _, s := range newStore.Backup().States() {
		newStates[s.RaftGroup] = s
	}

	lost := make(map[string]int64)
	for _, old := range oldStore.Backup().States() {
		p, current := v.oldImage.RaftGroup(old.RaftGroup), newStates[old.RaftGroup]
		if p == nil || old.RaftGroup == metadata.MetaRaftGroup {
			continue
		}

		differs := false
		for i := max(old.Start.Index, current.Start.Index) + 1; i <= old.Last.Index; i++ {
			before, _ := oldStore.EntryInfo(memory.Durable, old.Replica, i)
			now, _ := newStore.EntryInfo(memory.Live, current.Replica, i)
			differs = differs || before.Term != now.Term || before.CRC != now.CRC

			h, _, _ := partition.ParseHeader(before.Data)
			if differs && raftpb.EntryType(before.Type) == raftpb.EntryNormal && h.Kind == partition.KindRecords {
				lost[clusterhealth.PartitionName(p)] = h.BaseOffset
				break
			}
		}
	}
	return lost
}

// A rolled-back node and a lagging node serve clients before the third node returns with records
// that they lack.
func TestStaleVolumeDisplacesReturningNode(t *testing.T) {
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
			// The witness publishes its own metadata, whose IDs the other history reuses.
			v.kill(v.stale)
			v.ResetHistory()
			v.Start(v.witness)
			v.wait(15 * time.Second)
			v.ResetHistory()
			v.Start(v.stale)
		}},
		{"all nodes start together", func(v *staleVolume) {
			v.kill(v.stale, v.lagging)
			for _, m := range v.Members() {
				v.Start(m)
			}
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
		t.Run(c.name, func(t *testing.T) {
			for seed := range uint64(staleVolumeSeeds) {
				runStaleVolume(t, seed, 3, func(v *staleVolume) {
					lost := v.firstLostOffsets()
					c.returns(v)
					v.checkOneHistory()
					v.checkLossesReported(lost)
				})
			}
		})
	}
}

// Two of five nodes run without a metadata quorum, and elect leaders in the partitions that they
// share. The majority keeps its history, and the lagging node joins it only if their logs agree.
func TestStaleVolumeInMinorityIsRetired(t *testing.T) {
	longtest.Require(t)

	separated := 0
	for seed := range uint64(staleVolumeSeeds) {
		runStaleVolume(t, seed, 5, func(v *staleVolume) {
			for _, m := range v.Members() {
				v.Start(m)
			}
			v.wait(20 * time.Second)

			staleDisk := v.oldImage.Nodes[v.stale.ID].Incarnation
			if id, _ := v.stale.Disk.Store.Node(); id.RetiredIncarnation != staleDisk {
				t.Errorf("the rolled-back node has retired disk %d, want %d", id.RetiredIncarnation, staleDisk)
			}
			for _, m := range v.Members() {
				if len(m.QuarantineCauses)+len(m.Disk.Store.SuspectReplicas()) > 0 && m != v.stale {
					t.Errorf("n%d has given up data: %v %v", m.ID, m.QuarantineCauses, m.Disk.Store.SuspectReplicas())
				}
			}

			id, _ := v.lagging.Disk.Store.Node()
			if !slices.ContainsFunc(id.Comparisons, func(c storage.LogComparison) bool { return c.Conflict != "" }) {
				v.checkOneHistory()
				return
			}

			separated++
			v.checkSeparated(id.Comparisons)
		})
	}
	if separated == 0 {
		t.Error("no seed has caused a conflict")
	}
}

// checkSeparated verifies that the conflicting logs of the lagging node do not change, even after
// it restarts.
func (v *staleVolume) checkSeparated(comparisons []storage.LogComparison) {
	v.kill(v.lagging)
	before := v.lagging.Disk.Store.Backup().States()
	v.Start(v.lagging)
	v.wait(10 * time.Second)

	for _, s := range before {
		p := v.oldImage.RaftGroup(s.RaftGroup)
		isConflict := func(c storage.LogComparison) bool {
			return p != nil && strings.Contains(c.Conflict, clusterhealth.PartitionName(p)+":")
		}
		now, _ := v.lagging.Disk.Store.State(memory.Live, s.Replica)
		if slices.ContainsFunc(comparisons, isConflict) && now.Last != s.Last {
			v.t.Errorf("the log of replica %d has changed from %v to %v", s.Replica, s.Last, now.Last)
		}
	}
}
