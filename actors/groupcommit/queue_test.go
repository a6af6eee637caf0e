package groupcommit

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage"
)

var zeros = make([]byte, 5<<20)

// sizedWrite returns a write with one entry for the only replica of a Raft group.
func sizedWrite(group, bytes int) Write {
	state := storage.State{RaftGroup: storage.RaftGroupID(group), Replica: storage.ReplicaID(group)}
	return Write{Append: appendN(state, 1, zeros[:bytes])}
}

// countingStore discards writes and counts their entry bytes.
type countingStore struct {
	storage.Store
	started, release chan struct{}
	bytes            int64
}

func (s *countingStore) Write(appends []storage.Append) error {
	if s.bytes == 0 {
		close(s.started)
		<-s.release
	}
	for _, a := range appends {
		s.bytes += a.DataBytes()
	}
	return nil
}

func TestSmallWriteWaitsOnlyForCurrentCommit(t *testing.T) {
	const bulk, small = 128 << 10, 16 << 10
	store := &countingStore{started: make(chan struct{}), release: make(chan struct{})}
	j := New(store, Options{Fatal: noFatal(t)})
	j.Write(sizedWrite(1, bulk))
	<-store.started
	for i := range 80 {
		j.Write(sizedWrite(1+i, bulk))
	}
	var ahead int64
	w := sizedWrite(99, small)
	w.Done = func() { ahead = store.bytes - small }
	j.Write(w)
	close(store.release)
	j.Close()
	if ahead != bulk {
		t.Errorf("%d other bytes were written before the small write completed, want %d", ahead, bulk)
	}
}

func TestSparseWritesAtMostDoubleSyncs(t *testing.T) {
	const groups, bulk, maxBytes = 8, 128 << 10, 4<<20 + 1<<10
	var q Queue
	for i := range groups * (maxBytes / bulk) {
		q.Push(sizedWrite(1+i%16, bulk))
	}
	for i := range 2 * groups {
		q.Push(sizedWrite(100+i, 100))
		q.NextGroup(maxBytes)
	}
	if q.Len() > 0 {
		t.Errorf("%d writes remain after %d group commits", q.Len(), 2*groups)
	}
}

func TestQueuePreservesRaftGroupAndFenceOrder(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const maxBytes = 4 << 20
		type submitted struct {
			id, group int
			fence     bool
		}
		var q Queue
		var pending []submitted
		commit := func() {
			group := q.NextGroup(maxBytes)
			if len(group) == 0 || len(group) > 1 && dataBytes(group) > maxBytes {
				t.Fatalf("invalid group of %d writes and %d bytes", len(group), dataBytes(group))
			}
			for _, w := range group {
				w.Done()
			}
		}
		for id := range 40 {
			group := rapid.IntRange(1, 8).Draw(t, "group") % 8 // 0 is a barrier
			ordered := rapid.IntRange(0, 15).Draw(t, "ordered") == 7
			s := submitted{id, group, ordered || group == 0}
			w := sizedWrite(group, rapid.SampledFrom([]int{100, 1 << 20, 0, len(zeros)}).Draw(t, "bytes"))
			w.Done = func() {
				i := slices.Index(pending, s)
				for _, earlier := range pending[:i] {
					if s.fence || earlier.fence || earlier.group == s.group {
						t.Fatalf("%+v overtook %+v", s, earlier)
					}
				}
				pending = slices.Delete(pending, i, i+1)
			}
			if pending = append(pending, s); ordered {
				q.PushOrdered(w)
			} else {
				q.Push(w)
			}
			if rapid.IntRange(0, 7).Draw(t, "commit") == 3 {
				commit()
			}
		}
		for len(pending) > 0 {
			commit()
		}
	})
}
