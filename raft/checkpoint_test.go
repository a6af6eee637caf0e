package raft

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// mustOpen opens a replica with the state and checkpoint of a.
func mustOpen(t *testing.T, a storage.Append, disk *memory.Store, machine Machine) *Replica {
	t.Helper()
	r, err := Open(Config{State: a.State, Checkpoint: a.Checkpoint, Entries: disk, Machine: machine})
	if err != nil {
		t.Fatalf("Open: %v", err)
	}
	return r
}

// largeStateMachine returns a large fixed snapshot.
type largeStateMachine struct {
	noopMachine
	state []byte
}

func (m *largeStateMachine) Snapshot() []byte { return m.state }

// A large state must be checkpointed less often to bound write amplification.
func TestCheckpointIntervalScalesWithStateSize(t *testing.T) {
	const entries, size = 256, 64 << 10
	initial := Bootstrap(7, 1, []storage.ReplicaID{1}, nil)
	disk := newDisk(t, initial)
	r := mustOpen(t, initial, disk, &largeStateMachine{state: make([]byte, 8<<20)})
	r.Campaign()
	written := writeAll(t, r, disk)

	for range entries {
		if _, ok := r.Propose(make([]byte, size)); !ok {
			t.Fatal("a proposal was dropped")
		}
		written += writeAll(t, r, disk)
	}

	if written == 0 || written > 2*entries*size {
		t.Errorf("got %d checkpoint bytes for %d entry bytes, want a ratio in (0, 2]", written, entries*size)
	}
}

// trimmingStateBytes is the size of each checkpoint of a trimmingMachine.
const trimmingStateBytes = 100

// trimmingMachine reports every applied entry as reclaimable.
type trimmingMachine struct{ noopMachine }

func (m *trimmingMachine) Reclaimable() uint64 { return m.applied }
func (*trimmingMachine) Snapshot() []byte      { return make([]byte, trimmingStateBytes) }

// Frequent small trims release space within a second without one checkpoint per trim.
func TestCheckpointCoalescesSmallTrims(t *testing.T) {
	const trims, perTick = 400, 8
	initial := Bootstrap(7, 1, []storage.ReplicaID{1}, nil)
	disk := newDisk(t, initial)
	r := mustOpen(t, initial, disk, &trimmingMachine{})
	r.Campaign()
	writeAll(t, r, disk)

	checkpoints := 0
	for i := range trims {
		if _, ok := r.Propose([]byte("trim")); !ok {
			t.Fatal("a proposal was dropped")
		}
		checkpoints += writeAll(t, r, disk) / trimmingStateBytes
		if i%perTick == 0 {
			r.Tick()
		}
	}

	if limit := trims/perTick/reclaimIntervalTicks + 1; checkpoints > limit {
		t.Errorf("%d trims in %d ticks: got %d checkpoints, want at most %d", trims, trims/perTick, checkpoints, limit)
	}

	// The replica must reclaim the remaining entries before it becomes idle.
	for range reclaimIntervalTicks {
		if r.IdleHeartbeats() != nil {
			break
		}
		r.Tick()
		writeAll(t, r, disk)
	}
	if states, _ := disk.Replicas(); states[0].Start != states[0].Last {
		t.Errorf("got state %+v, want an empty log", states[0])
	}
}

// writeAll executes a single-member group's writes and returns the total checkpoint bytes.
func writeAll(t *testing.T, r *Replica, disk *memory.Store) (checkpoints int) {
	t.Helper()
	for {
		fx, err := r.Ready()
		if err != nil {
			t.Fatal(err)
		}
		if len(fx.Writes) == 0 {
			return checkpoints
		}

		for _, w := range fx.Writes {
			if w.Checkpoint != nil {
				checkpoints += len(w.Checkpoint.Machine)
			}
			if err := disk.Write([]storage.Append{w}); err != nil {
				t.Fatal(err)
			}
			if err := r.Written(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestRetainLogSuspendsReclamation(t *testing.T) {
	initial := Bootstrap(7, 1, []storage.ReplicaID{1}, nil)
	disk := newDisk(t, initial)
	r := mustOpen(t, initial, disk, &trimmingMachine{})
	r.RetainLog(true)
	r.Campaign()
	writeAll(t, r, disk)
	r.Propose([]byte("trim"))

	for _, retained := range []bool{true, false} {
		r.RetainLog(retained)
		for range 2 * reclaimIntervalTicks {
			r.Tick()
			writeAll(t, r, disk)
		}
		states, _ := disk.Replicas()
		if hasEntries := states[0].Start != states[0].Last; hasEntries != retained {
			t.Errorf("RetainLog(%t): the log has entries: %t, want %t; state %+v",
				retained, hasEntries, retained, states[0])
		}
	}
}

// trimmedMachine reports a fixed index as reclaimable.
type trimmedMachine struct {
	noopMachine
	index uint64
}

func (m *trimmedMachine) Reclaimable() uint64 { return m.index }

// A replica that was checkpointed while it retained its log may never apply another entry.
func TestReclamationResumesAfterRestart(t *testing.T) {
	initial := Bootstrap(7, 1, []storage.ReplicaID{1}, nil)
	disk := newDisk(t, initial)
	r := mustOpen(t, initial, disk, &trimmingMachine{})
	r.RetainLog(true)
	r.Campaign()
	writeAll(t, r, disk)

	fx, err := r.Checkpoint()
	if err != nil {
		t.Fatal(err)
	}
	if err := disk.Write(fx.Writes); err != nil {
		t.Fatal(err)
	}

	last := fx.Writes[0]
	r = mustOpen(t, last, disk, &trimmedMachine{index: last.State.Last.Index})
	writeAll(t, r, disk)

	if states, _ := disk.Replicas(); states[0].Start != states[0].Last {
		t.Errorf("got state %+v, want an empty log", states[0])
	}
}

// Deleting records is a remedy for their corruption, so it must not need to read them.
func TestOnlyMemberReclaimsCorruptEntry(t *testing.T) {
	a := Bootstrap(7, 1, []storage.ReplicaID{1}, nil)
	for range 3 {
		a.State.Last.Index++
		a.Entries = append(a.Entries, &raftpb.Entry{Index: new(a.State.Last.Index), Term: new(a.State.Last.Term)})
	}
	a.Checkpoint.Position = a.State.Last

	corrupt := a.State.Last.Index - 1
	disk := newDisk(t, a)
	disk.CorruptEntry(1, corrupt)
	r := mustOpen(t, a, disk, &trimmedMachine{index: corrupt})

	if _, err := r.log.Snapshot(); err != nil { // as for a new member
		t.Fatal(err)
	}

	writeAll(t, r, disk)

	if states, _ := disk.Replicas(); states[0].Start.Index != corrupt {
		t.Errorf("got log start %v, want index %d", states[0].Start, corrupt)
	}
}
