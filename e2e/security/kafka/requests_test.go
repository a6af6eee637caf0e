//go:build kafka

package kafka

import (
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/handler"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// testResources identifies the resources that requests refer to. No request may affect the response
// to a later request.
type testResources struct {
	topicID     [16]byte // ID of topic "t"
	unusedTopic string   // name of a topic that has never been requested
}

// An existing share group and a valid share member ID.
const (
	shareGroupID  = "shares"
	shareMemberID = "AAAAAAAAAAAAAAAAAAAAAQ"
)

// requestCase builds one variant of a request.
type requestCase struct {
	name  string
	build func(w testResources) kmsg.Request
}

// requestCases returns the request variants for an API.
func requestCases(a *handler.API) (all []requestCase) {
	add := func(form string, change func(r kmsg.Request, w testResources)) {
		all = append(all, requestCase{strings.TrimSpace(a.Key.Name() + " " + form), func(w testResources) kmsg.Request {
			r := kmsg.RequestForKey(int16(a.Key))
			w.fill(reflect.ValueOf(r).Elem(), "")
			removeSideEffects(r)
			if change != nil {
				change(r, w)
			}
			return r
		}})
	}
	switch a.Key {
	case kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.ApiVersions:
	case kmsg.Produce:
		add("", func(r kmsg.Request, _ testResources) { r.(*kmsg.ProduceRequest).TransactionID = nil })
		add("in a transaction", nil)
	case kmsg.InitProducerID:
		add("", func(r kmsg.Request, _ testResources) { r.(*kmsg.InitProducerIDRequest).TransactionalID = nil })
		add("of a transaction", nil)
	case kmsg.Metadata:
		add("", nil)
		add("of all", func(r kmsg.Request, _ testResources) { r.(*kmsg.MetadataRequest).Topics = nil })
		add("with creation", func(r kmsg.Request, w testResources) {
			m := r.(*kmsg.MetadataRequest)
			m.Topics[0].TopicID, m.Topics[0].Topic, m.AllowAutoTopicCreation = [16]byte{}, &w.unusedTopic, true
		})
	case kmsg.DescribeTopicPartitions:
		add("", nil)
		add("of all", func(r kmsg.Request, _ testResources) { r.(*kmsg.DescribeTopicPartitionsRequest).Topics = nil })
	case kmsg.FindCoordinator:
		for kind, name := range []string{"of a group", "of a transaction"} {
			add(name, func(r kmsg.Request, _ testResources) {
				r.(*kmsg.FindCoordinatorRequest).CoordinatorType = int8(kind)
			})
		}
	case kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs:
		for _, resource := range []struct {
			kind kmsg.ConfigResourceType
			name string
		}{
			{kmsg.ConfigResourceTypeTopic, "t"}, {kmsg.ConfigResourceTypeBroker, "1"},
			{kmsg.ConfigResourceTypeGroupConfig, "g"}, {kmsg.ConfigResourceTypeBrokerLogger, "1"},
		} {
			add("of a "+resource.kind.String(), func(r kmsg.Request, _ testResources) {
				setConfigResource(r, resource.kind, resource.name)
			})
		}
	case kmsg.OffsetFetch:
		add("", nil)
		add("of all topics", func(r kmsg.Request, _ testResources) {
			f := r.(*kmsg.OffsetFetchRequest)
			f.Topics, f.Groups[0].Topics = nil, nil
		})
	case kmsg.DeleteTopics:
		add("", nil)
		add("with unknown topics", func(r kmsg.Request, _ testResources) {
			d := r.(*kmsg.DeleteTopicsRequest)
			d.TopicNames, d.Topics =
				[]string{"nothing"}, []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("nothing")}}
		})
	case kmsg.ElectLeaders:
		add("", nil)
		add("of all", func(r kmsg.Request, _ testResources) { r.(*kmsg.ElectLeadersRequest).Topics = nil })
	default:
		add("", nil)
	}
	return all
}

// setConfigResource directs a configuration request at one resource.
func setConfigResource(r kmsg.Request, kind kmsg.ConfigResourceType, name string) {
	switch r := r.(type) {
	case *kmsg.DescribeConfigsRequest:
		r.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	case *kmsg.AlterConfigsRequest:
		r.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	case *kmsg.IncrementalAlterConfigsRequest:
		r.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	}
}

// removeSideEffects adjusts r so that it cannot affect later responses, even if authorized.
func removeSideEffects(r kmsg.Request) {
	switch r := r.(type) {
	case *kmsg.FetchRequest:
		r.MaxWaitMillis, r.SessionEpoch, r.SessionID, r.ForgottenTopics, r.ReplicaID, r.ReplicaState.ID =
			0, -1, 0, nil, -1, -1
	case *kmsg.ListOffsetsRequest:
		r.ReplicaID = -1
	case *kmsg.OffsetForLeaderEpochRequest:
		r.ReplicaID = -1
	case *kmsg.MetadataRequest:
		r.AllowAutoTopicCreation = false
	case *kmsg.CreateTopicsRequest:
		r.Topics[0].Topic, r.Topics[0].ReplicaAssignment, r.Topics[0].Configs = "new", nil, nil
	case *kmsg.CreatePartitionsRequest:
		r.Topics[0].Assignment = nil
	case *kmsg.DeleteTopicsRequest:
		r.Topics[0].TopicID, r.Topics[0].Topic = [16]byte{1, 2, 3}, nil
		r.TopicNames = []string{"nothing"}
	case *kmsg.DeleteGroupsRequest:
		r.Groups = []string{"nothing"}
	case *kmsg.AlterShareGroupOffsetsRequest:
		r.GroupID, r.Topics[0].Partitions[0].Partition = "new", 99
	case *kmsg.DeleteShareGroupOffsetsRequest:
		r.GroupID = "nothing"
	case *kmsg.DescribeShareGroupOffsetsRequest:
		r.Groups[0].GroupID = shareGroupID
	case *kmsg.OffsetFetchRequest:
		r.Groups[0].MemberID, r.Groups[0].MemberEpoch = nil, -1
	case *kmsg.ConsumerGroupHeartbeatRequest:
		r.Group, r.MemberID, r.MemberEpoch, r.SubscribedTopicRegex, r.InstanceID = "c", "m", 7, nil, nil
	case *kmsg.ShareGroupHeartbeatRequest:
		r.GroupID, r.MemberID, r.MemberEpoch = "c", shareMemberID, 7
	case *kmsg.StreamsGroupHeartbeatRequest:
		r.Group, r.MemberID, r.MemberEpoch, r.Topology, r.InstanceID = "c", "m", 7, nil, nil
	case *kmsg.StreamsGroupTopologyDescriptionUpdateRequest:
		r.Group, r.MemberID, r.TopologyDescription = "c", "m", kmsg.TopologyDescription{}
	case *kmsg.AlterPartitionAssignmentsRequest:
		r.Topics[0].Partitions[0].Replicas = []int32{9}
	case *kmsg.UnregisterBrokerRequest:
		r.BrokerID = 99
	case *kmsg.CreateACLsRequest:
		r.Creations[0] = kmsg.CreateACLsRequestCreation{
			ResourceType:        kmsg.ACLResourceTypeTopic,
			ResourceName:        "t",
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			Principal:           "User:nobody",
			Host:                "*",
			Operation:           kmsg.ACLOperationRead,
			PermissionType:      kmsg.ACLPermissionTypeAllow,
		}
	case *kmsg.DeleteACLsRequest:
		r.Filters[0] = kmsg.DeleteACLsRequestFilter{
			ResourceType:        kmsg.ACLResourceTypeAny,
			ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Principal:           kmsg.StringPtr("User:somebody"),
			Operation:           kmsg.ACLOperationAny,
			PermissionType:      kmsg.ACLPermissionTypeAny,
		}
	case *kmsg.DescribeACLsRequest:
		*r = kmsg.DescribeACLsRequest{
			ResourceType:        kmsg.ACLResourceTypeAny,
			ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Principal:           kmsg.StringPtr("User:somebody"),
			Operation:           kmsg.ACLOperationAny,
			PermissionType:      kmsg.ACLPermissionTypeAny,
		}
	case *kmsg.AlterReplicaLogDirsRequest:
		r.Dirs[0].Dir = "/nowhere"
	case *kmsg.ListTransactionsRequest:
		*r = kmsg.NewListTransactionsRequest()
	case *kmsg.ListGroupsRequest:
		*r = kmsg.NewListGroupsRequest()
	case *kmsg.ListConfigResourcesRequest:
		*r = kmsg.NewListConfigResourcesRequest()
	case *kmsg.AddRaftVoterRequest:
		r.VoterID = 99
	case *kmsg.RemoveRaftVoterRequest:
		r.VoterID = 99
	}
}

// fill populates a request with one element per array and the test's resource names.
func (r testResources) fill(v reflect.Value, name string) {
	switch {
	case v.Type() == reflect.TypeFor[kmsg.Tags]():
	case v.Type() == reflect.TypeFor[[16]byte]():
		if strings.HasPrefix(name, "Topic") {
			v.Set(reflect.ValueOf(r.topicID))
		}
	case v.Kind() == reflect.Struct:
		if d, ok := v.Addr().Interface().(interface{ Default() }); ok {
			d.Default()
		}
		for i := range v.NumField() {
			if v.Type().Field(i).IsExported() {
				r.fill(v.Field(i), v.Type().Field(i).Name)
			}
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		if name == "Records" {
			v.SetBytes(batch.Build([]batch.Record{{Value: []byte("v"), Timestamp: 1}}))
		}
	case v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		r.fill(v.Index(0), strings.TrimSuffix(name, "s"))
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		r.fill(v.Elem(), name)
	case v.Kind() == reflect.String:
		v.SetString(defaultString(name))
	case v.Kind() == reflect.Bool: // Enable ValidateOnly and optional response fields.
		v.SetBool(true)
	case v.CanInt() && strings.HasSuffix(name, "Millis"):
		v.SetInt(1000)
	case v.CanInt() && (name == "Acks" || name == "ReplicationFactor"):
		v.SetInt(1)
	case v.CanInt() && (name == "Count" || name == "NumPartitions"):
		v.SetInt(2)
	}
}

// defaultString returns the value for the named string field.
func defaultString(name string) string {
	switch {
	case strings.Contains(name, "Topic"):
		return "t"
	case strings.Contains(name, "Group"):
		return "g"
	case strings.Contains(name, "Transaction"):
		return "x"
	case strings.HasPrefix(name, "CoordinatorKey"):
		return "g"
	case strings.HasPrefix(name, "Protocol"):
		return "consumer"
	case strings.Contains(name, "Member"), name == "InstanceID":
		return ""
	}
	return "name"
}
