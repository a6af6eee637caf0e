package coordinator

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The version changes only when topics change.
func TestTopicTrackerVersion(t *testing.T) {
	one := map[metadata.TopicID]*metadata.Topic{{1}: {Partitions: make([]*metadata.Partition, 1)}}
	two := map[metadata.TopicID]*metadata.Topic{{1}: {Partitions: make([]*metadata.Partition, 2)}}
	acls := &metadata.ACLs{}
	var tracker TopicTracker
	for _, at := range []struct {
		metadata.Image
		want uint64
	}{
		{metadata.Image{Index: 1, ByID: one}, 1},
		{metadata.Image{Index: 2, ByID: one}, 1},
		{metadata.Image{Index: 3, ByID: two}, 3},
		{metadata.Image{Index: 4, ByID: two, ACLs: acls}, 3},
		{metadata.Image{Index: 5, ByID: one, ACLs: acls}, 5},
	} {
		if got := tracker.Version(&at.Image); got != at.want {
			t.Errorf("Version(image %d) = %d, want %d", at.Index, got, at.want)
		}
	}
}

// waitNotifier signals each call to Wait.
type waitNotifier struct {
	actors.Goroutines
	waits chan struct{}
}

func (n waitNotifier) Wait(d time.Duration, signals ...<-chan struct{}) int {
	n.waits <- struct{}{}
	return n.Goroutines.Wait(d, signals...)
}

// Group members that subscribe concurrently with the same expression share one scan.
func TestSearchDeduplicatesQueries(t *testing.T) {
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"tc": nil, "ta": nil, "tb": nil, "u": nil}}
	var tracker TopicTracker
	r, query, calls := waitNotifier{waits: make(chan struct{}, 100)}, TopicQuery{Image: image, Regex: "t."}, 0
	other := make(chan []string, 1)
	found := tracker.Search(r, query, nil, func(name string) bool {
		if calls++; calls == 1 {
			<-r.waits // client semaphore
			<-r.waits // node semaphore
			go func() {
				other <- tracker.Search(r, query, nil, func(string) bool {
					t.Error("topics were scanned twice")
					return true
				})
			}()
			<-r.waits
		}
		return name != "tb"
	})
	if want := []string{"ta", "tc"}; !slices.Equal(found, want) || !slices.Equal(<-other, want) {
		t.Errorf("got %v, want %v", found, want)
	}
	query.Regex = "("
	if found := tracker.Search(r, query, nil, func(string) bool { return true }); len(found) > 0 ||
		len(tracker.searches) > 0 {
		t.Errorf("got topics %v and %d running searches, want none", found, len(tracker.searches))
	}
}

// manualRuntime has a manually advanced clock and tracks waiters.
type manualRuntime struct {
	actors.Goroutines
	ms      *atomic.Int64
	waits   atomic.Int64 // calls to Wait
	waiting atomic.Bool
}

func (r *manualRuntime) Now() time.Time { return time.UnixMilli(r.ms.Load()) }

func (r *manualRuntime) Wait(d time.Duration, signals ...<-chan struct{}) int {
	r.waits.Add(1)
	r.waiting.Store(true)
	defer r.waiting.Store(false)
	return r.Goroutines.Wait(d, signals...)
}

// A client with many searches gets the same share as other clients, and cancellation stops all of
// them.
func TestSearchIsFairAcrossClients(t *testing.T) {
	const many = 1000
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"ta": nil, "tb": nil, "tc": nil, "td": nil}}
	var tracker TopicTracker
	var ms, calls atomic.Int64
	var all sync.WaitGroup
	a, b, canceled, over := &manualRuntime{ms: &ms}, &manualRuntime{ms: &ms}, make(chan struct{}), make(chan struct{})
	begin := func() {
		for i := range many {
			all.Go(func() {
				tracker.Search(a, TopicQuery{Image: image, Regex: fmt.Sprintf("t.|%d", i), Client: "a"}, canceled,
					func(string) bool {
						for !b.waiting.Load() && !isClosed(over) { // Wait until b requests its next time slice.
							runtime.Gosched()
						}
						calls.Add(1)
						ms.Add(1)
						return true
					})
			})
		}
		for a.waits.Load() < many {
			runtime.Gosched()
		}
	}
	found := tracker.Search(b, TopicQuery{Image: image, Regex: "t.", Client: "b"}, nil, func(string) bool {
		if ms.Add(2) == 2 {
			begin()
		}
		return true
	})
	if n := calls.Load(); len(found) != 4 || n > 100 {
		t.Errorf("got %v after %d competing matches, want 4 topics and at most 100", found, n)
	}
	close(canceled)
	close(over)
	all.Wait()
	if len(tracker.searches)+len(tracker.clients) > 0 {
		t.Errorf("leaked %d searches and %d clients", len(tracker.searches), len(tracker.clients))
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
