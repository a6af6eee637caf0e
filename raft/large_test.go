package raft

import (
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// An entry above the storage limit must not enter the log, where it would fail every replica.
func TestProposeRejectsOversizedEntry(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	g.drain()
	last := leader.replica.Status().Last

	if _, ok := leader.replica.Propose([]byte("12345678"), make([]byte, storage.MaxEntryBytes+1)); ok {
		t.Error("oversized entry was accepted")
	}

	first, ok := leader.replica.Propose([]byte("12345678"))
	if !ok {
		t.Fatal("the next proposal was dropped")
	}
	if first != last+1 {
		t.Errorf("the next proposal has index %d, want %d", first, last+1)
	}
}
