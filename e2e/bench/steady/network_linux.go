package steady

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	// largeRecordBytes keeps the CPU usage low, so that the links are the bottleneck.
	largeRecordBytes = 16_000

	// quietRate is the number of records per second in a quiet topic.
	quietRate = 10

	// receiver is the node that lacks the data of a move or a catch-up.
	receiver = 3
)

// networkRun measures one system. Each of its three nodes has a host, and the clients' links have
// no limits.
type networkRun struct {
	*target
	network *hosts.Network
	values  map[string]float64 // by row key
}

// measure runs all workloads on a new cluster, and adds their results to values.
func (o *networkOptions) measure(ctx context.Context, system string, values map[string]float64) error {
	if err := hosts.CheckPrerequisites(); err != nil {
		return err
	}

	// The time to start and stop a node is not measured, so it must not end the run.
	settings := []cluster.Option{cluster.TolerateStalls(), cluster.Set("transaction.state.log.num.partitions", "3")}
	warmUp := min(o.warmUp, 5*time.Second) // Troupe has no code to compile
	if system != troupe {
		jars, err := cluster.KafkaJars(ctx, kafkaVersion)
		if err != nil {
			return err
		}
		settings = append(settings, cluster.WithFlavor(cluster.Kafka{Jars: jars, Stock: true}))
		warmUp = o.warmUp
	}
	if system == kafkaTuned {
		settings = append(settings, parseSettings(kafkaTuning)...)
	}

	return withHost(func(h *Host) error {
		Logf("%s: starting", system)
		lab := hosts.New(h, hosts.Options{Hosts: 3})
		onHosts := cluster.OnMachines(func(id int32) cluster.Machine { return lab.Host(int(id)) })
		t := o.newTarget(ctx, h, startCluster(h, 3, append(settings, onHosts)...))
		h.Cleanup(t.killNodes)

		// With smaller batches, the five requests in flight could not fill a distant link.
		t.clientOptions = []kgo.Opt{
			kgo.ProducerBatchMaxBytes(1_000_000), kgo.MaxBufferedRecords(2000), kgo.ProduceRequestTimeout(time.Minute),
		}
		r := &networkRun{target: t, network: lab.Network, values: values}

		// The round trip only decreases, because TCP remembers the shortest one. The catch-up is
		// last, because it restarts a JVM.
		r.warmUp(warmUp)
		for _, workload := range []func(){
			r.measureRecord, r.measureTransaction, r.measureOnePartition, r.measureManyPartitions,
			r.measureMove, r.measureCatchUp,
		} {
			workload()
			r.deleteTopics()
		}
		return nil
	})
}

func (r *networkRun) setLinks(link hosts.Link) { r.network.Apply(hosts.Mesh(link, 1, 2, 3)) }

func (r *networkRun) record(key string, value float64) {
	r.values[key] = value
	r.Logf("%3.0f s: %s = %s", time.Since(r.started).Seconds(), key, formatNumber(value))
}

// createTopicAt creates a topic whose partitions use the given replica lists in turn.
func (r *networkRun) createTopicAt(topic string, partitions int, replicas ...[]int32) string {
	r.cluster.CreateTopicAt(topic, slices.Repeat(replicas, partitions/len(replicas))...)
	r.topics = append(r.topics, topic)

	// The leaders determine which links carry the data.
	r.cluster.WaitTopic(topic, "preferred leaders", func(t kmsg.MetadataResponseTopic) error {
		for _, p := range t.Partitions {
			if p.Leader != p.Replicas[0] {
				return fmt.Errorf("node %d leads partition %d, want node %d", p.Leader, p.Partition, p.Replicas[0])
			}
		}
		return nil
	})
	return topic
}

// createSpreadTopic creates a topic in which each node leads a third of the partitions.
func (r *networkRun) createSpreadTopic(topic string, partitions int) string {
	return r.createTopicAt(topic, partitions, []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
}

// warmUp runs all types of request without a delay, which executes their code most often. It leaves
// the nodes connected through distantLink.
func (r *networkRun) warmUp(duration time.Duration) {
	bulkTopic := r.createSpreadTopic("warm-up-bulk", manyPartitions)
	loads := []*load{
		r.startSingleRecords(r.createSpreadTopic("warm-up-records", 3)),
		r.startSpreadTransactions("warm-up-transactions"),
		r.startPaced(bulkTopic, r.newProducer(bulkTopic), distantLink.Rate.Goodput()/4),
	}
	r.pause(duration)

	// TCP must not remember the short round trip. The load makes every connection send, which
	// resets it.
	r.setLinks(hosts.Link{Reset: true})
	r.pause(700 * time.Millisecond)
	r.setLinks(distantLink)

	for _, l := range loads {
		l.drain()
		r.awaitStart(l)
		l.stop()
	}
	r.deleteTopics()
}

// produceLarge sends one large record. It blocks while the client's buffer is full.
func produceLarge(l *load, cl *kgo.Client) {
	cl.Produce(l.ctx, newRecord(largeRecordBytes), func(_ *kgo.Record, err error) { l.record(time.Time{}, err) })
}

func (r *networkRun) newProducer(topic string) *kgo.Client {
	return r.newClient(kgo.DefaultProduceTopic(topic))
}

// startSingleRecords produces with one record in flight.
func (r *networkRun) startSingleRecords(topic string) *load {
	return r.startLoad(topic, func(l *load, cl *kgo.Client) {
		start := time.Now()
		l.record(start, cl.ProduceSync(l.ctx, newRecord(recordBytes)).FirstErr())
	}, r.newProducer(topic))
}

// startSpreadTransactions runs transactions back to back. Each writes one record to every node.
func (r *networkRun) startSpreadTransactions(topic string) *load {
	r.createSpreadTopic(topic, 3)
	return r.startLoad(topic, func(l *load, cl *kgo.Client) {
		start := time.Now()
		err := cl.BeginTransaction()
		if err == nil {
			records := []*kgo.Record{newRecord(recordBytes), newRecord(recordBytes), newRecord(recordBytes)}
			err = cl.ProduceSync(l.ctx, records...).FirstErr()
		}
		if err == nil {
			err = cl.EndTransaction(l.ctx, kgo.TryCommit)
		}
		l.record(start, err)
	}, r.newClient(kgo.DefaultProduceTopic(topic), kgo.TransactionalID(topic)))
}

// startPaced produces large records at a fixed rate. The load owns the client.
func (r *networkRun) startPaced(name string, client *kgo.Client, bytesPerSecond float64) *load {
	return r.startLoad(name, func(l *load, cl *kgo.Client) {
		pace(l.ctx, int(bytesPerSecond/largeRecordBytes), time.Hour, func(time.Time) { produceLarge(l, cl) })
	}, client)
}

// startQuiet produces a few small records per second to a new partition that node 1 leads.
func (r *networkRun) startQuiet(topic string, replicas ...int32) *load {
	l := r.startOpenLoop(topic, r.createTopicAt(topic, 1, replicas), quietRate, 0, newDefaultRecord)
	r.awaitStart(l)
	return l
}

// measureLatency returns the median latency of a load in ms, and stops it.
func (r *networkRun) measureLatency(l *load) float64 {
	defer l.stop()
	r.awaitStart(l)
	return r.sample(series{}, 1, l).p50()
}

func (r *networkRun) measureRecord() {
	r.record("record", r.measureLatency(r.startSingleRecords(r.createTopicAt("record", 1, []int32{1, 2, 3}))))
}

func (r *networkRun) measureTransaction() {
	r.record("transaction", r.measureLatency(r.startSpreadTransactions("transaction")))
}

func (r *networkRun) measureOnePartition() {
	r.measureSaturation(r.createTopicAt("one", 1, []int32{1, 2, 3}))
}

func (r *networkRun) measureManyPartitions() {
	r.measureSaturation(r.createSpreadTopic("many", manyPartitions))
}

// measureSaturation records the throughput of a topic, and the latency of a quiet topic beside it.
// The topic's name is the prefix of the row keys.
func (r *networkRun) measureSaturation(topic string) {
	quiet := r.startQuiet(topic+"-quiet", 1, 2, 3)
	defer quiet.stop()
	bulk := r.startLoad(topic, produceLarge, r.newProducer(topic))
	defer bulk.stop()

	// The first window fills the queues and opens TCP's congestion windows.
	r.pause(r.Window)

	// Count the high watermarks, because one response can acknowledge several seconds of writes.
	// Kafka's default fetchers also need seconds per response, so measure two windows.
	committed := r.retainedRecords(topic)
	start := time.Now()
	w := r.sample(series{}, 2, quiet, bulk)
	committed = r.retainedRecords(topic) - committed

	r.record(topic+".throughput", float64(committed)*largeRecordBytes/1e6/time.Since(start).Seconds())
	r.record(topic+".quiet", w.p50())
	r.record(topic+".cpu", 100*w.Usage.CPU/w.Seconds)
	r.record(topic+".jit", 100*w.Usage.JIT/w.Seconds)
}

// writeBacklog writes a number of bytes, and then applies link. To save time, the rate is unlimited
// until then.
func (r *networkRun) writeBacklog(cl *kgo.Client, bytes float64, link hosts.Link) {
	r.setLinks(hosts.Link{Delay: link.Delay})
	r.produceAll(cl, int(bytes/largeRecordBytes), func(int) *kgo.Record { return newRecord(largeRecordBytes) })
	r.setLinks(link)
}

// measureMove moves replicas of idle partitions to the receiver, beside a quiet topic that needs
// the same link.
func (r *networkRun) measureMove() {
	topic := r.createTopicAt("move", movePartitions, []int32{1, 2})
	client := r.newProducer(topic)
	defer client.Close()
	backlog := r.transferTime().Seconds() * moveLink.Rate.Goodput()
	r.writeBacklog(client, backlog, moveLink)

	quiet := r.startQuiet("move-quiet", 1, receiver)
	defer quiet.stop()
	var moves kadm.AlterPartitionAssignmentsReq
	for p := range int32(movePartitions) {
		moves.Assign(topic, p, []int32{1, receiver})
	}

	before := r.network.BytesTo(receiver)
	start := time.Now()
	resp, err := r.admin.AlterPartitionAssignments(r.ctx, moves)
	r.check(errors.Join(err, resp.Error()), "reassign partitions")
	elapsed := r.awaitReceiverInSync(topic, start)

	r.record("move.time", elapsed.Seconds())
	r.record("move.bytes", float64(r.network.BytesTo(receiver)-before)/backlog)
	r.record("move.quiet", r.awaitLatencies(quiet, int(elapsed.Seconds()*quietRate)).P50)
}

// awaitLatencies returns the latencies of at least n operations. Omitting those that are still in
// flight would hide the slowest.
func (r *networkRun) awaitLatencies(l *load, n int) *Latency {
	var all []time.Duration
	r.eventually(requestTimeout, "complete the operations of "+l.name, func(context.Context) error {
		r.check(context.Cause(l.ctx), l.name+" workload")
		_, latencies := l.drain()
		all = append(all, latencies...)
		if len(all) < n {
			return errPending
		}
		return nil
	})
	return summarizeLatencies(all)
}

// measureCatchUp restarts the receiver, which must catch up with two leaders under load.
func (r *networkRun) measureCatchUp() {
	r.setLinks(hosts.Link{Delay: catchUpLink.Delay})
	topic := r.createTopicAt("catch-up", manyPartitions, []int32{1, 2, receiver}, []int32{2, 1, receiver})
	r.cluster.Node(receiver).Stop()

	// The load reuses this client. A new one could wait for the receiver before it writes anything.
	client := r.newProducer(topic)
	defer client.Close()

	capacity := 2 * catchUpLink.Rate.Goodput()
	backlog := r.transferTime().Seconds() * capacity * (1 - catchUpLoad)
	r.writeBacklog(client, backlog, catchUpLink)
	r.cluster.WaitTopic(topic, "smaller ISRs", func(t kmsg.MetadataResponseTopic) error {
		if slices.ContainsFunc(t.Partitions, hasReceiverInSync) {
			return errPending
		}
		return nil
	})

	// The clock and the producer start with the copy, so that a slow process start neither counts
	// nor adds to the backlog. Metadata alone stays below the threshold.
	const firstDataBytes = 2 << 20
	before := r.network.BytesTo(receiver)
	r.cluster.Node(receiver).Start()
	r.eventually(requestTimeout, "wait for the catch-up to begin", func(context.Context) error {
		if r.network.BytesTo(receiver)-before < firstDataBytes {
			return errPending
		}
		return nil
	})

	start := time.Now()
	producer := r.startPaced(topic, client, capacity*catchUpLoad)
	defer producer.stop()
	elapsed := r.awaitReceiverInSync(topic, start)

	r.check(context.Cause(producer.ctx), "produce during the catch-up")
	records, _ := producer.drain()
	produced := float64(records) * largeRecordBytes
	r.record("catch-up.time", elapsed.Seconds())
	r.record("catch-up.bytes", float64(r.network.BytesTo(receiver)-before)/(backlog+produced))
	r.record("catch-up.throughput", produced/elapsed.Seconds()/1e6)
}

func hasReceiverInSync(p kmsg.MetadataResponseTopicPartition) bool {
	return slices.Contains(p.ISR, receiver)
}

// awaitReceiverInSync returns the time from start until the receiver is in every ISR of a topic. If
// that takes too long, it returns exactly the limit, which the report shows as unfinished.
func (r *networkRun) awaitReceiverInSync(topic string, start time.Time) time.Duration {
	limit := transferPatience * r.transferTime()
	err := polltest.Poll(limit-time.Since(start), func(ctx context.Context) error {
		r.check(r.ctx.Err(), "run interrupted")
		t, err := r.cluster.Node(1).Topic(ctx, topic)
		if err != nil {
			return err
		}

		if lagging := slices.DeleteFunc(t.Partitions, hasReceiverInSync); len(lagging) > 0 {
			return fmt.Errorf("%d partitions are not in sync", len(lagging))
		}
		return nil
	})
	if err != nil {
		r.Logf("%s: %v", topic, err)
		return limit
	}
	return min(time.Since(start), limit)
}
