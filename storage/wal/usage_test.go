package wal

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Diagnostics poll Usage, so it must return while a write or flush hangs in the kernel.
func TestUsageReturnsWhileDiskIsStalled(t *testing.T) {
	s, _ := newTestStore(t)
	checkReturns := func(operation string) {
		t.Helper()
		returned := make(chan struct{})
		go func() {
			_ = s.Usage()
			close(returned)
		}()
		select {
		case <-returned:
		case <-time.After(polltest.HangTimeout):
			t.Errorf("Usage blocked while %s was stalled", operation)
		}
	}

	s.writer.Lock()
	checkReturns("a write")

	before := s.lastFlush
	s.lastFlush = &flushJob{done: make(chan struct{})}
	s.writer.Unlock()
	checkReturns("a flush")
	s.lastFlush = before
}

// A flush on every metrics scrape would make the packs smaller.
func TestUsageCountsBufferedEntriesWithoutFlushing(t *testing.T) {
	s, states := newTestStore(t)
	want := s.Usage().Live + replicas*1000

	appendToAll(t, s, states, 1000)
	if got := s.Usage().Live; got != want {
		t.Errorf("%d bytes are live before the flush, want %d", got, want)
	}
	if s.active.isEmpty() {
		t.Error("the buffer is empty after Usage, want the entries to remain buffered")
	}

	s.flush()
	if got := s.Usage().Live; got != want {
		t.Errorf("%d bytes are live after the flush, want %d", got, want)
	}
}
