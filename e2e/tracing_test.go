package e2e

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/otlp"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// traceparent returns random trace and span IDs and the W3C record header that carries them.
func traceparent(sampled bool) (trace, span string, header kgo.RecordHeader) {
	var b [24]byte
	rand.Read(b[:])
	trace, span = hex.EncodeToString(b[:16]), hex.EncodeToString(b[16:])
	flags := "00"
	if sampled {
		flags = "01"
	}
	return trace, span, kgo.RecordHeader{Key: "traceparent", Value: []byte("00-" + trace + "-" + span + "-" + flags)}
}

// A single trace covers produce and replication on three nodes, and the fetch links to it. Traces
// and metrics are exported over OTLP.
func TestTraceCoversProduceReplicationAndFetch(t *testing.T) {
	t.Parallel()

	receiver := otlp.Listen(t)
	c := newCluster(t, 3)
	skipUnlessTroupe(t, c)
	for _, n := range c.Nodes {
		n.Args("--otlp.endpoint", receiver.URL(), "--otlp.metrics.interval", "1s")
		n.Start()
	}
	c.WaitReady()
	c.CreateTopicAt("traced", []int32{1, 2, 3})
	waitPreferred(t, c, "traced", 1)

	// Records without a sampled trace context must not start a trace.
	cl := c.Client(manualPartitioner(), kgo.DisableIdempotentWrite())
	produce(t, cl, &kgo.Record{Topic: "traced", Value: []byte("without")})
	_, _, unsampled := traceparent(false)
	produce(t, cl, &kgo.Record{Topic: "traced", Value: []byte("not sampled"), Headers: []kgo.RecordHeader{unsampled}})

	// A follower emits no spans for an entry that is already committed, so wait for new followers
	// to catch up.
	c.WaitReplicas("traced", 0, 2)

	// Produce and fetch one sampled record.
	trace, span, header := traceparent(true)
	begin := time.Now()
	produce(t, cl, &kgo.Record{Topic: "traced", Value: []byte("sampled"), Headers: []kgo.RecordHeader{header}})
	took := time.Since(begin)

	consumer := c.Client(kgo.ClientID("reader"),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"traced": {0: kgo.NewOffset().At(2)}}))
	fetched := consumer.PollFetches(polltest.Context(t)).Records()
	if len(fetched) != 1 {
		t.Fatalf("fetched %d records, want 1", len(fetched))
	}
	if value := string(fetched[0].Value); value != "sampled" {
		t.Fatalf("fetched %q, want the sampled record", value)
	}

	var got, read otlp.Trace
	polltest.Eventually(t, "the whole trace arrives", func(context.Context) error {
		got, read = receiver.Trace(trace), receiver.Linked(trace)
		if n := len(read.Named("fetch")); n != 1 {
			return fmt.Errorf("%d fetch spans link to the trace, want 1", n)
		}
		for name, n := range map[string]int{
			"produce": 1, "commit": 1, "replicate": 2, "sync": 3, "apply": 3, "fetch": 0,
		} {
			if have := len(got.Named(name)); have != n {
				return fmt.Errorf("%d spans called %s, want %d", have, name, n)
			}
		}
		return nil
	})

	var tree strings.Builder
	got.Print(&tree)
	t.Logf("the client waited %.3f ms; %d spans from nodes %v\n%s",
		float64(took.Microseconds())/1000, len(got), got.Nodes(), &tree)

	if len(got) < 8 {
		t.Errorf("got %d spans, want at least 8", len(got))
	}
	if want := []string{"1", "2", "3"}; !slices.Equal(got.Nodes(), want) {
		t.Errorf("got spans from nodes %v, want %v", got.Nodes(), want)
	}

	// The produce span continues the client's trace, whereas the fetch starts its own.
	root := got.Named("produce")[0]
	checkEqual(t, "parent of the produce span", root.Parent, span)
	checkEqual(t, "node of the produce span", root.Node, "1")
	fetch := read.Named("fetch")[0]
	checkEqual(t, "parent of the fetch span", fetch.Parent, "")
	checkEqual(t, "client ID of the fetch span", fetch.Attributes["messaging.client.id"], "reader")

	all := slices.Concat(got, read)
	checkParents(t, all)
	if share := got.CoveredFraction(root); share < 0.95 {
		t.Errorf("%.1f %% of the request is covered by child spans, want at least 95", 100*share)
	}

	// Use the start of the response span: the client may receive the response before the write
	// returns.
	if total := got.Named("response")[0].Begin.Sub(root.Begin); total > took {
		t.Errorf("response span starts after %s, but the client waited only %s", total, took)
	}

	// Nothing else was traced, and every span that the nodes counted has arrived.
	if n := receiver.TraceCount(); n != 2 {
		t.Errorf("got %d traces, want 2: the sampled write and its fetch", n)
	}
	metrics := newPartitionMetrics(t, c, "traced")
	var counted, dropped float64
	for _, n := range c.Nodes {
		counted += metrics.scrape(n).Value("troupe_spans_total")
		dropped += metrics.scrape(n).Value("troupe_spans_dropped_total")
	}
	checkEqual(t, "spans counted by the nodes", counted, float64(len(all)))
	checkEqual(t, "spans dropped", dropped, 0)

	// Metrics and logs reach the same endpoint.
	for name, want := range map[string]int{
		"troupe.raft.commit.duration": 3,
		"troupe.raft.current_term":    3,
		"troupe.requests":             3,
		"troupe.build.info":           3,
	} {
		polltest.Eventually(t, name+" is pushed by all nodes", func(context.Context) error {
			if n := receiver.NodesReporting(name); n != want {
				return fmt.Errorf("%d nodes report the metric, want %d", n, want)
			}
			return nil
		})
	}
	polltest.Eventually(t, "all nodes export logs", func(context.Context) error {
		if n := receiver.NodesLogging(); n != 3 {
			return fmt.Errorf("%d nodes export logs, want 3", n)
		}
		return nil
	})
}

// checkParents verifies each span's parent, node, timing and entry attributes.
func checkParents(t *testing.T, got otlp.Trace) {
	t.Helper()
	allowedParents := map[string][]string{
		"read":      {"produce"},
		"check":     {"produce"},
		"queue":     {"produce"},
		"propose":   {"produce"},
		"commit":    {"produce"},
		"response":  {"produce", "fetch"},
		"find":      {"fetch"},
		"replicate": {"commit"},
		"receive":   {"replicate"},
		"append":    {"commit", "replicate"},
		"sync":      {"commit", "replicate"},
		"apply":     {"produce", "commit"},
	}

	commit := got.Named("commit")[0].Attributes
	index, term := commit["troupe.index"], commit["troupe.term"]
	if index == "" {
		t.Errorf("commit span lacks an index: %v", commit)
	}
	if term == "" {
		t.Errorf("commit span lacks a term: %v", commit)
	}

	for _, s := range got {
		parent := got.Find(s.Parent)
		if s.Name == "produce" || s.Name == "fetch" {
			continue
		}

		if !slices.Contains(allowedParents[s.Name], parent.Name) {
			t.Errorf("span %s: got parent %q, want one of %q", s.Name, parent.Name, allowedParents[s.Name])
		}
		if s.Name != "replicate" && s.Name != "apply" && s.Node != parent.Node {
			t.Errorf("span %s is on node %s, but its parent %s is on node %s", s.Name, s.Node, parent.Name, parent.Node)
		}
		if s.End.Before(s.Begin) {
			t.Errorf("span %s ends at %s, before it begins at %s", s.Name, s.End, s.Begin)
		}
		if s.Begin.Before(parent.Begin.Add(-time.Millisecond)) {
			t.Errorf("span %s begins at %s, before its parent at %s", s.Name, s.Begin, parent.Begin)
		}

		if spanIndex, ok := s.Attributes["troupe.index"]; ok {
			checkEqual(t, "index of span "+s.Name, spanIndex, index)
			checkEqual(t, "term of span "+s.Name, s.Attributes["troupe.term"], term)
		}
		if s.Attributes["troupe.raft_group"] == "" {
			t.Errorf("span %s lacks the Raft group attribute: %v", s.Name, s.Attributes)
		}
		precedesOffsetAssignment := s.Name == "read" || s.Name == "check"
		if !precedesOffsetAssignment && s.Attributes["messaging.kafka.offset"] == "" {
			t.Errorf("span %s lacks the offset attribute: %v", s.Name, s.Attributes)
		}
	}
}

// Every share group delivery has a trace that includes its outcome and links to the write.
func TestTraceCoversShareGroupDeliveries(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	receiver := otlp.Listen(t)
	c := newCluster(t, 3, cluster.Set("share.coordinator.state.topic.num.partitions", "3"),
		cluster.Set("errors.deadletterqueue.auto.create.topics.enable", "true"))
	skipUnlessTroupe(t, c)
	for _, n := range c.Nodes {
		n.Args("--otlp.endpoint", receiver.URL())
		n.Start()
	}
	c.WaitReady()
	c.CreateTopicAt("shared", []int32{1, 2, 3})
	configureGroup(t, c, "crew", "share.auto.offset.reset", "earliest", "errors.deadletterqueue.topic.name", "dlq.crew")

	cl := c.Client(manualPartitioner(), kgo.DisableIdempotentWrite())
	traces := make(map[string]string)
	for _, value := range []string{"again", "never", "untraced"} {
		trace, _, header := traceparent(value != "untraced")
		traces[value] = trace
		produce(t, cl, &kgo.Record{Topic: "shared", Value: []byte(value), Headers: []kgo.RecordHeader{header}})
	}

	// The member releases "again" once, rejects "never" and accepts the other deliveries.
	member := c.Client(kgo.ConsumeTopics("shared"), kgo.ShareGroup("crew"))
	accepted := 0
	polltest.Eventually(t, "member accepts two records, one after redelivery",
		func(ctx context.Context) error {
			member.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				switch {
				case string(r.Value) == "never":
					r.Ack(kgo.AckReject)
				case string(r.Value) == "again" && r.DeliveryCount() == 1:
					r.Ack(kgo.AckRelease)
				default:
					r.Ack(kgo.AckAccept)
					accepted++
				}
			})

			if err := member.FlushAcks(ctx); err != nil {
				return fmt.Errorf("flush acknowledgements: %w", err)
			}
			if accepted < 2 {
				return fmt.Errorf("accepted %d records, want at least 2", accepted)
			}
			return nil
		})

	wantSpans := map[string][]string{
		"again": {"/acquire 1", "/acquire 2", "acquire/accept 2", "acquire/release 1"},
		"never": {"/acquire 1", "acquire/dead letter 1", "acquire/reject 1"},
	}
	for value, want := range wantSpans {
		var tree strings.Builder
		polltest.Eventually(t, "complete trace for record "+value, func(context.Context) error {
			got := receiver.Linked(traces[value])
			tree.Reset()
			got.Print(&tree)
			if shared := shareGroupSpans(got); !slices.Equal(shared, want) {
				return fmt.Errorf("got spans %q, want %q", shared, want)
			}
			return nil
		})
		t.Logf("trace for record %s:\n%s", value, &tree)
	}

	if n := receiver.TraceCount(); n != 5 {
		t.Errorf("got %d traces, want two writes and three deliveries", n)
	}
}

// shareGroupSpans returns the trace's share group spans as sorted "parent/name deliveryCount"
// strings.
func shareGroupSpans(all otlp.Trace) (spans []string) {
	for _, s := range all {
		if s.Attributes["messaging.consumer.group.name"] == "crew" && s.Attributes["troupe.member"] != "" {
			spans = append(spans, all.Find(s.Parent).Name+"/"+s.Name+" "+s.Attributes["troupe.delivery.count"])
		}
	}
	slices.Sort(spans)
	return spans
}

// configureGroup sets group configuration from alternating names and values.
func configureGroup(t *testing.T, c *cluster.Cluster, group string, pairs ...string) {
	t.Helper()
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	for pair := range slices.Chunk(pairs, 2) {
		set := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		set.Name, set.Value = pair[0], &pair[1]
		resource.Configs = append(resource.Configs, set)
	}
	r.Resources = append(r.Resources, resource)

	got, err := r.RequestWith(polltest.Context(t), c.Client())
	if err != nil {
		t.Fatalf("configure group %s: %v", group, err)
	}
	if result := got.Resources[0]; result.ErrorCode != 0 {
		t.Fatalf("configure group %s: got error code %d, want 0: %+v", group, result.ErrorCode, result)
	}
	c.WaitMetadata()
}
