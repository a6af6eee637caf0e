package bufpool

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/protocol"
)

// read makes an answer with records in memory of the blocks.
func (b *Blocks) read(sizes ...int) (r *protocol.Fetched, records int) {
	r = &protocol.Fetched{FetchResponse: kmsg.NewPtrFetchResponse()}
	topic := r.AddTopic(kmsg.NewFetchResponseTopic())
	for i, n := range sizes {
		piece := b.Room(n)
		copy(piece, bytes.Repeat([]byte{byte(i + 1)}, n))
		r.Add(topic, kmsg.NewFetchResponseTopicPartition(), protocol.Pieces{piece})
		records += n
	}
	return r, records
}

// whole reports whether the records are still what was read.
func whole(r *protocol.Fetched) bool {
	for i, pieces := range r.Records[0] {
		if bytes.Count(pieces[0], []byte{byte(i + 1)}) != len(pieces[0]) {
			return false
		}
	}
	return true
}

func TestAnAnswerOwnsTheBlocksThatItsRecordsLieIn(t *testing.T) {
	l := &inflight.Ledger{}
	b := Blocks{Ledger: l}
	r, records := b.read(300_000, 300_000, 300_000, 300_000, 2<<20, 1, blockBytes)
	b.Settle(r, records)
	if open := l.Read().Open(); !whole(r) || r.GiveBack == nil || open != "buffers=3" {
		t.Fatalf("in use are %s", open)
	}
	if r.GiveBack(); l.Read().Open() != "" {
		t.Errorf("in use are %s after they were given back", l.Read().Open())
	}
}

// A client that takes nothing and asks for little must not keep much.
func TestFewRecordsKeepNoBlock(t *testing.T) {
	l := &inflight.Ledger{}
	b := Blocks{Ledger: l}
	r, records := b.read(300_000, 100)
	b.Settle(r, records)
	if open := l.Read().Open(); r.GiveBack != nil || open != "" {
		t.Fatalf("in use are %s", open)
	}
	other := Blocks{Ledger: l}
	other.read(blockBytes)
	if !whole(r) {
		t.Error("the records lie in a block that another answer uses")
	}
}

// What was given since a mark is taken back, and nothing else.
func TestRewindTakesBackWhatWasGivenSince(t *testing.T) {
	l := &inflight.Ledger{}
	b := Blocks{Ledger: l}
	r, records := b.read(700_000, 700_000)
	mark := b.Mark()
	b.Room(200_000)
	b.Room(700_000)
	b.Room(900_000)
	if n := b.Since(mark); n != 1_800_000 {
		t.Errorf("%d bytes were given since the mark", n)
	}
	b.Rewind(mark)
	copy(b.Room(300_000), bytes.Repeat([]byte{9}, 300_000)) // there was room for it at the mark
	b.Settle(r, records)
	if open := l.Read().Open(); !whole(r) || open != "buffers=2" {
		t.Errorf("in use are %s", open)
	}
	if r.GiveBack(); l.Read().Open() != "" {
		t.Errorf("in use are %s after they were given back", l.Read().Open())
	}
}
