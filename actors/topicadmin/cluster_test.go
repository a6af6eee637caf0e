package topicadmin

import (
	"context"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// assignment lists the nodes of each partition.
type assignment = [][]metadata.NodeID

// fakeCluster applies commands synchronously to a metadata state machine. It elects no leaders.
type fakeCluster struct {
	local     metadata.LocalConfig
	creations SystemCreations
	removal   error // the result of CheckReplicaRemoval

	mu      sync.Mutex // guards the fields below
	machine *metadata.Machine
	placer  supervisor.Placer
}

// newEmptyCluster returns a cluster with initial member 1 and nodes 1 to n.
func newEmptyCluster(t *testing.T, n int) *fakeCluster {
	t.Helper()
	c := &fakeCluster{local: metadata.LocalConfig{Node: 1}, machine: metadata.NewMachine()}
	c.mustSubmit(t, metadata.Command{FormCluster: &metadata.FormCluster{
		ClusterID: "c", InitialNodes: map[metadata.NodeID]uint64{1: 1}, Levels: metadata.LatestLevels(),
	}})
	for id := range metadata.NodeID(n) {
		c.register(t, id+1)
	}
	return c
}

// newFakeCluster returns a cluster of n nodes. Its topic t has one partition on nodes 1 to 3.
func newFakeCluster(t *testing.T, n int) *fakeCluster {
	t.Helper()
	c := newEmptyCluster(t, n)
	c.mustSubmit(t, metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: "t", ID: metadata.TopicID{1}, Placement: [][]metadata.NodeID{{1, 2, 3}},
	}})
	return c
}

func (f *fakeCluster) Runtime() actors.Runtime                             { return actors.Goroutines{} }
func (f *fakeCluster) SystemCreations() *SystemCreations                   { return &f.creations }
func (f *fakeCluster) MaxReplicasPerNode() int                             { return 1000 }
func (f *fakeCluster) CheckReplicaRemoval(*metadata.Partition) error       { return f.removal }
func (f *fakeCluster) AwaitBootstrap(context.Context) error                { return nil }
func (f *fakeCluster) AwaitLeaderships(context.Context, func() bool) error { return nil }

func (f *fakeCluster) Leadership(storage.RaftGroupID) clusterinfo.LeaderAndISR {
	return clusterinfo.LeaderAndISR{}
}

func (f *fakeCluster) Setting(name string) configdef.Value { return f.local.Setting(f.Image(), name) }

func (f *fakeCluster) TopicSetting(t *metadata.Topic, name string) configdef.Value {
	return f.local.TopicSetting(f.Image(), t, name)
}

func (f *fakeCluster) Image() *metadata.Image {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.machine.Image()
}

func (f *fakeCluster) Submit(_ context.Context, c metadata.Command) (metadata.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.applyLocked(c)
}

func (f *fakeCluster) Place(_ context.Context, r supervisor.Request) (metadata.Result, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	command, err := f.placer.Place(f.machine.Image(), func(metadata.NodeID) bool { return true }, r)
	if err != nil {
		return metadata.Result{}, err
	}
	defer f.placer.Release(command)
	return f.applyLocked(*command)
}

func (f *fakeCluster) applyLocked(c metadata.Command) (metadata.Result, error) {
	data, err := c.Encode()
	if err != nil {
		return metadata.Result{}, err
	}
	r, err := f.machine.Apply(f.machine.Image().Index+1, 1, data)
	if err != nil {
		return metadata.Result{}, err
	}
	return r.(metadata.Result), nil
}

func (f *fakeCluster) mustSubmit(t *testing.T, c metadata.Command) {
	t.Helper()
	if err := metadata.CommandError(f.Submit(t.Context(), c)); err != nil {
		t.Fatal(err)
	}
}

// configure replaces the static broker settings.
func (f *fakeCluster) configure(t *testing.T, settings map[string]string) {
	t.Helper()
	values, err := configdef.ParseBroker(settings)
	if err != nil {
		t.Fatal(err)
	}
	f.local.Static = values
}

func (f *fakeCluster) register(t *testing.T, id metadata.NodeID) {
	t.Helper()
	f.restartWith(t, id, "")
}

// restartWith registers a node with the given startup settings, and returns its configuration. It
// does not change f.local.
func (f *fakeCluster) restartWith(t *testing.T, id metadata.NodeID, settings string) metadata.LocalConfig {
	t.Helper()
	static, err := configdef.ParseBroker(parsePairs("", settings))
	if err != nil {
		t.Fatal(err)
	}

	local := metadata.LocalConfig{Node: id, Static: static}
	f.mustSubmit(t, metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{
		ID: id, Incarnation: uint64(id), Features: metadata.Features, Settings: local.ClusterSettings(),
	}}})
	return local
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

// parsePairs parses space-separated name=value pairs and adds prefix to each name.
func parsePairs(prefix, text string) map[string]string {
	pairs := make(map[string]string)
	for pair := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(pair, "=")
		pairs[prefix+name] = value
	}
	return pairs
}
