package handler

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// IsMetaLeader returns false, as it does on a newly elected leader that has not yet applied earlier
// entries.
func (*staleCluster) IsMetaLeader() bool { return false }

// dependentRequest is a request that succeeds only on a node that has applied the command in
// before.
type dependentRequest struct {
	before  metadata.Command
	handle  func(*Call)
	request kmsg.Request
}

// newUpgradingCluster returns a four-node cluster with topic t, in which only node 4 lacks support
// for feature level 2. It changes metadata.Features, so the test must not be parallel.
func newUpgradingCluster(t *testing.T) *limitedCluster {
	t.Helper()
	supported := metadata.Features
	t.Cleanup(func() { metadata.Features = supported })
	metadata.Features = map[string]metadata.LevelRange{metadata.ClusterVersion: {Min: 1, Max: 2}}
	b := &limitedCluster{&fakeCluster{machine: metadata.NewMachine()}, 1000}
	b.mustSubmit(t, metadata.Command{FormCluster: &metadata.FormCluster{
		ClusterID:    "c",
		InitialNodes: map[metadata.NodeID]uint64{1: 1, 2: 2, 3: 3},
	}})
	for id := range metadata.NodeID(3) {
		b.mustSubmit(t, registerNodeCommand(id+1, 2))
	}
	b.mustSubmit(t, registerNodeCommand(4, 1))
	b.mustSubmit(t, metadata.Command{
		CreateTopic: &metadata.CreateTopic{Name: "t", ID: metadata.TopicID{1}, Placement: singleNodePlacement(1, 1)},
	})
	return b
}

// registerNodeCommand registers a node that supports feature levels up to level.
func registerNodeCommand(id metadata.NodeID, level int16) metadata.Command {
	features := map[string]metadata.LevelRange{metadata.ClusterVersion: {Min: 1, Max: level}}
	return metadata.Command{
		RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: id, Incarnation: uint64(id), Features: features}},
	}
}

// dependentRequests returns the test cases, which require a cluster from newUpgradingCluster.
func dependentRequests() []dependentRequest {
	const ms = hangTimeoutMillis
	createNew := metadata.Command{
		CreateTopic: &metadata.CreateTopic{Name: "new", ID: metadata.TopicID{2}, Placement: singleNodePlacement(1, 1)},
	}
	voting := func(voters ...metadata.NodeID) metadata.Command {
		c := &metadata.AlterReplicas{RaftGroup: metadata.MetaRaftGroup}
		for n := metadata.NodeID(1); n <= 4; n++ {
			c.Targets = append(c.Targets, metadata.Target{Node: n, Role: metadata.Reader})
			if slices.Contains(voters, n) {
				c.Targets[n-1].Role = metadata.Voter
			}
		}
		return metadata.Command{AlterReplicas: c}
	}
	return []dependentRequest{
		{createNew, alterPartitionAssignments, &kmsg.AlterPartitionAssignmentsRequest{
			TimeoutMillis: ms,
			Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
				{
					Topic:      "new",
					Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{4}}},
				},
			},
		}},
		{createNew, createPartitions, &kmsg.CreatePartitionsRequest{
			TimeoutMillis: ms,
			Topics:        []kmsg.CreatePartitionsRequestTopic{{Topic: "new", Count: 2}},
		}},
		{createNew, deleteTopics, &kmsg.DeleteTopicsRequest{TimeoutMillis: ms, TopicNames: []string{"new"}}},
		{metadata.Command{DeleteTopic: &metadata.DeleteTopic{ID: metadata.TopicID{1}}}, createTopics,
			&kmsg.CreateTopicsRequest{
				TimeoutMillis: ms,
				Topics:        []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}},
			}},
		{registerNodeCommand(5, 2), unregisterBroker, &kmsg.UnregisterBrokerRequest{BrokerID: 5}},
		{voting(1, 2), addRaftVoter, &kmsg.AddRaftVoterRequest{TimeoutMillis: ms, VoterID: 3}},
		{voting(1, 2, 4), removeRaftVoter, &kmsg.RemoveRaftVoterRequest{VoterID: 4}},
		{registerNodeCommand(4, 2), updateFeatures, &kmsg.UpdateFeaturesRequest{
			TimeoutMillis: ms,
			FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
				{Feature: metadata.ClusterVersion, MaxVersionLevel: 2},
			},
		}},
	}
}

// responseErrors joins the errors from all ErrorCode fields in a response.
func responseErrors(v reflect.Value) (err error) {
	switch v.Kind() {
	case reflect.Pointer:
		return responseErrors(v.Elem())
	case reflect.Slice:
		for _, item := range v.Seq2() {
			err = errors.Join(err, responseErrors(item))
		}
	case reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() {
			err = kerr.ErrorForCode(int16(code.Int()))
		}
		for i := range v.NumField() {
			err = errors.Join(err, responseErrors(v.Field(i)))
		}
	}
	return err
}

// sendTo runs the request on c and returns the errors in its response.
func (r dependentRequest) sendTo(t *testing.T, c Cluster) error {
	t.Helper()
	return responseErrors(reflect.ValueOf(callHandler[kmsg.Response](t, c, r.handle, r.request)))
}

func TestAdminRequestsSucceedOnStaleNode(t *testing.T) {
	for _, s := range dependentRequests() {
		for _, stale := range []bool{false, true} {
			current := newUpgradingCluster(t)
			node := Cluster(current)
			if stale {
				node = newStaleCluster(current)
			}
			current.mustSubmit(t, s.before)
			if err := s.sendTo(t, node); err != nil {
				t.Errorf("%T (stale=%v) failed: %v", s.request, stale, err)
			}
		}
	}
}

// deadlineCheckingCluster rejects commands whose context has expired, like a real node.
type deadlineCheckingCluster struct{ *staleCluster }

func (d deadlineCheckingCluster) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return d.placeAndSubmit(ctx, d, r)
}

func (d deadlineCheckingCluster) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if ctx.Err() != nil {
		return metadata.Result{}, kerr.RequestTimedOut
	}
	return d.staleCluster.Submit(ctx, c)
}

func TestValidateOnlySucceedsWithZeroTimeout(t *testing.T) {
	for _, s := range []dependentRequest{
		{
			handle: createPartitions,
			request: &kmsg.CreatePartitionsRequest{
				ValidateOnly: true,
				Topics:       []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}},
			},
		},
		{handle: updateFeatures, request: &kmsg.UpdateFeaturesRequest{
			ValidateOnly: true,
			FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
				{Feature: metadata.ClusterVersion, MaxVersionLevel: 2},
			},
		}},
	} {
		current := newUpgradingCluster(t)
		current.mustSubmit(t, registerNodeCommand(4, 2))
		if err := s.sendTo(t, deadlineCheckingCluster{newStaleCluster(current)}); err != nil {
			t.Errorf("%T: %v", s.request, err)
		}
	}
}

// denyAnyAuthorizer extends denyAuthorizer to deny AllowsAny as well.
type denyAnyAuthorizer struct{ denyAuthorizer }

func (denyAnyAuthorizer) AllowsAny(authz.Client, authz.Operation, authz.Kind) bool { return false }

func TestUnauthorizedAdminRequestCommitsNoBarrier(t *testing.T) {
	for _, s := range dependentRequests() {
		current := newUpgradingCluster(t)
		current.authorizer = denyAnyAuthorizer{}
		before := current.Image()
		if err := s.sendTo(t, newStaleCluster(current)); err == nil || current.Image() != before {
			t.Errorf("%T: got error %v and metadata index %d -> %d, want an error and no commit",
				s.request, err, before.Index, current.Image().Index)
		}
	}
}

// staleMetadataExemptions lists the mutating APIs that need no case in dependentRequests, keyed by
// reason.
var staleMetadataExemptions = map[string][]kmsg.Key{
	"tested separately": {kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs,
		kmsg.AlterUserSCRAMCredentials, kmsg.DeleteACLs},
	"do not depend on existing metadata": {kmsg.CreateACLs, kmsg.AlterClientQuotas},
	"change no metadata": {
		kmsg.DeleteRecords, kmsg.WriteTxnMarkers, kmsg.AlterReplicaLogDirs, kmsg.ElectLeaders, kmsg.DeleteGroups,
		kmsg.OffsetDelete, kmsg.DeleteShareGroupOffsets,
	},
}

func TestStaleMetadataCasesCoverAllMutatingAPIs(t *testing.T) {
	var known []kmsg.Key
	for _, keys := range staleMetadataExemptions {
		known = append(known, keys...)
	}
	for _, s := range dependentRequests() {
		known = append(known, kmsg.Key(s.request.Key()))
	}
	changes := func(r Permission) bool {
		return slices.Contains([]authz.Operation{authz.Create, authz.Delete, authz.Alter, authz.AlterConfigs},
			r.Operation)
	}
	for _, a := range apis {
		if slices.ContainsFunc(slices.Concat(a.Required...), changes) && !slices.Contains(known, a.Key) {
			t.Errorf("%s needs an entry in dependentRequests or staleMetadataExemptions", a.Key.Name())
		}
	}
}
