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
	cl := c.Client(manualPartitioner(), kgo.DisableIdempotentWrite())
	produce(t, cl, &kgo.Record{Topic: "traced", Value: []byte("without")})
	_, _, unsampled := traceparent(false)
	produce(t, cl, &kgo.Record{Topic: "traced", Value: []byte("not sampled"), Headers: []kgo.RecordHeader{unsampled}})
	// A follower emits no spans for an entry that is already committed, so wait for new followers
	// to catch up.
	c.WaitReplicas("traced", 0, 2)

	trace, span, header := traceparent(true)
	begin := time.Now()
	produce(t, cl, &kgo.Record{Topic: "traced", Value: []byte("sampled"), Headers: []kgo.RecordHeader{header}})
	took := time.Since(begin)
	consumer := c.Client(kgo.ClientID("reader"),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"traced": {0: kgo.NewOffset().At(2)}}))
	if got := consumer.PollFetches(polltest.Context(t)).Records(); len(got) != 1 ||
		string(got[0].Value) != "sampled" {
		t.Fatalf("fetched %v", got)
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

	if len(got) < 8 || !slices.Equal(got.Nodes(), []string{"1", "2", "3"}) {
		t.Errorf("%d spans from nodes %v, want eight at least from all three", len(got), got.Nodes())
	}
	root := got.Named("produce")[0]
	if root.Parent != span || root.Node != "1" {
		t.Errorf("produce span: got parent %s on node %s, want parent %s on node 1", root.Parent, root.Node, span)
	}
	if s := read.Named("fetch")[0]; s.Parent != "" || s.Attributes["messaging.client.id"] != "reader" {
		t.Errorf("got fetch span %+v, want a root span that names the client", s)
	}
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
	if n := receiver.TraceCount(); n != 2 {
		t.Errorf("got %d traces, want only the sampled write and its fetch", n)
	}
	w, counted, dropped := newPartitionMetrics(t, c, "traced"), 0.0, 0.0
	for _, n := range c.Nodes {
		counted, dropped =
			counted+w.scrape(n).Value("troupe_spans_total"), dropped+w.scrape(n).Value("troupe_spans_dropped_total")
	}
	if counted != float64(len(all)) || dropped != 0 {
		t.Errorf("the nodes counted %g spans and %g that were dropped, %d arrived", counted, dropped, len(all))
	}
	for name, want := range map[string]int{
		"troupe.raft.commit.duration": 3,
		"troupe.raft.current_term":    3,
		"troupe.requests":             3,
		"troupe.build.info":           3,
	} {
		polltest.Eventually(t, name+" is pushed by all nodes", func(context.Context) error {
			if n := receiver.NodesReporting(name); n != want {
				return fmt.Errorf("%d nodes report the metric", n)
			}
			return nil
		})
	}
	polltest.Eventually(t, "all nodes export logs", func(context.Context) error {
		if n := receiver.NodesLogging(); n != 3 {
			return fmt.Errorf("%d nodes export logs", n)
		}
		return nil
	})
}

// checkParents verifies each span's parent, node, timing and entry attributes.
func checkParents(t *testing.T, got otlp.Trace) {
	t.Helper()
	allowedParents := map[string][]string{
		"read": {"produce"}, "check": {"produce"}, "queue": {"produce"}, "propose": {"produce"}, "commit": {"produce"},
		"response": {"produce", "fetch"},
		"find":     {"fetch"}, "replicate": {"commit"}, "receive": {"replicate"},
		"append": {"commit", "replicate"}, "sync": {"commit", "replicate"}, "apply": {"produce", "commit"},
	}
	commit := got.Named("commit")[0].Attributes
	index, term := commit["troupe.index"], commit["troupe.term"]
	if index == "" || term == "" {
		t.Errorf("commit span lacks an index or term: %v", commit)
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
		if s.End.Before(s.Begin) || s.Begin.Before(parent.Begin.Add(-time.Millisecond)) {
			t.Errorf("%s begins %s and ends %s, its parent begins %s", s.Name, s.Begin, s.End, parent.Begin)
		}
		if i, ok := s.Attributes["troupe.index"]; ok && i != index {
			t.Errorf("span %s: got index %s, want %s", s.Name, i, index)
		} else if ok && s.Attributes["troupe.term"] != term {
			t.Errorf("span %s: got term %q, want %s", s.Name, s.Attributes["troupe.term"], term)
		}
		if s.Attributes["troupe.raft_group"] == "" ||
			s.Attributes["messaging.kafka.offset"] == "" && s.Name != "read" &&
				s.Name != "check" {
			t.Errorf("span %s lacks the Raft group or offset attribute: %v", s.Name, s.Attributes)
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

	member, accepted := c.Client(kgo.ConsumeTopics("shared"), kgo.ShareGroup("crew")), 0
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
			if err := member.FlushAcks(ctx); err != nil || accepted < 2 {
				return fmt.Errorf("%d are accepted (%v)", accepted, err)
			}
			return nil
		})

	want := map[string][]string{
		"again": {"/acquire 1", "/acquire 2", "acquire/accept 2", "acquire/release 1"},
		"never": {"/acquire 1", "acquire/dead letter 1", "acquire/reject 1"},
	}
	for value, want := range want {
		var tree strings.Builder
		polltest.Eventually(t, "complete trace for record "+value, func(context.Context) error {
			got := receiver.Linked(traces[value])
			tree.Reset()
			got.Print(&tree)
			if shared := shareGroupSpans(got); !slices.Equal(shared, want) {
				return fmt.Errorf("%q, want %q", shared, want)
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
	r, resource := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType, resource.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	for pair := range slices.Chunk(pairs, 2) {
		set := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		set.Name, set.Value = pair[0], &pair[1]
		resource.Configs = append(resource.Configs, set)
	}
	r.Resources = append(r.Resources, resource)
	got, err := r.RequestWith(polltest.Context(t), c.Client())
	if err != nil || got.Resources[0].ErrorCode != 0 {
		t.Fatalf("%v, %+v", err, got)
	}
	c.WaitMetadata()
}
