package handler

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// hangTimeoutMillis is the timeout of requests that must not time out.
const hangTimeoutMillis = int32(polltest.HangTimeout / time.Millisecond)

// limitedCluster is a fakeCluster with default settings and a per-node replica limit.
type limitedCluster struct {
	*fakeCluster
	maxReplicas int
}

func (c *limitedCluster) MaxReplicasPerNode() int { return c.maxReplicas }

func (c *limitedCluster) SessionBytes() int64 { return 1 << 20 }

func (c *limitedCluster) TopicSetting(_ *metadata.Topic, name string) configdef.Value {
	return configdef.Topic(name).DefaultValue()
}

func (c *limitedCluster) Self() metadata.NodeID               { return 1 }
func (c *limitedCluster) StaticSetting(string) (string, bool) { return "", false }
func (c *limitedCluster) MetaLeader() metadata.NodeID         { return 1 }
func (c *limitedCluster) IsMetaLeader() bool                  { return true }

// callHandler runs handle on one request and returns the response. It fails the test after a
// minute.
func callHandler[R kmsg.Response](t *testing.T, c Cluster, handle func(*Call), body kmsg.Request) R {
	t.Helper()
	return awaitResponse[R](t, startHandler(t, c, handle, body))
}

// startHandler is like callHandler, but does not wait for the response.
func startHandler(t *testing.T, c Cluster, handle func(*Call), body kmsg.Request) *server.Pending {
	p := server.NewPending()
	closed := make(chan struct{})
	t.Cleanup(func() { close(closed) })
	handle(&Call{
		Request: &server.Request{
			Body:       body,
			Client:     fakeAddr("10.0.0.1:1"),
			Connection: &server.Connection{Closed: closed, Values: map[string]any{}},
		},
		Cluster: c, log: slog.New(slog.DiscardHandler), pending: p,
	})
	return p
}

func awaitResponse[R kmsg.Response](t *testing.T, p *server.Pending) R {
	t.Helper()
	polltest.Receive(t, "the response", p.Ready())
	return p.Response().(R)
}

// fakeAddr is a net.Addr for a test client.
type fakeAddr string

func (a fakeAddr) Network() string { return "tcp" }
func (a fakeAddr) String() string  { return string(a) }

// createTopicsRequest returns a validate-only request for topics with n partitions each.
func createTopicsRequest(names []string, n int32, replicas int16) *kmsg.CreateTopicsRequest {
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version, r.TimeoutMillis, r.ValidateOnly = 7, hangTimeoutMillis, true
	for _, name := range names {
		t := kmsg.NewCreateTopicsRequestTopic()
		t.Topic, t.NumPartitions, t.ReplicationFactor = name, n, replicas
		r.Topics = append(r.Topics, t)
	}
	return r
}

func TestPartitionLimitsCheckedBeforePlacement(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	for _, tc := range []struct {
		names    []string
		n        int32
		replicas int16
		want     *kerr.Error
		text     string
	}{
		{[]string{"one"}, 1<<31 - 1, 1, kerr.PolicyViolation, "per request"},
		{[]string{"one", "two"}, 5001, 1, kerr.PolicyViolation, "per request"},
		// With the existing topic, this exceeds 3,000 replicas.
		{[]string{"one"}, 1000, 3, kerr.PolicyViolation, "memory"},
		{[]string{"one"}, 999, 3, nil, ""},
		{[]string{"one"}, 0, 1, kerr.InvalidPartitions, ""},
		{[]string{"one"}, -2, 1, kerr.InvalidPartitions, ""},
	} {
		r := callHandler[*kmsg.CreateTopicsResponse](t, c, createTopics,
			createTopicsRequest(tc.names, tc.n, tc.replicas))
		for _, topic := range r.Topics {
			assertKafkaError(t, fmt.Sprintf("%v of %d", tc.names, tc.n),
				responseError(topic.ErrorCode, topic.ErrorMessage), tc.want, tc.text)
		}
	}
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Version, grow.TimeoutMillis, grow.ValidateOnly = 3, hangTimeoutMillis, true
	more := kmsg.NewCreatePartitionsRequestTopic()
	more.Topic = "t"
	for count, text := range map[int32]string{1<<31 - 1: "per request", 1001: "memory", 1000: ""} {
		more.Count = count
		grow.Topics = []kmsg.CreatePartitionsRequestTopic{more}
		got := callHandler[*kmsg.CreatePartitionsResponse](t, c, createPartitions, grow).Topics[0]
		want := kerr.PolicyViolation
		if text == "" {
			want = nil
		}
		assertKafkaError(t, fmt.Sprintf("topic t with %d partitions", count), responseError(got.ErrorCode, got.ErrorMessage), want, text)
	}
}

// responseError converts an error code and message to an error, or nil for code 0.
func responseError(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	text := ""
	if message != nil {
		text = *message
	}
	return fmt.Errorf("%w %s", kerr.ErrorForCode(code), text)
}

func TestDuplicateRequestEntriesHandledOnce(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	const times = 5000
	configs := kmsg.NewPtrDescribeConfigsRequest()
	configs.Version = 4
	topics := kmsg.NewPtrMetadataRequest()
	topics.Version = 12
	elect := kmsg.NewPtrElectLeadersRequest()
	elect.Version, elect.TimeoutMillis = 2, hangTimeoutMillis
	for range times {
		resource := kmsg.NewDescribeConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeTopic, "t"
		configs.Resources = append(configs.Resources, resource)
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = kmsg.StringPtr("t")
		topics.Topics = append(topics.Topics, topic)
		election := kmsg.NewElectLeadersRequestTopic()
		election.Topic, election.Partitions = "t", []int32{0, 0}
		elect.Topics = append(elect.Topics, election)
	}
	if n := len(callHandler[*kmsg.DescribeConfigsResponse](t, c, describeConfigs, configs).Resources); n != 1 {
		t.Errorf("DescribeConfigs returned %d resources, want 1", n)
	}
	if n := len(callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata, topics).Topics); n != 1 {
		t.Errorf("Metadata returned %d topics, want 1", n)
	}
	for i := range topics.Topics { // The name is ignored when an ID is set.
		topics.Topics[i].TopicID, topics.Topics[i].Topic = c.Image().Topics["t"].ID, kmsg.StringPtr(fmt.Sprint("t", i))
	}
	if n := len(callHandler[*kmsg.MetadataResponse](t, c, clusterMetadata, topics).Topics); n != 1 {
		t.Errorf("Metadata by ID returned %d topics, want 1", n)
	}
	if callHandler[*kmsg.ElectLeadersResponse](t, c, electLeaders, elect); len(c.transfers) != 1 {
		t.Errorf("got %d leadership transfers, want 1", len(c.transfers))
	}
}

func TestForEachConcurrentlyLimit(t *testing.T) {
	var active, peak, all atomic.Int64
	forEachConcurrently(actors.Goroutines{}, 1000, func(int) {
		n := active.Add(1)
		for m := peak.Load(); n > m && !peak.CompareAndSwap(m, n); m = peak.Load() {
		}
		all.Add(1)
		active.Add(-1)
	})
	if all.Load() != 1000 || peak.Load() > maxRequestConcurrency {
		t.Errorf("got %d calls with peak concurrency %d, want 1000 within maxRequestConcurrency",
			all.Load(), peak.Load())
	}
}

func TestDistinctPreservesOrder(t *testing.T) {
	got := distinct([]int{3, 1, 3, 2, 1}, func(n int) int { return n })
	if !slices.Equal(got, []int{3, 1, 2}) {
		t.Errorf("%v", got)
	}
	if distinct[int](nil, func(n int) int { return n }) != nil {
		t.Error("distinct(nil) is not nil")
	}
}

// expiredCluster is a cluster whose timeouts expire immediately. It counts the calls to Place.
type expiredCluster struct {
	*limitedCluster
	placed int
}

type expiredRuntime struct{ actors.Goroutines }

func (expiredRuntime) Timeout(ctx context.Context, _ time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	cancel()
	return ctx, cancel
}

func (c *expiredCluster) Runtime() actors.Runtime { return expiredRuntime{} }

func (c *expiredCluster) MetaLeader() metadata.NodeID { return 1 }

func (c *expiredCluster) Place(ctx context.Context, r supervisor.Request) (metadata.Result, error) {
	c.placed++
	return c.limitedCluster.Place(ctx, r)
}

// Auto-creation stops at the timeout, and clients retry the remaining topics.
func TestAutoCreateStopsAfterTimeout(t *testing.T) {
	l := &expiredCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 3), 1000}}
	r := kmsg.NewPtrMetadataRequest()
	r.Version, r.AllowAutoTopicCreation = 9, true
	for i := range 100 {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = kmsg.StringPtr(fmt.Sprint("new", i))
		r.Topics = append(r.Topics, topic)
	}
	got := callHandler[*kmsg.MetadataResponse](t, l, clusterMetadata, r)
	if l.placed > 0 || len(got.Topics) != 100 || got.Topics[99].ErrorCode != kerr.LeaderNotAvailable.Code {
		t.Errorf("got %d placements, %d topics and last error %v; want 0, 100 and LEADER_NOT_AVAILABLE",
			l.placed, len(got.Topics), kerr.ErrorForCode(got.Topics[99].ErrorCode))
	}
}

// The pattern is matched against every transactional ID, so its size and complexity are limited.
func TestListTransactionsLimitsPattern(t *testing.T) {
	for _, pattern := range []string{strings.Repeat("a", 2000), "(?:a{1000}|b{1000})", "a)|(b"} {
		r := kmsg.NewPtrListTransactionsRequest()
		r.Version, r.TransactionalIDPattern = 2, &pattern
		if got := callHandler[*kmsg.ListTransactionsResponse](t, newACLCluster(t),
			listTransactions, r); got.ErrorCode != kerr.InvalidRegularExpression.Code {
			t.Errorf("%.20s: %+v", pattern, got)
		}
	}
}
