package access

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// using is a client with a connection of its own, which has never been told to be silent.
type using struct {
	*testing.T
	client *kgo.Client
	topic  kadm.TopicDetail
}

const (
	usedAtOnce = 400_000 // bytes that a request writes or reads
	little     = 100     // bytes a second, by which that takes an hour
	plenty     = 100_000 // by which it takes seconds
	group      = "sharing"
)

// orders starts a node with a topic, and returns what makes a client of an id for it.
func orders(t *testing.T) (*troupetest.Cluster, func(t *testing.T, id string, options ...kgo.Opt) using) {
	c := troupetest.Start(t, troupetest.Nodes(1), troupetest.Topic("orders", 1))
	topic := must(kadm.NewClient(c.Client()).ListTopics(t.Context(), "orders"))(t)["orders"]
	return c, func(t *testing.T, id string, options ...kgo.Opt) using {
		return using{t, c.Client(append(options, kgo.ClientID(id), kgo.ProducerBatchCompression(kgo.NoCompression()))...), topic}
	}
}

// Silence is kept by a connection. Who opens another one for each fetch reads no more for it.
func TestWhoIsOverdrawnReadsNothing(t *testing.T) {
	c, connect := orders(t)
	shareFromTheStart(t, c, connect(t, "other"))
	for _, w := range []struct {
		name string
		use  func(using) (served bool)
	}{
		{"Fetch", using.reads},
		{"ShareFetch", using.shares},
	} {
		t.Run(w.name, func(t *testing.T) {
			allow(t, c, w.name, "consumer_byte_rate", little)
			for i, want := range []bool{true, false, false} {
				var h told
				served := w.use(connect(t, w.name, kgo.WithHooks(&h)))
				if silent := time.Duration(h.longest.Load()); served != want || silent < 10*time.Second {
					t.Errorf("connection %d: served %v, want %v; to be silent for %v", i, served, want, silent)
				}
			}
			allow(t, c, w.name, "consumer_byte_rate", plenty)
			if !w.use(connect(t, w.name)) {
				t.Error("not served when nothing is owed")
			}
		})
	}
}

// A consumer that takes all it may in an answer is not silent for long.
func TestAnAnswerHasTenSecondsOfAQuota(t *testing.T) {
	c, connect := orders(t)
	for range 5 {
		connect(t, "other").write()
	}
	allow(t, c, "greedy", "consumer_byte_rate", 100_000)
	if n := connect(t, "greedy").fetch(50 << 20); n < usedAtOnce || n > 1_000_000 {
		t.Errorf("an answer has %d bytes", n)
	}
}

// write writes a batch of one record.
func (u using) write() {
	if err := u.client.ProduceSync(u.Context(), &kgo.Record{Topic: u.topic.Topic, Value: make([]byte, usedAtOnce)}).FirstErr(); err != nil {
		u.Fatal(err)
	}
}

func (u using) reads() bool { return u.fetch(1) > 0 }

// fetch reads from the start, and returns how many bytes of records it got.
func (u using) fetch(most int32) int {
	r, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	r.MaxBytes, r.MinBytes, r.MaxWaitMillis, r.SessionEpoch, p.PartitionMaxBytes = most, 1, 500, -1, most
	r.Topics = []kmsg.FetchRequestTopic{{Topic: u.topic.Topic, TopicID: u.topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	got := must(r.RequestWith(u.Context(), u.client.Broker(1)))(u.T).Topics[0].Partitions[0]
	if got.ErrorCode != 0 || got.HighWatermark == 0 {
		u.Fatalf("%+v", got)
	}
	return len(got.RecordBatches)
}

func (u using) shares() bool {
	r := kmsg.NewPtrShareFetchRequest()
	r.GroupID, r.MemberID = kmsg.StringPtr(group), kmsg.StringPtr(rand.Text())
	r.MaxBytes, r.MinBytes, r.MaxRecords, r.BatchSize, r.MaxWaitMillis = 1, 1, 1, 1, 30_000
	r.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: u.topic.ID, Partitions: make([]kmsg.ShareFetchRequestTopicPartition, 1)}}
	got := must(r.RequestWith(u.Context(), u.client.Broker(1)))(u.T)
	if got.ErrorCode != 0 || got.Topics[0].Partitions[0].ErrorCode != 0 {
		u.Fatalf("%+v", got)
	}
	return len(got.Topics[0].Partitions[0].Records) > 0
}

// shareFromTheStart leaves a share group without members, and records that wait for some.
func shareFromTheStart(t *testing.T, c *troupetest.Cluster, writer using) {
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")}},
	}}
	if got := must(r.RequestWith(t.Context(), c.Client()))(t); got.Resources[0].ErrorCode != 0 {
		t.Fatalf("%+v", got)
	}
	member := c.Client(kgo.ShareGroup(group), kgo.ConsumeTopics(writer.topic.Topic))
	writer.write()
	if err := member.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	member.Close()
	for range 4 {
		writer.write()
	}
}
