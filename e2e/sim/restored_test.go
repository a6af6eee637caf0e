package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/clients"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// All disks are restored from backups taken at different times. Every node but the last detects a
// rollback, but no replica may be marked suspect, because no replacement exists. After the operator
// marks the disks as restored, the cluster must recover with the backed-up data.
func TestRestoreFromStaggeredBackups(t *testing.T) {
	longtest.Require(t)
	for seed := range uint64(8) {
		restoreAll(t, seed)
	}
}

func restoreAll(t *testing.T, seed uint64) {
	t.Helper()
	r := run(world.Options{Seed: seed, Scenario: "basic"}, func(w *simulation) []Fault {
		w.startCluster()
		w.TimeScale = 1
		for w.Checks.ClusterID == "" {
			w.Run(w.Now.Plus(100 * time.Millisecond))
		}
		w.Run(w.Now.Plus(10 * time.Second))
		saved := map[*world.Machine]memory.Backup{}
		for at, m := range w.Members() {
			if at == len(w.Members())-1 {
				w.createTopicAndWait("between") // included only in the last backup
			}
			saved[m] = m.Disk.Store.Backup()
			w.Run(w.Now.Plus(5 * time.Second))
		}
		stop := func(reason string) {
			for _, m := range w.Members() {
				w.Crash(m, world.KeepUnsyncedPrefix, reason)
				m.MayExit = true
			}
		}
		start := func(duration time.Duration) {
			for _, m := range w.Members() {
				w.Start(m)
			}
			w.Run(w.Now.Plus(duration))
		}
		countSuspect := func() (n int) {
			for _, m := range w.Members() {
				n += len(m.Disk.Store.SuspectReplicas())
			}
			return n
		}
		stop("all disks are replaced by older copies")
		for m, backup := range saved {
			before := m.Disk.Store.Backup()
			m.Disk.Store.RestoreBackup(backup)
			w.RecordStateLoss(m, before, "disk restored from an older copy")
		}
		start(30 * time.Second)
		if n := countSuspect(); n > 0 {
			t.Errorf("seed %d: got %d suspect replicas with no replacement available, want 0", seed, n)
		}
		stopped := w.Now
		stop("marking disks as restored")
		for _, m := range w.Members() {
			m.Disk.Store.Reopen()
			var random uint64 // Even seeds advance all disks by the same gap.
			if seed%2 == 1 {
				random = w.Random.Uint64()
			}
			if _, err := storage.MarkRestored(m.Disk.Store, random); err != nil {
				t.Fatal(err)
			}
			m.Disk.Store.Sync(m.Disk.Store.Pending())
		}
		w.ResetHistory()
		start(10 * time.Second)
		w.createTopicAndWait("after") // must use IDs that are absent from every backup
		reason := w.describeUnconverged()
		for ; reason != "" && !w.Stopped &&
			w.Now < stopped.Plus(clients.ConvergenceTimeout); reason = w.describeUnconverged() {
			w.Run(w.Now.Plus(time.Second))
		}
		if n := countSuspect(); n > 0 || reason != "" {
			t.Errorf("seed %d: cluster did not recover: %d suspect replicas, %s", seed, n, reason)
			return nil
		}
		for _, p := range w.Image().Topics["after"].Partitions {
			w.checkReplicasIdentical(t, p)
		}
		for _, p := range w.Image().Topics[clients.MainTopic].Partitions {
			w.checkReplicasIdentical(t, p)
		}
		w.checkReplicasIdentical(t, w.Image().Meta)
		return nil
	})
	for _, v := range r.Violations {
		t.Errorf("seed %d: %s", seed, v)
	}
}

// createTopicAndWait creates a topic and runs until it appears in the metadata.
func (sim *simulation) createTopicAndWait(name string) {
	exists := func() bool { return sim.Image().Topics[name] != nil }
	sim.Spawn("creator", func(c *clients.Client) {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 3, int16(sim.Replicas)
		r := kmsg.NewPtrCreateTopicsRequest()
		r.Version, r.TimeoutMillis, r.Topics = 7, 5000, append(r.Topics, topic)
		for !exists() {
			c.Request(c.RandomNode(), r)
			c.SleepUpTo(time.Second)
		}
	})
	for !exists() && !sim.Stopped {
		sim.Run(sim.Now.Plus(time.Second))
	}
}

// checkReplicasIdentical verifies that all replicas of p are running and have matching entries.
func (sim *simulation) checkReplicasIdentical(t *testing.T, p *metadata.Partition) {
	entries := map[uint64]string{}
	for _, r := range p.Replicas {
		store := sim.Machines[r.Node].Disk.Store
		s, ok := store.State(memory.Live, r.ID)
		if ref := sim.Machines[r.Node].Process.Node.Replica(p.RaftGroup); !ok || ref == nil || ref.Replica != r.ID {
			t.Errorf("seed %d: replica %d of Raft group %d is not running on n%d",
				sim.Options.Seed, r.ID, p.RaftGroup, r.Node)
			continue
		}
		for i := s.Start.Index + 1; i <= s.Last.Index; i++ {
			info, _ := store.EntryInfo(memory.Live, r.ID, i)
			entry := fmt.Sprintf("term %d, CRC %08x", info.Term, info.CRC)
			if first, known := entries[i]; known && entry != first {
				t.Errorf("seed %d: entry %d of Raft group %d has %s on n%d, but %s on another node",
					sim.Options.Seed, i, p.RaftGroup, entry, r.Node, first)
				return
			}
			entries[i] = entry
		}
	}
}
