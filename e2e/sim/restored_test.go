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
)

// TestDisksSavedOneAfterTheOther saves the disks of a cluster one after the other, while it works,
// and restores all of them. Each but the last is told that it went back in time, and nobody can do
// without any of them: nothing that they hold may be condemned. Once an operator has said that they
// are to be used as they are, the cluster is there again: with what it had then, so that what was
// shown since is no longer held against it.
func TestDisksSavedOneAfterTheOther(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: runs many simulations")
	}
	for seed := range uint64(8) {
		restoreAll(t, seed)
	}
}

func restoreAll(t *testing.T, seed uint64) {
	t.Helper()
	r := run(world.Options{Seed: seed, World: "plain"}, func(w *scene) []Fault {
		w.begun()
		w.Pace = 1
		for w.Checks.Cluster == "" {
			w.Run(w.Now.Plus(100 * time.Millisecond))
		}
		w.Run(w.Now.Plus(10 * time.Second))
		saved := map[*world.Machine]memory.Backup{}
		for at, m := range w.Members() {
			if at == len(w.Members())-1 {
				w.topic("between") // only the last disk knows of it
			}
			saved[m] = m.Disk.Store.Backup()
			w.Run(w.Now.Plus(5 * time.Second))
		}
		stop := func(why string) {
			for _, m := range w.Members() {
				w.Crash(m, world.KeepsSome, why)
				m.Excused = true
			}
		}
		start := func(howLong time.Duration) {
			for _, m := range w.Members() {
				w.Start(m)
			}
			w.Run(w.Now.Plus(howLong))
		}
		condemned := func() (n int) {
			for _, m := range w.Members() {
				n += len(m.Disk.Store.Suspect())
			}
			return n
		}
		stop("all disks are replaced by older copies")
		for m, copied := range saved {
			before := m.Disk.Store.Backup()
			m.Disk.Store.Roll(copied)
			w.Loses(m, before, "its disk is an older copy")
		}
		start(30 * time.Second)
		if n := condemned(); n > 0 {
			t.Errorf("seed %d: %d replicas were condemned, and nobody has others", seed, n)
		}
		stopped := w.Now
		stop("an operator says that they are to be used")
		for _, m := range w.Members() {
			m.Disk.Store.Reopen()
			if _, err := storage.Restored(m.Disk.Store); err != nil {
				t.Fatal(err)
			}
			m.Disk.Store.Sync(m.Disk.Store.Pending())
		}
		w.Rewind()
		start(10 * time.Second)
		w.topic("after") // under ids that no disk has seen
		why := w.unrest()
		for ; why != "" && !w.Over && w.Now < stopped.Plus(clients.Resting); why = w.unrest() {
			w.Run(w.Now.Plus(time.Second))
		}
		if n := condemned(); n > 0 || why != "" {
			t.Errorf("seed %d: %d replicas are condemned, %s", seed, n, why)
			return nil
		}
		for _, p := range w.Image().Topics["after"].Partitions {
			w.alike(t, p)
		}
		for _, p := range w.Image().Topics[clients.MainTopic].Partitions {
			w.alike(t, p)
		}
		w.alike(t, w.Image().Meta)
		return nil
	})
	for _, v := range r.Violations {
		t.Errorf("seed %d: %s", seed, v)
	}
}

// topic has a topic made, and waits until it is there.
func (w *scene) topic(name string) {
	made := func() bool { return w.Image().Topics[name] != nil }
	w.Spawn("creator", func(c *clients.Client) {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, 3, int16(w.Replicas)
		r := kmsg.NewPtrCreateTopicsRequest()
		r.Version, r.TimeoutMillis, r.Topics = 7, 5000, append(r.Topics, topic)
		for !made() {
			c.Ask(c.Anyone(), r)
			c.Rest(time.Second)
		}
	})
	for !made() && !w.Over {
		w.Run(w.Now.Plus(time.Second))
	}
}

// alike checks that all replicas of a partition run and hold the same.
func (w *scene) alike(t *testing.T, p *metadata.Partition) {
	held := map[uint64]string{}
	for _, r := range p.Replicas {
		store := w.Machines[r.Node].Disk.Store
		s, ok := store.State(memory.Live, r.ID)
		if ref := w.Machines[r.Node].Process.Node.Replica(p.Shard); !ok || ref == nil || ref.Replica != r.ID {
			t.Errorf("seed %d: replica %d of shard %d does not run on n%d", w.Options.Seed, r.ID, p.Shard, r.Node)
			continue
		}
		for i := s.Start.Index + 1; i <= s.Last.Index; i++ {
			seal, _ := store.Seal(memory.Live, r.ID, i)
			entry := fmt.Sprintf("of term %d, %08x", seal.Term, seal.CRC)
			if first, known := held[i]; known && entry != first {
				t.Errorf("seed %d: entry %d of shard %d is %s on n%d, and %s elsewhere", w.Options.Seed, i, p.Shard, entry, r.Node, first)
				return
			}
			held[i] = entry
		}
	}
}
