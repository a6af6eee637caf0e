package storagetest

import (
	"errors"
	"sync"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// testQuarantine checks that a quarantined replica remains suspect until it is removed.
func testQuarantine(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a, other := bootstrapAppend(1), bootstrapAppend(2)
	b := appendAfter(a.State, makeEntries(11, 21, 5, 2000)...)
	f.write(a, b, other)

	bad := storage.Append{State: storage.State{RaftGroup: raftGroup, Replica: 1}, Quarantine: true}
	f.write(bad)
	f.write(bad) // idempotent

	for range 2 {
		if err := f.SuspectReplicas()[1]; len(f.SuspectReplicas()) != 1 || !errors.Is(err, storage.ErrQuarantined) ||
			!errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("suspect: %v, want replica 1", f.SuspectReplicas())
		}
		if all, err := f.Replicas(); err != nil || len(all) != 1 || all[0].Replica != 2 {
			t.Fatalf("Replicas = %v, %v; want only replica 2", all, err)
		}

		if _, err := f.Entries(1, 11, 12, 1); !errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("read quarantined replica = %v, want ErrCorrupt", err)
		}
		more := appendAfter(b.State, makeEntries(21, 22, 5, 1)...)
		if err := f.Write([]storage.Append{more}); !errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("write to quarantined replica = %v, want ErrCorrupt", err)
		}

		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		f.start()
	}

	f.write(storage.Append{State: bad.State, Remove: true})
	f.checkRemoved(1)
	f.reopen()
	f.checkRemoved(1)

	if err := f.Write([]storage.Append{
		{State: storage.State{RaftGroup: raftGroup, Replica: 9}, Quarantine: true},
	}); !errors.Is(err, storage.ErrInvalidAppend) {
		t.Fatalf("quarantine unknown replica = %v, want ErrInvalidAppend", err)
	}
}

// testDurableVersion checks that concurrent Write and WriteNode calls each advance the version and
// are durable.
func testDurableVersion(t *testing.T, open Opener) {
	f := newFixture(t, open)
	before := f.DurableVersion()

	const writes = 20
	var all sync.WaitGroup
	all.Go(func() {
		for n := range uint64(writes) {
			if err := f.WriteNode(storage.Node{NodeID: 3, Run: storage.Run{Number: n}}); err != nil {
				t.Error(err)
			}
		}
	})

	a := bootstrapAppend(1)
	f.write(a)
	for i := uint64(11); i < 11+writes; i++ {
		a = appendAfter(a.State, makeEntries(i, i+1, 5, 10)...)
		f.write(a)
	}
	all.Wait()

	f.reopen()
	if got := f.DurableVersion(); got < before+2*writes+1 {
		t.Fatalf("version was %d, and after %d writes is only %d", before, 2*writes+1, got)
	}
	if n, err := f.Node(); err != nil || n.Run.Number != writes-1 {
		t.Fatalf("the node's record is %+v, %v", n, err)
	}
	f.checkReplica(1, a.State, makeEntries(11, 11+writes, 5, 10))
}
