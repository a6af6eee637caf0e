package storagetest

import (
	"context"
	"errors"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// testVerify checks the progress updates and replica reports of storage.Verify.
func testVerify(t *testing.T, open Opener) {
	f := newFixture(t, open)
	a := bootstrapAppend(1)
	empty := bootstrapAppend(2)
	bad := bootstrapAppend(3)
	b := appendAfter(a.State, makeEntries(11, 811, 5, 5000)...)
	f.write(a, empty, bad)
	f.write(b)

	c := storage.Append{State: b.State, Checkpoint: checkpointAt(400, 5, []byte("m"))}
	c.State.Start = storage.Position{Index: 20, Term: 5}
	f.write(c)
	f.write(storage.Append{State: bad.State, Quarantine: true})

	got := map[storage.ReplicaID]storage.ReplicaReport{}
	var last storage.VerifyProgress
	calls := 0
	err := storage.Verify(context.Background(), f, func(v storage.VerifyProgress) {
		if v.Replicas < last.Replicas || v.Bytes < last.Bytes || v.Total != 3 {
			t.Fatalf("invalid progress %+v after %+v", v, last)
		}
		last = v
		calls++
		if v.Report != nil {
			got[v.Report.Replica] = *v.Report
		}
	})
	if err != nil || last.Replicas != 3 || last.Bytes != 790*5000 || calls < 6 {
		t.Fatalf("Verify = %v, with unexpected final progress %+v after %d calls", err, last, calls)
	}
	checkReports(t, got)

	canceled, cancel := context.WithCancel(context.Background())
	cancel()
	if err := storage.Verify(canceled, f, func(storage.VerifyProgress) {}); !errors.Is(err, context.Canceled) {
		t.Errorf("Verify with canceled context = %v, want context.Canceled", err)
	}
}

// checkReports checks the reports of an intact, an empty and a quarantined replica.
func checkReports(t *testing.T, got map[storage.ReplicaID]storage.ReplicaReport) {
	t.Helper()
	if p := got[1]; !p.IsIntact() || p.RaftGroup != raftGroup || p.First != 21 || p.Last != 810 ||
		p.Bytes != 790*5000 || p.Checkpoint != 400 {
		t.Errorf("replica 1: got verification report %+v, want intact entries 21-810 and checkpoint 400", p)
	}
	if p := got[2]; !p.IsIntact() || p.First != 11 || p.Last != 10 || p.Checkpoint != 10 {
		t.Errorf("replica 2: got verification report %+v, want an intact empty log and checkpoint 10", p)
	}
	if p := got[3]; p.IsIntact() || len(p.Corruptions) != 1 {
		t.Errorf("quarantined replica 3: got verification report %+v, want one corruption", p)
	}
}
