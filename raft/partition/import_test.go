package partition

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
)

// storedAt returns the batch as another log would store it.
func (s batchSpec) storedAt(offset int64) []byte {
	b := s.batch()
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(70_000)
	return b
}

// commitImport commits r at the log end, by default in session 1, and checks that snapshots
// preserve the result.
func (s *singleReplica) commitImport(r ImportRequest) {
	s.t.Helper()
	r.Session, r.Expected = max(r.Session, 1), s.p.End()
	position, err := s.p.StageImport(r, 1)
	if err != nil {
		s.t.Fatal(err)
	}
	if n := s.propose(); n == 0 || position != n-1 {
		s.t.Fatalf("position = %d with %d entries", position, n)
	}
	s.apply()
	restored := New(Limits{})
	if err := restored.Restore(s.p.Snapshot()); err != nil || restored.imports != s.p.imports ||
		!bytes.Equal(restored.Snapshot(), s.p.Snapshot()) {
		s.t.Fatalf("restored %+v, %v; want %+v", restored.imports, err, s.p.imports)
	}
}

func TestImportPreservesOffsetsAndBytes(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	first := batchSpec{producer: 3, seq: 40, records: 5, time: 9}.storedAt(100)
	second := batchSpec{producer: 3, seq: 7, time: 8}.storedAt(1 << 33)
	s.commitImport(ImportRequest{LogStart: 102, Batches: slices.Concat(first, second), End: 1<<33 + 10})
	if s.p.Start() != 102 || s.p.HighWatermark() != 1<<33+10 || s.p.segments.hasUntimedRecords() {
		t.Fatalf("log range [%d, %d), segments %+v", s.p.Start(), s.p.HighWatermark(), s.p.segments)
	}
	for _, b := range [][]byte{first, second} {
		if batch.Batch(b).SetLeaderEpoch(1); !bytes.Contains(s.log[len(s.log)-1], b) {
			t.Errorf("batch at offset %d is not in the log", batch.Batch(b).BaseOffset())
		}
	}
}

func TestImportRejectionsStageNothing(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	wide := batchSpec{producer: -1, records: 5}
	s.commitImport(ImportRequest{Session: 2, Batches: wide.storedAt(0)})
	for name, r := range map[string]ImportRequest{
		"old session":  {Session: 1, Expected: 5, Batches: wide.storedAt(5)},
		"wrong end":    {Session: 2, Expected: 4, Batches: wide.storedAt(5)},
		"overlap":      {Session: 2, Expected: 5, Batches: wide.storedAt(3)},
		"out of order": {Session: 2, Expected: 5, Batches: slices.Concat(wide.storedAt(20), wide.storedAt(5))},
		"truncated":    {Session: 2, Expected: 5, Batches: wide.storedAt(5)[:70]},
		"huge gap":     {Session: 2, Expected: 5, Batches: wide.storedAt(1 << 60)},
	} {
		if _, err := s.p.StageImport(r, 1); err == nil || s.propose() != 0 {
			t.Errorf("%s: staged entries, error %v", name, err)
		}
	}
}

func TestImportExcludesClientWrites(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(plainBatch("local"))
	s.p.StageImport(ImportRequest{Session: 1}, 1)
	s.propose()
	s.becomeLeader(2) // The entry is not applied yet.
	if _, err := s.p.Stage(plainBatch("v").batch(), StageOptions{}); err != ErrReadOnly {
		t.Errorf("Stage: %v", err)
	}
	if _, err := s.p.StageMarker(batch.Marker{ProducerID: 1}, 1, 0, 1); err != ErrReadOnlyMarker {
		t.Errorf("StageMarker: %v", err)
	}
	s.commitImport(ImportRequest{Promote: true})
	s.commit(batchSpec{producer: 1, transactional: true})
	s.commitImport(ImportRequest{Promote: true})
	if got := s.p.imports; got.Base != 1 || got.End != 1 || s.p.OpenTransactions() != 1 {
		t.Errorf("after a repeated promotion: %+v, %d open transactions", got, s.p.OpenTransactions())
	}
	if _, err := s.p.StageImport(ImportRequest{Session: 1}, 1); err != ErrImportEnded {
		t.Errorf("late import: %v", err)
	}
}

func TestImportWaitsForLocalTransactions(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: 1, transactional: true})
	if _, err := s.p.StageImport(ImportRequest{Session: 1}, 1); err != errImportOpenTransactions {
		t.Fatalf("import with an open transaction: %v", err)
	}
	if _, err := s.p.StageMarker(batch.Marker{ProducerID: 1, Commit: true}, 1, 0, 1); err != nil {
		t.Fatal(err)
	}
	if s.commitImport(ImportRequest{}); s.p.imports.Base != 2 {
		t.Errorf("the import begins at offset %d, want 2", s.p.imports.Base)
	}
	s.commitImport(ImportRequest{Batches: batchSpec{producer: 1, transactional: true}.storedAt(2)})
	s.commitImport(ImportRequest{Session: 2}) // Imported transactions do not delay a session.
}

// In redpanda#31659, a new producer received a mirrored ID, and its records were dropped as
// duplicates.
func TestPromotionPreventsProducerIDCollision(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commitImport(ImportRequest{Promote: true, Batches: slices.Concat(
		batchSpec{producer: 0}.storedAt(0),
		batchSpec{producer: 1, epoch: 9, transactional: true}.storedAt(1),
		batchSpec{marker: &batch.Marker{ProducerID: 1, ProducerEpoch: 9, CoordinatorEpoch: 50}}.storedAt(2),
		batchSpec{producer: 2, transactional: true}.storedAt(3),
	)})
	if s.p.Producers() != 0 || s.p.LastStable() != 5 || len(s.p.Aborted()) != 2 {
		t.Fatalf("%d producers, last stable offset %d, aborted %v", s.p.Producers(), s.p.LastStable(), s.p.Aborted())
	}
	for id := range int64(3) {
		if at := s.commit(batchSpec{producer: id, transactional: id > 0}); at.BaseOffset != 5+id {
			t.Errorf("producer %d: offset %d, want %d", id, at.BaseOffset, 5+id)
		}
	}
	if _, err := s.p.StageMarker(batch.Marker{ProducerID: 1, Commit: true}, 1, 0, 1); err != nil {
		t.Errorf("the source's epochs fenced a local marker: %v", err)
	}
}

func TestPromotionResumesAfterAnyPrefix(t *testing.T) {
	for committed := range 6 {
		s := newSingleReplica(t, Limits{EntryBytes: 1})
		s.commitImport(ImportRequest{Batches: slices.Concat(
			batchSpec{producer: 1, transactional: true}.storedAt(0),
			batchSpec{producer: 2, transactional: true}.storedAt(1),
		)})
		s.p.StageImport(ImportRequest{Session: 1, Promote: true}, 1)
		for _, entry := range s.p.TakeStagedEntries()[:committed] {
			s.append(entry)
		}
		s.becomeLeader(2)
		if _, err := s.p.StageImport(ImportRequest{Session: 1}, 1); s.p.End() > 2 && err != ErrImportEnded {
			t.Errorf("%d entries: import after an abort marker: %v", committed, err)
		}
		s.commitImport(ImportRequest{Promote: true})
		if got := s.p.imports; !got.Promoted(1) || got.End != 2 || got.Aborted != 2 || s.p.LastStable() != 4 {
			t.Errorf("%d entries: %+v, last stable offset %d", committed, got, s.p.LastStable())
		}
	}
}

// In redpanda#30785 and #30996, the log start passed the copied records, or did not move on an idle
// partition.
func TestImportLogStart(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commitImport(ImportRequest{LogStart: 10})
	s.commitImport(ImportRequest{Batches: batchSpec{producer: -1, records: 5}.storedAt(10)})
	if s.commitImport(ImportRequest{LogStart: 12}); s.p.Start() != 12 {
		t.Errorf("idle log starts at %d, want 12", s.p.Start())
	}
	s.commitImport(ImportRequest{LogStart: 99})
	s.becomeLeader(2)
	if s.commitImport(ImportRequest{Batches: plainBatch("v").storedAt(15)}); s.p.Start() != 15 || s.p.End() != 16 {
		t.Errorf("log range [%d, %d), want [15, 16)", s.p.Start(), s.p.End())
	}
}

func TestImportIgnoresCompactedTransactions(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	marker := batchSpec{marker: &batch.Marker{ProducerID: 2}}
	s.commitImport(ImportRequest{Batches: slices.Concat(
		[]byte(batchSpec{producer: 1, transactional: true}.batch().WithoutRecords()),
		marker.storedAt(4),
		[]byte(batch.Batch(marker.storedAt(6)).WithoutRecords()),
	)})
	if s.p.LastStable() != 7 || s.p.Producers() != 0 {
		t.Errorf("last stable offset %d, %d producers", s.p.LastStable(), s.p.Producers())
	}
}

func TestImportRestartDiscardsRecordsAndTransactions(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commitImport(ImportRequest{Batches: batchSpec{producer: 1, transactional: true}.storedAt(0)})
	s.commitImport(ImportRequest{Restart: true, LogStart: 12, Batches: slices.Concat(
		batchSpec{producer: -1, records: 5}.storedAt(10),
		batchSpec{producer: 2, transactional: true}.storedAt(15),
	)})
	if s.p.Start() != 12 || s.p.HighWatermark() != 16 || s.p.LastStable() != 15 || s.p.OpenTransactions() != 1 {
		t.Errorf("log range [%d, %d), last stable offset %d", s.p.Start(), s.p.HighWatermark(), s.p.LastStable())
	}
	if s.commitImport(ImportRequest{Restart: true, LogStart: 3}); s.p.Start() != 12 || s.p.HighWatermark() != 16 {
		t.Errorf("a restart below the log end changed the range to [%d, %d)", s.p.Start(), s.p.HighWatermark())
	}
}

func TestRetentionSparesRecordsOfTheSource(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	policy := Policy{Delete: true, RetentionMS: 100, RetentionBytes: -1, SegmentMS: 25}
	for offset := range int64(5) { // Each record fills a local segment.
		b := batchSpec{producer: -1, time: 10 * (offset + 1), value: strings.Repeat("x", minSegmentBytes)}
		s.commitImport(ImportRequest{Batches: b.storedAt(offset), Cursor: ImportCursor{Retain: true, SourceStart: 1}})
	}
	expect := func(now, want int64) {
		t.Helper()
		if got := s.p.RetentionStartOffset(policy, now); got != want {
			t.Errorf("at time %d: got log start %d, want %d", now, got, want)
		}
	}
	expect(105, 0)
	expect(1000, 1)
	remote := s.p.PlanTiering(TierPolicy{}, 1000)
	remote.Manifest = remotelog.Manifest{{End: 5, MaxTimestamp: 50}}
	if got, err := remote.RetentionStartOffset(policy, 1000, nil); got != 1 || err != nil {
		t.Errorf("remote log start %d, %v; want 1", got, err)
	}
	s.commitImport(ImportRequest{Promote: true})
	expect(141, 1) // The source's segment can contain the times 20 to 45.
	expect(146, 2)
	expect(151, 5)
}
