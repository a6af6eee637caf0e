package controller

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// slowReplicaManager blocks the second recovery step until the operator's request has returned.
type slowReplicaManager struct {
	ReplicaManager
	forced         int
	cancel         func()          // cancels the operator's request
	callerReturned <-chan struct{} // closed after the request returns
}

func (s *slowReplicaManager) ForceRecovery(ctx context.Context, _ recovery.Step) error {
	if s.forced++; s.forced == 2 {
		s.cancel()
		<-s.callerReturned
	}
	return ctx.Err()
}

// registerNodes creates metadata with three nodes and returns a function that commits commands to
// it.
func registerNodes(t *testing.T, nodeCtx *nodectx.Node) submitFunc {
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
		r, err := commit(t.Context(), metadata.Command{
			RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: id + 1, Incarnation: uint64(id + 1)}},
		})
		if err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	return commit
}

// A recovery that outlasts the operator's request must still record the lost disks and recover
// every Raft group, because a retry would find no work.
func TestRecoveryContinuesAfterRequestCanceled(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	submit := registerNodes(t, nodeCtx)
	ctx, cancel := context.WithCancel(t.Context())
	callerReturned := make(chan struct{})
	h := &slowReplicaManager{cancel: cancel, callerReturned: callerReturned}
	o := New(nodeCtx, Options{ReplicaMgr: h})
	p := recovery.Plan{
		Lost: []metadata.NodeID{2, 3},
		Steps: []recovery.Step{
			{RaftGroup: 256, Name: "t-0"}, {RaftGroup: 257, Name: "t-1"}, {RaftGroup: 258, Name: "t-2"},
		},
	}
	if err := o.runRecovery(ctx, p, submit); err == nil {
		t.Error("runRecovery succeeded with a step still pending")
	}
	close(callerReturned)
	nodeCtx.WaitForTasks()
	if i := nodeCtx.Image(); !slices.Equal(i.RetiredIncarnations[2], []uint64{2}) ||
		!slices.Equal(i.RetiredIncarnations[3], []uint64{3}) || len(i.Recoveries) != 1 {
		t.Errorf("got lost disks %v and %d records, want nodes 2 and 3 and 1 record",
			i.RetiredIncarnations, len(i.Recoveries))
	}
	if h.forced != len(p.Steps) {
		t.Errorf("recovered %d Raft groups, want %d", h.forced, len(p.Steps))
	}
}

// crashingReplicaManager simulates a crash immediately after the metadata Raft group is recovered.
type crashingReplicaManager struct {
	ReplicaManager
	log [][]byte // entries appended by the recovery step
}

func (m *crashingReplicaManager) ForceRecovery(_ context.Context, s recovery.Step) error {
	m.log = s.ExtraCommands
	return errors.New("the node is gone")
}

// After a crash that follows metadata recovery, the lost nodes must already be banned. Otherwise
// they could rejoin with a quorum of the partitions.
func TestRecoveryRecordIsAtomicWithMetadataRecovery(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	submit := registerNodes(t, nodeCtx)
	h := &crashingReplicaManager{}
	p := recovery.Plan{
		Lost:  []metadata.NodeID{2, 3},
		Steps: []recovery.Step{{RaftGroup: metadata.MetaRaftGroup, Name: "__meta"}, {RaftGroup: 256, Name: "t-0"}},
	}
	if err := New(nodeCtx, Options{ReplicaMgr: h}).runRecovery(t.Context(), p, submit); err == nil {
		t.Error("runRecovery succeeded, want an error")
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
	if i := nodeCtx.Image(); !slices.Equal(i.RetiredIncarnations[2], []uint64{2}) ||
		!slices.Equal(i.RetiredIncarnations[3], []uint64{3}) || len(i.Recoveries) != 1 {
		t.Errorf("got lost disks %v and %d records, want nodes 2 and 3 and 1 record",
			i.RetiredIncarnations, len(i.Recoveries))
	}
}

// An interrupted recovery can resume after lost nodes rejoin with empty disks. They count as
// survivors.
func TestValidateLostNodesSkipsRejoinedNode(t *testing.T) {
	image := &metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{1: {}, 2: {}, 3: {}}}
	up := func(id metadata.NodeID) bool { return id != 3 }
	if _, err := validateLostNodes(image, []metadata.NodeID{2, 3}, up); err == nil {
		t.Error("live node was accepted as lost")
	}
	image.Recoveries = []metadata.Recovery{{Lost: []metadata.NodeID{2, 3}}}
	if lost, err := validateLostNodes(image, []metadata.NodeID{2, 3}, up); err != nil ||
		!slices.Equal(lost, []metadata.NodeID{3}) {
		t.Errorf("got lost nodes %v, %v; want [3]", lost, err)
	}
}

// fakeSurvivors is a replica manager and transport that return fixed survivor lists for node 1 and
// its peers.
type fakeSurvivors struct {
	ReplicaManager
	transport.Transport
	local, remote []recovery.Survivor
	peers         []transport.PeerStats
}

func (s *fakeSurvivors) Stats() []transport.PeerStats { return s.peers }

func (s *fakeSurvivors) Survivors() ([]recovery.Survivor, error) { return s.local, nil }

func (s *fakeSurvivors) Call(context.Context, metadata.NodeID, string, []byte) ([]byte, error) {
	return json.Marshal(s.remote)
}

// onlyMeta returns the survivor list of a node that has only a metadata replica.
func onlyMeta(r storage.ReplicaID, n metadata.NodeID) []recovery.Survivor {
	return []recovery.Survivor{
		{
			RaftGroup: metadata.MetaRaftGroup,
			Replica:   r,
			Node:      n,
			Term:      4,
			LastTerm:  4,
			Last:      9,
			Commit:    9,
			Voters:    []storage.ReplicaID{r},
		},
	}
}

// A node with a blank metadata replica has not opened or reported its other replicas, which
// may hold the latest data.
func TestPlanRecoveryRejectsPeerWithBlankMetadata(t *testing.T) {
	all := []storage.ReplicaID{2, 3, 4}
	l := &fakeSurvivors{
		local: []recovery.Survivor{
			{
				RaftGroup:       metadata.MetaRaftGroup,
				Replica:         2,
				Node:            1,
				Term:            4,
				LastTerm:        4,
				Last:            9,
				Commit:          9,
				Voters:          all,
				CommittedVoters: all,
			},
		},
		remote: []recovery.Survivor{{RaftGroup: metadata.MetaRaftGroup, Replica: 9, Node: 2}},
	}
	nodeCtx := nodectx.New(nodectx.Options{
		ID:        1,
		Runtime:   actors.Goroutines{},
		Log:       slog.New(slog.DiscardHandler),
		Transport: l,
	})
	nodeCtx.SetHealth(nodehealth.HealthyView(1, 2))
	registerNodes(t, nodeCtx)
	o := New(nodeCtx, Options{ReplicaMgr: l})
	if p, err := o.PlanRecovery(t.Context(), []metadata.NodeID{3}); err == nil {
		t.Errorf("%+v", p)
	}
	l.remote = onlyMeta(9, 2)
	if _, err := o.PlanRecovery(t.Context(), []metadata.NodeID{3}); err != nil {
		t.Errorf("PlanRecovery after the peer received the metadata: %v", err)
	}
}

func TestRecoveryAndReplacementRejectIncompatibleNode(t *testing.T) {
	l := &fakeSurvivors{
		local: onlyMeta(1, 1),
		peers: []transport.PeerStats{{Peer: 3, Version: transport.Version{MinProtocol: 3, MaxProtocol: 3}}},
	}
	nodeCtx := nodectx.New(nodectx.Options{
		ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler), Transport: l,
	})
	registerNodes(t, nodeCtx)

	ctl := New(nodeCtx, Options{ReplicaMgr: l})
	_, recoverErr := ctl.PlanRecovery(t.Context(), []metadata.NodeID{2, 3})
	_, replaceErr := ctl.PlanReplacement(t.Context(), 3)
	for _, err := range []error{recoverErr, replaceErr} {
		if err == nil || !strings.Contains(err.Error(), "node 3 is not lost") {
			t.Errorf("got %v, want a rejection of node 3", err)
		}
	}
}

// Node 2 lost one of two replicas, and its replacement has a new ID. The survivor has all data but
// cannot win an election, so recovery must work without any lost node.
func TestPlanRecoveryForLostReplicaOnLiveNode(t *testing.T) {
	pair := []storage.ReplicaID{10, 20}
	l := &fakeSurvivors{
		remote: onlyMeta(3, 2),
		local: []recovery.Survivor{
			{
				RaftGroup:       300,
				Replica:         10,
				Node:            1,
				Term:            4,
				LastTerm:        4,
				Last:            9,
				Commit:          9,
				Voters:          pair,
				CommittedVoters: pair,
			},
		},
	}
	nodeCtx := nodectx.New(nodectx.Options{
		ID:        1,
		Runtime:   actors.Goroutines{},
		Log:       slog.New(slog.DiscardHandler),
		Transport: l,
	})
	nodeCtx.SetHealth(nodehealth.HealthyView(1, 2))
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

// metaLostPeer simulates a peer that has lost only its metadata replica.
type metaLostPeer struct{ fakeSurvivors }

func (p *metaLostPeer) Call(_ context.Context, _ metadata.NodeID, method string, _ []byte) ([]byte, error) {
	if method == replicamgr.MetaLostRPC.Name {
		return []byte("true"), nil
	}
	return nil, &transport.RemoteError{Text: "it has just started"}
}

// One of two metadata replicas is corrupt on an otherwise healthy node. The plan removes only that
// replica.
func TestPlanRecoveryForLostMetadataReplica(t *testing.T) {
	metas, pair := []storage.ReplicaID{2, 3}, []storage.ReplicaID{10, 20}
	b := &metaLostPeer{fakeSurvivors{local: []recovery.Survivor{
		{
			RaftGroup:       metadata.MetaRaftGroup,
			Replica:         2,
			Node:            1,
			Term:            4,
			LastTerm:        4,
			Last:            9,
			Commit:          9,
			Voters:          metas,
			CommittedVoters: metas,
		},
		{
			RaftGroup:       300,
			Replica:         10,
			Node:            1,
			Term:            4,
			LastTerm:        4,
			Last:            9,
			Commit:          9,
			Voters:          pair,
			CommittedVoters: pair,
		},
	}}}
	nodeCtx := nodectx.New(nodectx.Options{
		ID:        1,
		Runtime:   actors.Goroutines{},
		Log:       slog.New(slog.DiscardHandler),
		Transport: b,
	})
	nodeCtx.SetHealth(nodehealth.HealthyView(1, 2))
	i := metadata.NewMachine().Image()
	i.Nodes[1], i.Nodes[2] = &metadata.Node{ID: 1}, &metadata.Node{ID: 2}
	i.Meta = &metadata.Partition{
		RaftGroup: metadata.MetaRaftGroup,
		Replicas:  []metadata.Replica{{ID: 2, Node: 1}, {ID: 3, Node: 2}},
	}
	i.Topics["t"] = &metadata.Topic{Name: "t", Partitions: []*metadata.Partition{
		{Topic: "t", RaftGroup: 300, Replicas: []metadata.Replica{{ID: 10, Node: 1}, {ID: 20, Node: 2}}},
		{Topic: "t", RaftGroup: 301, Index: 1, Replicas: []metadata.Replica{{ID: 21, Node: 2}}},
	}}
	i.RaftGroups[300], i.RaftGroups[301] =
		metadata.RaftGroupRef{Topic: "t"}, metadata.RaftGroupRef{Topic: "t", Partition: 1}
	nodeCtx.SetImage(i)
	p, err := New(nodeCtx, Options{ReplicaMgr: b}).PlanRecovery(t.Context(), nil)
	if err != nil || len(p.Steps) != 1 || p.Steps[0].RaftGroup != metadata.MetaRaftGroup ||
		!slices.Equal(p.Steps[0].Lost, metas[1:]) || len(p.Lost)+len(p.Unrecoverable) > 0 {
		t.Errorf("%+v, %v", p, err)
	}
	if i.Meta.Replicas[1].Lost {
		t.Error("PlanRecovery modified the image")
	}
}

// failingReplicaManager returns its errors in order, and then succeeds.
type failingReplicaManager struct {
	ReplicaManager
	errs []error
}

func (m *failingReplicaManager) ForceRecovery(context.Context, recovery.Step) error {
	if len(m.errs) == 0 {
		return nil
	}

	err := m.errs[0]
	m.errs = m.errs[1:]
	return err
}

// newFailingController returns a Controller whose recovery steps fail with the given errors first.
func newFailingController(t *testing.T, errs ...error) (*Controller, submitFunc) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Log: slog.New(slog.DiscardHandler)})
	return New(nodeCtx, Options{ReplicaMgr: &failingReplicaManager{errs: errs}}), registerNodes(t, nodeCtx)
}

func TestRecoveryWaitsForLeaderToStepDown(t *testing.T) {
	ctl, submit := newFailingController(t, replicamgr.ErrHasLeader, replicamgr.ErrHasLeader)
	plan := recovery.Plan{Lost: []metadata.NodeID{2, 3}, Steps: []recovery.Step{{RaftGroup: 256, Name: "t-0"}}}

	if err := ctl.executePlan(t.Context(), plan, submit); err != nil {
		t.Errorf("got error %v, want success after the leader has stepped down", err)
	}
}

func TestRecoveryDoesNotOverrideLastingLeader(t *testing.T) {
	ctl, _ := newFailingController(t, replicamgr.ErrHasLeader)
	expired := ctl.nodeCtx.Now().Add(-stepDownTimeout)

	err := ctl.forceStep(t.Context(), recovery.Step{RaftGroup: 256}, expired)

	if !errors.Is(err, replicamgr.ErrHasLeader) {
		t.Errorf("got error %v, want %v", err, replicamgr.ErrHasLeader)
	}
}

// A recreation would wait for the leader of the partition whose step failed. The Controller has no
// Recreator, so an attempt panics.
func TestRecoverySkipsRecreationAfterFailedStep(t *testing.T) {
	ctl, submit := newFailingController(t, errors.New("injected failure"))
	plan := recovery.Plan{
		Lost:        []metadata.NodeID{2, 3},
		Steps:       []recovery.Step{{RaftGroup: 256, Name: "__consumer_offsets-0"}},
		Recreations: []recovery.Recreation{{RaftGroup: 257, Name: "t-0"}},
	}

	err := ctl.executePlan(t.Context(), plan, submit)

	const want = "recovery incomplete, review the plan again: __consumer_offsets-0: injected failure"
	if err == nil || err.Error() != want {
		t.Errorf("got error %v, want %q", err, want)
	}
}
