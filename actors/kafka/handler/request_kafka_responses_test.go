package handler_test

import (
	"context"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// mustRequest sends r at the negotiated version and returns the response.
func mustRequest[R any](c *cluster, r kmsg.Request) R {
	c.Helper()
	got, err := c.Request(c.ctx, r)
	if err != nil {
		c.Fatalf("%T: %v", r, err)
	}
	return got.(any).(R)
}

// Without an authorizer, all operations are reported as authorized. The expected values come from
// Kafka 4.4.
func TestAuthorizedOperations(t *testing.T) {
	c := newCluster(t, nil)
	m := kmsg.NewPtrMetadataRequest()
	m.IncludeTopicAuthorizedOperations = true
	if got := mustRequest[*kmsg.MetadataResponse](c, m); got.Topics[0].AuthorizedOperations != 3576 {
		t.Errorf("topic operations = %d, want 3576", got.Topics[0].AuthorizedOperations)
	}
	d := kmsg.NewPtrDescribeClusterRequest()
	d.IncludeClusterAuthorizedOperations = true
	if got := mustRequest[*kmsg.DescribeClusterResponse](c, d); got.ClusterAuthorizedOperations != 8096 {
		t.Errorf("cluster operations = %d, want 8096", got.ClusterAuthorizedOperations)
	}
	if got := mustRequest[*kmsg.DescribeClusterResponse](c,
		kmsg.NewPtrDescribeClusterRequest()); got.ClusterAuthorizedOperations != -2147483648 {
		t.Errorf("unrequested operations = %d, want math.MinInt32", got.ClusterAuthorizedOperations)
	}
}

// Security, transaction and quota APIs respond as Kafka does when those features are unused.
func TestResponsesWithSecurityDisabled(t *testing.T) {
	c := newCluster(t, nil)
	if got := mustRequest[*kmsg.DescribeACLsResponse](c,
		kmsg.NewPtrDescribeACLsRequest()); got.ErrorCode != kerr.SecurityDisabled.Code {
		t.Errorf("ACLs: %+v", got)
	}
	create := kmsg.NewPtrCreateACLsRequest()
	create.Creations = make([]kmsg.CreateACLsRequestCreation, 2)
	if got := mustRequest[*kmsg.CreateACLsResponse](c, create); len(got.Results) != 2 ||
		got.Results[1].ErrorCode != kerr.SecurityDisabled.Code {
		t.Errorf("new ACLs: %+v", got)
	}
	if got := mustRequest[*kmsg.DescribeDelegationTokenResponse](c,
		kmsg.NewPtrDescribeDelegationTokenRequest()); got.ErrorCode != kerr.DelegationTokenRequestNotAllowed.Code {
		t.Errorf("tokens: %+v", got)
	}
	if got := mustRequest[*kmsg.DescribeClientQuotasResponse](c,
		kmsg.NewPtrDescribeClientQuotasRequest()); got.ErrorCode != 0 || len(got.Entries) != 0 {
		t.Errorf("quotas: %+v", got)
	}
	users := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest()
	for _, name := range []string{"a", "b", "a"} {
		users.Users = append(users.Users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: name})
	}
	if got := mustRequest[*kmsg.DescribeUserSCRAMCredentialsResponse](c, users); len(got.Results) != 2 ||
		got.Results[0].ErrorCode != kerr.DuplicateResource.Code ||
		got.Results[1].ErrorCode != kerr.ResourceNotFound.Code {
		t.Errorf("users: %+v", got)
	}
	list := kmsg.NewPtrListTransactionsRequest()
	list.StateFilters = []string{"Ongoing", "nonsense"}
	if got := mustRequest[*kmsg.ListTransactionsResponse](c, list); got.ErrorCode != 0 ||
		len(got.TransactionStates) != 0 ||
		len(got.UnknownStateFilters) != 1 || got.UnknownStateFilters[0] != "nonsense" {
		t.Errorf("transactions: %+v", got)
	}
	unregister := kmsg.NewPtrUnregisterBrokerRequest()
	unregister.BrokerID = 77
	if got := mustRequest[*kmsg.UnregisterBrokerResponse](c,
		unregister); got.ErrorCode != kerr.BrokerIDNotRegistered.Code {
		t.Errorf("unknown broker: got %+v, want BROKER_ID_NOT_REGISTERED", got)
	}
}

// Following the cursor returns every partition exactly once.
func TestPartitionsAreDescribedInPages(t *testing.T) {
	c := newCluster(t, nil)
	more := kmsg.NewPtrCreatePartitionsRequest()
	wanted := kmsg.NewCreatePartitionsRequestTopic()
	wanted.Topic, wanted.Count = c.topic, 5
	more.Topics, more.TimeoutMillis = append(more.Topics, wanted), hangTimeoutMillis
	if got := mustRequest[*kmsg.CreatePartitionsResponse](c, more); got.Topics[0].ErrorCode != 0 {
		t.Fatalf("%+v", got)
	}
	r := kmsg.NewPtrDescribeTopicPartitionsRequest()
	r.Topics = []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: c.topic}, {Topic: "missing"}, {Topic: c.topic}}
	r.ResponsePartitionLimit = 2
	seen := make(map[int32]int)
	for page := 0; ; page++ {
		got := mustRequest[*kmsg.DescribeTopicPartitionsResponse](c, r)
		count := 0
		for _, topic := range got.Topics {
			if *topic.Topic == "missing" {
				if page > 0 || topic.ErrorCode != kerr.UnknownTopicOrPartition.Code {
					t.Errorf("page %d: %+v", page, topic)
				}
				continue
			}
			for _, p := range topic.Partitions {
				seen[p.Partition]++
				count++
			}
		}
		if count > 2 || page > 3 {
			t.Fatalf("page %d has %d partitions", page, count)
		}
		if got.NextCursor == nil {
			break
		}
		r.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{
			Topic: got.NextCursor.Topic, Partition: got.NextCursor.Partition,
		}
	}
	if len(seen) != 5 || seen[0] != 1 || seen[4] != 1 {
		t.Errorf("partitions seen: %v", seen)
	}
}

// Topics and brokers are listed with their resource types, and unsupported types are rejected.
func TestConfigResourcesAreListed(t *testing.T) {
	c := newCluster(t, nil)
	got := mustRequest[*kmsg.ListConfigResourcesResponse](c, kmsg.NewPtrListConfigResourcesRequest())
	types := make(map[int8]string)
	for _, r := range got.ConfigResources {
		types[r.Type] += r.Name
	}
	if types[2] != "t" || types[4] != "1" || types[8] != "1" || len(types) != 3 {
		t.Errorf("%v", types)
	}
	r := kmsg.NewPtrListConfigResourcesRequest()
	r.ResourceTypes = []int8{3}
	if got := mustRequest[*kmsg.ListConfigResourcesResponse](c, r); got.ErrorCode != kerr.UnsupportedVersion.Code {
		t.Errorf("unknown resource type: got %+v, want UNSUPPORTED_VERSION", got)
	}
}

// A client that reaches the wrong node or cluster receives REBOOTSTRAP_REQUIRED.
func TestApiVersionsDetectsMisroutedClient(t *testing.T) {
	c := newCluster(t, nil)
	cluster := mustRequest[*kmsg.DescribeClusterResponse](c, kmsg.NewPtrDescribeClusterRequest()).ClusterID
	other := "another"
	for name, test := range map[string]struct {
		cluster *string
		node    int32
		want    int16
	}{
		"no IDs":                 {nil, -1, 0},
		"matching IDs":           {&cluster, 1, 0},
		"the cluster only":       {&cluster, -1, kerr.InvalidRequest.Code},
		"the node only":          {nil, 1, kerr.InvalidRequest.Code},
		"another node":           {&cluster, 2, kerr.RebootstrapRequired.Code},
		"another cluster":        {&other, 1, kerr.RebootstrapRequired.Code},
		"wrong cluster and node": {&other, 9, kerr.RebootstrapRequired.Code},
	} {
		r := kmsg.NewPtrApiVersionsRequest()
		r.ClientSoftwareName, r.ClientSoftwareVersion, r.ClusterID, r.NodeID = "test", "1", test.cluster, test.node
		got, err := c.SeedBrokers()[0].Request(context.Background(), r)
		if err != nil {
			t.Fatal(err)
		}
		if code := got.(*kmsg.ApiVersionsResponse).ErrorCode; code != test.want {
			t.Errorf("%s: %d, want %d", name, code, test.want)
		}
	}
}

// Kafka's features are advertised and cannot be set to unsupported levels.
func TestKafkaFeatureLevels(t *testing.T) {
	c := newCluster(t, nil)
	got := mustRequest[*kmsg.ApiVersionsResponse](c, kmsg.NewPtrApiVersionsRequest())
	supported, finalized := make(map[string]int16), make(map[string]int16)
	for _, f := range got.SupportedFeatures {
		supported[f.Name] = f.MaxVersion
	}
	for _, f := range got.FinalizedFeatures {
		finalized[f.Name] = f.MaxVersionLevel
	}
	if supported["metadata.version"] != 33 || finalized["metadata.version"] != 33 ||
		finalized["troupe.version"] != metadata.Features[metadata.ClusterVersion].Max {
		t.Errorf("supported %v, finalized %v", supported, finalized)
	}
	if _, ok := supported["group.version"]; !ok {
		t.Errorf("group.version is missing from the supported features %v", supported)
	}
	for name, test := range map[string]struct {
		feature string
		level   int16
		want    int16
	}{
		"current level":   {"metadata.version", 33, 0},
		"another":         {"group.version", 2, kerr.InvalidUpdateVersion.Code},
		"unknown feature": {"nonsense", 1, kerr.InvalidUpdateVersion.Code},
	} {
		r := kmsg.NewPtrUpdateFeaturesRequest()
		u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
		u.Feature, u.MaxVersionLevel, u.UpgradeType = test.feature, test.level, 1
		r.FeatureUpdates = append(r.FeatureUpdates, u)
		if got := mustRequest[*kmsg.UpdateFeaturesResponse](c, r); got.ErrorCode != test.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// describeConfigs returns the named settings of a resource, with synonyms and documentation.
func (c *cluster) describeConfigs(
	kind kmsg.ConfigResourceType, name string, settings ...string,
) kmsg.DescribeConfigsResponseResource {
	c.Helper()
	r := kmsg.NewPtrDescribeConfigsRequest()
	want := kmsg.NewDescribeConfigsRequestResource()
	want.ResourceType, want.ResourceName, want.ConfigNames = kind, name, settings
	r.Resources, r.IncludeSynonyms, r.IncludeDocumentation = append(r.Resources, want), true, true
	return mustRequest[*kmsg.DescribeConfigsResponse](c, r).Resources[0]
}

// alterConfig applies one operation to a setting and returns the error code.
func (c *cluster) alterConfig(
	kind kmsg.ConfigResourceType, resource, name string, op kmsg.IncrementalAlterConfigOp, value string,
) int16 {
	c.Helper()
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	want, config :=
		kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	config.Name, config.Op, config.Value = name, op, &value
	want.ResourceType, want.ResourceName, want.Configs = kind, resource, append(want.Configs, config)
	r.Resources = append(r.Resources, want)
	return mustRequest[*kmsg.IncrementalAlterConfigsResponse](c, r).Resources[0].ErrorCode
}

// The broker configuration includes static settings, dynamic settings and compatibility settings
// that are documented as having no effect. Unknown settings are stored, but their values are
// hidden.
func TestBrokerConfigDescribeAndAlter(t *testing.T) {
	c := newCluster(t, nil)
	const broker, set = kmsg.ConfigResourceTypeBroker, kmsg.IncrementalAlterConfigOpSet
	all := make(map[string]kmsg.DescribeConfigsResponseResourceConfig)
	for _, config := range c.describeConfigs(broker, "1").Configs {
		all[config.Name] = config
	}
	for name, want := range map[string]string{
		"node.id":       "1",
		"listeners":     "PLAINTEXT://127.0.0.1:0",
		"process.roles": "broker,controller",
	} {
		if got := all[name]; got.Value == nil || *got.Value != want ||
			got.Source != kmsg.ConfigSourceStaticBrokerConfig {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if got := all["num.replica.fetchers"]; got.Documentation == nil ||
		*got.Documentation != "Has no effect: partitions replicate through Raft." {
		t.Errorf("compatibility setting is not documented as having no effect: %+v", got)
	}
	for name, test := range map[string]struct {
		setting, value string
		want           int16
	}{
		"dynamic":    {"log.cleaner.backoff.ms", "20000", 0},
		"unknown":    {"foo.bar", "secret", 0},
		"static":     {"num.partitions", "2", kerr.InvalidRequest.Code},
		"wrong":      {"message.max.bytes", "-4", kerr.InvalidRequest.Code},
		"too long":   {strings.Repeat("x", 250), "1", kerr.InvalidConfig.Code},
		"too large":  {"foo.large", strings.Repeat("x", 4097), kerr.InvalidConfig.Code},
		"nameless":   {"", "1", kerr.InvalidRequest.Code},
		"no effect":  {"num.network.threads", "4", 0},
		"wrong type": {"log.cleaner.backoff.ms", "often", kerr.InvalidRequest.Code},
	} {
		if got := c.alterConfig(broker, "1", test.setting, set, test.value); got != test.want {
			t.Errorf("%s (%s): %d, want %d", name, test.setting, got, test.want)
		}
	}
	stored := c.describeConfigs(broker, "1", "foo.bar").Configs
	if len(stored) != 1 || stored[0].Value != nil || !stored[0].IsSensitive {
		t.Errorf("unknown setting: got %+v, want one sensitive entry without a value", stored)
	}
	for i := range 110 {
		if code := c.alterConfig(broker, "1", "foo."+strconv.Itoa(i), set, "1"); code != 0 {
			if i < 99 || code != kerr.InvalidConfig.Code {
				t.Errorf("unknown setting %d: %d", i, code)
			}
			return
		}
	}
	t.Error("the limit on unknown settings was not enforced")
}

// Values that a topic inherits from the broker are listed under the broker setting's name.
func TestTopicSynonymsUseBrokerNames(t *testing.T) {
	c := newCluster(t, map[string]string{"cleanup.policy": "compact"})
	got := c.describeConfigs(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "max.message.bytes").Configs
	names := make(map[string]bool)
	for _, config := range got {
		for _, s := range config.ConfigSynonyms {
			names[s.Name] = true
		}
	}
	if !names["cleanup.policy"] || !names["log.cleanup.policy"] || !names["message.max.bytes"] ||
		names["max.message.bytes"] {
		t.Errorf("synonyms %v", names)
	}
}

// Altering the BROKER_LOGGER resource changes the node's log level.
func TestBrokerLoggerChangesLogLevel(t *testing.T) {
	c := newCluster(t, nil)
	const logger, set = kmsg.ConfigResourceTypeBrokerLogger, kmsg.IncrementalAlterConfigOpSet
	level := func() string {
		configs := c.describeConfigs(logger, "1").Configs
		if len(configs) != 1 || configs[0].Name != "root" {
			t.Fatalf("%+v", configs)
		}
		return *configs[0].Value
	}
	if level() != "ERROR" {
		t.Errorf("initial level = %s, want ERROR", level())
	}
	for _, test := range []struct {
		resource, name, value string
		op                    kmsg.IncrementalAlterConfigOp
		want                  int16
	}{
		{"1", "root", "DEBUG", set, 0},
		{"1", "root", "LOUD", set, kerr.InvalidConfig.Code},
		{"1", "kafka.server", "INFO", set, kerr.InvalidConfig.Code},
		{"1", "root", "", kmsg.IncrementalAlterConfigOpDelete, kerr.InvalidRequest.Code},
		{"1", "root", "INFO", kmsg.IncrementalAlterConfigOpAppend, kerr.InvalidRequest.Code},
		{"", "root", "INFO", set, kerr.InvalidRequest.Code},
	} {
		if got := c.alterConfig(logger, test.resource, test.name, test.op, test.value); got != test.want {
			t.Errorf("%+v: %d", test, got)
		}
	}
	if level() != "DEBUG" {
		t.Errorf("level = %s, want DEBUG", level())
	}
}

// DescribeProducers returns each producer's epoch and last sequence, and an error for unknown
// partitions.
func TestProducersAreDescribed(t *testing.T) {
	c := newCluster(t, nil)
	producer := c.newClient(kgo.DefaultProduceTopic(c.topic))
	defer producer.Close()
	for range 3 {
		if err := producer.ProduceSync(c.ctx, &kgo.Record{Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	producerID, epoch, err := producer.ProducerID(c.ctx)
	if err != nil {
		t.Fatal(err)
	}
	r := kmsg.NewPtrDescribeProducersRequest()
	r.Topics = []kmsg.DescribeProducersRequestTopic{
		{Topic: c.topic, Partitions: []int32{0, 9}}, {Topic: "missing", Partitions: []int32{0}},
	}
	raw, err := c.SeedBrokers()[0].Request(c.ctx, r)
	if err != nil {
		t.Fatal(err)
	}
	got := raw.(*kmsg.DescribeProducersResponse)
	existing := got.Topics[0].Partitions[0]
	if existing.ErrorCode != 0 || len(existing.ActiveProducers) != 1 {
		t.Fatalf("%+v", existing)
	}
	if p := existing.ActiveProducers[0]; p.ProducerID != producerID || p.ProducerEpoch != int32(epoch) ||
		p.LastSequence != 2 || p.CurrentTxnStartOffset != -1 {
		t.Errorf("%+v, want producer %d in epoch %d", p, producerID, epoch)
	}
	if got.Topics[0].Partitions[1].ErrorCode != kerr.UnknownTopicOrPartition.Code ||
		got.Topics[1].Partitions[0].ErrorCode != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("got %+v, want UNKNOWN_TOPIC_OR_PARTITION for the missing topic and partition", got)
	}
}
