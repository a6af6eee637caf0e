package wal

import (
	"testing"
	"time"
)

// TestUsageWaitsForNoStalledDisk: a write that hangs in the kernel keeps the writer, or a layer on
// its way to Badger. Who looks for what is wrong with the node asks for its usage, again and again.
func TestUsageWaitsForNoStalledDisk(t *testing.T) {
	s, _ := begun(t)
	answers := func(what string) {
		t.Helper()
		answered := make(chan struct{})
		go func() { _ = s.Usage(); close(answered) }()
		select {
		case <-answered:
		case <-time.After(10 * time.Second):
			t.Errorf("while %s hangs nobody is told how much is stored", what)
		}
	}
	s.writer.Lock()
	answers("a write")
	before := s.lastFlush
	s.lastFlush = &flushJob{done: make(chan struct{})}
	s.writer.Unlock()
	answers("a layer")
	s.lastFlush = before
}
