package wal

import (
	"errors"
	"sync"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// While small and large writes overwrite a log, every read must return the state after one of the
// writes.
func TestConcurrentReadsAreConsistent(t *testing.T) {
	const first, last = 11, 60
	writes := longtest.Size[uint64](30, 120)
	s, states := newTestStore(t)

	// Write n replaces the entries from from(n) to last with entries of term 5+n.
	from := func(write uint64) uint64 { return first + write*7919%37 }
	lastWriterOf := func(index, upTo uint64) uint64 { // the last write up to upTo that covered index
		for upTo > 0 && from(upTo) > index {
			upTo--
		}
		return upTo
	}

	overwrite := func(write uint64) error {
		a := storage.Append{State: states[0]}
		lo := from(write)
		if write == 0 {
			lo = first
		}

		for i := lo; i <= last; i++ {
			size := 10
			if i == last && write%9 == 8 {
				size = bypassBytes
			}
			a.Entries = append(a.Entries, &raftpb.Entry{
				Index: new(i),
				Term:  new(5 + write),
				Type:  raftpb.EntryNormal.Enum(),
				Data:  make([]byte, size),
			})
		}
		a.State.Last = storage.Position{Index: last, Term: 5 + write}
		return s.Write([]storage.Append{a})
	}

	if err := overwrite(0); err != nil {
		t.Fatal(err)
	}

	// The term of the last entry identifies the write that a read must reflect.
	done := make(chan struct{})
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}

				got, err := s.Entries(1, first, last+1, 1<<40)
				if err != nil {
					t.Errorf("read during the overwrites: %v", err)
					return
				}
				if want := last - first + 1; len(got) != want {
					t.Errorf("read %d entries, want %d", len(got), want)
					return
				}

				now := got[len(got)-1].GetTerm() - 5
				for _, e := range got {
					writer := e.GetTerm() - 5
					if want := lastWriterOf(e.GetIndex(), now); writer != want {
						t.Errorf("read after write %d: entry %d is from write %d, want %d",
							now, e.GetIndex(), writer, want)
						return
					}
				}
			}
		})
	}

	var failed error
	for write := range writes {
		failed = errors.Join(failed, overwrite(write+1))
		if write%5 == 4 {
			s.flush()
		}
	}
	close(done)
	readers.Wait()

	if failed != nil {
		t.Errorf("overwrite the log: %v", failed)
	}
}
