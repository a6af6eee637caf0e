package partition

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
)

// segmentRef describes a segment in which each record has 10 bytes and its offset as its timestamp.
func segmentRef(start, end int64) remotelog.Ref {
	return remotelog.Ref{
		Key: fmt.Sprint(start), Start: start, End: end, Bytes: 10 * (end - start), IndexBytes: 20,
		MaxTimestamp: end - 1,
	}
}

// commitRemote commits u and checks that snapshots preserve the result.
func (s *singleReplica) commitRemote(op RemoteOp, offset int64, refs ...remotelog.Ref) {
	s.t.Helper()
	if _, err := s.p.StageRemote(RemoteUpdate{op, offset, refs}); err != nil {
		s.t.Fatal(err)
	}
	s.propose()
	s.apply()

	if got := restoredCopy(s.t, s.p).remote; fmt.Sprint(got) != fmt.Sprint(s.p.remote) {
		s.t.Fatalf("restored remote state = %+v, want %+v", got, s.p.remote)
	}
}

func (s *singleReplica) wantRemoteOffsets(start, localStart, uploaded int64) {
	s.t.Helper()
	if got := s.p.Start(); got != start {
		s.t.Fatalf("log start = %v, want %v", got, start)
	}
	if got := s.p.LocalStart(); got != localStart {
		s.t.Fatalf("local log start = %v, want %v", got, localStart)
	}
	if got := s.p.remote.Manifest.End(); got != uploaded {
		s.t.Fatalf("manifest end = %v, want %v", got, uploaded)
	}
}

// newTieredReplica returns a log of 10 records that each fill a local segment.
func newTieredReplica(t *testing.T) *singleReplica {
	s := newSingleReplica(t, Limits{})
	for i := range int64(10) {
		s.commit(batchSpec{producer: -1, time: i, padding: minSegmentBytes})
	}
	return s
}

func TestLocalTrimRequiresCommittedUpload(t *testing.T) {
	s := newTieredReplica(t)

	s.commitRemote(RemoteTrimLocal, 10)
	s.wantRemoteOffsets(0, 0, 0)

	// The trim stops at the end of the upload.
	s.commitRemote(RemoteAdd, 0, segmentRef(0, 4))
	s.commitRemote(RemoteTrimLocal, 10)
	s.wantRemoteOffsets(0, 4, 4)
	if got := s.p.Reclaimable(); got != 5 {
		t.Errorf("reclaimable index = %v, want 5", got)
	}
	if got, want := s.p.Bytes(), s.p.Written()/10*6; got != want {
		t.Errorf("local bytes = %d, want %d", got, want)
	}
	if got := EpochOf(s.p.Epochs(), 0); got != 1 {
		t.Errorf("epoch of a remote record = %v, want 1", got)
	}
	if _, due := s.p.PlanCompaction(Policy{Compact: true}, 100); due {
		t.Error("compaction is due although segments are uploaded")
	}
	if got := s.p.RetentionStartOffset(Policy{Delete: true, RetentionBytes: -1}, 100); got != 0 {
		t.Errorf("local timestamps expired remote records up to offset %d", got)
	}

	// Clearing the remote log moves the log start to the local start.
	s.commitRemote(RemoteAdd, 0, segmentRef(4, 6))
	s.commitRemote(RemoteClear, 70)
	s.wantRemoteOffsets(4, 4, 0)

	s.commitRemote(RemoteAdd, 0, segmentRef(4, 6))
	s.commitRemote(RemoteTrimLocal, 10)
	s.commitRemote(RemoteClear, 70) // A repeated request does not affect later uploads.
	s.wantRemoteOffsets(4, 6, 6)
}

func TestRemoteAddPreventsGapsAndOverlaps(t *testing.T) {
	s := newTieredReplica(t)
	s.commit(batchSpec{producer: 1, transactional: true})

	// The first segment must include the log start.
	s.commitRemote(RemoteAdd, 0, segmentRef(1, 4))
	s.wantRemoteOffsets(0, 0, 0)

	// Only the first of these segments is valid.
	for _, ref := range []remotelog.Ref{
		segmentRef(0, 4),
		segmentRef(0, 4),  // duplicate
		segmentRef(3, 6),  // overlap
		segmentRef(5, 6),  // gap
		segmentRef(4, 11), // includes the open transaction
	} {
		s.commitRemote(RemoteAdd, 0, ref)
		s.wantRemoteOffsets(0, 0, 4)
	}

	s.p.StageTrim(5) // overtakes the next upload
	s.commitRemote(RemoteAdd, 0, segmentRef(4, 8))
	s.wantRemoteOffsets(5, 5, 8)
}

func TestRemoteAdoptIsIdempotent(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	m := remotelog.Manifest{segmentRef(10, 20), segmentRef(20, 30)}
	s.p.StageRemote(RemoteUpdate{RemoteAdopt, 12, m})
	s.propose()
	s.becomeLeader(2)

	for want := int64(30); want < 32; want++ {
		s.commitRemote(RemoteAdopt, 12, m...)
		s.wantRemoteOffsets(12, 30, 30)

		at := s.commit(plainBatch("v"))
		if at.BaseOffset != want {
			t.Errorf("offset of the next record = %v, want %v", at.BaseOffset, want)
		}
		if got := s.p.MaxTimestamp(); got != 29 {
			t.Errorf("maximum timestamp = %v, want 29", got)
		}
	}

	if _, err := newTieredReplica(t).p.StageRemote(RemoteUpdate{RemoteAdopt, 12, m}); err == nil {
		t.Error("a partition with records adopted a remote log")
	}
}

func TestPlanTiering(t *testing.T) {
	s := newTieredReplica(t)
	s.commitRemote(RemoteAdd, 0, segmentRef(0, 4))
	s.commit(batchSpec{producer: 1, transactional: true, time: 10})

	for name, c := range map[string]struct {
		policy           TierPolicy
		uploadTo, trimTo int64
		overdue          bool
	}{
		"unlimited": {policy: TierPolicy{LocalMS: -1, LocalBytes: -1}, uploadTo: 10, trimTo: 0},
		"by age":    {policy: TierPolicy{LocalMS: 8, LocalBytes: -1}, uploadTo: 10, trimTo: 2},
		"by size":   {policy: TierPolicy{LocalMS: -1, LocalBytes: 1}, uploadTo: 10, trimTo: 4, overdue: true},
		"upload delay": {
			policy:   TierPolicy{LocalMS: -1, LocalBytes: -1, LagMS: 3, LagBytes: -1},
			uploadTo: 7,
			trimTo:   0,
		},
		"copy disabled": {policy: TierPolicy{CopyDisabled: true}, uploadTo: 4, trimTo: 0},
	} {
		c.policy.Enabled = true
		got := s.p.PlanTiering(c.policy, 10)

		if got.UploadFrom != 4 {
			t.Errorf("%s: UploadFrom = %v, want 4", name, got.UploadFrom)
		}
		if got.UploadTo != c.uploadTo {
			t.Errorf("%s: UploadTo = %v, want %v", name, got.UploadTo, c.uploadTo)
		}
		if got.TrimLocalTo != c.trimTo {
			t.Errorf("%s: TrimLocalTo = %v, want %v", name, got.TrimLocalTo, c.trimTo)
		}
		if got.Overdue != c.overdue {
			t.Errorf("%s: Overdue = %v, want %v", name, got.Overdue, c.overdue)
		}
	}

	s.commit(batchSpec{marker: &batch.Marker{ProducerID: 1}, time: 10})
	s.commitRemote(RemoteAdd, 0, segmentRef(4, 12))
	if got := s.p.PlanTiering(TierPolicy{Enabled: true}, 11); got.TrimLocalTo != 12 {
		t.Errorf("an idle log is trimmed to %d, want 12", got.TrimLocalTo)
	}
}

func TestFutureTimestampDoesNotSuspendLocalRetention(t *testing.T) {
	const future = 1 << 50
	s := newSingleReplica(t, Limits{})
	for _, time := range []int64{future, 10, 95, future} {
		s.commit(batchSpec{producer: -1, time: time, padding: minSegmentBytes})
	}
	policy := TierPolicy{Enabled: true, LocalMS: 50, LocalBytes: -1, LagMS: 20, LagBytes: -1}

	plan := s.p.PlanTiering(policy, 100)
	if !plan.Overdue {
		t.Errorf("before the upload: Overdue = %v, want true", plan.Overdue)
	}
	if plan.UploadTo != 2 {
		t.Errorf("before the upload: UploadTo = %v, want 2", plan.UploadTo)
	}
	if plan.TrimLocalTo != 0 {
		t.Errorf("before the upload: TrimLocalTo = %v, want 0", plan.TrimLocalTo)
	}
	if got := s.p.PlanTiering(policy, 120); got.UploadTo != 4 {
		t.Errorf("the upload delay retains a future record: UploadTo = %d, want 4", got.UploadTo)
	}

	uploaded := segmentRef(0, 4)
	uploaded.MaxTimestamp, uploaded.Created = future, 120
	s.commitRemote(RemoteAdd, 0, uploaded)
	for now, want := range map[int64]int64{120: 2, 170: 3, 171: 4} {
		if got := s.p.PlanTiering(policy, now).TrimLocalTo; got != want {
			t.Errorf("at time %d, the local log is trimmed to %d, want %d", now, got, want)
		}
	}

	if got := s.p.RetentionStartOffset(Policy{Delete: true, RetentionMS: 1, RetentionBytes: -1}, 171); got != 0 {
		t.Errorf("total retention deletes a future record: log start %d, want 0", got)
	}
}

func TestRemoteRetentionIgnoresDeletedSegmentsInPage(t *testing.T) {
	children := remotelog.Manifest{segmentRef(0, 10), segmentRef(10, 20), segmentRef(20, 30)}
	_, page := remotelog.EncodePage(children)
	plan := TierPlan{Manifest: remotelog.Manifest{page, segmentRef(30, 40)}, LogStart: 10, PendingBytes: 50}
	readPage := func(remotelog.Ref) (remotelog.Manifest, error) { return children, nil }

	for name, c := range map[string]struct{ ms, bytes, want int64 }{
		"size requires the first segment": {ms: -1, bytes: 251, want: 10},
		"size permits one deletion":       {ms: -1, bytes: 250, want: 20},
		"pending bytes reach the size":    {ms: -1, bytes: 50, want: 40},
		"one segment expired":             {ms: 71, bytes: -1, want: 20},
		"whole page expired":              {ms: 70, bytes: -1, want: 30},
		"no limits":                       {ms: -1, bytes: -1, want: 10},
	} {
		policy := Policy{Delete: true, RetentionMS: c.ms, RetentionBytes: c.bytes}
		got, err := plan.RetentionStartOffset(policy, 100, readPage)

		if err != nil {
			t.Errorf("%s: error = %v, want nil", name, err)
		}
		if got != c.want {
			t.Errorf("%s: start offset = %v, want %v", name, got, c.want)
		}
	}
}
