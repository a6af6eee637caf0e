package raft

import (
	"errors"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// newSourceStore returns a store in which replicas 1 and 2 have 8-byte entries 11 to 110.
func newSourceStore(t *testing.T) *memory.Store {
	t.Helper()
	s := memory.New()
	for r := storage.ReplicaID(1); r <= 2; r++ {
		a := newAppend(Bootstrap(7, r, []storage.ReplicaID{1, 2}, nil).State, 100)
		a.Checkpoint = Bootstrap(7, r, nil, nil).Checkpoint
		if err := s.Write([]storage.Append{a}); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// expectChunk reads and verifies the next chunk.
func (s *ChunkSource) expectChunk(t *testing.T, logs Reader, to storage.ReplicaID, seq, first uint64) {
	t.Helper()
	if !s.HasPending() {
		t.Fatalf("no chunk is pending, want chunk %d for replica %d", seq, to)
	}
	c, bytes, err := s.Next(logs)
	if err != nil || c.Unavailable || c.To != to || c.Seq != seq || c.First != first || len(c.Entries) != 5 ||
		bytes != 40 {
		t.Fatalf("got chunk %+v with %d bytes, %v; want chunk %d for replica %d starting at %d",
			c, bytes, err, seq, to, first)
	}
}

func (s *ChunkSource) expectNoChunk(t *testing.T) {
	t.Helper()
	if s.HasPending() {
		t.Fatal("chunk is pending without credit")
	}
}

func TestChunkSourceSkipsPausedStream(t *testing.T) {
	logs, s := newSourceStore(t), &ChunkSource{ChunkBytes: 40, IsPaused: func(r storage.ReplicaID) bool { return r == 8 }}
	s.HandleRequest(&ChunkRequest{RaftGroup: 7, From: 8, To: 1, Stream: 1, Next: 11, Upto: 110, Credit: 1})
	s.HandleRequest(&ChunkRequest{RaftGroup: 7, From: 9, To: 2, Stream: 1, Next: 51, Upto: 110, Credit: 1})
	s.expectChunk(t, logs, 9, 0, 51)
	s.expectNoChunk(t)
	s.IsPaused = nil
	s.expectChunk(t, logs, 8, 0, 11)
}

func TestChunkSourceRoundRobinWithinCredit(t *testing.T) {
	logs, s := newSourceStore(t), &ChunkSource{ChunkBytes: 40}
	a := ChunkRequest{RaftGroup: 7, From: 8, To: 1, Stream: 1, Next: 11, Upto: 110, Credit: 2}
	b := ChunkRequest{RaftGroup: 7, From: 9, To: 2, Stream: 1, Next: 51, Upto: 110, Credit: 2}
	s.HandleRequest(&a)
	s.HandleRequest(&b)
	s.HandleRequest(&a) // duplicate
	s.expectChunk(t, logs, 8, 0, 11)
	s.expectChunk(t, logs, 9, 0, 51)
	s.expectChunk(t, logs, 8, 1, 16)
	s.expectChunk(t, logs, 9, 1, 56)
	s.expectNoChunk(t)
	s.HandleRequest(&a) // a delayed duplicate has no effect
	s.expectNoChunk(t)
	a.Seq, a.Next, a.Credit = 1, 16, 3
	s.HandleRequest(&a)
	s.expectChunk(t, logs, 8, 2, 21)
	s.expectNoChunk(t)
	a.Stream, a.Seq, a.Next, a.Credit = 2, 0, 16, 2 // restart the stream after a loss
	s.HandleRequest(&a)
	s.expectChunk(t, logs, 8, 0, 16)
	s.expectChunk(t, logs, 8, 1, 21)
	s.expectNoChunk(t)

	restarted := &ChunkSource{ChunkBytes: 40} // has no stream state
	a.Seq, a.Next, a.Credit = 2, 26, 4
	restarted.HandleRequest(&a)
	restarted.expectChunk(t, logs, 8, 2, 26)
	restarted.expectChunk(t, logs, 8, 3, 31)
	restarted.expectNoChunk(t)
}

func TestChunkSourceReportsUnavailableLog(t *testing.T) {
	logs, s := newSourceStore(t), &ChunkSource{ChunkBytes: 40}
	for _, c := range []struct {
		name    string
		request ChunkRequest
		err     error
	}{
		{"trimmed", ChunkRequest{From: 8, To: 1, Stream: 1, Next: 5, Upto: 110, Credit: 2}, nil},
		{"no such replica", ChunkRequest{From: 8, To: 5, Stream: 2, Next: 11, Upto: 110, Credit: 2},
			storage.ErrNotFound},
	} {
		s.HandleRequest(&c.request)
		if !s.HasPending() {
			t.Fatalf("%s: no response", c.name)
		}
		if got, _, err := s.Next(logs); !got.Unavailable || !errors.Is(err, c.err) {
			t.Errorf("%s: %+v, %v", c.name, got, err)
		}
		s.expectNoChunk(t)
	}
	logs.CorruptEntry(2, 60)
	s.HandleRequest(&ChunkRequest{From: 9, To: 2, Stream: 1, Next: 60, Upto: 110, Credit: 2})
	s.HasPending()
	if got, _, err := s.Next(logs); !got.Unavailable || !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("corrupt log: got %+v, %v; want an unavailable chunk and ErrCorrupt", got, err)
	}
}

func TestChunkSourceLimitsStreams(t *testing.T) {
	logs, s := newSourceStore(t), &ChunkSource{ChunkBytes: 40}
	for by := storage.ReplicaID(10); by < 10+2*maxStreams; by++ {
		s.HandleRequest(&ChunkRequest{From: by, To: 1, Stream: 1, Next: 11, Upto: 110, Credit: 1})
	}
	n := 0
	for ; s.HasPending(); n++ {
		if _, _, err := s.Next(logs); err != nil {
			t.Fatal(err)
		}
	}
	if n == 0 || n > 2*maxStreams || len(s.streams) > maxStreams {
		t.Fatalf("%d chunks, %d streams", n, len(s.streams))
	}
}
