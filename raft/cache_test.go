package raft

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

const cacheTestEntryBytes = 1000

// cacheFixture is a follower without readers whose cache holds one entry.
type cacheFixture struct {
	*memory.Store
	t       *testing.T
	replica *Replica

	reads int    // calls of Entries
	loan  uint64 // last result of BorrowCache
}

func newCacheFixture(t *testing.T, maxLoan uint64) *cacheFixture {
	f := &cacheFixture{Store: memory.New(), t: t}
	initial := Bootstrap(7, 2, []storage.ReplicaID{1, 2, 3}, nil)
	f.check(f.Write([]storage.Append{initial}))

	var err error
	f.replica, err = Open(Config{
		State:      initial.State,
		Checkpoint: initial.Checkpoint,
		Entries:    f,
		Machine:    &noopMachine{},
		Limits:     Limits{CacheBytes: cacheTestEntryBytes},
		HasReaders: func() bool { return false },
		BorrowCache: func(bytes uint64) uint64 {
			f.loan = min(bytes, maxLoan)
			return f.loan
		},
	})
	f.check(err)
	return f
}

func (f *cacheFixture) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	f.reads++
	return f.Store.Entries(r, lo, hi, maxBytes)
}

func (f *cacheFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// receive delivers n new entries from the leader, and makes them durable. If commit is set, the
// message also commits the entire log.
func (f *cacheFixture) receive(n int, commit bool) {
	previous := f.replica.state.Last
	m := &raftpb.Message{
		Type: raftpb.MsgApp.Enum(), From: new(uint64(1)), To: new(uint64(2)),
		Term: new(BootstrapPosition.Term + 1), Index: &previous.Index, LogTerm: &previous.Term,
	}
	for i := range uint64(n) {
		index := previous.Index + 1 + i
		entry := &raftpb.Entry{Term: m.Term, Index: &index, Data: make([]byte, cacheTestEntryBytes)}
		m.Entries = append(m.Entries, entry)
	}
	if commit {
		m.Commit = new(previous.Index + uint64(n))
	}

	f.check(f.replica.Step(m))
	f.stabilize()
}

func (f *cacheFixture) stabilize() {
	for {
		fx, err := f.replica.Ready()
		f.check(err)
		if len(fx.Writes) == 0 {
			return
		}

		f.check(f.Write(fx.Writes))
		for range fx.Writes {
			f.check(f.replica.Written())
		}
	}
}

func (f *cacheFixture) requireAllApplied() {
	f.t.Helper()
	if s := f.replica.Status(); s.Applied != s.Last {
		f.t.Fatalf("got applied index %d, want the last index %d", s.Applied, s.Last)
	}
}

func TestCacheServesCommittedEntriesBeyondItsLimit(t *testing.T) {
	f := newCacheFixture(t, 0)
	f.receive(5, true)

	f.requireAllApplied()
	if f.reads > 0 {
		t.Errorf("a follower that catches up read its new entries from the store %d times", f.reads)
	}
}

func TestCacheBorrowsMemoryUntilEntriesAreApplied(t *testing.T) {
	for _, test := range []struct {
		name              string
		maxLoan, wantLoan uint64
		wantReads         bool
	}{
		{name: "full loan", maxLoan: 1 << 20, wantLoan: 4 * cacheTestEntryBytes},
		{name: "partial loan", maxLoan: cacheTestEntryBytes, wantLoan: cacheTestEntryBytes, wantReads: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			f := newCacheFixture(t, test.maxLoan)

			f.receive(5, false)
			if f.loan != test.wantLoan {
				t.Errorf("before the commit: got a loan of %d bytes, want %d", f.loan, test.wantLoan)
			}
			if got, want := f.replica.log.cacheBytes, cacheTestEntryBytes+f.loan; got != want {
				t.Errorf("before the commit: cached %d bytes, want %d (the limit and the loan)", got, want)
			}

			f.receive(0, true)
			f.requireAllApplied()
			if f.loan != 0 {
				t.Errorf("after the commit: got a loan of %d bytes, want 0", f.loan)
			}
			if (f.reads > 0) != test.wantReads {
				t.Errorf("after the commit: got %d reads from the store, want any: %t", f.reads, test.wantReads)
			}
		})
	}
}

func TestCacheReturnsLoanWithoutLeader(t *testing.T) {
	f := newCacheFixture(t, 1<<20)
	f.receive(5, false)

	f.replica.Campaign()
	f.stabilize()

	if f.loan != 0 {
		t.Errorf("got a loan of %d bytes although no commit is expected, want 0", f.loan)
	}
	if cached := f.replica.log.cacheBytes; cached > cacheTestEntryBytes {
		t.Errorf("cached %d bytes, want at most %d", cached, cacheTestEntryBytes)
	}
}
