package broker_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/storage/memory"
)

// manyTopicsBroker is a broker with many topics. One topic has a record that a group has not yet
// consumed.
type manyTopicsBroker struct {
	*broker.Broker
	admin  *kadm.Client
	topics int
}

// topicsPerRequest is the number of topics in each CreateTopics request.
const topicsPerRequest = 200

func newManyTopicsBroker(t testing.TB) *manyTopicsBroker {
	t.Helper()
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) { c.MemoryLimit = 2 << 30 })
	t.Cleanup(func() { stopBrokers(t, b) })
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addresses().Kafka[0].Advertised))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	c := &manyTopicsBroker{Broker: b, admin: kadm.NewClient(client)}
	c.createTopicsUpTo(t, topicsPerRequest)
	if err := client.ProduceSync(t.Context(),
		&kgo.Record{Topic: "topic-00099", Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	offsets := kadm.Offsets{}
	offsets.AddOffset("topic-00099", 0, 0, -1)
	if err := c.admin.CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	return c
}

// createTopicsUpTo creates topics until at least total exist.
func (b *manyTopicsBroker) createTopicsUpTo(t testing.TB, total int) {
	t.Helper()
	for ; b.topics < total; b.topics += topicsPerRequest {
		names := make([]string, topicsPerRequest)
		for i := range names {
			names[i] = fmt.Sprintf("topic-%05d", b.topics+i)
		}
		created, err := b.admin.CreateTopics(t.Context(), 1, 1, nil, names...)
		if err == nil {
			err = created.Error()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Maximum bytes that a page may allocate, in the node and its client, per topic that it does not
// display.
const (
	baselineBytes     = 20   // allowance for background activity
	healthCheckBytes  = 100  // evaluates the health of all partitions without querying idle replicas
	metadataListBytes = 1000 // reads the metadata of all topics without retaining it
)

// pageAllocationBudgets lists the pages that may query topics, with their per-topic allocation
// limits.
var pageAllocationBudgets = []struct {
	path  string
	bytes int64
}{
	{"", healthCheckBytes}, {"nodes/1", healthCheckBytes + metadataListBytes},
	{"nodes/1?leads=1&page=3", healthCheckBytes + metadataListBytes},
	{"topics", metadataListBytes}, {"topics?find=TOPIC-000", metadataListBytes}, {"topics?ailing=1", metadataListBytes},
	{"topics/topic-00099", baselineBytes}, {"topics/topic-00099/0", healthCheckBytes},
	{"topics/topic-00099/messages", baselineBytes},
	{"topics/topic-00099/0/0", baselineBytes}, {"topics/topic-00099/new", baselineBytes},
	{"groups", baselineBytes}, {"group?name=billing", baselineBytes}, {"group/reset?name=billing", baselineBytes},
	{"transactions", baselineBytes}, {"access", baselineBytes}, {"quotas", baselineBytes},
}

// BenchmarkConsole measures page latency with 10,000 topics, or 200 with -short. The target is
// under 100 ms per page.
func BenchmarkConsole(b *testing.B) {
	c := newManyTopicsBroker(b)
	if !testing.Short() {
		c.createTopicsUpTo(b, 10_000)
	}
	for _, page := range pageAllocationBudgets {
		b.Run("/"+page.path, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				getPage(b, c.Broker, "/console/"+page.path)
			}
		})
	}
}
