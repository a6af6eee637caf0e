package replica

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

const testEntryBytes = 100

func entriesInRange(lo, hi uint64) (entries []*raftpb.Entry) {
	for index := lo; index < hi; index++ {
		entries = append(entries, &raftpb.Entry{Index: new(index), Data: make([]byte, testEntryBytes)})
	}
	return entries
}

// prefixStore has the entries before end.
type prefixStore struct {
	storage.Store
	end uint64
}

func (s prefixStore) Entries(_ storage.ReplicaID, lo, hi, _ uint64) ([]*raftpb.Entry, error) {
	if lo >= hi || hi > s.end {
		return nil, storage.ErrOutOfRange
	}
	return entriesInRange(lo, hi), nil
}

func TestUnwrittenStoreContinuesTheStoredLog(t *testing.T) {
	s := &unwrittenStore{Store: prefixStore{end: 12}, loan: cacheLoan{budget: &CacheBudget{Bytes: 1 << 20}}}
	s.Hold(entriesInRange(10, 12))
	s.Hold(entriesInRange(12, 15))
	s.Release(entriesInRange(10, 12))

	for _, c := range []struct {
		name             string
		lo, hi, maxBytes uint64
		want             []uint64
	}{
		{"stored", 9, 11, 1000, []uint64{9, 10}},
		{"stored and unwritten", 10, 15, 1000, []uint64{10, 11}},
		{"unwritten", 13, 15, 1000, []uint64{13, 14}},
		{"byte limit", 12, 15, 2 * testEntryBytes, []uint64{12, 13}},
		{"at least one entry", 12, 15, 0, []uint64{12}},
		{"beyond the log", 15, 16, 1000, nil},
		{"inverted range", 14, 11, 1000, nil},
	} {
		entries, err := s.Entries(1, c.lo, c.hi, c.maxBytes)

		var got []uint64
		for _, e := range entries {
			got = append(got, e.GetIndex())
		}
		if !slices.Equal(got, c.want) || (err != nil) != (c.want == nil) {
			t.Errorf("%s: got entries %v and error %v, want %v", c.name, got, err, c.want)
		}
	}
}

func TestUnwrittenStoresShareTheirBudget(t *testing.T) {
	write := entriesInRange(10, 12)
	budget := &CacheBudget{Bytes: 2*unwrittenBytes(write) - 1}
	a, b := &unwrittenStore{loan: cacheLoan{budget: budget}}, &unwrittenStore{loan: cacheLoan{budget: budget}}

	if first, second := a.Hold(write), b.Hold(write); !first || second {
		t.Fatalf("got held %t and %t, want only the first write held", first, second)
	}

	a.Release(write)
	if !b.Hold(write) {
		t.Error("the second write was not held after the release of the first")
	}

	b.returnLoan()
	if got := budget.lent.Load(); got != 0 {
		t.Errorf("got %d lent bytes after the replicas have stopped, want 0", got)
	}
}
