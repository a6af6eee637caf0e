package handler

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// topicChange is a topic to create, or the name and new settings of an existing topic.
type topicChange struct {
	name       string
	partitions int32
	configs    map[string]string
}

// topicPath applies a change through one entry point. The console, the CLI and troupetest use the
// Kafka requests.
type topicPath func(t *testing.T, c Cluster, change topicChange) error

// resolvingCluster is a limitedCluster that applies topic overrides and sets num.partitions.
type resolvingCluster struct {
	*limitedCluster
	partitions int32
}

func (c resolvingCluster) TopicSetting(t *metadata.Topic, name string) configdef.Value {
	return metadata.LocalConfig{Node: 1}.TopicSetting(c.Image(), t, name)
}

func (c resolvingCluster) Setting(name string) configdef.Value {
	if name == "num.partitions" {
		v, _ := configdef.Broker(name).Parse(fmt.Sprint(c.partitions))
		return v
	}
	return c.limitedCluster.Setting(name)
}

func createWith(n topicadmin.NewTopic) topicPath {
	return func(t *testing.T, c Cluster, change topicChange) error {
		n.Name, n.Partitions, n.Replicas, n.Configs = change.name, int(change.partitions), -1, change.configs
		_, err := topicadmin.Create(t.Context(), c, n)
		return err
	}
}

// creationPaths take the partition count from the change or from num.partitions, which is equal.
var creationPaths = map[string]topicPath{
	"CreateTopics": func(t *testing.T, c Cluster, change topicChange) error {
		r := createTopicsRequest([]string{change.name}, change.partitions, -1)
		r.ValidateOnly, r.TimeoutMillis = false, hangTimeoutMillis
		for name, value := range change.configs {
			r.Topics[0].Configs = append(r.Topics[0].Configs,
				kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
		}
		return kerr.ErrorForCode(callHandler[*kmsg.CreateTopicsResponse](t, c, createTopics, r).Topics[0].ErrorCode)
	},
	"auto-creation for Metadata and Streams": func(t *testing.T, c Cluster, change topicChange) error {
		return (&Call{Cluster: c}).autoCreateTopic(t.Context(), &topicadmin.NewTopic{
			Name: change.name, Partitions: -1, Replicas: -1, Configs: change.configs, Budget: new(topicadmin.Budget),
		})
	},
	"dead letters": func(t *testing.T, c Cluster, change topicChange) error {
		return topicadmin.Ensure(t.Context(), c, change.name, change.configs)
	},
	"mirror creation": createWith(topicadmin.NewTopic{Mirror: &metadata.TopicMirror{Name: "m"}}),
	"restore":         createWith(topicadmin.NewTopic{RestoredFrom: "point", TargetReplicas: 3}),
}

var alterationPaths = map[string]topicPath{
	"AlterConfigs": func(t *testing.T, c Cluster, change topicChange) error {
		want := kmsg.AlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: change.name}
		for name, value := range change.configs {
			want.Configs = append(want.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: name, Value: &value})
		}
		r := &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{want}}
		return kerr.ErrorForCode(callHandler[*kmsg.AlterConfigsResponse](t, c, alterConfigs, r).Resources[0].ErrorCode)
	},
	"IncrementalAlterConfigs": func(t *testing.T, c Cluster, change topicChange) error {
		r := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: change.name,
		}}}
		for name, value := range change.configs {
			r.Resources[0].Configs = append(r.Resources[0].Configs,
				kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
		}
		resp := callHandler[*kmsg.IncrementalAlterConfigsResponse](t, c, incrementalAlterConfigs, r)
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	},
	"mirror settings": func(t *testing.T, c Cluster, change topicChange) error {
		return topicadmin.SetConfigs(t.Context(), c, c.Image().Topics[change.name], change.configs)
	},
}

// growthPaths each add at least one replica to topic t, which has 3 replicas on 4 nodes.
var growthPaths = map[string]topicPath{
	"CreatePartitions": func(t *testing.T, c Cluster, _ topicChange) error {
		r := &kmsg.CreatePartitionsRequest{
			TimeoutMillis: hangTimeoutMillis, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: "t", Count: 2}},
		}
		resp := callHandler[*kmsg.CreatePartitionsResponse](t, c, createPartitions, r)
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	},
	"AlterPartitionAssignments": func(t *testing.T, c Cluster, _ topicChange) error {
		r := &kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: hangTimeoutMillis}
		r.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{
			Topic:      "t",
			Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: []int32{1, 2, 3, 4}}},
		}}
		resp := callHandler[*kmsg.AlterPartitionAssignmentsResponse](t, c, alterPartitionAssignments, r)
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	},
	"mirror partitions": func(t *testing.T, c Cluster, _ topicChange) error {
		return topicadmin.AddPartitions(t.Context(), c, c.Image().Topics["t"], 2, nil, nil, false)
	},
	"read replicas in the admin API": func(t *testing.T, c Cluster, _ topicChange) error {
		return topicadmin.SetReadOnlyReplicas(t.Context(), c, "t", 1)
	},
}

func TestEveryPathRejectsTheSameInput(t *testing.T) {
	type testCase struct {
		paths       map[string]topicPath
		change      topicChange
		maxReplicas int
		want        *kerr.Error
	}
	// A client may create an internal topic explicitly, which applies the internal defaults.
	implicitPaths := maps.Clone(creationPaths)
	delete(implicitPaths, "CreateTopics")
	deleting := map[string]string{"cleanup.policy": "delete"}
	cases := []testCase{
		{creationPaths, topicChange{"a/b", 1, nil}, 1000, kerr.InvalidTopicException},
		{creationPaths, topicChange{"__consumer.offsets", 1, nil}, 1000, kerr.InvalidTopicException},
		{creationPaths, topicChange{topicadmin.QuorumTopic, 1, nil}, 1000, kerr.InvalidRequest},
		{implicitPaths, topicChange{metadata.TransactionState, 1, nil}, 1000, kerr.InvalidTopicException},
		{creationPaths, topicChange{"n", topicadmin.MaxPartitionsPerRequest + 1, nil}, 1e6, kerr.PolicyViolation},
		{creationPaths, topicChange{"n", 1, nil}, 1, kerr.PolicyViolation},
		{growthPaths, topicChange{partitions: 1}, 1, kerr.PolicyViolation},
		{alterationPaths, topicChange{metadata.ConsumerOffsets, 1, deleting}, 1000, kerr.InvalidConfig},
	}
	for _, configs := range []map[string]string{
		{"no.such.setting": "1"},
		{"retention.ms": "soon"},
		{"troupe.value.schema.subjects": "a*b"},
		{"min.compaction.lag.ms": "10", "max.compaction.lag.ms": "5"},
		{"remote.storage.enable": "true", "cleanup.policy": "compact"},
	} {
		cases = append(cases, testCase{creationPaths, topicChange{"n", 1, configs}, 1000, kerr.InvalidConfig},
			testCase{alterationPaths, topicChange{"t", 1, configs}, 1000, kerr.InvalidConfig})
	}
	for _, tc := range cases {
		for name, path := range tc.paths {
			c := resolvingCluster{&limitedCluster{newFakeCluster(t, 4), tc.maxReplicas}, tc.change.partitions}
			if err := topicadmin.EnsureInternal(t.Context(), c, metadata.ConsumerOffsets); err != nil {
				t.Fatal(err)
			}
			before := c.Image().Topics
			if err := path(t, c, tc.change); protocol.Code(err) != tc.want.Code {
				t.Errorf("%s with %v: got %v, want %s", name, tc.change, err, tc.want.Message)
			}
			if !maps.Equal(c.Image().Topics, before) {
				t.Errorf("%s with %v changed the topics", name, tc.change)
			}
		}
	}
}

// The topics of a Streams topology count toward one request's partition limit.
func TestAutoCreationSharesThePartitionLimit(t *testing.T) {
	c, budget := &limitedCluster{newFakeCluster(t, 3), 1000}, new(topicadmin.Budget)
	budget.ReservePartitions(topicadmin.MaxPartitionsPerRequest)
	n := &topicadmin.NewTopic{Name: "n", Partitions: 1, Replicas: 1, Budget: budget}
	assertKafkaError(t, "one more partition", (&Call{Cluster: c}).autoCreateTopic(t.Context(), n),
		kerr.PolicyViolation, "partitions per request")
}

// pendingFileCluster has an unapplied startup file that declares the topic "declared".
type pendingFileCluster struct{ *limitedCluster }

func (pendingFileCluster) IsTopicPending(name string) bool { return name == "declared" }

func TestAutoCreateSkipsTopicOfPendingStartupFile(t *testing.T) {
	c := pendingFileCluster{&limitedCluster{fakeCluster: newFakeCluster(t, 3), maxReplicas: 1000}}
	request := &kmsg.MetadataRequest{
		Version: 9, AllowAutoTopicCreation: true,
		Topics: []kmsg.MetadataRequestTopic{{Topic: new("declared")}, {Topic: new("other")}},
	}

	response := callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata, request)

	if got, want := response.Topics[0].ErrorCode, kerr.UnknownTopicOrPartition.Code; got != want {
		t.Errorf("got error code %d for the declared topic, want %d", got, want)
	}
	if c.Image().Topics["declared"] != nil {
		t.Error("the declared topic was created with default settings")
	}
	if c.Image().Topics["other"] == nil {
		t.Error("the undeclared topic was not created")
	}
}
