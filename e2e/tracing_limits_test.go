package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/otlp"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// tracedNode is a single node that exports the spans of the topic "traced".
type tracedNode struct {
	*cluster.Cluster
	receiver *otlp.Receiver
}

func startTracedNode(t *testing.T, options ...cluster.Option) tracedNode {
	n := tracedNode{receiver: otlp.Listen(t), Cluster: newCluster(t, 1, options...)}
	skipUnlessTroupe(t, n.Cluster)
	n.Nodes[0].Args("--otlp.endpoint", n.receiver.URL())
	n.Nodes[0].Start()
	n.WaitReady()
	n.CreateTopicAt("traced", []int32{1})
	return n
}

// produceTraced writes one sampled record and returns its trace ID.
func produceTraced(t *testing.T, cl *kgo.Client, size int) string {
	t.Helper()
	trace, _, header := traceparent(true)
	produce(t, cl, &kgo.Record{Topic: "traced", Value: make([]byte, size), Headers: []kgo.RecordHeader{header}})
	return trace
}

// repeatUntilLimited calls request until the node omits another trace.
func (n tracedNode) repeatUntilLimited(t *testing.T, request func()) {
	t.Helper()
	metrics := newPartitionMetrics(t, n.Cluster, "traced")
	limited := func() float64 { return metrics.scrape(n.Nodes[0]).Value("troupe_traces_limited_total") }

	before := limited()
	polltest.Until(t, "the node omits a trace", func() bool {
		for range 20 {
			request()
		}
		return limited() > before
	})
}

func TestTraceLimitSparesOccasionalRequest(t *testing.T) {
	t.Parallel()

	n := startTracedNode(t, cluster.Set("trace.batches.per.second", "1"))
	flooder := n.Client(manualPartitioner(), kgo.ProducerLinger(0))
	n.repeatUntilLimited(t, func() { produceTraced(t, flooder, 1) })

	trace := produceTraced(t, n.Client(manualPartitioner()), 1)
	polltest.Eventually(t, "the whole trace arrives", func(context.Context) error {
		got := n.receiver.Trace(trace)
		for _, name := range []string{"produce", "read", "check", "queue", "propose", "commit", "sync", "response"} {
			if count := len(got.Named(name)); count != 1 {
				return fmt.Errorf("%d spans called %s, want 1", count, name)
			}
		}
		return nil
	})

	// Each read of a traced batch would start another trace.
	reader := n.Client(kgo.MaxVersions(versionsWithTopicNames()))
	fetch := kmsg.NewPtrFetchRequest()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes = 1 << 20
	fetch.Topics = []kmsg.FetchRequestTopic{{Topic: "traced", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	n.repeatUntilLimited(t, func() {
		if _, err := reader.Broker(1).Request(t.Context(), fetch); err != nil {
			t.Fatal(err)
		}
	})
}

// versionsWithTopicNames selects a version of Fetch that needs no topic IDs.
func versionsWithTopicNames() *kversion.Versions {
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.Fetch.Int16(), 12)
	return versions
}

func TestTraceNamesQuotaWait(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	n := startTracedNode(t)
	const clientID, rate = "throttled", 10_000
	_, err := n.Admin().AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new(clientID)}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate}},
	}})
	if err != nil {
		t.Fatal(err)
	}

	// Without acknowledgements, the client never learns that it should pause, so the node delays it.
	cl := n.Client(manualPartitioner(), kgo.ClientID(clientID), kgo.DisableIdempotentWrite(),
		kgo.RequiredAcks(kgo.NoAck()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	traces := []string{produceTraced(t, cl, 10*rate)} // uses the burst allowance
	polltest.Until(t, "a trace has a quota span", func() bool {
		traces = append(traces, produceTraced(t, cl, rate))
		return slices.ContainsFunc(traces, func(id string) bool {
			return len(n.receiver.Trace(id).Named("quota")) > 0
		})
	})
}
