package handler

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// fakeCluster implements the subset of Cluster that admin handlers use. It applies metadata
// commands synchronously.
type fakeCluster struct {
	Cluster
	mu         sync.Mutex // guards machine
	machine    *metadata.Machine
	placer     supervisor.Placer // guarded by mu
	counters   inflight.Counters
	creations  topicadmin.SystemCreations
	down       []metadata.NodeID
	health     map[metadata.NodeID]nodehealth.Status // overrides down
	leaders    map[storage.RaftGroupID]clusterinfo.LeaderAndISR
	transfers  []metadata.NodeID // targets of leadership transfers
	authorizer authz.Authorizer  // nil allows all operations
	audit      *audit.Log

	brokerSettings map[string]string // replace the defaults
}

func (f *fakeCluster) Audit() *audit.Log { return f.audit }

func (f *fakeCluster) Authorizer() authz.Authorizer {
	if f.authorizer == nil {
		return authz.AllowAll{}
	}
	return f.authorizer
}

func (f *fakeCluster) Image() *metadata.Image {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.machine.Image()
}

func (f *fakeCluster) Alive(n metadata.NodeID) bool                              { return !slices.Contains(f.down, n) }
func (f *fakeCluster) Leadership(s storage.RaftGroupID) clusterinfo.LeaderAndISR { return f.leaders[s] }

func (f *fakeCluster) RemoteLeaders(iter.Seq[storage.RaftGroupID]) []metadata.NodeID { return nil }

func (f *fakeCluster) IsElecting(storage.RaftGroupID) bool { return false }

// Health returns the view of node 1.
func (f *fakeCluster) Health() *nodehealth.View {
	v := &nodehealth.View{Self: 1, Nodes: map[metadata.NodeID]nodehealth.Status{1: {State: nodehealth.Healthy}}}
	for id := range f.Image().Nodes {
		v.Nodes[id] = nodehealth.Status{State: nodehealth.Healthy}
	}
	for _, id := range f.down {
		v.Nodes[id] = nodehealth.Status{DownFor: brokerSessionTimeout}
	}
	maps.Copy(v.Nodes, f.health)
	return v
}

// ClientMetrics returns a receiver that discards all metrics, so that the telemetry APIs are
// advertised.
func (f *fakeCluster) ClientMetrics() *clientmetrics.Manager {
	return clientmetrics.NewManager(discardMetrics{}, &f.counters)
}

type discardMetrics struct{}

func (discardMetrics) Receive(*clientmetrics.Client, []byte) error { return nil }

func (f *fakeCluster) InFlight() *inflight.Counters { return &f.counters }

func (f *fakeCluster) SystemCreations() *topicadmin.SystemCreations { return &f.creations }

func (f *fakeCluster) IsTopicPending(string) bool { return false }

func (f *fakeCluster) MaxReplicasPerNode() int { return 1000 }

func (f *fakeCluster) CheckReplicaRemoval(*metadata.Partition) error { return nil }

func (f *fakeCluster) ClusterTime() time.Time { return time.Now() }

func (f *fakeCluster) Runtime() actors.Runtime { return actors.Goroutines{} }

func (f *fakeCluster) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return f.placeAndSubmit(ctx, f, r)
}

// placeAndSubmit places r and submits the command through c, which may be a wrapper that overrides Submit.
func (f *fakeCluster) placeAndSubmit(ctx context.Context, c Cluster, r supervisor.Request) (metadata.Result, error) {
	f.mu.Lock()
	command, err := f.placer.Place(f.machine.Image(), f.Alive, r)
	f.mu.Unlock()
	if err != nil {
		return metadata.Result{}, err
	}
	defer func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.placer.Release(command)
	}()
	return c.Submit(ctx, *command)
}

func (f *fakeCluster) AwaitBootstrap(ctx context.Context) error {
	for len(f.Image().UnregisteredInitialNodes()) > 0 {
		if f.Runtime().Wait(time.Millisecond, ctx.Done()) == 0 {
			return protocol.Errorf(kerr.RequestTimedOut, "forming")
		}
	}
	return nil
}

func (f *fakeCluster) Setting(name string) configdef.Value {
	if v, ok := configdef.Broker(name).Stored(f.brokerSettings); ok {
		return v
	}
	return configdef.Broker(name).DefaultValue()
}

func (f *fakeCluster) AwaitLeaderships(_ context.Context, ok func() bool) error {
	if !ok() {
		return context.DeadlineExceeded
	}
	return nil
}

func (f *fakeCluster) TransferLeadership(_ context.Context, _ storage.RaftGroupID, to metadata.NodeID) error {
	f.transfers = append(f.transfers, to)
	return nil
}

func (f *fakeCluster) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	c.Caller = metadata.CallerOf(ctx)
	data, err := c.Encode()
	if err != nil {
		return metadata.Result{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	r, err := f.machine.Apply(f.machine.Image().Index+1, 1, data)
	if err != nil {
		return metadata.Result{}, err
	}
	return r.(metadata.Result), nil
}

// newFakeCluster creates a cluster of n nodes with initial members 1 to 3. Topic "t" has one
// partition on those members, led by node 2.
func newFakeCluster(t *testing.T, n int) *fakeCluster {
	t.Helper()
	o := &fakeCluster{machine: metadata.NewMachine()}
	must := func(c metadata.Command) {
		t.Helper()
		if r, err := o.Submit(context.Background(), c); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	must(metadata.Command{
		FormCluster: &metadata.FormCluster{
			ClusterID:    "c",
			InitialNodes: map[metadata.NodeID]uint64{1: 1, 2: 2, 3: 3},
			Levels:       metadata.LatestLevels(),
		},
	})
	for id := range metadata.NodeID(n) {
		must(metadata.Command{
			RegisterNode: &metadata.RegisterNode{
				Node: metadata.Node{ID: id + 1, Incarnation: uint64(id) + 1, Features: metadata.Features},
			},
		})
	}
	must(metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name: "t", ID: metadata.TopicID{1}, Placement: [][]metadata.NodeID{{1, 2, 3}},
		},
	})
	o.leaders = map[storage.RaftGroupID]clusterinfo.LeaderAndISR{
		o.Image().Partition("t", 0).RaftGroup: {
			Known: true, Node: 2, InSync: []metadata.NodeID{1, 2, 3}, CaughtUp: []metadata.NodeID{1, 2, 3},
		},
	}
	return o
}

// assertKafkaError checks that err has the code of kind and contains text, or that err is nil if
// kind is nil.
func assertKafkaError(t *testing.T, name string, err error, kind *kerr.Error, text string) {
	t.Helper()
	switch {
	case kind == nil && err == nil:
	case kind == nil:
		t.Errorf("%s: %v", name, err)
	case err == nil || protocol.Code(err) != kind.Code || !strings.Contains(err.Error(), text):
		t.Errorf("%s: got %v, want %s containing %q", name, err, kind.Message, text)
	}
}

// addReadOnlyReplica adds a read-only replica of t-0 on node 4 and returns the updated partition.
func (f *fakeCluster) addReadOnlyReplica(t *testing.T) *metadata.Partition {
	t.Helper()
	p := f.Image().Partition("t", 0)
	targets := append(p.TargetsForVoters([]metadata.NodeID{1, 2, 3}), metadata.Target{Node: 4, Role: metadata.Reader})
	if r, err := f.Submit(context.Background(), metadata.Command{
		AlterReplicas: &metadata.AlterReplicas{
			RaftGroup: p.RaftGroup, ExpectedReplicas: p.ReplicaIDs(), Targets: targets,
		},
	}); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	return f.Image().Partition("t", 0)
}

// Clients use a preferred read replica only if Metadata lists it as a replica. Otherwise a
// redirected consumer would never receive records.
func TestMetadataListsReadOnlyReplicas(t *testing.T) {
	o := newFakeCluster(t, 4)
	p := o.addReadOnlyReplica(t)
	for _, test := range []struct {
		name   string
		inSync []metadata.NodeID
		down   []metadata.NodeID
		want   string // replicas, in sync, offline
	}{
		{"all replicas healthy", []metadata.NodeID{1, 2, 3}, nil, "[1 2 3 4] [1 2 3 4] []"},
		{"the reader is down", []metadata.NodeID{1, 2, 3}, []metadata.NodeID{4}, "[1 2 3 4] [1 2 3] [4]"},
		{"read-only replica does not replace a failed voter in the ISR", []metadata.NodeID{1, 2}, []metadata.NodeID{3},
			"[1 2 3 4] [1 2] [3]"},
	} {
		o.down, o.leaders[p.RaftGroup] = test.down, clusterinfo.LeaderAndISR{Known: true, Node: 2, InSync: test.inSync}
		d := describePartition(o, p)
		if got := fmt.Sprint(d.Replicas, d.ISR, d.OfflineReplicas); got != test.want || d.Leader != 2 {
			t.Errorf("%s: %s, led by %d, want %s", test.name, got, d.Leader, test.want)
		}
	}
}

func TestMetadataTagsReadReplicasOnlyOnRequest(t *testing.T) {
	o := &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 4), 1000}}
	o.addReadOnlyReplica(t)
	request := kmsg.NewPtrMetadataRequest()
	request.Version, request.Topics = 12, []kmsg.MetadataRequestTopic{{Topic: new("t")}, {TopicID: [16]byte{99}}}
	for _, want := range [][]byte{nil, {1}} {
		p := callHandler[*kmsg.MetadataResponse](t, o, clusterMetadata, request).Topics[0].Partitions[0]
		if got, _ := clusterinfo.FindDiagnosisTag(&p.UnknownTags); !slices.Equal(got, want) {
			t.Errorf("got tag %v, want %v", got, want)
		}
		request.UnknownTags.Set(clusterinfo.DiagnosisTag, nil)
	}
}

func TestElectLeaders(t *testing.T) {
	o := newFakeCluster(t, 3)
	raftGroup := o.Image().Partition("t", 0).RaftGroup
	elect := func(kind int8) error { return electLeader(context.Background(), o, "t", 0, kind) }
	assertKafkaError(t, "preferred election", elect(0), nil, "")
	if !slices.Equal(o.transfers, []metadata.NodeID{1}) {
		t.Errorf("got leadership transfers to %v, want node 1", o.transfers)
	}
	assertKafkaError(t, "unclean with a leader", elect(1), kerr.ElectionNotNeeded, "has a leader")
	o.leaders[raftGroup] = clusterinfo.LeaderAndISR{Known: true, Node: 2, InSync: []metadata.NodeID{2, 3}}
	assertKafkaError(t, "lagging preferred replica", elect(0), kerr.PreferredLeaderNotAvailable, "not in sync")
	o.leaders[raftGroup] = clusterinfo.LeaderAndISR{
		Known: true, Node: 2, InSync: []metadata.NodeID{1, 2, 3}, CaughtUp: []metadata.NodeID{2, 3},
	}
	assertKafkaError(t, "lag within the limit", elect(0), kerr.PreferredLeaderNotAvailable, "lacks recent records")
	o.down = []metadata.NodeID{1}
	assertKafkaError(t, "offline preferred replica", elect(0), kerr.PreferredLeaderNotAvailable, "is down")
	o.leaders[raftGroup] = clusterinfo.LeaderAndISR{}
	assertKafkaError(t, "unclean", elect(1), kerr.EligibleLeadersNotAvailable, "troupe cluster recover")
	o.down = nil
	o.leaders[raftGroup] = clusterinfo.LeaderAndISR{Known: true, Node: 1, InSync: []metadata.NodeID{1}}
	assertKafkaError(t, "preferred replica is leader", elect(0), kerr.ElectionNotNeeded, "already the leader")
	o.leaders[raftGroup] = clusterinfo.LeaderAndISR{Known: true, Node: 2, InSync: []metadata.NodeID{1, 2}}
	if r, err := o.Submit(context.Background(), metadata.Command{
		SetMaintenance: &metadata.SetMaintenance{Node: 1, On: true},
	}); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	assertKafkaError(t, "preferred replica in maintenance", elect(0), kerr.PreferredLeaderNotAvailable, "maintenance")
	if len(o.transfers) != 1 {
		t.Errorf("rejected elections transferred leadership: %v", o.transfers)
	}
}

// catchingUpCluster adds node 1 to the ISR of t-0 when a handler waits for a change.
type catchingUpCluster struct{ *fakeCluster }

func (c catchingUpCluster) setInSync(nodes ...metadata.NodeID) {
	c.leaders[c.Image().Partition("t", 0).RaftGroup] = clusterinfo.LeaderAndISR{
		Known: true, Node: 2, InSync: nodes, CaughtUp: nodes,
	}
}

func (c catchingUpCluster) AwaitLeaderships(ctx context.Context, ok func() bool) error {
	if !ok() {
		c.setInSync(1, 2, 3)
	}
	return c.fakeCluster.AwaitLeaderships(ctx, ok)
}

func TestElectLeadersWaitsForNewReplica(t *testing.T) {
	c := catchingUpCluster{newFakeCluster(t, 3)}
	c.setInSync(2, 3)
	r := callHandler[*kmsg.ElectLeadersResponse](t, c, electLeaders, kmsg.NewPtrElectLeadersRequest())
	if !slices.Equal(c.transfers, []metadata.NodeID{1}) {
		t.Errorf("got transfers to %v and response %+v, want a transfer to node 1", c.transfers, r)
	}
}

func TestMetadataVoters(t *testing.T) {
	o := newFakeCluster(t, 4)
	ctx := context.Background()
	other, wrong := "c", "another"
	none := [16]byte{}
	voting := func() string {
		var nodes []metadata.NodeID
		for _, r := range o.Image().Meta.Replicas {
			if r.Role == metadata.Voter {
				nodes = append(nodes, r.Node)
			}
		}
		slices.Sort(nodes)
		return fmt.Sprint(nodes)
	}
	assertKafkaError(t, "add existing voter",
		changeVoters(ctx, o, nil, 1, none, supervisor.AddVoter), kerr.DuplicateVoter, "")
	assertKafkaError(t, "add fourth voter", changeVoters(ctx, o, nil, 4, none, supervisor.AddVoter),
		kerr.InvalidRequest, "remove a voter")
	assertKafkaError(t, "add unknown node",
		changeVoters(ctx, o, nil, 9, none, supervisor.AddVoter), kerr.VoterNotFound, "")
	assertKafkaError(t, "wrong cluster ID", changeVoters(ctx, o, &wrong, 1, none, supervisor.RemoveVoter),
		kerr.InconsistentClusterID, "this cluster is c")
	assertKafkaError(t, "wrong directory ID", changeVoters(ctx, o, nil, 1, DirectoryID(o.Image().Nodes[2]),
		supervisor.RemoveVoter), kerr.VoterNotFound, "does not match the data directory")
	assertKafkaError(t, "remove non-voter",
		changeVoters(ctx, o, nil, 4, none, supervisor.RemoveVoter), kerr.VoterNotFound, "not a voter")
	assertKafkaError(t, "remove voter with replacement",
		changeVoters(ctx, o, &other, 1, DirectoryID(o.Image().Nodes[1]), supervisor.RemoveVoter), nil, "")
	if got := voting(); got != "[2 3 4]" {
		t.Errorf("got voters %s, want [2 3 4]", got)
	}
	o.down = []metadata.NodeID{1}
	assertKafkaError(t, "remove voter without replacement", changeVoters(ctx, o, nil, 2, none, supervisor.RemoveVoter),
		kerr.InvalidRequest, "add a node first")
	if got := voting(); got != "[2 3 4]" {
		t.Errorf("got voters %s, want [2 3 4]", got)
	}
}
