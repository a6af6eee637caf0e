package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Three partitions have distinct leaders and independent logs.
func TestThreePartitionsThreeLeaders(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	c.CreateTopic("three", 3, 3)
	c.WaitTopic("three", "three leaders", func(topic kmsg.MetadataResponseTopic) error {
		led := map[int32]int{}
		for _, p := range topic.Partitions {
			led[p.Leader]++
		}

		switch {
		case len(topic.Partitions) != 3:
			return fmt.Errorf("got %d partitions, want 3", len(topic.Partitions))
		case len(led) != 3:
			return fmt.Errorf("got partition counts by leader %v, want three leaders", led)
		case topic.TopicID == [16]byte{}:
			return errors.New("got a zero topic ID, want an assigned one")
		}
		return nil
	})

	cl := c.Client(manualPartitioner())
	for p := range int32(3) {
		records, _ := numberedRecords("three", p, fmt.Sprint("explicit", p), 5)
		produce(t, cl, records...)
	}
	for p := range int32(3) {
		_, want := numberedRecords("three", p, fmt.Sprint("explicit", p), 5)
		wantAssigned(t, c, "three", p, want)
	}

	unkeyed, want := numberedRecords("three", 0, "unkeyed", 9)
	produce(t, c.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner())), unkeyed...)

	seen := load.ReadAll(t, c, "three")
	var got []string
	for _, s := range seen {
		if slices.Contains(want, s.Value) {
			got = append(got, s.Value)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("got unkeyed records %q, want %q", got, want)
	}
	checkEqual(t, "explicit and unkeyed records", len(seen), 15+9)
}

// wantAssigned consumes a manually assigned partition and compares its records with want.
func wantAssigned(t *testing.T, c *cluster.Cluster, topic string, partition int32, want []string) {
	t.Helper()
	cl := c.Client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{
		topic: {partition: kgo.NewOffset().AtStart()},
	}))
	defer cl.Close()

	ctx := polltest.Context(t)
	var got []string
	for len(got) < len(want) {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%s/%d: %v after %q", topic, partition, err, got)
		}
		fetches.EachRecord(func(r *kgo.Record) { got = append(got, fmt.Sprintf("%d:%s", r.Partition, r.Value)) })
	}

	for i := range want {
		want[i] = fmt.Sprintf("%d:%s", partition, want[i])
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s/%d: read %q, want %q", topic, partition, got, want)
	}
}

// Two of five nodes are paused, so their connections stay open but unresponsive. Partition 0 loses
// its quorum. Partitions 1 and 2 lose one replica each and must maintain their latency.
func TestQuorumLossDoesNotSlowOtherPartitions(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 5)
	// Kafka blocks the other partitions until the paused nodes leave the ISR.
	skipUnlessTroupe(t, c)
	c.CreateTopicAt("isolated", []int32{3, 1, 2}, []int32{4, 5, 1}, []int32{5, 4, 2})
	waitPreferred(t, c, "isolated", 3, 4, 5)

	seeds := kgo.SeedBrokers(c.Node(4).Addr(), c.Node(5).Addr())
	// The producers start before the pause. A new producer can request its ID from a paused node,
	// which remains in the broker list for 9 seconds, as in Kafka.
	producers := make(map[int32]*kgo.Client)
	for _, p := range []int32{1, 2} {
		producers[p] = c.Client(manualPartitioner(), seeds, kgo.ProducerLinger(0))
	}

	// The full run needs enough samples for a 99th percentile, and therefore does not pause.
	pause := longtest.Size(50*time.Millisecond, 0)
	before := measureLatencies(t, producers, longtest.Size(200*time.Millisecond, 4*time.Second), pause)

	c.Node(1).Pause()
	c.Node(2).Pause()
	cut := c.Client(manualPartitioner(), kgo.SeedBrokers(c.Node(3).Addr()))
	acked := make(chan error, 1)
	cut.Produce(context.Background(), &kgo.Record{Topic: "isolated", Value: []byte("cut")},
		func(_ *kgo.Record, err error) { acked <- err })
	during := measureLatencies(t, producers, longtest.Size(3*time.Second, 8*time.Second), pause)
	select {
	case err := <-acked:
		t.Fatalf("produce completed without a quorum (%v), want it to block", err)
	default:
	}

	c.Node(1).Resume()
	c.Node(2).Resume()
	if err := polltest.Receive(t, "the pending record completes", acked); err != nil {
		t.Errorf("pending record failed after the quorum was restored: %v", err)
	}

	for p, b := range before {
		d := during[p]
		t.Logf("partition %d: before %s, during %s", p, b, d)
		if limit := polltest.LatencyBound(2*b.p50 + 20*time.Millisecond); d.p50 > limit {
			t.Errorf("partition %d: the median went from %s to %s, want at most %s", p, b.p50, d.p50, limit)
		}
		if limit := polltest.LatencyBound(3*b.p99 + 100*time.Millisecond); d.p99 > limit {
			t.Errorf("partition %d: p99 went from %s to %s, want at most %s", p, b.p99, d.p99, limit)
		}
	}
}

func waitPreferred(t *testing.T, c *cluster.Cluster, topic string, want ...int32) {
	t.Helper()
	c.WaitTopic(topic, "preferred leaders", func(topic kmsg.MetadataResponseTopic) error {
		for i, p := range topic.Partitions {
			if p.Leader != want[i] {
				return fmt.Errorf("partition %d is led by %d, want %d", i, p.Leader, want[i])
			}
		}
		return nil
	})
}

// latency summarizes the latencies of n sequential produce requests.
type latency struct {
	n             int
	p50, p99, max time.Duration
}

func (l latency) String() string {
	return fmt.Sprintf("%d records, p50 %s, p99 %s, max %s", l.n, l.p50, l.p99, l.max)
}

// measureLatencies runs one sequential producer per partition concurrently for duration d.
func measureLatencies(t *testing.T, producers map[int32]*kgo.Client, d, pause time.Duration) map[int32]latency {
	t.Helper()
	type result struct {
		partition int32
		l         latency
		err       error
	}

	results := make(chan result, len(producers))
	for p, cl := range producers {
		go func() {
			l, err := measureLatency(cl, "isolated", p, d, pause)
			results <- result{partition: p, l: l, err: err}
		}()
	}

	all := map[int32]latency{}
	for range producers {
		r := <-results
		if r.err != nil {
			t.Fatalf("partition %d: %v", r.partition, r.err)
		}
		all[r.partition] = r.l
	}
	return all
}

func measureLatency(cl *kgo.Client, topic string, partition int32, d, pause time.Duration) (latency, error) {
	ctx, cancel := context.WithTimeout(context.Background(), d+polltest.HangTimeout)
	defer cancel()

	first := &kgo.Record{Topic: topic, Partition: partition, Value: []byte("connects")}
	// Exclude connection setup and the metadata request from the measurement.
	if err := cl.ProduceSync(ctx, first).FirstErr(); err != nil {
		return latency{}, err
	}

	var took []time.Duration
	for end := time.Now().Add(d); len(took) == 0 || time.Now().Before(end); {
		begin := time.Now()
		record := &kgo.Record{Topic: topic, Partition: partition, Value: []byte("measured")}
		if err := cl.ProduceSync(ctx, record).FirstErr(); err != nil {
			return latency{}, err
		}
		took = append(took, time.Since(begin))
		time.Sleep(pause) //nolint:forbidigo // limits the request rate
	}

	slices.Sort(took)
	return latency{n: len(took), p50: took[len(took)/2], p99: took[len(took)*99/100], max: took[len(took)-1]}, nil
}

// Any single node address is sufficient to produce to and consume from all partitions.
func TestClientsBootstrapFromAnyNode(t *testing.T) {
	t.Parallel()

	c := startCluster(t, 3)
	c.CreateTopic("all", 3, 3)

	for _, n := range c.Nodes {
		producer := n.Client(manualPartitioner())
		var want []string
		for p := range int32(3) {
			records, values := numberedRecords("all", p, fmt.Sprintf("via%d.%d", n.ID, p), 3)
			produce(t, producer, records...)
			want = append(want, values...)
		}

		consumer := n.Client(kgo.ConsumeTopics("all"), kgo.ConsumerGroup(fmt.Sprint("via", n.ID)),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		pollUntilConsumed(t, consumer, want)
		consumer.CloseAllowingRebalance()
	}
}

// pollUntilConsumed polls until all values in want have been read.
func pollUntilConsumed(t *testing.T, cl *kgo.Client, want []string) {
	t.Helper()
	missing := map[string]bool{}
	for _, v := range want {
		missing[v] = true
	}

	ctx := polltest.Context(t)
	for len(missing) > 0 {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%v; still missing %v", err, missing)
		}
		fetches.EachRecord(func(r *kgo.Record) { delete(missing, string(r.Value)) })
	}
}
