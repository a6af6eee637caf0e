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

// expectChunk reads the next chunk, and verifies its recipient, sequence number and first index.
func (s *ChunkSource) expectChunk(t *testing.T, logs Reader, to storage.ReplicaID, seq, first uint64) {
	t.Helper()
	if !s.HasPending() {
		t.Fatalf("no chunk is pending, want chunk %d for replica %d", seq, to)
	}
	c, bytes, err := s.Next(logs)
	if err != nil {
		t.Fatalf("read chunk %d for replica %d: %v", seq, to, err)
	}

	if c.Unavailable {
		t.Fatalf("got unavailable chunk %+v, want entries from index %d", c, first)
	}
	if c.To != to {
		t.Fatalf("got a chunk for replica %d, want replica %d", c.To, to)
	}
	if c.Seq != seq {
		t.Fatalf("replica %d: got chunk %d, want chunk %d", to, c.Seq, seq)
	}
	if c.First != first {
		t.Fatalf("chunk %d for replica %d starts at index %d, want %d", seq, to, c.First, first)
	}
	if len(c.Entries) != 5 {
		t.Fatalf("chunk %d for replica %d has %d entries, want 5", seq, to, len(c.Entries))
	}
	if bytes != 40 {
		t.Fatalf("chunk %d for replica %d has %d bytes, want 40", seq, to, bytes)
	}
}

func (s *ChunkSource) expectNoChunk(t *testing.T) {
	t.Helper()
	if s.HasPending() {
		t.Fatal("chunk is pending without credit")
	}
}

func TestChunkSourceSkipsPausedStream(t *testing.T) {
	logs := newSourceStore(t)
	s := &ChunkSource{ChunkBytes: 40, IsPaused: func(r storage.ReplicaID) bool { return r == 8 }}

	s.HandleRequest(&ChunkRequest{RaftGroup: 7, From: 8, To: 1, Stream: 1, Next: 11, Upto: 110, Credit: 1})
	s.HandleRequest(&ChunkRequest{RaftGroup: 7, From: 9, To: 2, Stream: 1, Next: 51, Upto: 110, Credit: 1})
	s.expectChunk(t, logs, 9, 0, 51)
	s.expectNoChunk(t)

	s.IsPaused = nil
	s.expectChunk(t, logs, 8, 0, 11)
}

func TestChunkSourceRoundRobinWithinCredit(t *testing.T) {
	logs := newSourceStore(t)
	s := &ChunkSource{ChunkBytes: 40}
	a := ChunkRequest{RaftGroup: 7, From: 8, To: 1, Stream: 1, Next: 11, Upto: 110, Credit: 2}
	b := ChunkRequest{RaftGroup: 7, From: 9, To: 2, Stream: 1, Next: 51, Upto: 110, Credit: 2}

	// The streams alternate until each has used its credit.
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

	// More credit continues the stream.
	a.Seq, a.Next, a.Credit = 1, 16, 3
	s.HandleRequest(&a)
	s.expectChunk(t, logs, 8, 2, 21)
	s.expectNoChunk(t)

	// The receiver restarts the stream after a loss.
	a.Stream, a.Seq, a.Next, a.Credit = 2, 0, 16, 2
	s.HandleRequest(&a)
	s.expectChunk(t, logs, 8, 0, 16)
	s.expectChunk(t, logs, 8, 1, 21)
	s.expectNoChunk(t)

	// A restarted source has no stream state, and continues at the requested position.
	restarted := &ChunkSource{ChunkBytes: 40}
	a.Seq, a.Next, a.Credit = 2, 26, 4
	restarted.HandleRequest(&a)
	restarted.expectChunk(t, logs, 8, 2, 26)
	restarted.expectChunk(t, logs, 8, 3, 31)
	restarted.expectNoChunk(t)
}

func TestChunkSourceReportsUnavailableLog(t *testing.T) {
	logs := newSourceStore(t)
	s := &ChunkSource{ChunkBytes: 40}
	expectUnavailable := func(name string, request ChunkRequest, wantErr error) {
		t.Helper()
		s.HandleRequest(&request)
		if !s.HasPending() {
			t.Fatalf("%s: no response is pending", name)
		}

		got, _, err := s.Next(logs)
		if !errors.Is(err, wantErr) {
			t.Errorf("%s: got error %v, want %v", name, err, wantErr)
		}
		if !got.Unavailable {
			t.Errorf("%s: got chunk %+v, want it marked as unavailable", name, got)
		}
		s.expectNoChunk(t)
	}

	expectUnavailable("trimmed", ChunkRequest{From: 8, To: 1, Stream: 1, Next: 5, Upto: 110, Credit: 2}, nil)
	expectUnavailable("no such replica", ChunkRequest{From: 8, To: 5, Stream: 2, Next: 11, Upto: 110, Credit: 2},
		storage.ErrNotFound)

	logs.CorruptEntry(2, 60)
	expectUnavailable("corrupt log", ChunkRequest{From: 9, To: 2, Stream: 1, Next: 60, Upto: 110, Credit: 2},
		storage.ErrCorrupt)

}

func TestChunkSourceLimitsStreams(t *testing.T) {
	logs := newSourceStore(t)
	s := &ChunkSource{ChunkBytes: 40}

	for by := storage.ReplicaID(10); by < 10+2*maxStreams; by++ {
		s.HandleRequest(&ChunkRequest{From: by, To: 1, Stream: 1, Next: 11, Upto: 110, Credit: 1})
	}
	n := 0
	for ; s.HasPending(); n++ {
		if _, _, err := s.Next(logs); err != nil {
			t.Fatal(err)
		}
	}

	if n == 0 || n > 2*maxStreams {
		t.Errorf("got %d chunks, want 1 to %d", n, 2*maxStreams)
	}
	if len(s.streams) > maxStreams {
		t.Errorf("got %d streams, want at most %d", len(s.streams), maxStreams)
	}
}
