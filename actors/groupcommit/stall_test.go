package groupcommit

import (
	"testing"
	"time"
)

// A stall is reported during and after the transaction, with the queued bytes.
func TestSlowDisksAreReported(t *testing.T) {
	g := newGatedStore()
	stalls := make(chan Stall, 10)
	j := New(g, Options{StallThreshold: time.Millisecond, OnStall: func(s Stall) { stalls <- s }, Fatal: noFatal(t)})
	j.Write(Write{Append: bootstrapAppend(1)})
	<-g.started
	if during := <-stalls; during.Ended || during.Writes != 1 || during.Elapsed < time.Millisecond {
		t.Fatalf("%+v", during)
	}
	done := make(chan struct{})
	j.Write(Write{Append: appendN(bootstrapAppend(1).State, 1, make([]byte, 100)), Done: func() { close(done) }})
	if n := j.UnwrittenBytes(); n != 100 {
		t.Fatalf("%d bytes are unwritten, want 100", n)
	}
	g.release <- nil
	if after := <-stalls; !after.Ended || after.QueuedBytes != 100 {
		t.Fatalf("%+v", after)
	}
	g.allowWrite()
	<-done
	if n := j.UnwrittenBytes(); n != 0 {
		t.Fatalf("got %d unwritten bytes at the end, want 0", n)
	}
	j.Close()
}
