package drr

import (
	"runtime"
	"testing"
	"weak"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

func TestQueuePreservesFlowOrder(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		type message struct{ flow, sequence int }
		var q Queue[message]
		var pushed, popped [4]int
		pop := func() {
			next, _ := q.Peek()
			if m := q.Pop(); m != next || m.sequence != popped[m.flow] {
				t.Fatalf("peeked %v and popped %v, want sequence %d", next, m, popped[m.flow])
			}
			popped[next.flow]++
		}
		for range 100 {
			if f := rapid.IntRange(-2, 3).Draw(t, "flow"); f >= 0 {
				q.Push(storage.RaftGroupID(f), message{f, pushed[f]}, rapid.Int64Range(1, 5*Quantum).Draw(t, "bytes"))
				pushed[f]++
			} else if q.Len() > 0 {
				pop()
			}
		}
		for q.Len() > 0 {
			pop()
		}
		if popped != pushed || q.Bytes() != 0 || len(q.flows) != 0 {
			t.Fatalf("popped %v of %v; %d bytes and %d flows remain", popped, pushed, q.Bytes(), len(q.flows))
		}
	})
}

func TestQueueDividesBytesEqually(t *testing.T) {
	sizes := []int64{1000, 5 * Quantum}
	var q Queue[int]
	for f, size := range sizes {
		for range 100 * Quantum / size {
			q.Push(storage.RaftGroupID(f), f, size)
		}
	}
	for served := make([]int64, 2); q.Len() > 0; {
		f := q.Pop()
		if served[f] += sizes[f]; served[f]-served[1-f] > sizes[1]+Quantum {
			t.Fatalf("served bytes %v differ by more than one item and one quantum", served)
		}
	}
}

func TestSparseFlowsDoNotStarveLargeItem(t *testing.T) {
	const large, small = 16 * Quantum, 1000
	var q Queue[bool]
	q.Push(9, true, large)
	for i := range storage.RaftGroupID(2 * large / small) {
		if q.Push(i%2, false, small); q.Pop() {
			return
		}
	}
	t.Fatal("the large item is still queued after each other flow sent as many bytes")
}

func TestBackloggedFlowReleasesPoppedItem(t *testing.T) {
	var q Queue[*[Quantum]byte]
	for range 2 {
		q.Push(1, new([Quantum]byte), Quantum)
	}

	popped := weak.Make(q.Pop())
	runtime.GC()

	if popped.Value() != nil {
		t.Error("the queue still references the popped item")
	}
	runtime.KeepAlive(&q)
}
