package raft

import (
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

// An entry above the storage limit must not enter the log, where it would fail every replica.
func TestProposeRejectsOversizedEntry(t *testing.T) {
	w := newSimGroup(t, 1, false)
	leader := w.elect()
	w.drain()
	last := leader.replica.Status().Last
	if _, ok := leader.replica.Propose([]byte("12345678"), make([]byte, storage.MaxEntryBytes+1)); ok {
		t.Error("oversized entry was accepted")
	}
	if first, ok := leader.replica.Propose([]byte("12345678")); !ok || first != last+1 {
		t.Errorf("next proposal: got index %d, ok %v, want the index after %d", first, ok, last)
	}
}
