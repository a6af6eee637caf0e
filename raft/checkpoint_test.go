package raft

import (
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// hoarder is a machine whose state is large.
type hoarder struct {
	counter
	state []byte
}

func (h *hoarder) Snapshot() []byte { return h.state }

// A large state is written less often than a small one: else few clients that make it large would
// multiply what each of their records costs.
func TestLargeStatesAreWrittenLessOften(t *testing.T) {
	const entries, size = 256, 64 << 10
	founding := Bootstrap(7, 1, []storage.ReplicaID{1}, nil)
	disk := newDisk(t, founding)
	r, err := Open(Config{State: founding.State, Checkpoint: founding.Checkpoint, Entries: disk, Machine: &hoarder{state: make([]byte, 8<<20)}})
	if err != nil {
		t.Fatal(err)
	}
	r.Campaign()
	written := writeAll(t, r, disk)
	for range entries {
		if _, ok := r.Propose(make([]byte, size)); !ok {
			t.Fatal("a proposal was dropped")
		}
		written += writeAll(t, r, disk)
	}
	if written == 0 || written > 2*entries*size {
		t.Errorf("checkpoints of %d bytes for %d bytes of entries", written, entries*size)
	}
}

// trimmed is a machine of which nobody needs what is applied.
type trimmed struct{ counter }

func (m *trimmed) Reclaimable() uint64 { return m.applied }
func (*trimmed) Snapshot() []byte      { return make([]byte, 100) }

// Who trims a log a little at a time has its space freed within a second, and not with a checkpoint
// for each time.
func TestSmallTrimsShareACheckpoint(t *testing.T) {
	const trims, perTick = 400, 8
	founding := Bootstrap(7, 1, []storage.ReplicaID{1}, nil)
	disk := newDisk(t, founding)
	r, err := Open(Config{State: founding.State, Checkpoint: founding.Checkpoint, Entries: disk, Machine: &trimmed{}})
	if err != nil {
		t.Fatal(err)
	}
	r.Campaign()
	writeAll(t, r, disk)
	checkpoints := 0
	for i := range trims {
		if _, ok := r.Propose([]byte("trim")); !ok {
			t.Fatal("a proposal was dropped")
		}
		checkpoints += writeAll(t, r, disk) / 100
		if i%perTick == 0 {
			r.Tick()
		}
	}
	if most := trims/perTick/reclaimIntervalTicks + 1; checkpoints > most {
		t.Errorf("%d trims in %d ticks brought %d checkpoints, want %d at most", trims, trims/perTick, checkpoints, most)
	}
	for range reclaimIntervalTicks {
		if r.IdleHeartbeats() != nil {
			break
		}
		r.Tick()
		writeAll(t, r, disk)
	}
	if held, _ := disk.Replicas(); held[0].Start != held[0].Last {
		t.Errorf("the log is still %+v", held[0])
	}
}

// writeAll performs the effects of a replica that is alone, and returns how much of them was
// checkpoints.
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
