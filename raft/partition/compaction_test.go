package partition

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// eagerPolicy compacts all eligible records immediately.
var eagerPolicy = Policy{
	Compact:        true,
	SegmentBytes:   0,
	SegmentMS:      -1,
	MaxLagMS:       -1,
	RetentionMS:    -1,
	RetentionBytes: -1,
	TombstoneMS:    1000,
}

// visibleBatches returns the batches that a consumer reads from the log start.
func (s *singleReplica) visibleBatches() (all []batch.Batch) {
	s.t.Helper()
	c := s.p.CompactedRange()
	readEntry := func(index uint64) {
		h, ok, err := ParseHeader(s.log[index-1])
		if err != nil {
			s.t.Fatalf("parse the header of entry %d: %v", index, err)
		}
		if !ok {
			s.t.Fatalf("entry %d has no header", index)
		}
		if index <= s.p.Reclaimable() {
			s.t.Fatalf("entry %d is needed, but entries up to %d are reclaimable", index, s.p.Reclaimable())
		}

		for rest := Payload(s.log[index-1]); len(rest) > 0; {
			b, after, ok := batch.Next(rest)
			if !ok {
				s.t.Fatalf("entry %d is torn", index)
			}
			if (h.Kind == KindRetained || b.BaseOffset() >= c.Upto) && b.NextOffset() > s.p.Start() {
				all = append(all, b)
			}
			rest = after
		}
	}

	for _, k := range c.Retained {
		readEntry(k.Index)
	}
	for i := max(c.Index, s.p.Reclaimable()) + 1; i <= s.p.index; i++ {
		if h, ok, _ := ParseHeader(s.log[i-1]); ok && h.Kind == KindRecords {
			readEntry(i)
		}
	}
	return all
}

func decodeRecords(t tester, batches []batch.Batch) (all []batch.Record) {
	t.Helper()
	for _, b := range batches {
		r, err := b.Records()
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, r...)
	}
	return all
}

// iterateBatches is a BatchIterator over visibleBatches.
func (s *singleReplica) iterateBatches(from, to int64, f func(batch.Batch) error) error {
	for _, b := range s.visibleBatches() {
		if b.NextOffset() > from && b.BaseOffset() < to {
			if err := f(b); err != nil {
				return err
			}
		}
	}
	return nil
}

// compact executes a compaction plan and returns its entries.
func (s *singleReplica) compact(c CompactionPlan, limit int) (entries [][]byte) {
	s.t.Helper()
	w := NewCompactor(c, limit)
	if err := w.Scan(s.iterateBatches); err != nil {
		s.t.Fatal(err)
	}

	size, err := w.MeasureOutputBytes(s.iterateBatches)
	if err != nil {
		s.t.Fatal(err)
	}

	var written int64
	err = w.Write(s.iterateBatches, func(entry []byte) error {
		written += int64(len(entry))
		entries = append(entries, entry)
		return nil
	})
	if err != nil {
		s.t.Fatalf("write the compacted log: %v", err)
	}
	if written != size {
		s.t.Fatalf("compaction wrote %d bytes, want the measured %d", written, size)
	}
	return entries
}

// stageEntries stages and applies compaction entries.
func (s *singleReplica) stageEntries(entries [][]byte) {
	s.t.Helper()
	for i, e := range entries {
		position, err := s.p.StageEntry(e)
		if err != nil {
			s.t.Fatalf("stage compaction entry %d: %v", i, err)
		}
		if position != 0 {
			s.t.Fatalf("compaction entry %d: position = %v, want 0", i, position)
		}
		s.propose()
		s.apply()
	}
}

// restart restores the partition from its snapshot and makes it leader in the next term.
func (s *singleReplica) restart() {
	s.t.Helper()
	s.apply()
	restored := New(s.p.limits)
	if err := restored.Restore(s.p.Snapshot()); err != nil {
		s.t.Fatal(err)
	}
	s.p = restored
	s.becomeLeader(s.term + 1)
}

// drawKeyed generates a batch with a small key space and some tombstones.
func drawKeyed(t *rapid.T, time int64) batch.Batch {
	all := make([]batch.Record, 1+uniformByte.Draw(t, "records")/64)
	for i := range all {
		all[i] = batch.Record{Timestamp: time, Key: fmt.Append(nil, "k", uniformByte.Draw(t, "key")/24)}
		if uniformByte.Draw(t, "tombstone") > 60 {
			all[i].Value = fmt.Append(nil, "v", time, i)
		}
	}

	b, err := batch.Build(all).Recompress(int8(uniformByte.Draw(t, "snappy")/128) * 2)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// This test checks Kafka's compaction guarantees: each key's latest value is retained in order at
// its original offset, tombstones remain for delete.retention.ms after their first compaction,
// deleted values never reappear, and the log tail is unchanged.
func TestCompactionRetainsLatestRecordPerKey(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		s := newSingleReplica(t, Limits{Keys: 1 + uniformByte.Draw(t, "keys")/16})
		s.p.segments.targetBytes = 300
		written := map[int64]batch.Record{}
		latest := map[string]int64{}
		now := int64(1000)

		for range 5 + uniformByte.Draw(t, "steps")/8 {
			pause := int64(uniformByte.Draw(t, "pause"))
			now += max(pause, (pause-128)*20) // sometimes exceeds the tombstone retention

			switch action := uniformByte.Draw(t, "what"); {
			case action < 170:
				if _, err := s.p.Stage(drawKeyed(t, now), StageOptions{AppendTime: -1}); err != nil {
					t.Fatal(err)
				}
				s.propose()
				s.apply()

				// Add the stored records to the model.
				for rest := Payload(s.log[len(s.log)-1]); len(rest) > 0; {
					b, after, _ := batch.Next(rest)
					for _, r := range decodeRecords(t, []batch.Batch{b}) {
						written[r.Offset] = r
						latest[string(r.Key)] = r.Offset
					}
					rest = after
				}
			case action < 185:
				s.trim(s.p.start + int64(uniformByte.Draw(t, "trim"))*(s.p.next-s.p.start)/256)
			case action < 190:
				s.becomeLeader(s.term + 1)
			case action < 195:
				s.restart()
			default:
				c, ok := s.p.PlanCompaction(eagerPolicy, now)
				if !ok {
					continue
				}

				entries := s.compact(c, 200)
				if uniformByte.Draw(t, "interrupted") < 60 { // Simulate a leader change or cancellation.
					entries = entries[:len(entries)/2]
				}
				s.stageEntries(entries)
				checkCompacted(t, s, written, latest, now)
			}
		}

		checkCompacted(t, s, written, latest, now)
	})
}

// checkCompacted compares the log with the written records and the latest offset of each key.
func checkCompacted(t *rapid.T, s *singleReplica, written map[int64]batch.Record, latest map[string]int64, now int64) {
	// The remaining records are unchanged and in order.
	seen := map[int64]bool{}
	last := int64(-1)
	for _, r := range decodeRecords(t, s.visibleBatches()) {
		if r.Offset < s.p.Start() {
			continue // the batch straddles the log start
		}
		want := written[r.Offset]
		if r.Offset <= last {
			t.Fatalf("got offset %d after offset %d, want increasing offsets", r.Offset, last)
		}
		unchanged := bytes.Equal(r.Key, want.Key) && bytes.Equal(r.Value, want.Value) && r.Timestamp == want.Timestamp
		if !unchanged {
			t.Fatalf("got record %+v, want %+v", r, want)
		}
		last = r.Offset
		seen[r.Offset] = true
	}

	// A consumer must be able to reach the log end.
	if all := s.visibleBatches(); s.p.start < s.p.next {
		if len(all) == 0 {
			t.Fatalf("the log range [%d, %d) has no batches", s.p.start, s.p.next)
		}
		if got := all[len(all)-1].NextOffset(); got != s.p.next {
			t.Fatalf("end of the last batch = %v, want %v", got, s.p.next)
		}
	}

	// Only superseded records and expired tombstones in the compacted range may be missing.
	due := s.p.compaction.tombstoneHorizon(now, eagerPolicy.TombstoneMS)
	for offset, r := range written {
		newest := latest[string(r.Key)] == offset
		switch {
		case offset < s.p.Start():
		case newest && !seen[offset] && (r.Value != nil || offset >= due):
			t.Fatalf("latest record of key %s at offset %d is missing", r.Key, offset)
		case offset >= s.p.compaction.Upto && !seen[offset]:
			t.Fatalf("uncompacted offset %d is missing", offset)
		}
	}

	// Superseded records must not remain in the compacted range.
	for offset := range seen {
		at := latest[string(written[offset].Key)]
		if offset < s.p.compaction.Upto && at < s.p.compaction.Upto && at != offset {
			t.Fatalf("offset %d survived compaction although offset %d supersedes it", offset, at)
		}
	}
}

func TestCompactionInterruptedHasNoEffect(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.p.segments.targetBytes = 1
	for i := range 20 {
		s.commitBatch(batch.Build([]batch.Record{{Key: fmt.Append(nil, i%10), Value: fmt.Append(nil, i)}}))
	}

	c, ok := s.p.PlanCompaction(eagerPolicy, 1)
	if !ok {
		t.Fatal("no compaction is due")
	}
	if c.Upto != 20 {
		t.Fatalf("compaction end = %v, want 20", c.Upto)
	}
	before := decodeRecords(t, s.visibleBatches())
	entries := s.compact(c, 100)
	if len(entries) < 4 {
		t.Fatalf("%d entries are too few for this test", len(entries))
	}

	// A leader change interrupts the compaction after two entries.
	s.stageEntries(entries[:2])
	s.becomeLeader(2)
	if after := decodeRecords(t, s.visibleBatches()); len(after) != len(before) {
		t.Fatalf("got %d records, want %d", len(after), len(before))
	}

	// A complete compaction replaces the log.
	s.stageEntries(s.compact(c, 100))
	after := decodeRecords(t, s.visibleBatches())
	if got := len(after); got != 10 {
		t.Fatalf("records after the compaction = %v, want 10", got)
	}
	if got := after[0].Offset; got != 10 {
		t.Fatalf("first offset after the compaction = %v, want 10", got)
	}
	if s.p.Reclaimable() < c.index {
		t.Fatalf("got reclaimable index %d, want at least %d", s.p.Reclaimable(), c.index)
	}
	if _, ok := s.p.PlanCompaction(eagerPolicy, 1); ok {
		t.Fatal("compaction planned for a clean log")
	}
	if first := s.p.CompactedRange().Retained[0].Index; s.p.Reclaimable() != first-1 {
		t.Fatalf("got reclaimable index %d, want the index before %d", s.p.Reclaimable(), first)
	}

	// An out-of-sequence retained entry is an invariant violation.
	s.append(entries[1])
	if _, err := s.p.Apply(uint64(len(s.log)), s.term, entries[1]); err == nil {
		t.Fatal("out-of-sequence entry was applied")
	}
}

// An idle log is compacted a final time to remove tombstones. The previous output must become
// reclaimable, because no later compaction will cover it.
func TestCompactionOfIdleLogReclaimsOldOutput(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	for i := range 20 {
		r := batch.Record{Key: fmt.Append(nil, i%10), Value: fmt.Append(nil, i)}
		if i >= 15 {
			r.Value = nil
		}
		s.commitBatch(batch.Build([]batch.Record{r}))
	}

	for pass, now := range []int64{1, 1 + 2*eagerPolicy.TombstoneMS} {
		c, ok := s.p.PlanCompaction(eagerPolicy, now)
		if !ok {
			t.Fatalf("compaction %d is not due", pass+1)
		}
		s.stageEntries(s.compact(c, 100))

		for range 2 { // Check before and after a restart.
			if first := s.p.CompactedRange().Retained[0].Index; s.p.Reclaimable() != first-1 {
				t.Fatalf("compaction %d: got reclaimable index %d, want the index before %d",
					pass+1, s.p.Reclaimable(), first)
			}
			s.restart()
		}
	}

	s.commitBatch(batch.Build([]batch.Record{{Key: []byte("k"), Value: []byte("v")}}))
	if seen := decodeRecords(t, s.visibleBatches()); len(seen) != 6 {
		t.Fatalf("got %d records, want 6", len(seen))
	}
}

func (s *singleReplica) commitBatch(b batch.Batch) {
	s.t.Helper()
	if _, err := s.p.Stage(b, StageOptions{AppendTime: -1}); err != nil {
		s.t.Fatal(err)
	}
	s.propose()
	s.apply()
}

// Producer state survives both the removal of its records and a snapshot.
func TestCompactionPreservesProducerState(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.p.segments.targetBytes = 1
	for seq := range int32(8) {
		s.commit(batchSpec{producer: 7, seq: seq, value: "without a key, so it is dropped"})
	}

	c, _ := s.p.PlanCompaction(eagerPolicy, 1)
	s.stageEntries(s.compact(c, 1000))
	seen := s.visibleBatches()
	if got := len(seen); got != 1 {
		t.Fatalf("batches after the compaction = %v, want 1", got)
	}
	if got := seen[0].Count(); got != 0 {
		t.Fatalf("records in the final batch = %v, want 0", got)
	}
	if got := seen[0].NextOffset(); got != 8 {
		t.Fatalf("end of the final batch = %v, want 8", got)
	}

	restored := New(Limits{})
	if err := restored.Restore(s.p.Snapshot()); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(restored.Snapshot(), s.p.Snapshot()) {
		t.Fatalf("restored snapshot = %x, want %x", restored.Snapshot(), s.p.Snapshot())
	}

	if at := s.stage(batchSpec{producer: 7, seq: 7}); at.BaseOffset != 7 {
		t.Fatalf("duplicate staged at %+v, want offset 7", at)
	}
	if at := s.commit(batchSpec{producer: 7, seq: 8}); at.BaseOffset != 8 {
		t.Fatalf("next batch staged at %+v, want offset 8", at)
	}
}
