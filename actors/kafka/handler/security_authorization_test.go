package handler

import (
	"context"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/classic"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	sharegroup "github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// authorizerFunc grants the permissions for which it returns true, and the permissions that they
// imply in Kafka.
type authorizerFunc func(Permission) bool

func (f authorizerFunc) Allows(_ authz.Client, o authz.Operation, r authz.Resource) bool {
	return f.allowsOrImplies(o, r.Kind)
}

func (f authorizerFunc) AllowsAny(_ authz.Client, o authz.Operation, k authz.Kind) bool {
	return f.allowsOrImplies(o, k)
}

func (f authorizerFunc) allowsOrImplies(o authz.Operation, k authz.Kind) bool {
	implied := map[authz.Operation][]authz.Operation{
		authz.Describe:        {authz.Read, authz.Write, authz.Delete, authz.Alter},
		authz.DescribeConfigs: {authz.AlterConfigs},
	}
	return f(Permission{o, k}) || slices.ContainsFunc(implied[o], func(o authz.Operation) bool {
		return f(Permission{o, k})
	})
}

// stubCluster is a fake cluster with no local replicas and stubs for the remaining services. It
// records log level changes.
type stubCluster struct {
	*limitedCluster
	logLevelSet bool
}

func (c *stubCluster) Replica(storage.RaftGroupID) *replica.Ref { return nil }
func (c *stubCluster) Disk() clusterinfo.DiskUsage {
	return clusterinfo.DiskUsage{Dir: "d"}
}
func (c *stubCluster) ListenerSecurity() *authn.Security { return &authn.Security{} }

func (c *stubCluster) LogLevel() string   { return "info" }
func (c *stubCluster) SetLogLevel(string) { c.logLevelSet = true }
func (c *stubCluster) Leadership(storage.RaftGroupID) clusterinfo.LeaderAndISR {
	return clusterinfo.LeaderAndISR{Node: -1}
}
func (c *stubCluster) AwaitLeaderships(context.Context, func() bool) error { return nil }

func (c *stubCluster) JoinTransaction(_ txn.JoinRequest, done func(*protocol.Error)) { done(nil) }

func (c *stubCluster) EndTransactions(_ []txnmarker.Request, done func([]txnmarker.Failure)) {
	done(nil)
}

func (c *stubCluster) HighWatermarks(context.Context, []storage.RaftGroupID) map[storage.RaftGroupID]int64 {
	return nil
}

func (c *stubCluster) QuorumStatus(context.Context, storage.RaftGroupID) (clusterinfo.QuorumStatus, error) {
	return clusterinfo.QuorumStatus{}, protocol.Errorf(kerr.RequestTimedOut, "")
}

// fakeGroups runs and commits group commands synchronously on one coordinator, and counts them.
type fakeGroups struct {
	coord *group.Coordinator
	calls int
}

func (g *fakeGroups) Do(_ string, run Command, _ func(*protocol.Error)) {
	g.calls++
	run(1, g.coord)
	g.coord.Committed(1, len(g.coord.TakeWrites()))
}

func (g *fakeGroups) DoLinearizable(id string, run Command, reject func(*protocol.Error)) {
	g.Do(id, run, reject)
}

func (*fakeGroups) LedPartitions() []int32 { return []int32{0} }

func (g *fakeGroups) DoAtPartition(_ int32, _ bool, run Command, reject func(*protocol.Error)) {
	g.Do("", run, reject)
}

// fakeTransactions runs and commits transaction commands synchronously on one coordinator.
type fakeTransactions struct{ coord *txn.Coordinator }

func (t *fakeTransactions) Do(_ string, run TransactionCommand, _ func(*protocol.Error)) {
	run(1, t.coord)
	t.coord.Committed(1, len(t.coord.TakeWrites()))
}

func (t *fakeTransactions) DoLinearizable(id string, run TransactionCommand, reject func(*protocol.Error)) {
	t.Do(id, run, reject)
}

func (*fakeTransactions) LedPartitions() []int32 { return []int32{0} }

func (t *fakeTransactions) DoAtPartition(_ int32, _ bool, run TransactionCommand, reject func(*protocol.Error)) {
	t.Do("", run, reject)
}

func (t *fakeTransactions) WaitForProducerIDs(time.Duration) bool { return true }

func (t *fakeTransactions) NextProducerID() (int64, bool) { return 1, true }

// noopShares implements Shares with no records and no state.
type noopShares struct{}

func (noopShares) AddMember(string, string)    {}
func (noopShares) RemoveMember(string, string) {}
func (noopShares) MarkUnused(sharestate.Key)   {}
func (noopShares) Fetch(_ sharepartition.Target, t *sharepartition.FetchRequest) {
	t.Done(sharepartition.FetchResult{})
}
func (noopShares) Acknowledge(_ sharepartition.Target, r *sharepartition.AckRequest) { r.Done(nil) }
func (noopShares) Watch(sharepartition.Target, string, func()) (cancel func())       { return func() {} }
func (noopShares) ExecuteStateCommand(_ sharestate.Command, done sharestate.Callback) {
	done(sharestate.State{}, nil)
}

// populateRequest recursively gives each slice one element, and sets all strings and IDs to the
// test topic's name and ID.
func populateRequest(v reflect.Value) {
	switch v.Kind() {
	case reflect.String:
		v.SetString("t")
	case reflect.Pointer:
		if v.Type().Elem().Kind() == reflect.String {
			v.Set(reflect.ValueOf(kmsg.StringPtr("t")))
		}
	case reflect.Array:
		v.Index(0).SetUint(1)
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() && v.Type().Field(i).Name != "UnknownTags" {
				populateRequest(v.Field(i))
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Uint8 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			populateRequest(v.Index(0))
		}
	}
}

// requestForAllPermissions returns a request that reaches every required authorization check of API
// a.
func requestForAllPermissions(a *API) kmsg.Request {
	r := kmsg.RequestForKey(int16(a.Key))
	populateRequest(reflect.ValueOf(r).Elem())
	r.SetVersion(a.Max)
	topic, broker, logger :=
		kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger
	level := kmsg.StringPtr("DEBUG")
	switch r := r.(type) {
	case *kmsg.ProduceRequest:
		r.TransactionID, r.Acks = nil, -1
	case *kmsg.InitProducerIDRequest:
		r.TransactionalID = nil
	case *kmsg.AddPartitionsToTxnRequest:
		r.SetVersion(3) // Later versions are inter-broker only.
	case *kmsg.FetchRequest:
		r.SessionEpoch, r.SessionID, r.ForgottenTopics = -1, 0, nil
	case *kmsg.StreamsGroupHeartbeatRequest:
		r.Topology = &topology.Topology{Subtopologies: []topology.Subtopology{{SourceTopics: []string{"t"}}}}
	case *kmsg.ShareFetchRequest:
		r.ForgottenTopicsData, r.Topics[0].Partitions[0].AcknowledgementBatches, r.MaxRecords, r.MaxBytes =
			nil, nil, 1, 1
	case *kmsg.ShareAcknowledgeRequest:
		r.ShareSessionEpoch = 1
	case *kmsg.OffsetFetchRequest:
		r.Groups[0].MemberID, r.Groups[0].MemberEpoch = nil, -1
	case *kmsg.DescribeConfigsRequest:
		r.Resources = []kmsg.DescribeConfigsRequestResource{
			{ResourceType: topic, ResourceName: "t"}, {ResourceType: broker, ResourceName: "1"},
			{ResourceType: logger, ResourceName: "1"},
		}
	case *kmsg.AlterConfigsRequest:
		r.Resources = []kmsg.AlterConfigsRequestResource{
			{ResourceType: topic, ResourceName: "t"}, {ResourceType: broker, ResourceName: "1"},
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		r.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: topic, ResourceName: "t"},
			{ResourceType: broker, ResourceName: "1"},
			{
				ResourceType: logger,
				ResourceName: "1",
				Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "root", Value: level}},
			}}
	case *kmsg.CreateTopicsRequest:
		r.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}
		r.TimeoutMillis = hangTimeoutMillis
	case *kmsg.CreatePartitionsRequest:
		r.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}}
	case *kmsg.UnregisterBrokerRequest:
		r.BrokerID = 1
	case *kmsg.AlterReplicaLogDirsRequest:
		r.Dirs[0].Dir = "d"
	case *kmsg.AlterPartitionAssignmentsRequest:
		r.Topics[0].Partitions[0].Replicas = []int32{1, 2, 4}
	}
	return r
}

// errorCodes returns the values of all ErrorCode fields in a response.
func errorCodes(v reflect.Value) (all []int16) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return errorCodes(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "ErrorCode" {
				all = append(all, int16(v.Field(i).Int()))
			}
			all = append(all, errorCodes(v.Field(i))...)
		}
	case reflect.Slice:
		for i := range v.Len() {
			all = append(all, errorCodes(v.Index(i))...)
		}
	}
	return all
}

// authorizationErrors maps each resource type to Kafka's authorization error.
var authorizationErrors = map[authz.Kind]*kerr.Error{
	authz.Topic: kerr.TopicAuthorizationFailed, authz.Group: kerr.GroupAuthorizationFailed,
	authz.Cluster: kerr.ClusterAuthorizationFailed, authz.TransactionalID: kerr.TransactionalIDAuthorizationFailed,
}

// dispatchWithAuthorizer sends a request for API a through a Table that uses the given authorizer.
func dispatchWithAuthorizer(
	t *testing.T, a *API, authorizer authorizerFunc,
) (kmsg.Response, *stubCluster, *fakeGroups) {
	return dispatchWithAudit(t, a, authorizer, nil)
}

// dispatchWithAudit is like dispatchWithAuthorizer, but also writes to an audit log.
func dispatchWithAudit(
	t *testing.T, a *API, authorizer authorizerFunc, log *audit.Log,
) (kmsg.Response, *stubCluster, *fakeGroups) {
	t.Helper()
	c, groups := &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 4), 1000}}, &fakeGroups{
		coord: group.New(group.Config{
			Offsets: offsets.Config{MaxMetadataBytes: 10},
			Classic: classic.Config{MaxSessionTimeoutMS: 1000},
		}, func() string { return "m" }),
	}
	c.authorizer, c.audit = authorizer, log
	p, closed := server.NewPending(), make(chan struct{})
	t.Cleanup(func() { close(closed) })
	transactions := &fakeTransactions{
		txn.New(txn.Config{MaxTimeoutMS: 1000, NextProducerID: func() (int64, bool) { return 1, true }}),
	}
	table := NewTable(c, groups, transactions, noopShares{}, slog.New(slog.DiscardHandler))
	switch a.Key {
	case kmsg.ShareAcknowledge:
		id := shareMember{"t", sharepartition.MemberKey(authz.Principal{}, "t")}
		if _, err := table.shareSessions.create(fairshare.Tenant{}, id, closed); err != nil {
			t.Fatal(err)
		}
	case kmsg.DescribeShareGroupOffsets, kmsg.DeleteShareGroupOffsets:
		groups.coord.Share.UpdateInitializedTopics(1,
			"t", []sharegroup.InitializedTopic{{ID: c.Image().Topics["t"].ID, Name: "t"}}, nil, func(*kerr.Error) {})
		groups.coord.Committed(1, len(groups.coord.TakeWrites()))
	}
	table.Handle(&server.Request{
		Body:       requestForAllPermissions(a),
		Client:     fakeAddr("10.0.0.1:1"),
		Connection: &server.Connection{Closed: closed, Values: map[string]any{}},
	}, p)
	select {
	case <-p.Ready():
	case <-time.After(polltest.HangTimeout):
		t.Fatalf("%s: timed out waiting for the response", a.Key.Name())
	}
	return p.Response(), c, groups
}

// filteringAPIs omit unauthorized resources instead of returning an error.
var filteringAPIs = []kmsg.Key{kmsg.ListGroups, kmsg.ListTransactions}

// A request that lacks any permission in API.Required fails with Kafka's error and has no side
// effects.
func TestRequiredPermissionsAreEnforced(t *testing.T) {
	for i := range apis {
		a := &apis[i]
		for _, need := range a.Required {
			if slices.Contains(filteringAPIs, a.Key) {
				continue
			}
			t.Run(fmt.Sprint(a.Key.Name(), need), func(t *testing.T) {
				r, c, groups := dispatchWithAuthorizer(t, a, func(r Permission) bool {
					return !slices.ContainsFunc(need, func(n Permission) bool { return n.Kind == r.Kind })
				})
				want := authorizationErrors[need[len(need)-1].Kind]
				if a.Key == kmsg.InitProducerID {
					want = kerr.ClusterAuthorizationFailed
				}
				if got := errorCodes(reflect.ValueOf(r)); !slices.Contains(got, want.Code) {
					t.Errorf("got codes %v, want %d (%s): %+v", got, want.Code, want.Message, r)
				}
				if need[0].Kind == authz.Group && groups.calls > 0 {
					t.Error("unauthorized request reached the group coordinator")
				}
				fullyDenied := len(a.Required) == 1
				if fresh := newFakeCluster(t, 4).Image(); fullyDenied && c.Image().Index != fresh.Index ||
					c.transfers != nil || fullyDenied && c.logLevelSet {
					t.Error("unauthorized request changed cluster state")
				}
			})
		}
	}
}

// No API needs permissions beyond API.Required.
func TestRequiredPermissionsAreSufficient(t *testing.T) {
	for i := range apis {
		a := &apis[i]
		for alternative := range 2 {
			r, _, _ := dispatchWithAuthorizer(t, a, func(r Permission) bool {
				return slices.ContainsFunc(a.Required, func(n Requirement) bool {
					return n[min(alternative, len(n)-1)] == r
				})
			})
			for _, denied := range authorizationErrors {
				if slices.Contains(errorCodes(reflect.ValueOf(r)), denied.Code) {
					t.Errorf("%s by alternative %d of %v: %s in %+v",
						a.Key.Name(), alternative, a.Required, denied.Message, r)
				}
			}
		}
	}
}

// As in Kafka, a share group authorization error takes precedence over validation errors.
func TestShareAuthorizationPrecedesValidation(t *testing.T) {
	c, name := &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}}, "g"
	c.authorizer = authorizerFunc(func(Permission) bool { return false })
	r := shareAckState{call: &Call{Request: &server.Request{}, Cluster: c}}
	if err := r.validate(&name, nil, false); err != errGroupDenied {
		t.Errorf("request without member ID: got %v, want GROUP_AUTHORIZATION_FAILED", err)
	}
}

// Without Describe, existing and missing topics are indistinguishable, and listings omit the topic.
func TestUnauthorizedTopicsAreHidden(t *testing.T) {
	c := &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}}
	c.authorizer = authorizerFunc(func(r Permission) bool { return r.Kind != authz.Topic })
	r := kmsg.NewPtrMetadataRequest()
	r.Version, r.AllowAutoTopicCreation = 9, true
	for _, name := range []string{"t", "nope"} {
		r.Topics = append(r.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	r.IncludeTopicAuthorizedOperations, r.IncludeClusterAuthorizedOperations = true, true
	got := callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata, r)
	for _, topic := range got.Topics {
		if topic.ErrorCode != kerr.TopicAuthorizationFailed.Code || topic.TopicID != (metadata.TopicID{}) ||
			topic.AuthorizedOperations != operationsOmitted {
			t.Errorf("%s: %+v", *topic.Topic, topic)
		}
	}
	if got.AuthorizedOperations != 8096 || len(got.Topics) != 2 {
		t.Errorf("%+v", got)
	}
	name := "of a topic that has another one"
	r.Version, r.AllowAutoTopicCreation = 12, false
	r.Topics = []kmsg.MetadataRequestTopic{{TopicID: c.Image().Topics["t"].ID, Topic: &name}}
	if got := callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata,
		r).Topics[0]; got.ErrorCode != kerr.TopicAuthorizationFailed.Code || got.Topic != nil {
		t.Errorf("lookup by ID: got %+v, want an authorization error without the name", got)
	}
	r.Topics = nil
	if got := callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata, r); len(got.Topics) != 0 {
		t.Errorf("Metadata listed unauthorized topics: %+v", got.Topics)
	}
	pages := kmsg.NewPtrDescribeTopicPartitionsRequest()
	pages.ResponsePartitionLimit = 10
	if got := callHandler[*kmsg.DescribeTopicPartitionsResponse](t, c, describeTopicPartitions,
		pages); len(got.Topics) != 0 {
		t.Errorf("DescribeTopicPartitions listed unauthorized topics: %+v", got.Topics)
	}
}

// Unauthorized Metadata and FindCoordinator requests create no topics.
func TestAutoCreateRequiresPermission(t *testing.T) {
	c := &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}}
	c.authorizer = authorizerFunc(func(r Permission) bool { return r.Operation != authz.Create })
	r := kmsg.NewPtrMetadataRequest()
	r.Version, r.AllowAutoTopicCreation = 9, true
	r.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("new")}}
	got := callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata, r)
	if got.Topics[0].ErrorCode != kerr.TopicAuthorizationFailed.Code || c.Image().Topics["new"] != nil {
		t.Errorf("%+v", got.Topics)
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey = "g"
	c.authorizer = authorizerFunc(func(r Permission) bool { return r.Kind != authz.Group })
	if got := callHandler[*kmsg.FindCoordinatorResponse](t, c, findCoordinator,
		find); got.ErrorCode != kerr.GroupAuthorizationFailed.Code ||
		c.Image().Topics[metadata.ConsumerOffsets] != nil {
		t.Errorf("%+v", got)
	}
}

// The CreateTopics response includes the configuration only if the client has DescribeConfigs.
func TestCreateTopicsHidesConfigsWithoutPermission(t *testing.T) {
	c := &stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}}
	c.authorizer = authorizerFunc(func(r Permission) bool {
		return r.Operation != authz.DescribeConfigs && r.Operation != authz.AlterConfigs
	})
	got := callHandler[*kmsg.CreateTopicsResponse](t, c, createTopics,
		createTopicsRequest([]string{"new"}, 1, 1)).Topics[0]
	if got.ErrorCode != 0 || got.ConfigErrorCode != kerr.TopicAuthorizationFailed.Code || got.NumPartitions != -1 ||
		got.Configs != nil {
		t.Errorf("%+v", got)
	}
}

func newUnrestrictedCall() *Call {
	o := &fakeCluster{machine: metadata.NewMachine()}
	return &Call{Request: &server.Request{From: authz.Client{Principal: authz.Anonymous}}, Cluster: o}
}

// BenchmarkTopic measures Call.Topic with authorization disabled.
func BenchmarkTopic(b *testing.B) {
	c := newUnrestrictedCall()
	c.Cluster.Image().Topics["t"] = &metadata.Topic{Name: "t"}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := c.Topic("t", metadata.TopicID{}, false, authz.Write); err != nil {
			b.Fatal(err)
		}
	}
}

func TestAuthorizedLookupsDoNotAllocate(t *testing.T) {
	c := newUnrestrictedCall()
	c.Cluster.Image().Topics["t"] = &metadata.Topic{Name: "t"}
	if n := testing.AllocsPerRun(100, func() {
		_, _ = c.Topic("t", metadata.TopicID{}, false, authz.Write)
		_ = c.AuthorizeCluster(authz.Alter)
		_ = c.Group("g", authz.Read)
	}); n != 0 {
		t.Errorf("got %g allocations, want 0", n)
	}
}

// topicAdminCluster grants every permission except AlterConfigs on the cluster.
type topicAdminCluster struct{ Cluster }

func (topicAdminCluster) Authorizer() authz.Authorizer {
	return authorizerFunc(func(p Permission) bool {
		return p != Permission{authz.AlterConfigs, authz.ClusterResource.Kind}
	})
}

func TestInternalTopicLayoutRequiresClusterPermission(t *testing.T) {
	admin := &limitedCluster{newFakeCluster(t, 3), 1000}
	admin.mustSubmit(t, metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: metadata.ShareGroupState, ID: metadata.TopicID{2}, Internal: true, Placement: [][]metadata.NodeID{{1}},
	}})
	client := topicAdminCluster{admin}
	create := func(c Cluster, r *kmsg.CreateTopicsRequest) int16 {
		return callHandler[*kmsg.CreateTopicsResponse](t, c, createTopics, r).Topics[0].ErrorCode
	}
	alter := func(c Cluster, topic string) int16 {
		r := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: "cleanup.policy", Value: new("compact")}},
		}}}
		return callHandler[*kmsg.AlterConfigsResponse](t, c, alterConfigs, r).Resources[0].ErrorCode
	}
	custom := createTopicsRequest([]string{metadata.TransactionState}, 2, 1)
	got := []int16{
		create(client, custom), create(admin, custom),
		create(client, createTopicsRequest([]string{metadata.ConsumerOffsets}, 50, 3)),
		alter(client, metadata.ShareGroupState), alter(admin, metadata.ShareGroupState), alter(client, "t"),
	}
	want := []int16{kerr.PolicyViolation.Code, 0, 0, kerr.ClusterAuthorizationFailed.Code, 0, 0}
	if !slices.Equal(got, want) {
		t.Errorf("got error codes %v, want %v", got, want)
	}
}

// Adding an internal topic would let a client write transaction markers to it.
func TestAddPartitionsToTxnRejectsInternalTopics(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	c.mustSubmit(t, metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: metadata.TransactionState, ID: metadata.TopicID{2}, Internal: true, Placement: [][]metadata.NodeID{{1}},
	}})
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.Version = 3
	r.Topics = []kmsg.AddPartitionsToTxnRequestTopic{
		{Topic: "t", Partitions: []int32{0}}, {Topic: metadata.TransactionState, Partitions: []int32{0}},
	}
	got := errorCodes(reflect.ValueOf(callHandler[*kmsg.AddPartitionsToTxnResponse](t, c, addPartitionsToTxn, r)))
	if !slices.Equal(got, []int16{0, kerr.OperationNotAttempted.Code, kerr.TopicAuthorizationFailed.Code}) {
		t.Errorf("%v", got)
	}
}

// Deleting an internal topic would lose open transactions or committed offsets.
func TestInternalTopicsAreNotDeleted(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	id := metadata.TopicID{2}
	c.mustSubmit(t, metadata.Command{
		CreateTopic: &metadata.CreateTopic{
			Name:      metadata.TransactionState,
			ID:        id,
			Internal:  true,
			Placement: [][]metadata.NodeID{{1}},
		},
	})
	for _, want := range []kmsg.DeleteTopicsRequestTopic{
		{TopicID: id}, {Topic: kmsg.StringPtr(metadata.TransactionState)},
	} {
		r := kmsg.NewPtrDeleteTopicsRequest()
		r.Version, r.Topics = 6, []kmsg.DeleteTopicsRequestTopic{want}
		got := callHandler[*kmsg.DeleteTopicsResponse](t, c, deleteTopics, r).Topics[0]
		if got.ErrorCode != kerr.InvalidTopicException.Code || got.TopicID != id ||
			c.Image().Topics[metadata.TransactionState] == nil {
			t.Errorf("%+v", got)
		}
	}
}

// Inter-broker requests cannot add nonexistent partitions, whose markers would block the
// transaction.
func TestAddPartitionsToTxnRejectsUnknownPartitions(t *testing.T) {
	for topic, partition := range map[string]int32{"t": 1 << 30, "nothing": 0} {
		r := kmsg.NewPtrAddPartitionsToTxnRequest()
		r.Version = 4
		r.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{{
			TransactionalID: "x", Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{
				{Topic: topic, Partitions: []int32{partition}},
			},
		}}
		got := errorCodes(reflect.ValueOf(callHandler[*kmsg.AddPartitionsToTxnResponse](t,
			&limitedCluster{newFakeCluster(t, 3), 1000}, addPartitionsToTxn, r)))
		if !slices.Contains(got, kerr.UnknownTopicOrPartition.Code) {
			t.Errorf("%s-%d: %v", topic, partition, got)
		}
	}
}
