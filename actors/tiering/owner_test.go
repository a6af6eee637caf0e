package tiering

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
)

const (
	clusterID = "0123456789abcdefghijkl"
	sharedKey = clusterID + "/tiered/object"
	// restartRenewals is the number of Renew calls after which a restarted cluster owns its objects.
	restartRenewals = takeoverIntervals + objectionIntervals + 2
)

// fakeNode is a Cluster with the real metadata state machine. Its timeouts expire immediately.
type fakeNode struct {
	actors.Goroutines
	*Owner
	t      *testing.T
	meta   *metadata.Machine
	status MetaStatus
	disk   string
	down   map[metadata.NodeID]bool
	stale  *metadata.Image // the image until the next Sync, if set

	hasDiverged bool
}

func newFakeNode(t *testing.T, b objstore.Bucket, meta *metadata.Machine, status MetaStatus) *fakeNode {
	n := &fakeNode{t: t, meta: meta, status: status, disk: "original"}
	n.Owner = NewOwner(b, n, slog.New(slog.DiscardHandler), time.Second)
	return n
}

func newCluster(t *testing.T, b objstore.Bucket) *fakeNode {
	n := newFakeNode(t, b, metadata.NewMachine(), MetaStatus{Term: 1, HasLeader: true, IsLeader: true})
	n.must(n.Commit(t.Context(), metadata.Command{FormCluster: &metadata.FormCluster{
		ClusterID: clusterID, InitialNodes: map[metadata.NodeID]uint64{1: 1},
	}}))
	n.must(n.Commit(t.Context(), metadata.Command{
		RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 1, Incarnation: 1, Features: metadata.Features}},
	}))
	return n
}

// newOriginal returns a cluster that has uploaded sharedKey.
func newOriginal(t *testing.T) *fakeNode {
	n := newCluster(t, objstore.NewMemory())
	n.must(n.Put(t.Context(), sharedKey, []byte("original")))
	return n
}

// startFromDisks starts a cluster from n's current state, in a later term.
func (n *fakeNode) startFromDisks(termGap int32) *fakeNode {
	meta := metadata.NewMachine()
	n.must(meta.Restore(n.meta.Snapshot()))
	return newFakeNode(n.t, n.Bucket, meta, MetaStatus{Term: n.status.Term + termGap, HasLeader: true, IsLeader: true})
}

func (n *fakeNode) Wait(d time.Duration, signals ...<-chan struct{}) int {
	return n.Goroutines.Wait(min(d, 0), signals...)
}

func (n *fakeNode) Image() *metadata.Image {
	if n.stale != nil {
		return n.stale
	}
	return n.meta.Image()
}

func (n *fakeNode) Sync() error                { n.stale = nil; return nil }
func (n *fakeNode) MetaStatus() MetaStatus     { return n.status }
func (n *fakeNode) RequireSharedBucket() error { return nil }

func (n *fakeNode) HasDiverged() bool { return n.hasDiverged }

func (n *fakeNode) Alive(id metadata.NodeID) bool { return !n.down[id] }

func (n *fakeNode) Disk() (metadata.NodeID, string) { return 1, n.disk }

func (n *fakeNode) Commit(_ context.Context, c metadata.Command) error {
	data, err := c.Encode()
	if err == nil {
		_, err = n.meta.Apply(n.meta.Image().Index+1, 1, data)
	}
	return err
}

func (n *fakeNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *fakeNode) renew(times int) {
	n.t.Helper()
	for range times {
		n.must(n.Renew(n.t.Context()))
	}
}

func (n *fakeNode) wantOwner() {
	n.t.Helper()
	n.must(n.Delete(n.t.Context(), sharedKey))
	n.must(n.Put(n.t.Context(), sharedKey, []byte("original")))
}

func (n *fakeNode) wantNotOwner() {
	n.t.Helper()
	ctx := n.t.Context()
	for _, key := range []string{sharedKey, holdKey(clusterID, "hold"), clusterID + "/backup/points/next"} {
		if n.Put(ctx, key, nil) == nil || n.Delete(ctx, key) == nil {
			n.t.Fatalf("a copy can write or delete %s", key)
		}
	}
	if data, err := n.Get(ctx, sharedKey, 0, -1); string(data) != "original" {
		n.t.Fatalf("the original's object contains %q (%v)", data, err)
	}
}

func TestDeletionWaitsWhileHistoriesHaveDiverged(t *testing.T) {
	n := newOriginal(t)
	n.hasDiverged = true

	single, batch := n.Delete(t.Context(), sharedKey), n.DeleteBatch(t.Context(), []string{sharedKey})

	if !errors.Is(single, errDiverged) || !errors.Is(batch, errDiverged) {
		t.Errorf("got the errors %v and %v, want %v", single, batch, errDiverged)
	}
	if _, err := n.Get(t.Context(), sharedKey, 0, -1); err != nil {
		t.Errorf("the object is gone: %v", err)
	}

	n.hasDiverged = false
	n.wantOwner()
}

func TestCopyCannotChangeObjectsOfOriginal(t *testing.T) {
	for name, start := range map[string]func(original *fakeNode) *fakeNode{
		"marked as restored": func(o *fakeNode) *fakeNode { return o.startFromDisks(storage.RecoveryTermGap) },
		"copied while the original is stopped": func(o *fakeNode) *fakeNode {
			c := o.startFromDisks(1)
			c.disk = "copy"
			c.renew(2 * restartRenewals)
			return c
		},
		"rolled back": func(o *fakeNode) *fakeNode {
			defer o.renew(1)
			return o.startFromDisks(1)
		},
		"current while the original is idle": func(o *fakeNode) *fakeNode {
			c := o.startFromDisks(0)
			c.status.HasLeader, c.status.IsLeader = false, false
			c.wantNotOwner()
			c.status = MetaStatus{Term: o.status.Term + 1, HasLeader: true, IsLeader: true}
			c.renew(takeoverIntervals)
			c.wantNotOwner()
			o.renew(1)
			return c
		},
		"copied before the first upload": func(o *fakeNode) *fakeNode { return newCluster(o.t, o.Bucket) },
	} {
		t.Run(name, func(t *testing.T) {
			original := newOriginal(t)
			c := start(original)
			c.wantNotOwner()
			c.renew(2 * takeoverIntervals)
			c.wantNotOwner()
			id, err := c.Acquire(t.Context())
			if former := c.Image().Bucket.FormerOwnerIDs; err != nil || !slices.Equal(former, []string{clusterID}) {
				t.Fatalf("Acquire = %v, former owner IDs %v", err, former)
			}
			c.must(errors.Join(c.Put(t.Context(), id+"/k", nil), c.Delete(t.Context(), id+"/k")))
			original.renew(1)
			original.wantOwner()
		})
	}
}

// The copy can start first, so neither cluster may keep the owner ID.
func TestClustersThatRestartWithOneClaimDeleteNoSharedObjects(t *testing.T) {
	for lead := range restartRenewals + 2 {
		stopped := newOriginal(t)
		first, second := stopped.startFromDisks(1), stopped.startFromDisks(1)
		first.renew(lead)
		for range 2 * restartRenewals {
			for _, n := range []*fakeNode{second, first} {
				n.renew(1)
				if first.Delete(t.Context(), sharedKey) == nil || second.Delete(t.Context(), sharedKey) == nil {
					t.Fatalf("a shared object was deleted after one cluster started %d intervals earlier", lead)
				}
			}
		}
		first.wantNotOwner()
		second.wantNotOwner()
	}
}

// The original loses its claim while it cannot reach the bucket.
func TestRunningOriginalRevokesOwnerIDFromCopy(t *testing.T) {
	original := newOriginal(t)
	c := original.startFromDisks(1)
	c.renew(restartRenewals)
	original.renew(1)
	c.renew(1)
	c.wantNotOwner()
}

func TestMarkedCopyDoesNotRevokeOwnerID(t *testing.T) {
	stopped := newOriginal(t)
	original, c := stopped.startFromDisks(1), stopped.startFromDisks(storage.RecoveryTermGap)
	original.renew(restartRenewals)
	c.renew(1)
	original.renew(1)
	original.wantOwner()
}

func TestRestartedClusterRetainsObjects(t *testing.T) {
	n := newOriginal(t).startFromDisks(1)
	n.renew(restartRenewals)
	n.wantOwner()

	follower := newFakeNode(t, n.Bucket, n.meta, MetaStatus{Term: n.status.Term, HasLeader: true})
	follower.renew(1)
	follower.stale = n.Image()
	n.renew(1)
	follower.wantOwner()
	follower.status = MetaStatus{Term: n.status.Term + 1, HasLeader: true, IsLeader: true}
	follower.wantOwner() // A failover causes no wait.
}

func TestNodeThatMovesInRunningClusterRetainsObjects(t *testing.T) {
	n := newOriginal(t)
	moved := newFakeNode(t, n.Bucket, n.meta, MetaStatus{})
	moved.disk = "moved"
	moved.renew(1)
	moved.wantNotOwner()
	moved.status = MetaStatus{Term: n.status.Term, HasLeader: true}
	moved.renew(1)
	restarted := moved.startFromDisks(1)
	restarted.disk = moved.disk
	restarted.renew(restartRenewals)
	restarted.wantOwner()
}

// readOnlyBucket fails all writes.
type readOnlyBucket struct{ objstore.Bucket }

func (readOnlyBucket) Put(context.Context, string, []byte) error { return errors.New("read-only") }

func TestFailedAndDelayedMarkerWritesRetainObjects(t *testing.T) {
	n := newOriginal(t)
	b := n.Bucket
	delayed, err := b.Get(t.Context(), MarkerKey(clusterID), 0, -1)
	n.must(err)
	n.renew(3)
	before := n.Image().Bucket.Claim.Sequence
	n.Bucket = readOnlyBucket{b}
	for range 3 {
		if n.Renew(t.Context()) == nil || n.Image().Bucket.Claim.Sequence != before+1 {
			t.Fatal("a claim was renewed although its predecessor is not in the bucket")
		}
	}
	n.Bucket = b
	for _, object := range [][]byte{delayed, nil} {
		n.must(b.Put(t.Context(), MarkerKey(clusterID), object))
		n.wantOwner()
		n.renew(1)
	}
}

func TestOutageRestartsTakeoverWait(t *testing.T) {
	c := newOriginal(t).startFromDisks(1)
	c.renew(takeoverIntervals)
	b := c.Bucket
	if c.Bucket = objstore.NewMemory(); c.Renew(t.Context()) == nil {
		t.Error("Renew succeeded without the marker")
	}
	c.Bucket = b
	c.renew(takeoverIntervals)
	c.wantNotOwner()
}

// undeletableBucket reports success without deleting.
type undeletableBucket struct{ objstore.Bucket }

func (undeletableBucket) Delete(context.Context, string) error { return nil }

func TestFirstClaimRequiresBucketContract(t *testing.T) {
	b := objstore.NewMemory()
	n := newCluster(t, undeletableBucket{b})
	if err := n.Put(t.Context(), sharedKey, nil); !errors.Is(err, objstore.ErrUnsupportedStore) {
		t.Errorf("Put = %v, want ErrUnsupportedStore", err)
	}
	if objects := b.Objects(clusterID); len(objects) > 0 {
		t.Errorf("the cluster wrote %v", objects)
	}

	n.Bucket = b
	n.wantOwner()
	if objects := b.Objects("checks/"); len(objects) > 0 {
		t.Errorf("the failed check left %v", objects)
	}
}

func TestUnsupportedBucketFormatIsLeftUnchanged(t *testing.T) {
	const otherMarker = "lkjihgfedcba9876543210/marker"
	for _, content := range []string{"Troupe uploads only while this object exists.\n", `{"version":2}`} {
		b := objstore.NewMemory()
		n := newCluster(t, b)
		n.must(errors.Join(b.Put(t.Context(), otherMarker, []byte(content)), b.Put(t.Context(), sharedKey, nil)))
		for _, err := range []error{n.Put(t.Context(), clusterID+"/k", nil), n.Delete(t.Context(), sharedKey)} {
			if err == nil || !strings.Contains(err.Error(), "unsupported bucket format: object "+otherMarker) {
				t.Errorf("error = %v, want an unsupported format", err)
			}
		}
		if objects := b.Objects(""); len(objects) != 2 {
			t.Errorf("the bucket contains %v", objects)
		}
	}
}
