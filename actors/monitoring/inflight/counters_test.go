package inflight

import (
	"sync"
	"testing"
)

func TestAcquireAndReleaseBalance(t *testing.T) {
	l := &Counters{}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for i := range int64(1000) {
				l.Acquire(RequestBytes, i)
				l.Acquire(Requests, 1)
				l.Release(RequestBytes, i)
				l.Release(Requests, 1)
			}
		})
	}
	all.Wait()
	if open := l.Read().Outstanding(); open != "" {
		t.Errorf("leaked resources: %s", open)
	}
	l.Acquire(Sessions, 2)
	l.Release(Waits, 1)
	if open := l.Read().Outstanding(); open != "sessions=2 waits=-1" {
		t.Errorf("got %s, want sessions=2 waits=-1", open)
	}
}

func TestResourceNamesAreUnique(t *testing.T) {
	seen := make(map[string]bool)
	for a := range numResources {
		if a.String() == "" || seen[a.String()] {
			t.Errorf("resource %d has empty or duplicate name %q", a, a)
		}
		seen[a.String()] = true
	}
}

func TestNilCountersIgnoreUpdates(t *testing.T) {
	var l *Counters
	l.Acquire(Requests, 1)
	if len(l.Read()) != 0 {
		t.Error("nil Counters returned a non-empty snapshot")
	}
}
