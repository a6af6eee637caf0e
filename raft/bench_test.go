package raft

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// noopMachine is a state machine that records only the applied index.
type noopMachine struct{ applied uint64 }

func (m *noopMachine) Append(uint64, uint64, []byte) error { return nil }
func (m *noopMachine) Apply(index, _ uint64, _ []byte) (any, error) {
	m.applied = index
	return nil, nil
}
func (m *noopMachine) Snapshot() []byte     { return nil }
func (m *noopMachine) Restore([]byte) error { return nil }

// benchGroup is a synchronous three-member group that measures only the cost of etcd/raft and this
// package.
type benchGroup struct {
	b       testing.TB
	sent    int         // messages
	read    func() bool // Config.HasReaders of all members
	members map[storage.ReplicaID]*Replica
	disks   map[storage.ReplicaID]*memory.Store
}

func newBenchGroup(b testing.TB, read func() bool) *benchGroup {
	g := &benchGroup{
		b:       b,
		read:    read,
		members: map[storage.ReplicaID]*Replica{},
		disks:   map[storage.ReplicaID]*memory.Store{},
	}
	ids := []storage.ReplicaID{1, 2, 3}
	for _, id := range ids {
		disk := memory.New()
		initial := Bootstrap(7, id, ids, nil)
		if err := disk.Write([]storage.Append{initial}); err != nil {
			b.Fatal(err)
		}

		r, err := Open(Config{
			State:      initial.State,
			Checkpoint: initial.Checkpoint,
			Entries:    disk,
			Machine:    &noopMachine{},
			Compact:    true,
			HasReaders: read,
		})
		if err != nil {
			b.Fatal(err)
		}
		g.members[id], g.disks[id] = r, disk
	}

	g.members[1].Campaign()
	g.stabilize(1)
	if !g.members[1].Status().Established {
		b.Fatal("replica 1 is not the leader")
	}
	return g
}

// stabilize executes effects, starting at member id, until none remain.
func (g *benchGroup) stabilize(id storage.ReplicaID) {
	fx, err := g.members[id].Ready()
	if err != nil {
		g.b.Fatal(err)
	}
	if len(fx.Writes) == 0 && len(fx.Messages) == 0 {
		return
	}

	g.sent += len(fx.Messages)
	for _, m := range fx.Messages {
		if err := g.members[storage.ReplicaID(m.GetTo())].Step(m); err != nil {
			g.b.Fatal(err)
		}
	}

	for _, w := range fx.Writes {
		if err := g.disks[id].Write([]storage.Append{w}); err != nil {
			g.b.Fatal(err)
		}
		if err := g.members[id].Written(); err != nil {
			g.b.Fatal(err)
		}
	}

	for other := range g.members {
		g.stabilize(other)
	}
}

// BenchmarkCommit measures the path from proposal to apply on the leader for several batch sizes.
func BenchmarkCommit(b *testing.B) {
	for _, c := range []struct{ entries, size int }{
		{entries: 1, size: 1 << 10},
		{entries: 1, size: 16 << 10},
		{entries: 1, size: 128 << 10},
		{entries: 16, size: 1 << 10},
	} {
		b.Run(fmt.Sprintf("%dx%dKiB", c.entries, c.size>>10), func(b *testing.B) {
			g := newBenchGroup(b, func() bool { return false })
			leader := g.members[1]
			all := make([][]byte, c.entries)
			for i := range all {
				all[i] = make([]byte, c.size)
			}

			b.SetBytes(int64(c.entries * c.size))
			b.ReportAllocs()
			for b.Loop() {
				first, ok := leader.Propose(all...)
				if !ok {
					b.Fatal("a proposal was dropped")
				}
				g.stabilize(1)
				if got, want := leader.Status().Applied, first+uint64(c.entries)-1; got != want {
					b.Fatalf("got applied index %d, want %d", got, want)
				}
			}
		})
	}
}
