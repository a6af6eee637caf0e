package partition

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// trim commits a trim and returns the new start offset.
func (s *singleReplica) trim(to int64) int64 {
	s.t.Helper()
	start, _, err := s.p.StageTrim(to)
	if err != nil {
		s.t.Fatal(err)
	}
	s.propose()
	s.apply()
	if s.p.Start() != start {
		s.t.Fatalf("got start offset %d, want %d", s.p.Start(), start)
	}
	return start
}

func TestTrimMovesTheStartForwardOnly(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for range 10 {
		s.commit(plainBatch("x"))
	}

	if got := s.trim(4); got != 4 {
		t.Fatalf("got start offset %d, want 4", got)
	}

	// A trim below the start completes immediately.
	start, done, err := s.p.StageTrim(2)
	if err != nil {
		t.Fatalf("trim below the start: %v", err)
	}
	if start != 4 {
		t.Fatalf("trim below the start: start offset = %v, want 4", start)
	}
	if !done {
		t.Fatalf("trim below the start: done = %v, want true", done)
	}
	if entries := s.p.TakeStagedEntries(); entries != nil {
		t.Fatalf("trim below the start staged %d entries, want none", len(entries))
	}

	// A trim cannot include uncommitted records.
	s.stage(plainBatch("not committed"))
	s.propose()
	for _, offset := range []int64{11, -2} {
		if _, _, err := s.p.StageTrim(offset); !isKafkaError(err, kerr.OffsetOutOfRange) {
			t.Errorf("trim to %d: got %v, want OFFSET_OUT_OF_RANGE", offset, err)
		}
	}
	start, _, err = s.p.StageTrim(-1)
	if err != nil {
		t.Fatalf("trim to the high watermark: %v", err)
	}
	if start != 10 {
		t.Errorf("trim to the high watermark: start offset = %v, want 10", start)
	}
}

func TestTrimPreservesStagingOrder(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(plainBatch("x"))

	s.stage(plainBatch("y"))
	if _, _, err := s.p.StageTrim(1); err != nil {
		t.Fatal(err)
	}
	s.stage(plainBatch("z"))
	if n := s.propose(); n != 3 {
		t.Fatalf("got %d entries, want 3: y, the trim, z", n)
	}

	s.apply()
	if got := s.p.Start(); got != 1 {
		t.Errorf("log start = %v, want 1", got)
	}
	if got := s.p.HighWatermark(); got != 3 {
		t.Errorf("high watermark = %v, want 3", got)
	}
}

func TestTrimPreservesProducerState(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: 7, seq: 0})

	s.trim(-1)

	at := s.stage(batchSpec{producer: 7, seq: 0})
	if at.BaseOffset != 0 {
		t.Errorf("base offset of the duplicate = %v, want 0", at.BaseOffset)
	}
	if at.EndOffset != 1 {
		t.Errorf("end offset of the duplicate = %v, want 1", at.EndOffset)
	}
}

// Reclaimable covers only trimmed entries, is exact after a full trim and never decreases.
func TestReclaimable(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		s := newSingleReplica(t, Limits{})
		s.p.segments.targetBytes = 200 // forces segment merges
		ends := map[uint64]int64{1: 0}
		last := uint64(0)

		for range rapid.IntRange(1, 40).Draw(t, "rounds") {
			for range rapid.IntRange(0, 60).Draw(t, "entries") {
				s.commit(batchSpec{producer: -1, padding: rapid.IntRange(0, 300).Draw(t, "padding")})
				ends[s.p.index] = s.p.next
			}
			if rapid.Bool().Draw(t, "trim") {
				s.trim(rapid.Int64Range(s.p.start, s.p.next).Draw(t, "to"))
				ends[s.p.index] = s.p.next
			}

			got := s.p.Reclaimable()
			if got < last {
				t.Fatalf("the reclaimable index decreased from %d to %d", last, got)
			}
			if got > s.p.index {
				t.Fatalf("reclaimable index = %d, want at most the applied index %d", got, s.p.index)
			}
			for i := last + 1; i <= got; i++ {
				if ends[i] > s.p.start {
					t.Fatalf("reclaimable entry %d ends at %d, after the log start %d", i, ends[i], s.p.start)
				}
			}
			if len(s.p.segments.closed) > maxSegments {
				t.Fatalf("got %d segments, want at most %d", len(s.p.segments.closed), maxSegments)
			}
			last = got
		}

		s.trim(-1)
		if s.p.start > 0 && s.p.Reclaimable()+1 < s.p.index {
			t.Fatalf("everything is trimmed, only %d of %d entries are reclaimable", s.p.Reclaimable(), s.p.index)
		}
	})
}

func TestReclaimableAccuracy(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.p.segments.targetBytes = 1
	const entries = 5000
	for range entries {
		s.commit(plainBatch("x"))
	}

	s.trim(entries / 2)
	if got := s.p.Reclaimable(); got > entries/2+1 || got < entries/2-entries/100 {
		t.Fatalf("%d entries are reclaimable, want about %d", got, entries/2)
	}
}
