package partition

import (
	"fmt"
	"math"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// newSegmentedReplica returns a partition with ten single-entry segments at times 100 to 1000 ms
// and an active segment at 1100 ms.
func newSegmentedReplica(t *testing.T) *singleReplica {
	s := newSingleReplica(t, Limits{})
	for i := range 11 {
		s.p.segments.targetBytes = 1
		if i == 10 {
			s.p.segments.targetBytes = 1 << 20
		}
		s.commitBatch(batch.Build([]batch.Record{
			{Timestamp: int64(i+1) * 100, Key: fmt.Append(nil, "k", i), Value: make([]byte, 100)},
		}))
	}
	return s
}

var basePolicy = Policy{
	RetentionMS:    -1,
	RetentionBytes: -1,
	SegmentMS:      7 * 24 * 3600 * 1000,
	SegmentBytes:   1 << 30,
	MaxLagMS:       math.MaxInt64,
	DirtyRatio:     0.5,
	TombstoneMS:    86400_000,
}

func TestRetentionStartOffset(t *testing.T) {
	size := newSegmentedReplica(t).p.segments.bytes / 11
	for _, c := range []struct {
		name      string
		delete    bool
		ms, bytes int64
		now       int64
		want      int64
		trim      int64
	}{
		{name: "no limits", delete: true, ms: -1, bytes: -1, now: 1 << 40, want: 0},
		{name: "the policy does not delete", ms: 1, bytes: 1, now: 1 << 40, want: 0},
		{name: "no segment expired", delete: true, ms: 1000, bytes: -1, now: 1100, want: 0},
		{name: "exactly at the time limit", delete: true, ms: 900, bytes: -1, now: 1000, want: 0},
		{name: "first segment expired", delete: true, ms: 900, bytes: -1, now: 1001, want: 1},
		{name: "closed segments expired", delete: true, ms: 100, bytes: -1, now: 1200, want: 10},
		{name: "active segment expired", delete: true, ms: 100, bytes: -1, now: 1201, want: 11},
		{name: "exactly at the size limit", delete: true, ms: -1, bytes: 11 * size, now: 0, want: 0},
		{name: "one byte over the limit", delete: true, ms: -1, bytes: 11*size - 1, now: 0, want: 0},
		{name: "one segment over the limit", delete: true, ms: -1, bytes: 10 * size, now: 0, want: 1},
		{name: "size limit exempts the active segment", delete: true, ms: -1, bytes: 0, now: 0, want: 10},
		{name: "stricter limit applies", delete: true, ms: 900, bytes: 5 * size, now: 1001, want: 6},
		{name: "start never decreases", delete: true, ms: 900, bytes: -1, now: 1001, trim: 4, want: 4},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSegmentedReplica(t)
			if c.trim > 0 {
				s.trim(c.trim)
			}
			policy := basePolicy
			policy.Delete, policy.RetentionMS, policy.RetentionBytes = c.delete, c.ms, c.bytes

			if got := s.p.RetentionStartOffset(policy, c.now); got != c.want {
				t.Fatalf("got start offset %d, want %d", got, c.want)
			}
		})
	}
}

// A segment with a future timestamp blocks the deletion of later segments until it is trimmed.
func TestRetentionStopsAtUnexpiredSegment(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for i, time := range []int64{100, 5000, 200, 300} {
		s.p.segments.targetBytes = 1
		s.commitBatch(batch.Build([]batch.Record{{Timestamp: time, Value: fmt.Append(nil, i)}}))
	}

	policy := basePolicy
	policy.Delete, policy.RetentionMS = true, 1000
	if got := s.p.RetentionStartOffset(policy, 2000); got != 1 {
		t.Fatalf("start offset before the trim = %d, want 1", got)
	}

	s.trim(2)
	if got := s.p.RetentionStartOffset(policy, 2000); got != 4 {
		t.Fatalf("start offset after the trim = %d, want 4", got)
	}
}

func TestPlanCompaction(t *testing.T) {
	// By default, the ten closed segments together reach segment.bytes.
	size := newSegmentedReplica(t).p.segments.closed[0].bytes
	basePolicy := basePolicy
	basePolicy.SegmentBytes = 10 * size
	for _, c := range []struct {
		name  string
		set   func(*Policy)
		now   int64
		clean int // end offset of a preceding compaction
		want  int64
	}{
		{name: "the policy does not compact", set: func(p *Policy) { p.Compact = false }, want: -1},
		{name: "active segment excluded", want: 10},
		{name: "default thresholds", set: func(p *Policy) { p.SegmentBytes = 1 << 30 }, now: 1200, want: -1},
		{name: "rolled twice by size", set: func(p *Policy) { p.SegmentBytes = 4 * size }, want: 8},
		{
			name: "rolled twice by time",
			set:  func(p *Policy) { p.SegmentBytes, p.SegmentMS = 1<<30, 350 },
			now:  1200,
			want: 8,
		},
		{
			name:  "size counts from the last compaction",
			set:   func(p *Policy) { p.SegmentBytes, p.DirtyRatio = 4*size, 0 },
			clean: 8,
			want:  -1,
		},
		{name: "minimum lag excludes recent segments", set: func(p *Policy) { p.MinLagMS = 500 }, now: 1000, want: 4},
		{name: "minimum lag excludes all segments", set: func(p *Policy) { p.MinLagMS = 500 }, now: 600, want: -1},
		{name: "old timestamps", set: func(p *Policy) { p.SegmentBytes = 1 << 30 }, now: 1 << 40, want: -1},
		{name: "active segment rolled by size", set: func(p *Policy) { p.SegmentBytes = 100 }, want: 11},
		{name: "active segment rolled by maximum lag", set: func(p *Policy) { p.MaxLagMS = 50 }, now: 1200, want: 11},
		{name: "below dirty ratio", set: func(p *Policy) { p.SegmentBytes = 2 * size }, clean: 8, want: -1},
		{
			name:  "above dirty ratio",
			set:   func(p *Policy) { p.SegmentBytes, p.DirtyRatio = 2*size, 0.1 },
			clean: 8,
			want:  10,
		},
		{
			name:  "maximum lag overrides dirty ratio",
			set:   func(p *Policy) { p.SegmentBytes, p.MaxLagMS = 2*size, 700 },
			now:   1700,
			clean: 8,
			want:  10,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newSegmentedReplica(t)
			if c.clean > 0 {
				before := basePolicy
				before.Compact, before.DirtyRatio, before.MinLagMS = true, 0, 1
				at, ok := s.p.PlanCompaction(before, int64(c.clean)*100+2)
				if !ok {
					t.Fatal("setup: the preceding compaction is not due")
				}
				if at.Upto != int64(c.clean) {
					t.Fatalf("setup: end of the preceding compaction = %v, want %v", at.Upto, int64(c.clean))
				}
				s.stageEntries(s.compact(at, 1<<20))
			}

			policy := basePolicy
			policy.Compact = true
			if c.set != nil {
				c.set(&policy)
			}

			got, ok := s.p.PlanCompaction(policy, c.now)
			if !ok {
				got.Upto = -1
			}
			if got.Upto != c.want {
				t.Fatalf("got compaction end %d, want %d", got.Upto, c.want)
			}
		})
	}
}

// A log with little data rolls by segment.ms before it fills an index segment.
func TestCompactionRollsWithinIndexSegment(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	policy := basePolicy
	policy.Compact, policy.SegmentMS = true, 100

	for _, time := range []int64{0, 100, 101} {
		s.commitBatch(batch.Build([]batch.Record{{Timestamp: time, Key: []byte("k")}}))
		if _, due := s.p.PlanCompaction(policy, 1000); due != (time > 100) {
			t.Fatalf("after a record with timestamp %d: due = %t, want %t", time, due, time > 100)
		}
	}
}

// Bytes that retention has deleted do not count toward segment.bytes.
func TestCompactionThresholdExcludesTrimmedRecords(t *testing.T) {
	s := newSegmentedReplica(t)
	policy := basePolicy
	policy.Compact, policy.SegmentBytes = true, s.p.segments.closed[5].bytes
	s.trim(7)

	if c, due := s.p.PlanCompaction(policy, 1200); due {
		t.Fatalf("got a compaction up to offset %d, want none", c.Upto)
	}
}

// Compaction packs several segments into one entry, whose size must not count as remaining after
// each.
func TestSizeRetentionOfCompactedLog(t *testing.T) {
	for _, batchesPerEntry := range []int64{1, 3, 11} {
		s := newSegmentedReplica(t)
		batchBytes := s.p.segments.closed[0].bytes

		plan, due := s.p.PlanCompaction(eagerPolicy, 10_000)
		if !due {
			t.Fatal("no compaction is due")
		}
		s.stageEntries(s.compact(plan, HeaderBytes+int(batchesPerEntry*batchBytes)))

		for want := int64(1); want <= 11; want++ {
			policy := basePolicy
			policy.Delete, policy.RetentionBytes = true, want*batchBytes
			if got := 11 - s.p.RetentionStartOffset(policy, 10_000); got < want || got > want+batchesPerEntry {
				t.Errorf("%d batches per entry: %d batches remain, want %d and at most one more entry",
					batchesPerEntry, got, want)
			}
		}
	}
}

// Expired tombstones trigger exactly one compaction.
func TestTombstonesAreDueOnce(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	policy := eagerPolicy
	s.commitBatch(batch.Build([]batch.Record{{Key: []byte("a")}, {Key: []byte("b"), Value: []byte("v")}}))
	clean := func(now int64) {
		t.Helper()
		c, ok := s.p.PlanCompaction(policy, now)
		if !ok {
			t.Fatalf("no compaction due at %d", now)
		}
		s.stageEntries(s.compact(c, 1<<20))
	}

	clean(10_000)
	if n := len(decodeRecords(t, s.visibleBatches())); n != 2 {
		t.Fatalf("got %d records after the first compaction, want 2", n)
	}

	if _, ok := s.p.PlanCompaction(policy, 11_000); ok {
		t.Fatal("compaction planned before the tombstone expired")
	}

	clean(11_001)
	left := decodeRecords(t, s.visibleBatches())
	if got := len(left); got != 1 {
		t.Fatalf("records after the second compaction = %v, want 1", got)
	}
	if string(left[0].Key) != "b" {
		t.Fatalf("remaining key = %q, want b", left[0].Key)
	}

	if _, ok := s.p.PlanCompaction(policy, 99_000); ok {
		t.Fatal("compaction planned without tombstones")
	}
}

// An idle log is compacted once for all of its tombstones.
func TestTombstonesOfAnIdleLogAreDueTogether(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	clean := func(now int64) bool {
		c, ok := s.p.PlanCompaction(eagerPolicy, now)
		if ok {
			s.stageEntries(s.compact(c, 1<<20))
		}
		return ok
	}

	for i := range int64(10) {
		s.commitBatch(batch.Build([]batch.Record{
			{Key: fmt.Append(nil, "k", i)}, {Key: []byte("a"), Value: []byte("v")},
		}))
		if !clean(100 * i) {
			t.Fatal("no compaction due")
		}
	}

	compactions := 0
	for now := int64(900); now < 5000; now += 10 {
		if clean(now) {
			compactions++
		}
	}

	if compactions != 1 {
		t.Errorf("compactions of the idle log = %v, want 1", compactions)
	}
	if got := len(decodeRecords(t, s.visibleBatches())); got != 1 {
		t.Errorf("remaining records = %v, want 1", got)
	}
}

// If each compaction rewrote a large retained set for a small dirty range, the copies would fill
// the disk.
func TestCompactionWriteAmplificationIsBounded(t *testing.T) {
	const mib, record = 1 << 20, 100

	// Simulate 128 MiB of retained records, followed by 10 GiB of dirty segments.
	s := newSingleReplica(t, Limits{})
	s.p.compaction.Upto, s.p.next = 1, 1
	s.p.compaction.Retained = []RetainedEntry{{Bytes: 128 * mib}}
	for range 10 << 10 / 16 {
		s.p.next += 16 * mib / record
		s.p.segments.targetBytes = 1
		s.p.segments.addEntry(1, s.p.next-16*mib/record, s.p.next, 16*mib, segmentTimes{})
		s.p.segments.limitDirtySegments(1)
	}

	policy := basePolicy
	policy.Compact, policy.SegmentBytes = true, 16*mib
	written := int64(0)
	for range 1000 {
		c, due := s.p.PlanCompaction(policy, 0)
		if !due {
			break
		}
		written += c.Bytes // all records are retained
		s.p.compaction.Upto, s.p.compaction.originalBytes = c.Upto, c.originalBytes
		s.p.compaction.Retained = []RetainedEntry{{Bytes: c.Bytes}}
	}

	if written > 3*s.p.segments.bytes {
		t.Errorf("compaction wrote %d MiB for a %d MiB log, want at most 3x", written/mib, s.p.segments.bytes/mib)
	}
}

// Repeated compaction grows neither the state nor the segment size.
func TestCompactedSegmentCountIsBounded(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.p.segments.targetBytes = minSegmentBytes

	for i := range 600 {
		s.commitBatch(batch.Build([]batch.Record{
			{Timestamp: int64(i), Key: fmt.Append(nil, i%7), Value: make([]byte, 32<<10)},
		}))
		if i%20 == 19 {
			c, ok := s.p.PlanCompaction(eagerPolicy, int64(i))
			if !ok {
				t.Fatal("no compaction due")
			}
			s.stageEntries(s.compact(c, 1<<20))
		}
	}

	if n := len(s.p.segments.closed); n > maxSegments {
		t.Errorf("got %d segments, want at most %d", n, maxSegments)
	}
	if s.p.segments.targetBytes != minSegmentBytes {
		t.Errorf("segment size = %v, want %v", s.p.segments.targetBytes, minSegmentBytes)
	}
	if n := len(s.p.compaction.passes); n > maxCompactionPasses {
		t.Errorf("got %d compaction passes, want at most %d", n, maxCompactionPasses)
	}

	if got := s.p.compaction.retainedBytesFrom(0); got > 8*(33<<10) {
		t.Fatalf("retained %d bytes, want at most %d for seven keys", got, 8*(33<<10))
	}
}

func TestPolicyOf(t *testing.T) {
	set := map[string]string{
		"cleanup.policy":            "compact, delete",
		"retention.ms":              "5",
		"retention.bytes":           "6",
		"segment.ms":                "7",
		"segment.bytes":             "8",
		"min.compaction.lag.ms":     "9",
		"max.compaction.lag.ms":     "10",
		"delete.retention.ms":       "11",
		"min.cleanable.dirty.ratio": "0.25",
	}

	values := configdef.StoredValues(configdef.Topic, set)
	got := PolicyOf(func(name string) configdef.Value { return values[name] })

	want := Policy{
		Delete: true, Compact: true, RetentionMS: 5, RetentionBytes: 6, SegmentMS: 7, SegmentBytes: 8,
		MinLagMS: 9, MaxLagMS: 10, TombstoneMS: 11, DirtyRatio: 0.25,
	}
	if got != want {
		t.Fatalf("PolicyOf = %+v, want %+v", got, want)
	}
}

// Records without timestamps age from the next clock entry, so they are eventually deleted or
// compacted, but never early.
func TestUntimedRecordsAgeFromClockEntry(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.p.segments.targetBytes = 200 // two entries
	write := func(time int64) {
		s.commitBatch(batch.Build([]batch.Record{{Timestamp: time, Key: []byte("k"), Value: make([]byte, 60)}}))
	}

	policy := basePolicy
	policy.Delete, policy.RetentionMS = true, 1000
	expectStart := func(now, want int64) {
		t.Helper()
		if got := s.p.RetentionStartOffset(policy, now); got != want {
			t.Fatalf("start offset at time %d = %v, want %v", now, got, want)
		}
	}

	// Before any clock entry, the records have no age.
	for range 5 {
		write(-1)
	}
	expectStart(1<<40, 0)

	// One clock entry dates all of them.
	if !s.advanceClock(10_000, 1<<40) {
		t.Fatal("no clock entry for untimed records")
	}
	if s.advanceClock(10_100, 1<<40) {
		t.Fatal("got a second clock entry for the same records")
	}
	write(-1) // must not renew the record before the clock entry
	write(50)
	expectStart(11_000, 0)
	expectStart(11_001, 5)

	// Later records age from the next clock entry.
	if !s.advanceClock(12_000, 1<<40) {
		t.Fatal("no clock entry for new untimed records")
	}
	expectStart(13_000, 5)
	expectStart(13_001, 7)

	policy = basePolicy
	policy.Compact, policy.MaxLagMS, policy.DirtyRatio = true, 1000, 1
	if _, due := s.p.PlanCompaction(policy, 11_001); !due {
		t.Fatal("no compaction due after max.compaction.lag.ms")
	}
}
