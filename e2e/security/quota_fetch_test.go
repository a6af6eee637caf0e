package security

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// quotaClient is a client with a new connection that has not been throttled.
type quotaClient struct {
	*testing.T
	client *kgo.Client
	topic  kadm.TopicDetail
}

const (
	quotaRecordBytes = 400_000 // size of each produced value
	lowRate          = 100     // bytes per second; one record takes about an hour
	highRate         = 100_000 // bytes per second; one record takes four seconds
	quotaGroup       = "sharing"
)

// startOrdersCluster starts a node with the topic orders and returns it with a client factory.
func startOrdersCluster(
	t *testing.T,
) (*troupetest.Cluster, func(t *testing.T, id string, options ...kgo.Opt) quotaClient) {
	c := inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("orders", 1))
	topic := must(kadm.NewClient(c.Client()).ListTopics(t.Context(), "orders"))(t)["orders"]
	return c, func(t *testing.T, id string, options ...kgo.Opt) quotaClient {
		return quotaClient{
			t, c.Client(append(options, kgo.ClientID(id), kgo.ProducerBatchCompression(kgo.NoCompression()))...), topic,
		}
	}
}

// Throttling mutes only one connection, but a client over its quota must not receive records by
// reconnecting.
func TestFetchQuotaNotBypassedByReconnecting(t *testing.T) {
	c, connect := startOrdersCluster(t)
	prepareShareBacklog(t, c, connect(t, "other"))
	for _, w := range []struct {
		name string
		use  func(quotaClient) (served bool)
	}{
		{"Fetch", quotaClient.fetchReturnsRecords},
		{"ShareFetch", quotaClient.shareFetchReturnsRecords},
	} {
		t.Run(w.name, func(t *testing.T) {
			setClientQuota(t, c, w.name, "consumer_byte_rate", lowRate)
			for i, want := range []bool{true, false, false} {
				var h throttleRecorder
				served := w.use(connect(t, w.name, kgo.WithHooks(&h)))
				if throttle := time.Duration(h.maxThrottle.Load()); served != want || throttle < 10*time.Second {
					t.Errorf("connection %d: got served=%v, want %v; throttle time %v, want at least 10s",
						i, served, want, throttle)
				}
			}
			setClientQuota(t, c, w.name, "consumer_byte_rate", highRate)
			if !w.use(connect(t, w.name)) {
				t.Error("client within its quota received no records")
			}
		})
	}
}

// Limiting the response size bounds the throttle time that one fetch can cause.
func TestFetchSizeLimitedToTenSecondsOfQuota(t *testing.T) {
	c, connect := startOrdersCluster(t)
	for range 5 {
		connect(t, "other").write()
	}
	setClientQuota(t, c, "greedy", "consumer_byte_rate", 100_000)
	if n := connect(t, "greedy").fetch(50 << 20); n < quotaRecordBytes || n > 1_000_000 {
		t.Errorf("got %d record bytes, want between one record and 1 MB", n)
	}
}

// write writes a batch of one record.
func (c quotaClient) write() {
	if err := c.client.ProduceSync(c.Context(), &kgo.Record{
		Topic: c.topic.Topic, Value: make([]byte, quotaRecordBytes),
	}).FirstErr(); err != nil {
		c.Fatal(err)
	}
}

func (c quotaClient) fetchReturnsRecords() bool { return c.fetch(1) > 0 }

// fetch reads from offset 0 and returns the number of record bytes received.
func (c quotaClient) fetch(maxBytes int32) int {
	r, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	r.MaxBytes, r.MinBytes, r.MaxWaitMillis, r.SessionEpoch, p.PartitionMaxBytes = maxBytes, 1, 500, -1, maxBytes
	r.Topics = []kmsg.FetchRequestTopic{
		{Topic: c.topic.Topic, TopicID: c.topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}},
	}
	got := must(r.RequestWith(c.Context(), c.client.Broker(1)))(c.T).Topics[0].Partitions[0]
	if got.ErrorCode != 0 || got.HighWatermark == 0 {
		c.Fatalf("%+v", got)
	}
	return len(got.RecordBatches)
}

func (c quotaClient) shareFetchReturnsRecords() bool {
	r := kmsg.NewPtrShareFetchRequest()
	r.GroupID, r.MemberID = kmsg.StringPtr(quotaGroup), kmsg.StringPtr(rand.Text())
	r.MaxBytes, r.MinBytes, r.MaxRecords, r.BatchSize, r.MaxWaitMillis = 1, 1, 1, 1, 30_000
	r.Topics = []kmsg.ShareFetchRequestTopic{
		{TopicID: c.topic.ID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)},
	}
	got := must(r.RequestWith(c.Context(), c.client.Broker(1)))(c.T)
	if got.ErrorCode != 0 || got.Topics[0].Partitions[0].ErrorCode != 0 {
		c.Fatalf("%+v", got)
	}
	return len(got.Topics[0].Partitions[0].Records) > 0
}

// prepareShareBacklog creates an empty share group with unconsumed records.
func prepareShareBacklog(t *testing.T, c *troupetest.Cluster, writer quotaClient) {
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: quotaGroup,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")},
		},
	}}
	if got := must(r.RequestWith(t.Context(), c.Client()))(t); got.Resources[0].ErrorCode != 0 {
		t.Fatalf("%+v", got)
	}
	member := c.Client(kgo.ShareGroup(quotaGroup), kgo.ConsumeTopics(writer.topic.Topic))
	writer.write()
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	member.Close()
	for range 4 {
		writer.write()
	}
}
