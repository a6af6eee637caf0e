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

	"github.com/troupe-mq/troupe/actors/coordinator/txnmarker"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/classic"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	sharegroup "github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/group/topology"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// allowing is an authorizer that allows what a function says, and what that implies as in Kafka.
type allowing func(Permission) bool

func (f allowing) Allows(_ authz.Client, o authz.Operation, r authz.Resource) bool {
	return f.any(o, r.Kind)
}

func (f allowing) AllowsAny(_ authz.Client, o authz.Operation, k authz.Kind) bool {
	return f.any(o, k)
}

func (f allowing) any(o authz.Operation, k authz.Kind) bool {
	implied := map[authz.Operation][]authz.Operation{
		authz.Describe:        {authz.Read, authz.Write, authz.Delete, authz.Alter},
		authz.DescribeConfigs: {authz.AlterConfigs},
	}
	return f(Permission{o, k}) || slices.ContainsFunc(implied[o], func(o authz.Operation) bool { return f(Permission{o, k}) })
}

// guarded is a cluster of which no replica is here, and which notes what is done to it.
type guarded struct {
	*bounded
	leveled bool
}

func (g *guarded) Replica(storage.RaftGroupID) *replica.Ref   { return nil }
func (g *guarded) Disk(context.Context) clusterinfo.DiskUsage { return clusterinfo.DiskUsage{Dir: "d"} }
func (g *guarded) LogLevel() string                           { return "info" }
func (g *guarded) SetLogLevel(string)                         { g.leveled = true }
func (g *guarded) Leadership(storage.RaftGroupID) clusterinfo.LeaderAndISR {
	return clusterinfo.LeaderAndISR{Node: -1}
}
func (g *guarded) AwaitLeaderships(context.Context, func() bool) error { return nil }

func (g *guarded) JoinTransaction(_ txn.JoinRequest, done func(*protocol.Error)) { done(nil) }

func (g *guarded) EndTransactions(_ []txnmarker.Request, done func([]txnmarker.Failure)) { done(nil) }

func (g *guarded) HighWatermarks(context.Context, []storage.RaftGroupID) map[storage.RaftGroupID]int64 {
	return nil
}

func (g *guarded) QuorumStatus(context.Context, storage.RaftGroupID) (clusterinfo.QuorumStatus, error) {
	return clusterinfo.QuorumStatus{}, protocol.Errorf(kerr.RequestTimedOut, "")
}

// coordinated coordinates all groups at once, and counts who asks.
type coordinated struct {
	core  *group.Coordinator
	asked int
}

func (c *coordinated) Do(_ string, run Command, _ func(*protocol.Error)) {
	c.asked++
	run(1, c.core)
	c.core.Committed(1, len(c.core.TakeWrites()))
}

func (c *coordinated) DoLinearizable(id string, run Command, reject func(*protocol.Error)) {
	c.Do(id, run, reject)
}

func (c *coordinated) DoAll(run Command, reject func(*protocol.Error)) int {
	c.Do("", run, reject)
	return 1
}

// transacted coordinates all transactions at once.
type transacted struct{ core *txn.Coordinator }

func (c *transacted) Do(_ string, run TransactionCommand, _ func(*protocol.Error)) {
	run(1, c.core)
	c.core.Committed(1, len(c.core.TakeWrites()))
}

func (c *transacted) DoLinearizable(id string, run TransactionCommand, reject func(*protocol.Error)) {
	c.Do(id, run, reject)
}

func (c *transacted) DoAll(run TransactionCommand, reject func(*protocol.Error)) int {
	c.Do("", run, reject)
	return 1
}

func (c *transacted) WaitForProducerIDs() {}

// unshared has nothing to share, and keeps nothing.
type unshared struct{}

func (unshared) Admit(string, string)                                       {}
func (unshared) Leave(string, string)                                       {}
func (unshared) Unread(sharestate.Key)                                      {}
func (unshared) Take(_ sharepartition.Place, t *sharepartition.Take)        { t.Done(sharepartition.Taken{}) }
func (unshared) Report(_ sharepartition.Place, r *sharepartition.Report)    { r.Done(nil) }
func (unshared) Watch(sharepartition.Place, string, func()) (cancel func()) { return func() {} }
func (unshared) ExecuteStateCommand(_ sharestate.Command, done sharestate.Outcome) {
	done(sharestate.State{}, nil)
}

// filled gives a request's arrays an element each, its strings the name of the topic, and topics'
// ids that topic's.
func filled(v reflect.Value) {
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
				filled(v.Field(i))
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Uint8 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			filled(v.Index(0))
		}
	}
}

// reaching returns a request that comes as far as everything that its API needs.
func reaching(a *API) kmsg.Request {
	r := kmsg.RequestForKey(int16(a.Key))
	filled(reflect.ValueOf(r).Elem())
	r.SetVersion(a.Max)
	topic, broker, logger := kmsg.ConfigResourceTypeTopic, kmsg.ConfigResourceTypeBroker, kmsg.ConfigResourceTypeBrokerLogger
	level := kmsg.StringPtr("DEBUG")
	switch r := r.(type) {
	case *kmsg.ProduceRequest:
		r.TransactionID, r.Acks = nil, -1
	case *kmsg.InitProducerIDRequest:
		r.TransactionalID = nil
	case *kmsg.AddPartitionsToTxnRequest:
		r.SetVersion(3) // later ones are for brokers
	case *kmsg.FetchRequest:
		r.SessionEpoch, r.SessionID, r.ForgottenTopics = -1, 0, nil
	case *kmsg.StreamsGroupHeartbeatRequest:
		r.Topology = &topology.Topology{Subtopologies: []topology.Subtopology{{SourceTopics: []string{"t"}}}}
	case *kmsg.ShareFetchRequest:
		r.ForgottenTopicsData, r.Topics[0].Partitions[0].AcknowledgementBatches, r.MaxRecords, r.MaxBytes = nil, nil, 1, 1
	case *kmsg.ShareAcknowledgeRequest:
		r.ShareSessionEpoch = 1
	case *kmsg.OffsetFetchRequest:
		r.Groups[0].MemberID, r.Groups[0].MemberEpoch = nil, -1
	case *kmsg.DescribeConfigsRequest:
		r.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: topic, ResourceName: "t"}, {ResourceType: broker, ResourceName: "1"}, {ResourceType: logger, ResourceName: "1"}}
	case *kmsg.AlterConfigsRequest:
		r.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: topic, ResourceName: "t"}, {ResourceType: broker, ResourceName: "1"}}
	case *kmsg.IncrementalAlterConfigsRequest:
		r.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: topic, ResourceName: "t"}, {ResourceType: broker, ResourceName: "1"},
			{ResourceType: logger, ResourceName: "1", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "root", Value: level}}}}
	case *kmsg.CreateTopicsRequest:
		r.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 1}}
		r.TimeoutMillis = 1000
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

// codes are the errors anywhere in an answer.
func codes(v reflect.Value) (all []int16) {
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return codes(v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name == "ErrorCode" {
				all = append(all, int16(v.Field(i).Int()))
			}
			all = append(all, codes(v.Field(i))...)
		}
	case reflect.Slice:
		for i := range v.Len() {
			all = append(all, codes(v.Index(i))...)
		}
	}
	return all
}

// denials are what Kafka answers, by the kind of resource.
var denials = map[authz.Kind]*kerr.Error{
	authz.Topic: kerr.TopicAuthorizationFailed, authz.Group: kerr.GroupAuthorizationFailed,
	authz.Cluster: kerr.ClusterAuthorizationFailed, authz.TransactionalID: kerr.TransactionalIDAuthorizationFailed,
}

// answeredTo has the table answer a request of an API for a client with some rights.
func answeredTo(t *testing.T, a *API, rights allowing) (kmsg.Response, *guarded, *coordinated) {
	return answeredAudited(t, a, rights, nil)
}

// answeredAudited is answeredTo with a log of what was decided.
func answeredAudited(t *testing.T, a *API, rights allowing, log *audit.Log) (kmsg.Response, *guarded, *coordinated) {
	t.Helper()
	c, groups := &guarded{bounded: &bounded{newFakeCluster(t, 4), 1000}}, &coordinated{core: group.New(group.Config{Offsets: offsets.Config{MaxMetadataBytes: 10}, Classic: classic.Config{MaxSessionTimeoutMS: 1000}}, func() string { return "m" })}
	c.authorizer, c.audit = rights, log
	p, closed := server.NewPending(), make(chan struct{})
	t.Cleanup(func() { close(closed) })
	transactions := &transacted{txn.New(txn.Config{MaxTimeoutMS: 1000, NextProducerID: func() (int64, bool) { return 1, true }})}
	table := NewTable(c, groups, transactions, unshared{}, slog.New(slog.DiscardHandler))
	switch a.Key {
	case kmsg.ShareAcknowledge:
		if _, err := table.shareSessions.create(shareMember{"t", "t"}, closed); err != nil {
			t.Fatal(err)
		}
	case kmsg.DescribeShareGroupOffsets, kmsg.DeleteShareGroupOffsets:
		groups.core.Share.UpdateInitializedTopics(1, "t", []sharegroup.InitializedTopic{{ID: c.Image().Topics["t"].ID, Name: "t"}}, nil, func(*kerr.Error) {})
		groups.core.Committed(1, len(groups.core.TakeWrites()))
	}
	table.Handle(&server.Request{
		Body: reaching(a), Client: sender("10.0.0.1:1"), Connection: &server.Connection{Closed: closed, Values: map[string]any{}},
	}, p)
	select {
	case <-p.Ready():
	case <-time.After(time.Minute):
		t.Fatalf("%s is not answered within a minute", a.Key.Name())
	}
	return p.Response(), c, groups
}

// hiding are the APIs that leave out what may not be told, without an error.
var hiding = []kmsg.Key{kmsg.ListGroups, kmsg.ListTransactions}

// Of each API everything that the table says it needs is needed: who lacks it gets Kafka's error
// and has changed nothing.
func TestWhatIsNotAllowedIsRefused(t *testing.T) {
	for i := range apis {
		a := &apis[i]
		for _, need := range a.Required {
			if slices.Contains(hiding, a.Key) {
				continue
			}
			t.Run(fmt.Sprint(a.Key.Name(), need), func(t *testing.T) {
				r, c, groups := answeredTo(t, a, func(r Permission) bool {
					return !slices.ContainsFunc(need, func(n Permission) bool { return n.Kind == r.Kind })
				})
				want := denials[need[len(need)-1].Kind]
				if a.Key == kmsg.InitProducerID {
					want = kerr.ClusterAuthorizationFailed
				}
				if got := codes(reflect.ValueOf(r)); !slices.Contains(got, want.Code) {
					t.Errorf("the codes are %v, want %d (%s): %+v", got, want.Code, want.Message, r)
				}
				if need[0].Kind == authz.Group && groups.asked > 0 {
					t.Error("the group's coordinator was asked")
				}
				whole := len(a.Required) == 1
				if fresh := newFakeCluster(t, 4).Image(); whole && c.Image().Index != fresh.Index || c.transfers != nil || whole && c.leveled {
					t.Error("something has changed")
				}
			})
		}
	}
}

// Nothing is needed that the table does not say.
func TestWhatIsAllowedIsDone(t *testing.T) {
	for i := range apis {
		a := &apis[i]
		for alternative := range 2 {
			r, _, _ := answeredTo(t, a, func(r Permission) bool {
				return slices.ContainsFunc(a.Required, func(n Requirement) bool { return n[min(alternative, len(n)-1)] == r })
			})
			for _, denied := range denials {
				if slices.Contains(codes(reflect.ValueOf(r)), denied.Code) {
					t.Errorf("%s by alternative %d of %v: %s in %+v", a.Key.Name(), alternative, a.Required, denied.Message, r)
				}
			}
		}
	}
}

// Who may not read a share group is told that and no more, whatever else is wrong, as in Kafka.
func TestStrangersToAShareGroupAreToldNoMore(t *testing.T) {
	c, name := &guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}, "g"
	c.authorizer = allowing(func(Permission) bool { return false })
	r := shareAckState{call: &Call{Request: &server.Request{}, Cluster: c}}
	if err := r.validate(&name, nil, false); err != errGroupDenied {
		t.Errorf("who names no member is told %v", err)
	}
}

// Who may not describe a topic is told the same of it, whether it is there or not, and not of it
// when asking for all.
func TestTopicsAreHidden(t *testing.T) {
	c := &guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}
	c.authorizer = allowing(func(r Permission) bool { return r.Kind != authz.Topic })
	r := kmsg.NewPtrMetadataRequest()
	r.Version, r.AllowAutoTopicCreation = 9, true
	for _, name := range []string{"t", "nope"} {
		r.Topics = append(r.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	r.IncludeTopicAuthorizedOperations, r.IncludeClusterAuthorizedOperations = true, true
	got := answer[*kmsg.MetadataResponse](t, c, clusterMetadata, r)
	for _, topic := range got.Topics {
		if topic.ErrorCode != kerr.TopicAuthorizationFailed.Code || topic.TopicID != (metadata.TopicID{}) || topic.AuthorizedOperations != operationsOmitted {
			t.Errorf("%s: %+v", *topic.Topic, topic)
		}
	}
	if got.AuthorizedOperations != 8096 || len(got.Topics) != 2 {
		t.Errorf("%+v", got)
	}
	name := "of a topic that has another one"
	r.Version, r.AllowAutoTopicCreation = 12, false
	r.Topics = []kmsg.MetadataRequestTopic{{TopicID: c.Image().Topics["t"].ID, Topic: &name}}
	if got := answer[*kmsg.MetadataResponse](t, c, clusterMetadata, r).Topics[0]; got.ErrorCode != kerr.TopicAuthorizationFailed.Code || got.Topic != nil {
		t.Errorf("by its id: %+v", got)
	}
	r.Topics = nil
	if got := answer[*kmsg.MetadataResponse](t, c, clusterMetadata, r); len(got.Topics) != 0 {
		t.Errorf("of all topics: %+v", got.Topics)
	}
	pages := kmsg.NewPtrDescribeTopicPartitionsRequest()
	pages.ResponsePartitionLimit = 10
	if got := answer[*kmsg.DescribeTopicPartitionsResponse](t, c, describeTopicPartitions, pages); len(got.Topics) != 0 {
		t.Errorf("of all topics in pages: %+v", got.Topics)
	}
}

// A topic that is asked for is not made for who may not create it.
func TestTopicsAreNotCreatedForEverybody(t *testing.T) {
	c := &guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}
	c.authorizer = allowing(func(r Permission) bool { return r.Operation != authz.Create })
	r := kmsg.NewPtrMetadataRequest()
	r.Version, r.AllowAutoTopicCreation = 9, true
	r.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("new")}}
	got := answer[*kmsg.MetadataResponse](t, c, clusterMetadata, r)
	if got.Topics[0].ErrorCode != kerr.TopicAuthorizationFailed.Code || c.Image().Topics["new"] != nil {
		t.Errorf("%+v", got.Topics)
	}
	find := kmsg.NewPtrFindCoordinatorRequest()
	find.CoordinatorKey = "g"
	c.authorizer = allowing(func(r Permission) bool { return r.Kind != authz.Group })
	if got := answer[*kmsg.FindCoordinatorResponse](t, c, findCoordinator, find); got.ErrorCode != kerr.GroupAuthorizationFailed.Code || c.Image().Topics[metadata.ConsumerOffsets] != nil {
		t.Errorf("%+v", got)
	}
}

// The settings of a topic that was created are for who may describe them.
func TestSettingsOfANewTopicAreHidden(t *testing.T) {
	c := &guarded{bounded: &bounded{newFakeCluster(t, 3), 1000}}
	c.authorizer = allowing(func(r Permission) bool {
		return r.Operation != authz.DescribeConfigs && r.Operation != authz.AlterConfigs
	})
	got := answer[*kmsg.CreateTopicsResponse](t, c, createTopics, creation([]string{"new"}, 1, 1)).Topics[0]
	if got.ErrorCode != 0 || got.ConfigErrorCode != kerr.TopicAuthorizationFailed.Code || got.NumPartitions != -1 || got.Configs != nil {
		t.Errorf("%+v", got)
	}
}

func allowed() *Call {
	o := &fakeCluster{machine: metadata.NewMachine()}
	return &Call{Request: &server.Request{From: authz.Client{Principal: authz.Anonymous}}, Cluster: o}
}

// BenchmarkTopic is what the way to a topic costs where everybody may do everything.
func BenchmarkTopic(b *testing.B) {
	c := allowed()
	c.Cluster.Image().Topics["t"] = &metadata.Topic{Name: "t"}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := c.Topic("t", metadata.TopicID{}, false, authz.Write); err != nil {
			b.Fatal(err)
		}
	}
}

func TestTheWayToATopicMakesNoGarbage(t *testing.T) {
	c := allowed()
	c.Cluster.Image().Topics["t"] = &metadata.Topic{Name: "t"}
	if n := testing.AllocsPerRun(100, func() {
		_, _ = c.Topic("t", metadata.TopicID{}, false, authz.Write)
		_ = c.AuthorizeCluster(authz.Alter)
		_ = c.Group("g", authz.Read)
	}); n != 0 {
		t.Errorf("%g allocations", n)
	}
}

// The markers that end a transaction would be written there.
func TestClientsAddNoInternalTopicsToTransactions(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	c.give(t, metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: metadata.TransactionState, ID: metadata.TopicID{2}, Internal: true, Placement: [][]metadata.NodeID{{1}},
	}})
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.Version = 3
	r.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}, {Topic: metadata.TransactionState, Partitions: []int32{0}}}
	got := codes(reflect.ValueOf(answer[*kmsg.AddPartitionsToTxnResponse](t, c, addPartitionsToTxn, r)))
	if !slices.Equal(got, []int16{0, kerr.OperationNotAttempted.Code, kerr.TopicAuthorizationFailed.Code}) {
		t.Errorf("%v", got)
	}
}

// Without it nobody would end the transactions that are open, nor know what groups have read.
func TestInternalTopicsAreNotDeleted(t *testing.T) {
	c := &bounded{newFakeCluster(t, 3), 1000}
	id := metadata.TopicID{2}
	c.give(t, metadata.Command{CreateTopic: &metadata.CreateTopic{Name: metadata.TransactionState, ID: id, Internal: true, Placement: [][]metadata.NodeID{{1}}}})
	for _, want := range []kmsg.DeleteTopicsRequestTopic{{TopicID: id}, {Topic: kmsg.StringPtr(metadata.TransactionState)}} {
		r := kmsg.NewPtrDeleteTopicsRequest()
		r.Version, r.Topics = 6, []kmsg.DeleteTopicsRequestTopic{want}
		got := answer[*kmsg.DeleteTopicsResponse](t, c, deleteTopics, r).Topics[0]
		if got.ErrorCode != kerr.InvalidTopicException.Code || got.TopicID != id || c.Image().Topics[metadata.TransactionState] == nil {
			t.Errorf("%+v", got)
		}
	}
}

// Nor does a broker add partitions that are not there: their markers would be waited for.
func TestBrokersAddPartitionsThatAreThere(t *testing.T) {
	for topic, partition := range map[string]int32{"t": 1 << 30, "nothing": 0} {
		r := kmsg.NewPtrAddPartitionsToTxnRequest()
		r.Version = 4
		r.Transactions = []kmsg.AddPartitionsToTxnRequestTransaction{{
			TransactionalID: "x", Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: topic, Partitions: []int32{partition}}},
		}}
		got := codes(reflect.ValueOf(answer[*kmsg.AddPartitionsToTxnResponse](t, &bounded{newFakeCluster(t, 3), 1000}, addPartitionsToTxn, r)))
		if !slices.Contains(got, kerr.UnknownTopicOrPartition.Code) {
			t.Errorf("%s-%d: %v", topic, partition, got)
		}
	}
}
