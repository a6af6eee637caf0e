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
	entries := s.propose()
	if entries == 0 {
		s.t.Fatal("the import staged no entries")
	}
	if position != entries-1 {
		s.t.Fatalf("import position = %d, want that of the last entry, %d", position, entries-1)
	}
	s.apply()

	if got := restoredCopy(s.t, s.p).imports; got != s.p.imports {
		s.t.Fatalf("restored import state = %+v, want %+v", got, s.p.imports)
	}
}

func TestImportPreservesOffsetsAndBytes(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	first := batchSpec{producer: 3, seq: 40, records: 5, time: 9}.storedAt(100)
	second := batchSpec{producer: 3, seq: 7, time: 8}.storedAt(1 << 33)

	s.commitImport(ImportRequest{LogStart: 102, Batches: slices.Concat(first, second), End: 1<<33 + 10})

	if got := s.p.Start(); got != 102 {
		t.Fatalf("log start = %v, want 102", got)
	}
	if got, want := s.p.HighWatermark(), int64(1<<33+10); got != want {
		t.Fatalf("high watermark = %d, want %d", got, want)
	}
	if s.p.segments.hasUntimedRecords() {
		t.Fatalf("segments %+v have records without timestamps, want none", s.p.segments)
	}

	// Only the leader epoch changes.
	for _, b := range [][]byte{first, second} {
		batch.Batch(b).SetLeaderEpoch(1)
		if !bytes.Contains(s.log[len(s.log)-1], b) {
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
		_, err := s.p.StageImport(r, 1)

		if err == nil {
			t.Errorf("%s: StageImport succeeded, want an error", name)
		}
		entries := s.propose()
		if entries != 0 {
			t.Errorf("%s: staged entries = %v, want 0", name, entries)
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
		t.Errorf("Stage during an import: got %v, want %v", err, ErrReadOnly)
	}
	if _, err := s.p.StageMarker(batch.Marker{ProducerID: 1}, 1, 0, 1); err != ErrReadOnlyMarker {
		t.Errorf("StageMarker during an import: got %v, want %v", err, ErrReadOnlyMarker)
	}

	// Promotion permits client writes, and repeating it does not abort their transactions.
	s.commitImport(ImportRequest{Promote: true})
	s.commit(batchSpec{producer: 1, transactional: true})
	s.commitImport(ImportRequest{Promote: true})
	if s.p.imports.Base != 1 {
		t.Errorf("import base = %v, want 1", s.p.imports.Base)
	}
	if s.p.imports.End != 1 {
		t.Errorf("import end = %v, want 1", s.p.imports.End)
	}
	if got := s.p.OpenTransactions(); got != 1 {
		t.Errorf("open transactions after a repeated promotion = %v, want 1", got)
	}

	if _, err := s.p.StageImport(ImportRequest{Session: 1}, 1); err != ErrImportEnded {
		t.Errorf("late import: got %v, want %v", err, ErrImportEnded)
	}
}

func TestImportWaitsForLocalTransactions(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commit(batchSpec{producer: 1, transactional: true})

	if _, err := s.p.StageImport(ImportRequest{Session: 1}, 1); err != errImportOpenTransactions {
		t.Fatalf("import with an open transaction: got %v, want %v", err, errImportOpenTransactions)
	}

	if _, err := s.p.StageMarker(batch.Marker{ProducerID: 1, Commit: true}, 1, 0, 1); err != nil {
		t.Fatal(err)
	}
	s.commitImport(ImportRequest{})
	if s.p.imports.Base != 2 {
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
	if got := s.p.Producers(); got != 0 {
		t.Fatalf("producers after the promotion = %v, want 0", got)
	}
	if got := s.p.LastStable(); got != 5 {
		t.Fatalf("last stable offset = %v, want 5", got)
	}
	if got := len(s.p.Aborted()); got != 2 {
		t.Fatalf("aborted transactions = %v, want 2", got)
	}

	// Local producers reuse the IDs of the source.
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

		// The leader changes after only some entries of the promotion are in the log.
		s.p.StageImport(ImportRequest{Session: 1, Promote: true}, 1)
		for _, entry := range s.p.TakeStagedEntries()[:committed] {
			s.append(entry)
		}
		s.becomeLeader(2)
		if _, err := s.p.StageImport(ImportRequest{Session: 1}, 1); s.p.End() > 2 && err != ErrImportEnded {
			t.Errorf("%d entries: import after an abort marker: got %v, want %v", committed, err, ErrImportEnded)
		}

		s.commitImport(ImportRequest{Promote: true})
		if !s.p.imports.Promoted(1) {
			t.Errorf("%d entries: import state = %+v, want session 1 to be promoted", committed, s.p.imports)
		}
		if s.p.imports.End != 2 {
			t.Errorf("%d entries: import end = %v, want 2", committed, s.p.imports.End)
		}
		if s.p.imports.Aborted != 2 {
			t.Errorf("%d entries: aborted transactions = %v, want 2", committed, s.p.imports.Aborted)
		}
		if got := s.p.LastStable(); got != 4 {
			t.Errorf("%d entries: last stable offset = %v, want 4", committed, got)
		}
	}
}

// In redpanda#30785 and #30996, the log start passed the copied records, or did not move on an idle
// partition.
func TestImportLogStart(t *testing.T) {
	s := newSingleReplica(t, Limits{})

	s.commitImport(ImportRequest{LogStart: 10})
	s.commitImport(ImportRequest{Batches: batchSpec{producer: -1, records: 5}.storedAt(10)})
	s.commitImport(ImportRequest{LogStart: 12})
	if got := s.p.Start(); got != 12 {
		t.Errorf("start of the idle log = %v, want 12", got)
	}

	// The log start stops at the end of the copied records.
	s.commitImport(ImportRequest{LogStart: 99})
	s.becomeLeader(2)
	s.commitImport(ImportRequest{Batches: plainBatch("v").storedAt(15)})
	if got := s.p.Start(); got != 15 {
		t.Errorf("log start = %v, want 15", got)
	}
	if got := s.p.End(); got != 16 {
		t.Errorf("log end = %v, want 16", got)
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

	if got := s.p.LastStable(); got != 7 {
		t.Errorf("last stable offset = %v, want 7", got)
	}
	if got := s.p.Producers(); got != 0 {
		t.Errorf("producers = %v, want 0", got)
	}
}

func TestImportRestartDiscardsRecordsAndTransactions(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.commitImport(ImportRequest{Batches: batchSpec{producer: 1, transactional: true}.storedAt(0)})

	s.commitImport(ImportRequest{Restart: true, LogStart: 12, Batches: slices.Concat(
		batchSpec{producer: -1, records: 5}.storedAt(10),
		batchSpec{producer: 2, transactional: true}.storedAt(15),
	)})
	if got := s.p.Start(); got != 12 {
		t.Errorf("log start = %v, want 12", got)
	}
	if got := s.p.HighWatermark(); got != 16 {
		t.Errorf("high watermark = %v, want 16", got)
	}
	if got := s.p.LastStable(); got != 15 {
		t.Errorf("last stable offset = %v, want 15", got)
	}
	if got := s.p.OpenTransactions(); got != 1 {
		t.Errorf("open transactions = %v, want 1", got)
	}

	// A restart below the log end has no effect.
	s.commitImport(ImportRequest{Restart: true, LogStart: 3})
	if got := s.p.Start(); got != 12 {
		t.Errorf("log start after the second restart = %v, want 12", got)
	}
	if got := s.p.HighWatermark(); got != 16 {
		t.Errorf("high watermark after the second restart = %v, want 16", got)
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

	// During the import, retention stops at the source's log start.
	expect(105, 0)
	expect(1000, 1)

	remote := s.p.PlanTiering(TierPolicy{}, 1000)
	remote.Manifest = remotelog.Manifest{{End: 5, MaxTimestamp: 50}}
	start, err := remote.RetentionStartOffset(policy, 1000, nil)
	if err != nil {
		t.Fatalf("remote retention: %v", err)
	}
	if start != 1 {
		t.Errorf("remote log start = %v, want 1", start)
	}

	s.commitImport(ImportRequest{Promote: true})
	expect(141, 1) // The source's segment can contain the times 20 to 45.
	expect(146, 2)
	expect(151, 5)
}
