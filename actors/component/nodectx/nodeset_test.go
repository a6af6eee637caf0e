package nodectx

import (
	"runtime"
	"sync/atomic"
	"testing"
)

// Removing a node blocks until a running RunIfPresent callback returns, and prevents further
// callbacks.
func TestNodeSetRemovalWaitsForCallback(t *testing.T) {
	var s NodeSet
	if s.RunIfPresent(1, func() { t.Error("called for a node that is not in the set") }) {
		t.Error("empty set contains node 1")
	}
	s.Set(1, true)
	var done atomic.Bool
	out := make(chan bool)
	in := s.RunIfPresent(1, func() {
		go func() {
			s.Set(1, false)
			out <- done.Load()
		}()
		for range 1000 { // give the removal a chance to run first
			runtime.Gosched()
		}
		done.Store(true)
	})
	if !in || !<-out {
		t.Errorf("present = %v, want true and removal blocked until the callback returns", in)
	}
	if s.RunIfPresent(1, func() { t.Error("callback ran for a removed node") }) {
		t.Error("the node is still in the set")
	}
}
