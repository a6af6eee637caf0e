package broker_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/storage/memory"
)

// crowd is a broker with many topics. One of them has a record, which a group has yet to read.
type crowd struct {
	*broker.Broker
	admin  *kadm.Client
	topics int
}

// atOnce is how many topics of a crowd are made by one request.
const atOnce = 200

func newCrowd(t testing.TB) *crowd {
	t.Helper()
	one := alone(t, memory.New(), func(c *broker.Config) { c.Node.Memory = 2 << 30 })
	t.Cleanup(func() { stop(t, one) })
	client, err := kgo.NewClient(kgo.SeedBrokers(one.Addresses().Kafka[0].Advertised))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	c := &crowd{Broker: one, admin: kadm.NewClient(client)}
	c.grow(t, atOnce)
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "topic-00099", Value: []byte("v")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	at := kadm.Offsets{}
	at.AddOffset("topic-00099", 0, 0, -1)
	if err := c.admin.CommitAllOffsets(t.Context(), "billing", at); err != nil {
		t.Fatal(err)
	}
	return c
}

// grow makes topics until there are so many.
func (c *crowd) grow(t testing.TB, to int) {
	t.Helper()
	for ; c.topics < to; c.topics += atOnce {
		names := make([]string, atOnce)
		for i := range names {
			names[i] = fmt.Sprintf("topic-%05d", c.topics+i)
		}
		made, err := c.admin.CreateTopics(t.Context(), 1, 1, nil, names...)
		if err == nil {
			err = made.Error()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Bytes that a page may allocate, in the node and in its client, for a topic that it does not show.
const (
	noneOfThem = 20   // for what else the process does meanwhile
	judged     = 100  // the health of all partitions is judged, and no idle replica is asked
	listed     = 1000 // the metadata of all topics is read, and not kept
)

// crowdPages are the pages that ask the cluster about topics, or could.
var crowdPages = []struct {
	path  string
	bytes int64
}{
	{"", judged}, {"nodes/1", judged + listed}, {"nodes/1?leads=1&page=3", judged + listed},
	{"topics", listed}, {"topics?find=TOPIC-000", listed}, {"topics?ailing=1", listed},
	{"topics/topic-00099", noneOfThem}, {"topics/topic-00099/0", judged}, {"topics/topic-00099/messages", noneOfThem},
	{"topics/topic-00099/0/0", noneOfThem}, {"topics/topic-00099/new", noneOfThem},
	{"groups", noneOfThem}, {"group?name=billing", noneOfThem}, {"group/reset?name=billing", noneOfThem},
	{"transactions", noneOfThem}, {"access", noneOfThem}, {"quotas", noneOfThem},
}

// BenchmarkConsole measures pages of a cluster with 10,000 topics, each of which is to take less
// than 100 ms; of one with 200 if it is only to be seen that it works (-short).
func BenchmarkConsole(b *testing.B) {
	c := newCrowd(b)
	if !testing.Short() {
		c.grow(b, 10_000)
	}
	for _, page := range crowdPages {
		b.Run("/"+page.path, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				look(b, c.Broker, "/console/"+page.path)
			}
		})
	}
}
