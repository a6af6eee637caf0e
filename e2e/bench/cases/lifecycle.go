package cases

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// scaleRows lists the metrics of the scale report.
var scaleRows = []struct{ title, unit, key string }{
	{"three empty directories → first acknowledged write", "s", "form"},
	{"resident memory of an idle node", "MiB", "idle_resident"},
	{"CPU time of an idle node, 16 replicas", "%", "idle_cpu"},
	{"topic created and in sync", "s", "create"},
	{"  resident memory of a node", "MiB", "resident"},
	{"  anonymous memory", "MiB", "anonymous"},
	{"  CPU time of an idle node", "%", "cpu"},
	{"  1,000 records/s: p50", "ms", "p50"},
	{"  p99", "ms", "p99"},
	{"  kill -9 of a leader: partition unavailability p50", "ms", "gap_p50"},
	{"  p99", "ms", "gap_p99"},
	{"  max", "ms", "gap_max"},
	{"  stalled partitions on other leaders", "", "gap_others"},
	{"  restart → ready", "s", "restart"},
}

// startCluster starts all nodes and waits until they are ready.
func startCluster(b *measure.Bench) {
	for _, n := range b.Cluster.Nodes {
		n.Start()
	}
	b.Cluster.WaitReady()
}

// measureBootstrap measures the time from starting empty nodes to the first acknowledged write,
// then samples idle resource use.
func measureBootstrap(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	for _, n := range b.Cluster.Nodes {
		n.Prepare()
	}
	begin := time.Now()
	for _, n := range b.Cluster.Nodes {
		n.Start()
	}
	cl, err := kgo.NewClient(append(cluster.ClientOptions(b.Cluster.Seeds()...), kgo.AllowAutoTopicCreation(),
		kgo.DefaultProduceTopic("first"))...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	b.Cluster.WaitReady()
	b.Cluster.CreateTopic("first", 1, 3)
	if err := cl.ProduceSync(ctx, kgo.StringRecord("first")).FirstErr(); err != nil {
		return nil, err
	}
	s := &measure.Sample{
		Seconds: time.Since(begin).Seconds(),
		Metrics: map[string]float64{"form": time.Since(begin).Seconds()},
	}
	b.CreateTopic(15)
	idle, err := measureIdle(ctx, b)
	if err != nil {
		return nil, err
	}
	s.Metrics["idle_resident"], s.Metrics["idle_cpu"] = idle.resident, idle.cpu
	return s, nil
}

// idleUsage is the maximum idle resource use across nodes: memory in MiB and CPU in percent of one
// core.
type idleUsage struct{ resident, anonymous, cpu float64 }

const (
	quiesceDelay       = 3 * time.Second
	idleSampleDuration = 5 * time.Second
)

// measureIdle waits for background work to subside, then samples resource use.
func measureIdle(ctx context.Context, b *measure.Bench) (i idleUsage, err error) {
	sleepContext(ctx, quiesceDelay)
	before, err := readUsages(b)
	if err != nil {
		return i, err
	}
	sleepContext(ctx, idleSampleDuration)
	after, err := readUsages(b)
	for k := range after {
		i.resident = max(i.resident, float64(after[k].Resident)/measure.MiB)
		i.anonymous = max(i.anonymous, float64(after[k].Anonymous)/measure.MiB)
		i.cpu = max(i.cpu, (after[k].CPU-before[k].CPU)/idleSampleDuration.Seconds()*100)
	}
	return i, err
}

// readUsages returns the resource use of each running node.
func readUsages(b *measure.Bench) (all []measure.Usage, err error) {
	for _, n := range b.Cluster.Running() {
		u, err := measure.ReadUsage(n.Pid())
		if err != nil {
			return nil, err
		}
		all = append(all, u)
	}
	return all, nil
}

// partitionScaleWorkload creates a topic with n partitions and measures idle cost, latency,
// failover and restart.
func partitionScaleWorkload(n int32) func(context.Context, *measure.Bench) (*measure.Sample, error) {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		f := map[string]float64{}
		b = b.With(func(o *measure.Options) { o.Partitions = n })
		begin := time.Now()
		topic := b.CreateTopic(n)
		f["create"] = time.Since(begin).Seconds()
		idle, err := measureIdle(ctx, b)
		if err != nil {
			return nil, err
		}
		f["resident"], f["anonymous"], f["cpu"] = idle.resident, idle.anonymous, idle.cpu
		measure.Logf("    created in %.1f s; per node: %.0f MiB (%.0f anonymous), %.1f %% CPU",
			f["create"], idle.resident, idle.anonymous, idle.cpu)
		load, err := produceAtRate(ctx, b, topic, 1000, max(b.Duration, timeForTwoPasses(n)), func() {})
		if err != nil {
			return nil, err
		}
		l := measure.SummarizeLatencies(load.all())
		f["p50"], f["p99"] = l.P50, l.P99
		measure.Logf("    1,000/s: p50 %.1f p99 %.1f ms", l.P50, l.P99)
		if err := measureFailover(ctx, b, topic, f); err != nil {
			return nil, err
		}
		measure.Logf("    failover unavailability: p50 %.0f p99 %.0f max %.0f ms; %.0f unrelated partitions stalled",
			f["gap_p50"], f["gap_p99"], f["gap_max"], f["gap_others"])
		begin = time.Now()
		b.Cluster.Nodes[0].Restart()
		f["restart"] = time.Since(begin).Seconds()
		return &measure.Sample{Seconds: b.Duration.Seconds(), Metrics: f}, nil
	}
}

// timeForTwoPasses returns the time to send two records to each of n partitions at 1,000 records/s.
func timeForTwoPasses(n int32) time.Duration { return 2 * time.Duration(n) * time.Millisecond }

// minGap is the latency above which a partition counts as stalled.
const minGap = 500 * time.Millisecond

// measureFailover kills a node under load and stores the results in f. A partition's unavailability
// is its maximum produce latency.
func measureFailover(ctx context.Context, b *measure.Bench, topic string, f map[string]float64) error {
	led := map[int32]bool{}
	t, err := b.Cluster.Nodes[1].Topic(ctx, topic)
	if err != nil {
		return err
	}
	for _, p := range t.Partitions {
		led[p.Partition] = p.Leader == b.Cluster.Nodes[0].ID
	}
	load, err := produceAtRate(ctx, b, topic, 4000, killAfter+20*time.Second, func() { b.Cluster.Nodes[0].Kill() })
	if err != nil {
		return err
	}
	var gaps []time.Duration
	for p, all := range load {
		maxLatency := slices.Max(all)
		if led[p] {
			gaps = append(gaps, maxLatency)
		} else if maxLatency > minGap {
			f["gap_others"]++
		}
	}
	l := measure.SummarizeLatencies(gaps)
	f["gap_p50"], f["gap_p99"], f["gap_max"] = l.P50, l.P99, l.Max
	return nil
}

// partitionLatencies holds produce latencies by partition.
type partitionLatencies map[int32][]time.Duration

func (w partitionLatencies) all() (all []time.Duration) {
	for _, some := range w {
		all = append(all, some...)
	}
	return all
}

const killAfter = 2 * time.Second

// allPartitionsRoundRobin differs from kgo.RoundRobinPartitioner in that it does not skip leaderless
// partitions, whose delay is the subject of the measurement.
func allPartitionsRoundRobin() kgo.Partitioner {
	return kgo.BasicConsistentPartitioner(func(string) func(*kgo.Record, int) int {
		last := -1
		return func(_ *kgo.Record, partitions int) int {
			last = (last + 1) % partitions
			return last
		}
	})
}

// produceAtRate produces round-robin at rate records per second with fast leader discovery. It
// calls event once, after killAfter.
func produceAtRate(
	ctx context.Context, b *measure.Bench, topic string, rate int, duration time.Duration, event func(),
) (partitionLatencies, error) {
	cl, err := b.NewClient(append(cluster.ClientOptions(b.Cluster.Seeds()...), kgo.DefaultProduceTopic(topic),
		kgo.MaxBufferedRecords(1<<20),
		kgo.RecordPartitioner(allPartitionsRoundRobin()),
		kgo.RecordRetries(1000))...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	if err := measure.PrimeProducer(ctx, cl, b); err != nil {
		return nil, err
	}
	var mu sync.Mutex
	got := partitionLatencies{}
	first := measure.FirstError{}
	begin, triggered := time.Now(), false
	err = measure.Pace(ctx, rate, duration, func(due time.Time) {
		if !triggered && due.Sub(begin) > killAfter {
			triggered = true
			event()
		}
		cl.Produce(ctx, &kgo.Record{Value: b.Payload.Next()}, func(r *kgo.Record, err error) {
			elapsed := time.Since(due)
			if err != nil {
				first.Set(err)
				return
			}
			mu.Lock()
			got[r.Partition] = append(got[r.Partition], elapsed)
			mu.Unlock()
		})
	})
	if err == nil {
		err = cl.Flush(ctx)
	}
	if err == nil {
		err = first.Get()
	}
	if err == nil && len(got) < int(b.Partitions) {
		err = fmt.Errorf("records reached %d of %d partitions", len(got), b.Partitions)
	}
	return got, err
}
