package replicamgr

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// listingCounter counts the listings of all stored replicas.
type listingCounter struct {
	storage.Store
	listings int
}

func (s *listingCounter) Replicas() ([]storage.State, error) {
	s.listings++
	return s.Store.Replicas()
}

// reconcileFixture is node 1 with a sequence of images that share their unchanged topics.
type reconcileFixture struct {
	t     *testing.T
	mgr   *Manager
	disk  *listingCounter
	host  *stubHost
	image *metadata.Image
}

// newReconcileFixture returns a node that runs replicas of the Raft groups 256 and 257.
func newReconcileFixture(t *testing.T) *reconcileFixture {
	f := &reconcileFixture{
		t: t, disk: &listingCounter{Store: memory.New()}, host: &stubHost{}, image: metadata.NewMachine().Image(),
	}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	nodeCtx.SetIdentity(&storage.Node{Incarnation: 1})
	f.mgr = newTestManager(nodeCtx, f.disk, f.host)
	f.mgr.Membership = stableMembership{}
	f.mgr.Writer = syncWriter{disk: f.disk}

	f.setTopic("a", 256, 1)
	f.setTopic("b", 257, 1)
	f.reconcile()
	return f
}

// setTopic creates or replaces a topic with one replica, whose ID equals that of its Raft group.
func (f *reconcileFixture) setTopic(name string, s storage.RaftGroupID, node metadata.NodeID) {
	id := storage.ReplicaID(s)
	p := &metadata.Partition{
		Topic:           name,
		RaftGroup:       s,
		InitialReplicas: []storage.ReplicaID{id},
		Replicas:        []metadata.Replica{{ID: id, Node: node, Incarnation: 1, Bootstrap: true}},
	}
	f.nextImage().Topics[name] = &metadata.Topic{Name: name, Partitions: []*metadata.Partition{p}}
}

func (f *reconcileFixture) nextImage() *metadata.Image {
	next := *f.image
	next.Topics = maps.Clone(next.Topics)
	f.image = &next
	return f.image
}

func (f *reconcileFixture) reconcile() {
	f.t.Helper()
	if err := f.mgr.reconcileImage(f.image); err != nil {
		f.t.Fatal(err)
	}
}

func TestReconcileNewTopicIgnoresOtherReplicas(t *testing.T) {
	f := newReconcileFixture(t)
	for i := range storage.RaftGroupID(100) {
		f.setTopic(fmt.Sprint("t", i), 300+i, 1)
	}
	f.reconcile()
	f.reconcile() // finds the new replicas running

	// A visit resets the version to that of the image.
	const unvisited = 99
	existing := f.mgr.replicas.snapshot().byRaftGroup
	for _, h := range existing {
		h.version = unvisited
	}
	f.disk.listings = 0

	f.setTopic("new", 400, 1)
	f.reconcile()

	visits := 0
	for _, h := range existing {
		if h.version != unvisited {
			visits++
		}
	}
	if visits != 0 {
		t.Errorf("visits of other replicas: got %d, want 0", visits)
	}
	if f.disk.listings != 0 {
		t.Errorf("listings of the disk: got %d, want 0", f.disk.listings)
	}
	if f.mgr.replicas.Get(400) == nil {
		t.Error("the new replica is not running")
	}
}

func TestReconcileFollowsChanges(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(f *reconcileFixture)
		want   []storage.RaftGroupID // running and stored
	}{
		{
			name:   "topic deleted",
			change: func(f *reconcileFixture) { delete(f.nextImage().Topics, "a") },
			want:   []storage.RaftGroupID{257},
		},
		{
			name: "one topic deleted and another created",
			change: func(f *reconcileFixture) {
				delete(f.nextImage().Topics, "a")
				f.setTopic("c", 258, 1)
			},
			want: []storage.RaftGroupID{257, 258},
		},
		{
			name:   "topic recreated",
			change: func(f *reconcileFixture) { f.setTopic("a", 258, 1) },
			want:   []storage.RaftGroupID{257, 258},
		},
		{
			name:   "replica moved",
			change: func(f *reconcileFixture) { f.setTopic("b", 257, 2) },
			want:   []storage.RaftGroupID{256},
		},
		{
			name: "equal image from a snapshot",
			change: func(f *reconcileFixture) {
				f.setTopic("a", 256, 1)
				f.setTopic("b", 257, 1)
			},
			want: []storage.RaftGroupID{256, 257},
		},
		{
			name: "replica stopped without a new image",
			change: func(f *reconcileFixture) {
				f.mgr.stopReplica(256, f.mgr.replicas.snapshot().byRaftGroup[256])
			},
			want: []storage.RaftGroupID{256, 257},
		},
		{
			name: "open failed once",
			change: func(f *reconcileFixture) {
				f.setTopic("c", 258, 1)
				f.host.spawnErr = errors.New("too many open files")
				f.reconcile()
				f.host.spawnErr = nil
			},
			want: []storage.RaftGroupID{256, 257, 258},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newReconcileFixture(t)
			f.reconcile()

			c.change(f)
			f.reconcile()

			if got := f.mgr.replicas.snapshot().raftGroups; !slices.Equal(got, c.want) {
				t.Errorf("running: got %v, want %v", got, c.want)
			}
			if got, want := f.mgr.AssignedCount(), int64(len(c.want)); got != want {
				t.Errorf("assigned: got %d, want %d", got, want)
			}

			states, err := f.disk.Replicas()
			if err != nil {
				t.Fatal(err)
			}
			var stored []storage.RaftGroupID
			for _, s := range states {
				stored = append(stored, s.RaftGroup)
			}
			if !slices.Equal(stored, c.want) {
				t.Errorf("stored: got %v, want %v", stored, c.want)
			}
		})
	}
}
