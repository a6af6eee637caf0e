package partition

import (
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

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
		if after := s.p.Bytes(); before != want || after != want {
			t.Errorf("%s: got %d bytes, and %d after a restart, want %d", step, before, after, want)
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
