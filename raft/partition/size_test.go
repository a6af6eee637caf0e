package partition

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// The estimate must not assume that all entries have the same size, or that the log starts at zero.
func TestBytesAfterIndex(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	produce := func(batches, valueBytes int) (bytes int64) {
		for range batches {
			b := batch.Build([]batch.Record{{Key: []byte("k"), Value: make([]byte, valueBytes)}})
			s.commitBatch(b)
			bytes += int64(len(b))
		}
		return bytes
	}
	check := func(step string, index uint64, want int64) {
		t.Helper()
		if got := s.p.BytesAfter(index, 0); max(got-want, want-got) > minSegmentBytes/8 {
			t.Errorf("%s: got %d bytes after index %d, want about %d", step, got, index, want)
		}
	}

	small := produce(500, 1000)
	afterSmall := s.p.LastRecords()
	large := produce(8, 3*minSegmentBytes)
	check("whole log", 0, small+large)
	check("within a segment", afterSmall-250, small/2+large)
	check("end of the log", s.p.LastRecords(), 0)

	s.trim(504)
	check("before the log start", afterSmall, large/2)

	plan, ok := s.p.PlanCompaction(eagerPolicy, 1)
	if !ok {
		t.Fatal("no compaction was planned")
	}
	s.stageEntries(s.compact(plan, 1<<20))
	appended := produce(2, 3*minSegmentBytes)
	check("compacted", s.p.Reclaimable(), large/8+appended)

	s.trim(s.p.HighWatermark())
	check("empty log", 0, 0)
}

func TestBytesAfterLogStartIncludesFirstSegment(t *testing.T) {
	const logStart = 10
	s := newSingleReplica(t, Limits{})
	for range logStart {
		s.append(nil)
	}
	b := batch.Build([]batch.Record{{Value: make([]byte, 3*minSegmentBytes)}})
	s.commitBatch(b)

	if got, want := s.p.BytesAfter(0, logStart), int64(len(b)); got != want {
		t.Errorf("got %d bytes, want %d", got, want)
	}
}

func TestBytesMatchesStoredBatches(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	check := func(step string) {
		t.Helper()
		var want int64
		for _, b := range s.visibleBatches() {
			want += int64(len(b))
		}

		before := s.p.Bytes()
		s.restart()

		if before != want {
			t.Errorf("%s: bytes = %v, want %v", step, before, want)
		}
		if got := s.p.Bytes(); got != want {
			t.Errorf("%s: bytes after a restart = %v, want %v", step, got, want)
		}
	}
	produce := func(batches, bytes int) {
		for range batches {
			s.commitBatch(batch.Build([]batch.Record{{Key: []byte("k"), Value: make([]byte, bytes)}}))
		}
	}

	check("empty log")

	produce(8, 3*minSegmentBytes)
	check("batches above the segment size")

	plan, ok := s.p.PlanCompaction(eagerPolicy, 1)
	if !ok {
		t.Fatal("no compaction was planned")
	}
	s.stageEntries(s.compact(plan, 1<<20))
	check("compacted")

	produce(8, 3*minSegmentBytes)
	produce(1, 100)
	check("appended after compaction")

	for s.p.Start() < s.p.HighWatermark() {
		s.trim(s.p.Start() + 1)
		check("trimmed")
	}
}
