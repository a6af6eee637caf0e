package controller

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// slowly has shards go on as a Hosting does, and takes longer for the second than the operator
// waits.
type slowly struct {
	ReplicaManager
	forced int
	leave  func()          // the operator
	left   <-chan struct{} // closed once he has
}

func (s *slowly) ForceAt(ctx context.Context, _ recovery.Step) error {
	if s.forced++; s.forced == 2 {
		s.leave()
		<-s.left
	}
	return ctx.Err()
}

// register makes metadata of a cluster of three, and returns what commits commands to it.
func register(t *testing.T, nodeCtx *nodectx.Node) submitFunc {
	m, index := metadata.NewMachine(), uint64(0)
	commit := func(ctx context.Context, c metadata.Command) (metadata.Result, error) {
		data, err := c.Encode()
		if err != nil || ctx.Err() != nil {
			return metadata.Result{}, context.Cause(ctx)
		}
		index++
		r, err := m.Apply(index, 1, data)
		if err != nil {
			return metadata.Result{}, err
		}
		nodeCtx.SetImage(m.Image())
		return r.(metadata.Result), nil
	}
	for id := range metadata.NodeID(3) {
		r, err := commit(t.Context(), metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: id + 1, Incarnation: uint64(id + 1)}}})
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	return commit
}

// A recovery of many shards takes longer than the operator's request. The lost nodes are buried all
// the same, and all shards go on: a later try would find nothing to do.
func TestTheLostAreBuriedThoughTheOperatorIsGone(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	submit := register(t, nodeCtx)
	ctx, leave := context.WithCancel(t.Context())
	left := make(chan struct{})
	h := &slowly{leave: leave, left: left}
	o := New(nodeCtx, Options{ReplicaMgr: h})
	p := recovery.Plan{Lost: []metadata.NodeID{2, 3}, Steps: []recovery.Step{{RaftGroup: 256, Name: "t-0"}, {RaftGroup: 257, Name: "t-1"}, {RaftGroup: 258, Name: "t-2"}}}
	if err := o.runRecovery(ctx, p, submit); err == nil {
		t.Error("it says that all is done, and one shard was not")
	}
	close(left)
	nodeCtx.WaitForTasks()
	if i := nodeCtx.Image(); !slices.Equal(i.Gone[2], []uint64{2}) || !slices.Equal(i.Gone[3], []uint64{3}) || len(i.Recoveries) != 1 {
		t.Errorf("of the lost nodes %v are buried, by %d records", i.Gone, len(i.Recoveries))
	}
	if h.forced != len(p.Steps) {
		t.Errorf("%d of %d shards go on", h.forced, len(p.Steps))
	}
}

// brief dies as soon as __meta goes on without the lost nodes.
type brief struct {
	ReplicaManager
	log [][]byte // that __meta goes on with
}

func (b *brief) ForceAt(_ context.Context, s recovery.Step) error {
	b.log = s.Then
	return errors.New("the node is gone")
}

// Who has __meta go on and dies has buried the lost nodes: they are not let in again, with the
// majority of all other shards.
func TestTheLostAreBuriedWithTheirMajority(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	submit := register(t, nodeCtx)
	h := &brief{}
	p := recovery.Plan{Lost: []metadata.NodeID{2, 3}, Steps: []recovery.Step{{RaftGroup: metadata.MetaRaftGroup, Name: "__meta"}, {RaftGroup: 256, Name: "t-0"}}}
	if err := New(nodeCtx, Options{ReplicaMgr: h}).runRecovery(t.Context(), p, submit); err == nil {
		t.Error("it says that all is done")
	}
	nodeCtx.WaitForTasks()
	for _, data := range h.log {
		c, err := metadata.Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		if r, err := submit(t.Context(), c); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	if i := nodeCtx.Image(); !slices.Equal(i.Gone[2], []uint64{2}) || !slices.Equal(i.Gone[3], []uint64{3}) || len(i.Recoveries) != 1 {
		t.Errorf("of the lost nodes %v are buried, by %d records", i.Gone, len(i.Recoveries))
	}
}

// A recovery that broke off can be finished when the lost nodes are back with empty disks: they are
// asked like all others.
func TestWhoIsBackIsNotLost(t *testing.T) {
	image := &metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{1: {}, 2: {}, 3: {}}}
	up := func(id metadata.NodeID) bool { return id != 3 }
	if _, err := validateLostNodes(image, []metadata.NodeID{2, 3}, up); err == nil {
		t.Error("a node that is up is recovered without")
	}
	image.Recoveries = []metadata.Recovery{{Lost: []metadata.NodeID{2, 3}}}
	if lost, err := validateLostNodes(image, []metadata.NodeID{2, 3}, up); err != nil || !slices.Equal(lost, []metadata.NodeID{3}) {
		t.Errorf("lost are %v, %v", lost, err)
	}
}

// left are the replicas of node 1, and links to nodes that have others.
type left struct {
	ReplicaManager
	transport.Links
	here, there []recovery.Survivor
	down        metadata.NodeID
}

func (l *left) Survivors() ([]recovery.Survivor, error) { return l.here, nil }
func (l *left) Up(n metadata.NodeID) bool               { return n != l.down }

func (l *left) Call(context.Context, metadata.NodeID, string, []byte) ([]byte, error) {
	return json.Marshal(l.there)
}

// onlyMeta is what a node tells that has nothing but the metadata.
func onlyMeta(r storage.ReplicaID, n metadata.NodeID) []recovery.Survivor {
	return []recovery.Survivor{{RaftGroup: metadata.MetaRaftGroup, Replica: r, Node: n, Term: 4, LastTerm: 4, Last: 9, Commit: 9, Voters: []storage.ReplicaID{r}}}
}

// A node of an older build whose replica of __meta is blank has opened nothing else, and tells of
// nothing else. It may have what the others lack.
func TestWhoHasNoMetadataIsNotTakenAtItsWord(t *testing.T) {
	all := []storage.ReplicaID{2, 3, 4}
	l := &left{
		here:  []recovery.Survivor{{RaftGroup: metadata.MetaRaftGroup, Replica: 2, Node: 1, Term: 4, LastTerm: 4, Last: 9, Commit: 9, Voters: all, Asked: all}},
		there: []recovery.Survivor{{RaftGroup: metadata.MetaRaftGroup, Replica: 9, Node: 2}},
		down:  3,
	}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler), Transport: l})
	register(t, nodeCtx)
	o := New(nodeCtx, Options{ReplicaMgr: l})
	if p, err := o.PlanRecovery(t.Context(), []metadata.NodeID{3}); err == nil {
		t.Errorf("%+v", p)
	}
	l.there = onlyMeta(9, 2)
	if _, err := o.PlanRecovery(t.Context(), []metadata.NodeID{3}); err != nil {
		t.Errorf("once it has the metadata: %v", err)
	}
}

// Of two replicas the disk of node 2 lost one, which was replaced by another id. The one that is
// left has everything, and is never elected: nobody has to be dead for it to go on alone.
func TestAReplicaGoesOnWithoutOneThatADiskLost(t *testing.T) {
	pair := []storage.ReplicaID{10, 20}
	l := &left{there: onlyMeta(3, 2), here: []recovery.Survivor{{RaftGroup: 300, Replica: 10, Node: 1, Term: 4, LastTerm: 4, Last: 9, Commit: 9, Voters: pair, Asked: pair}}}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler), Transport: l})
	i := metadata.NewMachine().Image()
	i.Nodes[1], i.Nodes[2] = &metadata.Node{ID: 1}, &metadata.Node{ID: 2}
	i.Topics["t"] = &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{{
		Topic: "t", RaftGroup: 300,
		Replicas: []metadata.Replica{{ID: 10, Node: 1}, {ID: 30, Node: 2, Pending: true}},
		Leaving:  []metadata.Replica{{ID: 20, Node: 2, Lost: true}},
	}}}
	i.RaftGroups[300] = metadata.RaftGroupRef{Topic: "t"}
	nodeCtx.SetImage(i)
	p, err := New(nodeCtx, Options{ReplicaMgr: l}).PlanRecovery(t.Context(), nil)
	if err != nil || len(p.Steps) != 1 || p.Steps[0].Node != 1 || !slices.Equal(p.Steps[0].Lost, pair[1:]) {
		t.Errorf("%+v, %v", p, err)
	}
}

// blind are the replicas of node 1, and links to a node whose disk holds everything but __meta.
type blind struct{ left }

func (b *blind) Call(_ context.Context, _ metadata.NodeID, question string, _ []byte) ([]byte, error) {
	if question == replicamgr.MetaLostQuestion.Name {
		return []byte("true"), nil
	}
	return nil, &transport.RemoteError{Text: "it has just started"}
}

// Of two replicas of __meta a damaged byte took one. Its node is up, and its disk is good: __meta
// goes on without that replica, and nothing else is given up.
func TestTheMetadataGoesOnWithoutAReplicaThatADiskLost(t *testing.T) {
	metas, pair := []storage.ReplicaID{2, 3}, []storage.ReplicaID{10, 20}
	b := &blind{left{here: []recovery.Survivor{
		{RaftGroup: metadata.MetaRaftGroup, Replica: 2, Node: 1, Term: 4, LastTerm: 4, Last: 9, Commit: 9, Voters: metas, Asked: metas},
		{RaftGroup: 300, Replica: 10, Node: 1, Term: 4, LastTerm: 4, Last: 9, Commit: 9, Voters: pair, Asked: pair},
	}}}
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler), Transport: b})
	i := metadata.NewMachine().Image()
	i.Nodes[1], i.Nodes[2] = &metadata.Node{ID: 1}, &metadata.Node{ID: 2}
	i.Meta = &metadata.Partition{RaftGroup: metadata.MetaRaftGroup, Replicas: []metadata.Replica{{ID: 2, Node: 1}, {ID: 3, Node: 2}}}
	i.Topics["t"] = &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{
		{Topic: "t", RaftGroup: 300, Replicas: []metadata.Replica{{ID: 10, Node: 1}, {ID: 20, Node: 2}}},
		{Topic: "t", RaftGroup: 301, Index: 1, Replicas: []metadata.Replica{{ID: 21, Node: 2}}},
	}}
	i.RaftGroups[300], i.RaftGroups[301] = metadata.RaftGroupRef{Topic: "t"}, metadata.RaftGroupRef{Topic: "t", Partition: 1}
	nodeCtx.SetImage(i)
	p, err := New(nodeCtx, Options{ReplicaMgr: b}).PlanRecovery(t.Context(), nil)
	if err != nil || len(p.Steps) != 1 || p.Steps[0].RaftGroup != metadata.MetaRaftGroup || !slices.Equal(p.Steps[0].Lost, metas[1:]) || len(p.Lost)+len(p.Gone) > 0 {
		t.Errorf("%+v, %v", p, err)
	}
	if i.Meta.Replicas[1].Lost {
		t.Error("the plan changes the image")
	}
}
