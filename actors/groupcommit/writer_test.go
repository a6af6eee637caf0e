package groupcommit

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

var bootstrapPosition = storage.Position{Index: 10, Term: 5}

func bootstrapAppend(r storage.ReplicaID) storage.Append {
	return storage.Append{
		State:      storage.State{RaftGroup: 1, Replica: r, Start: bootstrapPosition, Last: bootstrapPosition},
		Checkpoint: &storage.Checkpoint{Position: bootstrapPosition, Conf: &raftpb.ConfState{Voters: []uint64{1}}},
	}
}

// appendN returns an Append that adds n entries to state s.
func appendN(s storage.State, n int, data []byte) storage.Append {
	a := storage.Append{State: s}
	for range n {
		a.State.Last.Index++
		a.Entries = append(a.Entries, &raftpb.Entry{
			Index: new(a.State.Last.Index),
			Term:  new(s.Last.Term),
			Type:  raftpb.EntryNormal.Enum(),
			Data:  data,
		})
	}
	return a
}

// gatedStore blocks each Write until the test releases it, and counts Reclaim calls.
type gatedStore struct {
	storage.Store
	started      chan int   // receives the number of appends when a Write starts
	release      chan error // unblocks the Write with the given error
	reclaimCalls atomic.Int64
	reclaimSteps atomic.Int64 // remaining cleanup steps
}

func newGatedStore() *gatedStore {
	return &gatedStore{Store: memory.New(), started: make(chan int), release: make(chan error)}
}

func (g *gatedStore) Write(a []storage.Append) error {
	g.started <- len(a)
	if err := <-g.release; err != nil {
		return err
	}
	return g.Store.Write(a)
}

func (g *gatedStore) Reclaim() (bool, error) {
	g.reclaimCalls.Add(1)
	return g.reclaimSteps.Add(-1) > 0, nil
}

// allowWrite releases one Write and returns its number of appends.
func (g *gatedStore) allowWrite() int {
	n := <-g.started
	g.release <- nil
	return n
}

func noFatal(t *testing.T) func(error) {
	return func(err error) { t.Errorf("fatal: %v", err) }
}

func TestWritesQueuedDuringSyncAreMerged(t *testing.T) {
	g := newGatedStore()
	var groups []CommitStats
	var recorder latency.Recorder
	j := New(g, Options{Fatal: noFatal(t), Stages: &recorder, Observe: func(o CommitStats) {
		groups = append(groups, o)
	}})
	var order []storage.ReplicaID
	write := func(r storage.ReplicaID, a storage.Append) {
		j.Write(Write{Append: a, Done: func() { order = append(order, r) }})
	}
	write(1, bootstrapAppend(1))
	if n := <-g.started; n != 1 { // the first write is not delayed
		t.Fatalf("unexpected append count %d in the first group commit", n)
	}
	for r := storage.ReplicaID(2); r <= 50; r++ {
		write(r, bootstrapAppend(r))
	}
	write(1, appendN(bootstrapAppend(1).State, 3, []byte("abc")))
	g.release <- nil
	if n := g.allowWrite(); n != 50 {
		t.Fatalf("got %d appends in the second group commit, want the appends of 50 replicas", n)
	}
	j.Close()
	if len(groups) != 2 || groups[1].Writes != 50 || groups[1].Bytes != 9 || groups[1].Duration <= 0 {
		t.Fatalf("groups %+v", groups)
	}
	if r := recorder.Read(); r["wait"].Count != 51 || r["sync"].Count != 2 || r["group_writes"].Sum != 51 ||
		r["group_bytes"].Sum != 9 {
		t.Fatalf("stages %+v", r)
	}
	want := []storage.ReplicaID{1}
	for r := storage.ReplicaID(2); r <= 50; r++ {
		want = append(want, r)
	}
	if want = append(want, 1); !slices.Equal(order, want) {
		t.Fatalf("order %v, want %v", order, want)
	}
}

func TestGroupsAreBounded(t *testing.T) {
	g := newGatedStore()
	j := New(g, Options{Fatal: noFatal(t), MaxGroupBytes: 1000})
	var all []Write
	for r := storage.ReplicaID(1); r <= 10; r++ {
		a := appendN(bootstrapAppend(r).State, 1, make([]byte, 400))
		a.Checkpoint = bootstrapAppend(r).Checkpoint
		all = append(all, Write{Append: a})
	}
	// exceeds the group commit size limit
	all = append(all, Write{Append: appendN(all[9].Append.State, 1, make([]byte, 5000))})
	j.Write(Write{Append: bootstrapAppend(99)})
	<-g.started
	j.WriteAll(all)
	g.release <- nil
	var sizes []int
	for range 6 {
		sizes = append(sizes, g.allowWrite())
	}
	j.Close()
	if !slices.Equal(sizes, []int{2, 2, 2, 2, 2, 1}) {
		t.Fatalf("unexpected append counts per group commit: %v", sizes)
	}
}

func TestFailureAcknowledgesNothing(t *testing.T) {
	g, broken := newGatedStore(), errors.New("broken")
	fatal := make(chan error, 1)
	j := New(g, Options{Fatal: func(err error) { fatal <- err }})
	var done atomic.Int64
	count := func() { done.Add(1) }
	j.Write(Write{Append: bootstrapAppend(1), Done: count})
	g.allowWrite()
	j.Write(Write{Append: bootstrapAppend(2), Done: count})
	<-g.started
	j.Write(Write{Append: bootstrapAppend(3), Done: count})
	g.release <- broken
	if err := <-fatal; err != broken {
		t.Fatalf("fatal with %v", err)
	}
	j.Write(Write{Append: bootstrapAppend(4), Done: count})
	j.Close()
	if n := done.Load(); n != 1 {
		t.Fatalf("%d writes were acknowledged, want the one before the failure", n)
	}
}

func TestCloseCommitsQueuedWrites(t *testing.T) {
	s := memory.New()
	j := New(s, Options{Fatal: noFatal(t)})
	for r := storage.ReplicaID(1); r <= 100; r++ {
		j.Write(Write{Append: bootstrapAppend(r)})
	}
	j.Close()
	if all, _ := s.Replicas(); len(all) != 100 {
		t.Fatalf("%d replicas were written", len(all))
	}
	j.Write(Write{Append: bootstrapAppend(101), Done: func() { t.Error("a write after Close was acknowledged") }})
}

func TestIdleWriterReclaimsSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGatedStore()
		expectCallsAfter := func(idle time.Duration, want int) {
			t.Helper()
			time.Sleep(idle) //nolint:forbidigo // advances the fake clock
			synctest.Wait()
			if got := int(g.reclaimCalls.Load()); got != want {
				t.Errorf("Reclaim was called %d times, want %d", got, want)
			}
		}
		g.reclaimSteps.Store(5)
		j := New(g, Options{Fatal: noFatal(t), ReclaimDelay: time.Millisecond})
		defer j.Close()
		expectCallsAfter(time.Millisecond, 5) // at startup
		g.reclaimSteps.Store(3)
		j.Write(Write{Append: bootstrapAppend(1)})
		g.allowWrite()
		expectCallsAfter(time.Millisecond, 8)
		g.reclaimSteps.Store(2) // become due without a write
		expectCallsAfter(reclaimInterval/2, 8)
		expectCallsAfter(reclaimInterval/2, 10)
	})
}

// With concurrent submitters, each replica's writes are acknowledged in order and only once
// durable.
func TestManyReplicas(t *testing.T) {
	s := memory.New()
	j := New(s, Options{Fatal: noFatal(t)})
	const replicas, writes = 16, 50
	var all sync.WaitGroup
	for r := storage.ReplicaID(1); r <= replicas; r++ {
		all.Go(func() { appendMany(t, j, s, r, writes) })
	}
	all.Wait()
	j.Close()
	states, err := s.Replicas()
	if err != nil || len(states) != replicas {
		t.Fatalf("%d replicas, %v", len(states), err)
	}
	for _, state := range states {
		if state.Last.Index != bootstrapPosition.Index+writes {
			t.Errorf("replica %d ends at %d", state.Replica, state.Last.Index)
		}
	}
}

func appendMany(t *testing.T, j *Writer, s storage.Store, r storage.ReplicaID, writes int) {
	acks := make(chan uint64, writes)
	state := bootstrapAppend(r).State
	j.Write(Write{Append: bootstrapAppend(r)})
	for range writes {
		a := appendN(state, 1, []byte("x"))
		state = a.State
		j.Write(Write{Append: a, Done: func() {
			if _, err := s.Entries(r, a.State.Last.Index, a.State.Last.Index+1, 1); err != nil {
				t.Errorf("acknowledged entry is unreadable: %v", err)
			}
			acks <- a.State.Last.Index
		}})
	}
	for i := range writes {
		if got, want := <-acks, bootstrapPosition.Index+1+uint64(i); got != want {
			t.Errorf("replica %d: %d acknowledged, want %d", r, got, want)
		}
	}
}

// A barrier completes after all earlier writes, whether or not it is grouped with them.
func TestBarrier(t *testing.T) {
	bootstrap := func(r storage.ReplicaID) storage.Append {
		return storage.Append{
			State: storage.State{
				RaftGroup: 9,
				Replica:   r,
				Term:      1,
				Last:      storage.Position{Index: 1},
				Start:     storage.Position{Index: 1},
			},
			Checkpoint: &storage.Checkpoint{
				Position: storage.Position{Index: 1},
				Conf:     &raftpb.ConfState{Voters: []uint64{uint64(r)}},
			},
		}
	}
	store := memory.New()
	j := New(store, Options{Fatal: func(err error) { t.Error(err) }})
	defer j.Close()
	for round := range 3 {
		var all []Write
		for r := range storage.ReplicaID(round) {
			all = append(all, Write{Append: bootstrap(storage.ReplicaID(10*round) + r + 1)})
		}
		done := make(chan int, 1)
		all = append(all, Write{Done: func() {
			states, _ := store.Replicas()
			done <- len(states)
		}})
		j.WriteAll(all)
		if got, want := <-done, []int{0, 1, 3}[round]; got != want {
			t.Errorf("round %d: %d replicas are durable at the barrier, want %d", round, got, want)
		}
	}
}
