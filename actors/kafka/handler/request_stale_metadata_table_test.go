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

// IsMetaLeader is not so yet, though it is the controller: one that was just elected may be behind.
func (*lagging) IsMetaLeader() bool { return false }

// sequel is a request that is granted only by who knows of a change before it.
type sequel struct {
	before  metadata.Command
	handle  func(*Call)
	request kmsg.Request
}

// upgrading is a cluster of four nodes with the topic t, of which only the last one keeps it from
// the next level.
func upgrading(t *testing.T) *bounded {
	t.Helper()
	b := &bounded{&fakeCluster{machine: metadata.NewMachine()}, 1000}
	b.give(t, metadata.Command{FormCluster: &metadata.FormCluster{
		ClusterID: "c", InitialNodes: map[metadata.NodeID]uint64{1: 1, 2: 2, 3: 3}, Levels: map[string]int16{metadata.ClusterVersion: metadata.Level4},
	}})
	for id := range metadata.NodeID(3) {
		b.give(t, registration(id+1, metadata.Level5))
	}
	b.give(t, registration(4, metadata.Level4))
	b.give(t, metadata.Command{CreateTopic: &metadata.CreateTopic{Name: "t", ID: metadata.TopicID{1}, Placement: placements(1, 1)}})
	return b
}

// registration is that of a node that supports a level.
func registration(id metadata.NodeID, level int16) metadata.Command {
	features := map[string]metadata.LevelRange{metadata.ClusterVersion: {Min: 1, Max: level}}
	return metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: id, Incarnation: uint64(id), Features: features}}}
}

// sequels are for a cluster that is upgrading.
func sequels() []sequel {
	const ms = 10_000
	made := metadata.Command{CreateTopic: &metadata.CreateTopic{Name: "new", ID: metadata.TopicID{2}, Placement: placements(1, 1)}}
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
	return []sequel{
		{made, alterPartitionAssignments, &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: ms, Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{
			{Topic: "new", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{4}}}},
		}}},
		{made, createPartitions, &kmsg.CreatePartitionsRequest{TimeoutMillis: ms, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "new", Count: 2}}}},
		{made, deleteTopics, &kmsg.DeleteTopicsRequest{TimeoutMillis: ms, TopicNames: []string{"new"}}},
		{metadata.Command{DeleteTopic: &metadata.DeleteTopic{ID: metadata.TopicID{1}}}, createTopics, &kmsg.CreateTopicsRequest{
			TimeoutMillis: ms, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 1, ReplicationFactor: 1}},
		}},
		{registration(5, metadata.Level5), unregisterBroker, &kmsg.UnregisterBrokerRequest{BrokerID: 5}},
		{voting(1, 2), addRaftVoter, &kmsg.AddRaftVoterRequest{TimeoutMillis: ms, VoterID: 3}},
		{voting(1, 2, 4), removeRaftVoter, &kmsg.RemoveRaftVoterRequest{VoterID: 4}},
		{registration(4, metadata.Level5), updateFeatures, &kmsg.UpdateFeaturesRequest{TimeoutMillis: ms, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
			{Feature: metadata.ClusterVersion, MaxVersionLevel: metadata.Level5},
		}}},
	}
}

// failure is the errors anywhere in an answer.
func failure(v reflect.Value) (err error) {
	switch v.Kind() {
	case reflect.Pointer:
		return failure(v.Elem())
	case reflect.Slice:
		for _, item := range v.Seq2() {
			err = errors.Join(err, failure(item))
		}
	case reflect.Struct:
		if code := v.FieldByName("ErrorCode"); code.IsValid() {
			err = kerr.ErrorForCode(int16(code.Int()))
		}
		for at := range v.NumField() {
			err = errors.Join(err, failure(v.Field(at)))
		}
	}
	return err
}

// at asks a node for it.
func (s sequel) at(t *testing.T, c Cluster) error {
	t.Helper()
	return failure(reflect.ValueOf(answer[kmsg.Response](t, c, s.handle, s.request)))
}

func TestChangesBuildOnWhatAnotherNodeHasAcknowledged(t *testing.T) {
	for _, s := range sequels() {
		for _, behind := range []bool{false, true} {
			one := upgrading(t)
			node := Cluster(one)
			if behind {
				node = lag(one)
			}
			one.give(t, s.before)
			if err := s.at(t, node); err != nil {
				t.Errorf("%T at a node that is behind (%v): %v", s.request, behind, err)
			}
		}
	}
}

// punctual commits nothing for who has no time left, as a node does.
type punctual struct{ *lagging }

func (p punctual) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	return p.placeAndSubmit(ctx, p, r)
}

func (p punctual) Submit(ctx context.Context, c metadata.Command) (metadata.Result, error) {
	if ctx.Err() != nil {
		return metadata.Result{}, kerr.RequestTimedOut
	}
	return p.lagging.Submit(ctx, c)
}

func TestToValidateTakesNoTime(t *testing.T) {
	for _, s := range []sequel{
		{handle: createPartitions, request: &kmsg.CreatePartitionsRequest{ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}}},
		{handle: updateFeatures, request: &kmsg.UpdateFeaturesRequest{ValidateOnly: true, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{
			{Feature: metadata.ClusterVersion, MaxVersionLevel: metadata.Level5},
		}}},
	} {
		one := upgrading(t)
		one.give(t, registration(4, metadata.Level5))
		if err := s.at(t, punctual{lag(one)}); err != nil {
			t.Errorf("%T: %v", s.request, err)
		}
	}
}

// powerless is forbidding, and says so of kinds of resources too.
type powerless struct{ forbidding }

func (powerless) AllowsAny(authz.Client, authz.Operation, authz.Kind) bool { return false }

func TestNoNodeCatchesUpForWhoMayChangeNothing(t *testing.T) {
	for _, s := range sequels() {
		one := upgrading(t)
		one.authorizer = powerless{}
		before := one.Image()
		if err := s.at(t, lag(one)); err == nil || one.Image() != before {
			t.Errorf("%T: %v; the metadata went from entry %d to %d", s.request, err, before.Index, one.Image().Index)
		}
	}
}

// withoutSequel are the other APIs that need a right to change something, and why they need none.
var withoutSequel = map[string][]kmsg.Key{
	"catch up, and have tests of their own": {kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs, kmsg.AlterUserSCRAMCredentials, kmsg.DeleteACLs},
	"say all that is to be":                 {kmsg.CreateACLs, kmsg.AlterClientQuotas},
	"change no metadata": {
		kmsg.DeleteRecords, kmsg.WriteTxnMarkers, kmsg.AlterReplicaLogDirs, kmsg.ElectLeaders, kmsg.DeleteGroups, kmsg.OffsetDelete, kmsg.DeleteShareGroupOffsets,
	},
}

func TestEveryChangeIsThoughtOfAtANodeThatIsBehind(t *testing.T) {
	var known []kmsg.Key
	for _, keys := range withoutSequel {
		known = append(known, keys...)
	}
	for _, s := range sequels() {
		known = append(known, kmsg.Key(s.request.Key()))
	}
	changes := func(r Permission) bool {
		return slices.Contains([]authz.Operation{authz.Create, authz.Delete, authz.Alter, authz.AlterConfigs}, r.Operation)
	}
	for _, a := range apis {
		if slices.ContainsFunc(slices.Concat(a.Required...), changes) && !slices.Contains(known, a.Key) {
			t.Errorf("%s needs a row in sequels, or a reason in withoutSequel", a.Key.Name())
		}
	}
}
