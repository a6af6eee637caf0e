package bufpool

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/protocol"
)

// buildResponse returns a response whose records are allocated from the arena.
func (a *Arena) buildResponse(sizes ...int) (r *protocol.FetchResponse, records int) {
	r = &protocol.FetchResponse{FetchResponse: kmsg.NewPtrFetchResponse()}
	topic := r.AddTopic(kmsg.NewFetchResponseTopic())
	for i, n := range sizes {
		piece := a.Alloc(n)
		copy(piece, bytes.Repeat([]byte{byte(i + 1)}, n))
		r.AddPartition(topic, kmsg.NewFetchResponseTopicPartition(), protocol.RecordChunks{piece})
		records += n
	}
	return r, records
}

// recordsIntact reports whether the records still have their original contents.
func recordsIntact(r *protocol.FetchResponse) bool {
	for i, pieces := range r.Records[0] {
		if bytes.Count(pieces[0], []byte{byte(i + 1)}) != len(pieces[0]) {
			return false
		}
	}
	return true
}

func TestResponseOwnsBlocks(t *testing.T) {
	l := &inflight.Counters{}
	b := Arena{InFlight: l}
	r, records := b.buildResponse(300_000, 300_000, 300_000, 300_000, 2<<20, 1, blockBytes)
	b.AttachToResponse(r, records)
	if open := l.Read().Outstanding(); !recordsIntact(r) || r.Release == nil || open != "buffers=3" {
		t.Fatalf("in flight: %s; want an intact response that owns 3 buffers", open)
	}
	if r.Release(); l.Read().Outstanding() != "" {
		t.Errorf("leaked after release: %s", l.Read().Outstanding())
	}
}

// A stalled client with a small response must not pin a whole block.
func TestSmallResponseReleasesBlocks(t *testing.T) {
	l := &inflight.Counters{}
	b := Arena{InFlight: l}
	r, records := b.buildResponse(300_000, 100)
	b.AttachToResponse(r, records)
	if open := l.Read().Outstanding(); r.Release != nil || open != "" {
		t.Fatalf("in flight: %s; want no buffers", open)
	}
	other := Arena{InFlight: l}
	other.buildResponse(blockBytes)
	if !recordsIntact(r) {
		t.Error("records were overwritten by another response")
	}
}

// Rewind preserves allocations that precede the mark.
func TestRewindFreesLaterAllocations(t *testing.T) {
	l := &inflight.Counters{}
	b := Arena{InFlight: l}
	r, records := b.buildResponse(700_000, 700_000)
	mark := b.Mark()
	b.Alloc(200_000)
	b.Alloc(700_000)
	b.Alloc(900_000)
	if n := b.AllocatedSince(mark); n != 1_800_000 {
		t.Errorf("AllocatedSince = %d, want 1800000", n)
	}
	b.Rewind(mark)
	copy(b.Alloc(300_000), bytes.Repeat([]byte{9}, 300_000)) // fits in the block that was current at the mark
	b.AttachToResponse(r, records)
	if open := l.Read().Outstanding(); !recordsIntact(r) || open != "buffers=2" {
		t.Errorf("in flight: %s; want an intact response that owns 2 buffers", open)
	}
	if r.Release(); l.Read().Outstanding() != "" {
		t.Errorf("leaked after release: %s", l.Read().Outstanding())
	}
}
