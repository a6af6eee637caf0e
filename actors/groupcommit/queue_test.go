package groupcommit

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/actors/internal/drr"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

var zeros = make([]byte, 5<<20)

// sizedWrite returns a write with one entry for the only replica of a Raft group.
func sizedWrite(group, bytes int) Write {
	state := storage.State{RaftGroup: storage.RaftGroupID(group), Replica: storage.ReplicaID(group)}
	return Write{Append: appendN(state, 1, zeros[:bytes])}
}

func TestRaftGroupChangesLanesWithItsBacklog(t *testing.T) {
	const half = drr.Quantum/2 - writeOverheadBytes
	var q Queue
	expect := func(small, bulk int) {
		t.Helper()
		if s, b := len(q.NextGroup(SmallLane, 4<<20)), len(q.NextGroup(BulkLane, 4<<20)); s != small || b != bulk {
			t.Fatalf("the lanes started %d and %d writes, want %d and %d", s, b, small, bulk)
		}
	}
	q.Push(sizedWrite(1, half))
	q.Push(sizedWrite(1, half-1))
	expect(2, 0)
	for range 2 * burstFactor {
		q.Push(sizedWrite(1, half))
	}
	expect(0, 0)
	q.Complete(SmallLane, 0)
	expect(0, 2*burstFactor)
	q.Push(sizedWrite(1, 1))
	expect(0, 0)
	q.Complete(BulkLane, 0)
	expect(1, 0)
	q.Push(sizedWrite(2, drr.Quantum))
	expect(0, 1)
}

func TestQuietRaftGroupUsesSmallLaneAfterSlowCommit(t *testing.T) {
	for l, firstBytes := range map[Lane]int{SmallLane: 20 << 10, BulkLane: drr.Quantum} {
		var q Queue
		q.Push(sizedWrite(1, firstBytes))
		q.NextGroup(l, 4<<20)
		for range 10 {
			q.Push(sizedWrite(1, 20<<10))
		}
		q.Complete(l, 0)

		if got := len(q.NextGroup(SmallLane, 4<<20)); got != 10 {
			t.Errorf("after a commit in lane %d, the small lane started %d writes, want 10", l, got)
		}
	}
}

func TestSaturatingSmallWritesUseBulkLane(t *testing.T) {
	var q Queue
	for i := range 5 * 100 {
		q.Push(sizedWrite(1+i%100, 16<<10))
	}
	if got := dataBytes(q.NextGroup(SmallLane, 4<<20)); got > (burstFactor+1)*drr.Quantum {
		t.Errorf("the small lane started %d bytes of backlogged Raft groups", got)
	}
}

// backlogSmallLane returns a queue whose writes all use the small lane.
func backlogSmallLane(writes, bytes int) *Queue {
	q := &Queue{BulkBytes: 1 << 40}
	for i := range writes {
		q.Push(sizedWrite(1+i%16, bytes))
	}
	return q
}

func TestSparseWriteDoesNotJoinBacklog(t *testing.T) {
	q := backlogSmallLane(80, 128<<10)
	q.Push(sizedWrite(99, 100))
	if got := dataBytes(q.NextGroup(SmallLane, 4<<20)); got != 100 {
		t.Errorf("the first group has %d bytes, want only the sparse write", got)
	}
}

func TestSparseWritesAtMostDoubleSyncs(t *testing.T) {
	const groups, bulk, maxBytes = 8, 128 << 10, 4<<20 + 1<<10
	q := backlogSmallLane(groups*(maxBytes/bulk), bulk)
	for i := range 2 * groups {
		q.Push(sizedWrite(100+i, 100))
		q.NextGroup(SmallLane, maxBytes)
		q.Complete(SmallLane, 0)
	}
	if q.Len() > 0 {
		t.Errorf("%d writes remain after %d group commits", q.Len(), 2*groups)
	}
}

func TestQueuePreservesRaftGroupAndFenceOrder(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		const maxBytes = 4 << 20
		type submitted struct {
			id, group int
			fence     bool
		}
		var q Queue
		var pending []submitted
		var inFlight [Lanes][]Write
		// step starts or completes a group commit in a random lane that can make progress.
		step := func() {
			l := Lane(rapid.IntRange(0, 1).Draw(t, "lane"))
			if inFlight[l] == nil && !q.IsReady(l) {
				l = 1 - l
			}
			if inFlight[l] != nil {
				for _, w := range inFlight[l] {
					w.Done()
				}
				inFlight[l] = nil
				q.Complete(l, 0)
				return
			}
			group := q.NextGroup(l, maxBytes)
			if len(group) == 0 || len(group) > 1 && dataBytes(group) > maxBytes {
				t.Fatalf("invalid group of %d writes and %d bytes", len(group), dataBytes(group))
			}
			inFlight[l] = group
		}
		for id := range 40 {
			group := rapid.IntRange(1, 8).Draw(t, "group") % 8 // 0 is a barrier
			ordered := rapid.IntRange(0, 15).Draw(t, "ordered") == 7
			s := submitted{id, group, ordered || group == 0}
			w := sizedWrite(group, rapid.SampledFrom([]int{100, 40 << 10, 1 << 20, 0, len(zeros)}).Draw(t, "bytes"))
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
			if rapid.Bool().Draw(t, "step") {
				step()
			}
		}
		for len(pending) > 0 {
			step()
		}
		if !q.isIdle() || q.dataBytes != 0 {
			t.Fatalf("the drained queue retains state: %+v", q)
		}
	})
}
