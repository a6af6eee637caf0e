package tiering

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// cleanupFixture is a stopped cluster with a restore point and two segments, and its copy.
type cleanupFixture struct {
	testBucket
	original, heir *fakeNode
	point          remotelog.Ref
	segments       []remotelog.Ref
	logStart       int64 // of the heir's topic, or -1 if it is offline
	progress       func(string)
}

func newCleanupFixture(t *testing.T) *cleanupFixture {
	n := newOriginal(t)
	n.createTopic(1)
	f := &cleanupFixture{testBucket: n.objects(), original: n, progress: func(string) {}}
	f.point = f.segment(clusterID+"/backup/points/", 0, 1, 1, 1)
	f.segments = []remotelog.Ref{n.upload(1, 0), n.upload(1, 5)}
	n.must(errors.Join(n.Delete(t.Context(), sharedKey),
		PutHold(t.Context(), n, clusterID, "backup-day", Holds{{remotelog.ClusterDir(clusterID), 0, 10}})))
	f.heir = n.startMarkedCopy()
	f.heir.must(f.heir.HoldInherited(t.Context()))
	return f
}

func (f *cleanupFixture) run(on *fakeNode, req CleanupRequest) (CleanupResult, error) {
	if req.OwnerID == "" {
		req.OwnerID = clusterID
	}
	return Cleanup{
		CleanupRequest: req, Owner: on.Owner, Progress: f.progress,
		BackupDirs: []string{req.OwnerID + "/backup/points/", req.OwnerID + "/backup/"},
		References: func(ctx context.Context, _ *metadata.Topic) (Holds, error) {
			if f.logStart < 0 {
				return nil, errors.New("offline")
			}
			return HoldsFor(ctx, f, f.segments, f.logStart)
		},
	}.Run(f.t.Context())
}

func (f *cleanupFixture) wantRejected(req CleanupRequest, reason string) {
	f.t.Helper()
	before := f.Objects("")
	if _, err := f.run(f.heir, req); err == nil || !strings.Contains(err.Error(), reason) {
		f.t.Errorf("error = %v, want %q", err, reason)
	}
	if after := f.Objects(""); len(after) != len(before) {
		f.t.Errorf("a rejected cleanup changed the bucket from %v to %v", before, after)
	}
}

func TestCleanupRejectsRunningAndUnknownClusters(t *testing.T) {
	f := newCleanupFixture(t)
	f.logStart = 10
	f.wantRejected(CleanupRequest{OwnerID: f.heir.Image().BucketOwnerID()}, "this cluster's owner ID")
	f.wantRejected(CleanupRequest{OwnerID: "holds"}, "has no cluster")
	f.progress = func(string) { f.original.renew(1) }
	f.wantRejected(CleanupRequest{}, "is running")

	restarted := f.original.startFromDisks(1)
	f.progress = func(string) { restarted.renew(1) }
	if _, err := f.run(f.heir, CleanupRequest{}); err == nil || !strings.Contains(err.Error(), "is running") {
		t.Errorf("during the cluster's restart: error = %v", err)
	}
}

func TestCleanupRejectsReferencedObjects(t *testing.T) {
	f, ctx := newCleanupFixture(t), t.Context()
	for _, f.logStart = range []int64{0, 9, -1} {
		f.wantRejected(CleanupRequest{}, `topic "1" of this cluster`)
	}
	f.logStart = 10
	ownID := f.heir.Image().BucketOwnerID()
	for _, c := range []struct {
		holder, prefix, reason string
	}{
		{"other", path.Dir(f.segments[0].Key), "restore points of cluster other"},
		{ownID, remotelog.ClusterDir(ownID), "a backup of this cluster is starting"},
	} {
		f.heir.must(PutHold(ctx, f, c.holder, "backup", Holds{{c.prefix, 0, 1}}))
		f.wantRejected(CleanupRequest{}, c.reason)
		f.heir.must(DeleteHold(ctx, f, c.holder, "backup"))
	}
	second := f.original.startMarkedCopy()
	f.wantRejected(CleanupRequest{}, "has not yet placed its holds")
	second.must(second.HoldInherited(ctx))
	second.renew(1)
	f.wantRejected(CleanupRequest{}, "of cluster "+second.Image().BucketOwnerID())

	// Each heir releases its own references.
	f.heir.renew(1)
	_, err := f.run(second, CleanupRequest{KeepReferenced: true})
	second.must(err)
	f.wantExist(true, f.segments...)
	_, err = f.run(f.heir, CleanupRequest{})
	f.heir.must(err)
	f.wantExist(false, f.segments...)
}

func TestCleanupDeletesObjectsAfterRetention(t *testing.T) {
	f := newCleanupFixture(t)
	own := f.heir.upload(1, 10)
	f.logStart = 5
	before := f.Objects("")
	plan, err := f.run(f.heir, CleanupRequest{KeepReferenced: true, DryRun: true})
	if err != nil || plan.Deleted.Objects != 3 || plan.Retained.Objects != 1 || !slices.Equal(before, f.Objects("")) {
		t.Fatalf("dry run: %+v, %v", plan, err)
	}
	if got, err := f.run(f.heir, CleanupRequest{KeepReferenced: true}); err != nil || got.Deleted != plan.Deleted {
		t.Fatalf("result %+v, %v, want %+v", got, err, plan)
	}
	f.wantExist(false, f.point, f.segments[0])
	f.wantExist(true, f.segments[1])

	f.logStart = 10
	_, err = f.run(f.heir, CleanupRequest{})
	f.heir.must(err)
	f.wantExist(false, f.segments[1])
	f.wantExist(true, own)
	if holds, former := f.Objects(holdsDir), f.heir.Image().Bucket.FormerOwnerIDs; len(holds)+len(former) > 0 {
		t.Errorf("holds %v and former owner IDs %v remain", holds, former)
	}
	if f.original.Delete(t.Context(), sharedKey) == nil {
		t.Error("the former cluster can still use its owner ID")
	}
}

func TestCleanupHonorsConcurrentRestore(t *testing.T) {
	f := newCleanupFixture(t)
	f.logStart = 10
	f.progress = func(description string) {
		if strings.HasPrefix(description, "deleting: 1 of") { // The restore still found its point.
			PutHold(t.Context(), f, "other", "topic-1", Holds{{remotelog.ClusterDir(clusterID), 0, 10}})
		}
	}
	if got, err := f.run(f.heir, CleanupRequest{}); err != nil || got.Retained.Objects != 2 {
		t.Errorf("result = %+v, %v", got, err)
	}
	f.wantExist(true, f.segments...)
}

func TestCleanupRejectsClusterThatStartsDuringItsChecks(t *testing.T) {
	for startAt := 1; startAt <= silentIntervals+1; startAt++ { // The last step is the scan.
		f, step := newCleanupFixture(t), 0
		f.logStart = 10
		f.progress = func(string) {
			if step++; step == startAt {
				f.original.startFromDisks(1).renew(1)
			}
		}
		if _, err := f.run(f.heir, CleanupRequest{}); err == nil || !strings.Contains(err.Error(), "is running") {
			t.Errorf("start at step %d: error = %v", startAt, err)
		}
	}
}
