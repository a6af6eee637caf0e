package partition

import (
	"bytes"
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
	restored := New(Limits{})
	if err := restored.Restore(s.p.Snapshot()); err != nil || !bytes.Equal(restored.Snapshot(), s.p.Snapshot()) ||
		fmt.Sprint(restored.remote) != fmt.Sprint(s.p.remote) {
		s.t.Fatalf("restored %+v, %v; want %+v", restored.remote, err, s.p.remote)
	}
}

func (s *singleReplica) wantRemoteOffsets(start, localStart, uploaded int64) {
	s.t.Helper()
	got := [3]int64{s.p.Start(), s.p.LocalStart(), s.p.remote.Manifest.End()}
	if want := [3]int64{start, localStart, uploaded}; got != want {
		s.t.Fatalf("log start, local start and manifest end = %v, want %v", got, want)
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
	s.commitRemote(RemoteAdd, 0, segmentRef(0, 4))
	s.commitRemote(RemoteTrimLocal, 10)
	s.wantRemoteOffsets(0, 4, 4)
	if s.p.Reclaimable() != 5 || s.p.Bytes() != s.p.Written()/10*6 || EpochOf(s.p.Epochs(), 0) != 1 {
		t.Errorf("reclaimable index %d, %d local bytes, epochs %v", s.p.Reclaimable(), s.p.Bytes(), s.p.Epochs())
	}
	if _, due := s.p.PlanCompaction(Policy{Compact: true}, 100); due {
		t.Error("compaction is due although segments are uploaded")
	}
	if got := s.p.RetentionStartOffset(Policy{Delete: true, RetentionBytes: -1}, 100); got != 0 {
		t.Errorf("local timestamps expired remote records up to offset %d", got)
	}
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
	s.commitRemote(RemoteAdd, 0, segmentRef(1, 4))
	s.wantRemoteOffsets(0, 0, 0)
	for _, r := range [][2]int64{{0, 4}, {0, 4}, {3, 6}, {5, 6}, {4, 11}} {
		s.commitRemote(RemoteAdd, 0, segmentRef(r[0], r[1]))
		s.wantRemoteOffsets(0, 0, 4)
	}
	s.p.StageTrim(5) // overtakes the next upload
	s.commitRemote(RemoteAdd, 0, segmentRef(4, 8))
	s.wantRemoteOffsets(5, 5, 8)
}

func TestRemoteAdoptIsIdempotent(t *testing.T) {
	s, m := newSingleReplica(t, Limits{}), remotelog.Manifest{segmentRef(10, 20), segmentRef(20, 30)}
	s.p.StageRemote(RemoteUpdate{RemoteAdopt, 12, m})
	s.propose()
	s.becomeLeader(2)
	for want := int64(30); want < 32; want++ {
		s.commitRemote(RemoteAdopt, 12, m...)
		s.wantRemoteOffsets(12, 30, 30)
		if at := s.commit(plainBatch("v")); at.BaseOffset != want || s.p.MaxTimestamp() != 29 {
			t.Errorf("appended at %d with maximum timestamp %d", at.BaseOffset, s.p.MaxTimestamp())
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
		"unlimited":     {TierPolicy{LocalMS: -1, LocalBytes: -1}, 10, 0, false},
		"by age":        {TierPolicy{LocalMS: 8, LocalBytes: -1}, 10, 2, false},
		"by size":       {TierPolicy{LocalMS: -1, LocalBytes: 1}, 10, 4, true},
		"upload delay":  {TierPolicy{LocalMS: -1, LocalBytes: -1, LagMS: 3, LagBytes: -1}, 7, 0, false},
		"copy disabled": {TierPolicy{CopyDisabled: true}, 4, 0, false},
	} {
		c.policy.Enabled = true
		got := s.p.PlanTiering(c.policy, 10)
		if got.UploadFrom != 4 || got.UploadTo != c.uploadTo || got.TrimLocalTo != c.trimTo ||
			got.Overdue != c.overdue {
			t.Errorf("%s: plan = %+v", name, got)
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
	if got := s.p.PlanTiering(policy, 100); !got.Overdue || got.UploadTo != 2 || got.TrimLocalTo != 0 {
		t.Errorf("before the upload: plan = %+v", got)
	}
	if got := s.p.PlanTiering(policy, 120); got.UploadTo != 4 {
		t.Errorf("the upload delay retains a future record: plan = %+v", got)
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
		t.Errorf("total retention deletes a future record: log start %d", got)
	}
}

func TestRemoteRetentionIgnoresDeletedSegmentsInPage(t *testing.T) {
	children := remotelog.Manifest{segmentRef(0, 10), segmentRef(10, 20), segmentRef(20, 30)}
	_, page := remotelog.EncodePage(children)
	plan := TierPlan{Manifest: remotelog.Manifest{page, segmentRef(30, 40)}, LogStart: 10, PendingBytes: 50}
	for _, c := range [][3]int64{{-1, 251, 10}, {-1, 250, 20}, {-1, 50, 40}, {71, -1, 20}, {70, -1, 30}, {-1, -1, 10}} {
		got, err := plan.RetentionStartOffset(Policy{Delete: true, RetentionMS: c[0], RetentionBytes: c[1]}, 100,
			func(remotelog.Ref) (remotelog.Manifest, error) { return children, nil })
		if got != c[2] || err != nil {
			t.Errorf("retention.ms=%d, retention.bytes=%d: start = %d, %v, want %d", c[0], c[1], got, err, c[2])
		}
	}
}
