package steady

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// runner measures one workload on one system. Durations are in windows.
type runner struct {
	*target
	*run
	tls *tls.Config // trusts the local brokers
}

type workload struct {
	name      string
	run       func(*runner)
	skippedOn []string // systems that cannot run the workload, or whose results would add little

	// killsNode gives Kafka a new cluster. In the shared cluster, a restarted broker would have a cold
	// JVM in all later workloads and rounds.
	killsNode bool

	measuresLatency bool // runs the disk probe
	needsVolumes    bool // skipped on the local disk
}

// workloads share Kafka's cluster, so that its JVMs warm up only once. The long rate workload is
// first, because it also warms them up for the short workloads. The saturating workloads are last,
// because their background work would affect the latencies of the others.
var workloads = []workload{
	{name: "rate", run: (*runner).measureRate, skippedOn: []string{troupeBadger}, measuresLatency: true},
	{name: "sequential", run: (*runner).measureSequential, skippedOn: []string{troupeBadger}, measuresLatency: true},
	{name: "json", run: (*runner).measureJSON, skippedOn: []string{troupeBadger}, measuresLatency: true},
	{
		name: "transactions", run: (*runner).measureTransactions, skippedOn: []string{troupeBadger},
		measuresLatency: true,
	},
	{name: "groups", run: (*runner).measureGroups, skippedOn: []string{troupeBadger}, measuresLatency: true},
	{
		name: "pause", run: (*runner).measurePauses, skippedOn: []string{troupeBadger},
		measuresLatency: true, needsVolumes: true,
	},
	{name: "crash", run: (*runner).measureCrash, skippedOn: []string{troupeBadger, existing}, killsNode: true},
	{name: "queue", run: (*runner).measureQueue, skippedOn: []string{troupeBadger}},
	{name: "backlog", run: (*runner).measureBacklog},
	{name: "disk", run: (*runner).measureDiskLimits, skippedOn: []string{existing}},
	{name: "saturation", run: (*runner).measureSaturation, measuresLatency: true},
	{name: "tls", run: (*runner).measureTLS, skippedOn: []string{existing}},
	{name: "java", run: (*runner).measureJavaTools, measuresLatency: true},
	{name: "partitions", run: (*runner).measurePartitions},
}

// readWindows is the minimum total duration of measured reads.
const readWindows = 2

func (r *run) warn(format string, args ...any) {
	r.Warnings = append(r.Warnings, fmt.Sprintf(format, args...))
}

// checkSteady adds a warning if the last four windows of l disagree.
func (r *runner) checkSteady(l *load) {
	if !isSteady(r.Series[l.name]) {
		r.warn("%s was not steady", l.name)
	}
}

// checkRate adds a warning if a load missed its fixed rate. Its latency then depends on the
// duration of the measurement, because records accumulate.
func (r *runner) checkRate(name string, w window, want int) {
	if math.Abs(w.rate()-float64(want)) > tolerance*float64(want) {
		r.warn("%s completed %.0f records/s instead of %d", name, w.rate(), want)
	}
}

// measureLoad warms up l, records its results and stops it. It also samples the other loads while
// it measures.
func (r *runner) measureLoad(l *load, maxWarmUpWindows, windows int, others ...*load) window {
	defer l.stop()
	r.awaitStart(l)
	r.warmUpLoad(l, maxWarmUpWindows)
	r.WarmUpWindows[l.name] = len(r.Series[l.name])

	w := r.sample(r.Series, windows, append([]*load{l}, others...)...)
	r.checkSteady(l)
	r.recordLoad(l, w)
	r.recordUsage(l.name, w)
	return w
}

func (r *runner) recordLoad(l *load, w window) {
	r.Values[l.name+".rate"] = w.rate()
	if w.Operations == 0 {
		r.warn("%s completed no operations", l.name)
	}
	if len(w.latencies) > 0 {
		r.Values[l.name+".p50"] = w.P50
		r.Values[l.name+".p99"] = w.P99
		r.recordProbe(l.name, w.ProbeMax)
	}
}

// recordUsage records the memory of local brokers, and adds a warning if they were still compiling.
func (r *runner) recordUsage(name string, w window) {
	if r.cluster != nil {
		r.Values[name+".resident"] = w.residentMiB()
	}
	if w.jitPercent() > maxJITPercent {
		r.warn("JIT used %.0f%% of CPU time in %s", w.jitPercent(), name)
	}
}

func (r *runner) recordThroughput(name string, w window) {
	r.Values[name+".steady"] = w.mibPerSecond()
	if r.cluster != nil {
		r.recordRatio(name+".cpu", w.Usage.CPU, w.sizeMiB()/1024)
		r.recordRatio(name+".writes", mib(w.Usage.Written)/float64(len(r.nodes())), w.sizeMiB())
	}
}

// createBacklog returns a new topic with BacklogMiB of records, in batches of at most batchBytes.
func (r *runner) createBacklog(name string, batchBytes int32) string {
	topic := r.createTopic(name, partitions)
	cl := r.newClient(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(batchBytes))
	defer cl.Close()

	r.prepareData(func() {
		r.produceAll(cl, r.BacklogMiB*MiB/recordBytes, func(int) *kgo.Record { return newRecord(recordBytes) })
	})
	return topic
}

func (r *runner) measureBacklog() {
	topic := r.createBacklog("backlog", 5*recordBytes) // four records and their overhead
	r.measureCachedReads("backlog", topic)
	if r.cluster == nil {
		return
	}

	// TLS prevents Kafka from using sendfile, so the plaintext result does not predict this one.
	r.clientOptions = r.tlsClientOptions()
	r.measureCachedReads("backlog-tls", topic)
	r.clientOptions = nil

	r.measureColdReads("backlog", topic)
}

// measureCachedReads records the throughput and broker CPU time of reading a topic from the page
// cache.
func (r *runner) measureCachedReads(name, topic string) {
	const maxWarmUpWindows = 8
	read := func() window { return r.readRepeatedly(topic, readWindows*r.Window, func() {}) }

	// The warm-up fills the page cache. It also waits for the JIT compiler, whose CPU time would
	// otherwise count as a cost of reading.
	r.warmUp(name, maxWarmUpWindows, read)

	w := read()
	r.Values[name+".cached"] = w.mibPerSecond()
	r.recordUsage(name, w)
	if r.cluster != nil {
		r.recordRatio(name+".cpu", w.Usage.CPU, w.sizeMiB()/1024)
	}
}

func (r *runner) measurePartitions() {
	l := r.startSaturating("partitions", r.createTopic("partitions", busyPartitions), r.Producers)
	const maxWarmUpWindows, windows = 16, 6
	r.recordThroughput(l.name, r.measureLoad(l, maxWarmUpWindows, windows))
}

func (r *runner) measureTransactions() {
	r.measureLoad(r.startTransactions(20), 8, 2)
	r.measureLoad(r.startTransactions(1), 4, 2)
}

func (r *runner) measureSequential() { r.measureLoad(r.startSequential(), 12, 2) }

// measureGroups measures offset commits and KIP-848 rebalances. Heartbeat intervals dominate the
// rebalance times, so those need no warm-up.
func (r *runner) measureGroups() {
	const size = 100
	name := r.createTopic("group", size)

	r.measureLoad(r.startLoad("commit", func(l *load, cl *kgo.Client) {
		start := time.Now()
		offsets := kadm.Offsets{}
		offsets.AddOffset(name, 0, start.UnixMicro(), -1)
		l.record(start, kadm.NewClient(cl).CommitAllOffsets(l.ctx, name, offsets))
	}, r.newClient()), 4, 2)

	r.Values["group.join"], r.Values["group.leave"] = r.measureRebalances(name, size)
}

// retentionCheckInterval applies to the clusters that the benchmarks start.
const retentionCheckInterval = 5 * time.Second

// retentionTimeout allows for Kafka's default retention check interval on an existing cluster.
const retentionTimeout = 11 * time.Minute

// isRetentionActive reports whether every partition of the topic has deleted records.
func (t *target) isRetentionActive(topic string) bool {
	return !slices.Contains(t.listOffsets(topic, t.admin.ListStartOffsets), 0)
}

// awaitRetention calls wait repeatedly until retention is active on the topic.
func (t *target) awaitRetention(topic string, wait func()) {
	for start := time.Now(); !t.isRetentionActive(topic); wait() {
		if time.Since(start) > retentionTimeout {
			t.Fatalf("retention did not start within %s; reduce --retention-mib", retentionTimeout)
		}
	}
}

func (r *runner) measureSaturation() {
	// The measurement spans several retention checks and the kernel's writeback delay of 30 s.
	const uniformWindows, mixedWindows = 2, 12
	lowTopic := r.createTopic("low-rate", 1)
	topic, bulk := r.startBulk()
	defer bulk.stop()

	r.Values["bulk.initial"] = r.sample(r.Series, 2, bulk).mibPerSecond()
	r.awaitRetention(topic, func() { r.sample(r.Series, 1, bulk) })
	r.warmUpLoad(bulk, 16)
	uniform := r.Series.last(uniformWindows, bulk)

	low := r.startLowRate(lowTopic)
	defer low.stop()
	r.sample(r.Series, 1, bulk, low) // excludes connection setup
	r.WarmUpWindows[bulk.name] = len(r.Series[bulk.name])
	r.WarmUpWindows[low.name] = 1
	mixed := r.sample(r.Series, mixedWindows, bulk, low)
	bulk.stop()
	low.stop()

	r.checkSteady(bulk)
	r.recordThroughput(bulk.name, mixed)
	r.recordUsage(bulk.name, mixed)
	r.recordRatio("bulk.sustained", r.Values["bulk.steady"], r.Values["bulk.initial"])
	r.recordLoad(low, r.Series.last(mixedWindows, low))
	if r.cluster == nil {
		return
	}

	// The local nodes share one disk, unless each has a modeled volume.
	replicasPerDisk := len(r.nodes())
	if r.Volume != nil {
		replicasPerDisk = 1
	}

	r.recordRatio(diskShareKey, 100*float64(replicasPerDisk)*mixed.mibPerSecond(), r.Values["disk.overwrite"])
	r.recordRatio("uniform.reads", 100*mib(uniform.Usage.Read), mib(uniform.Usage.Written))
	r.recordRatio("mixed.reads", 100*mib(mixed.Usage.Read), mib(mixed.Usage.Written))
	r.Values["disk"] = mixed.diskMiB()

	r.measureColdReads(low.name, lowTopic)
}

// recordRatio omits an undefined ratio, which JSON cannot represent.
func (r *runner) recordRatio(key string, numerator, denominator float64) {
	if denominator > 0 {
		r.Values[key] = numerator / denominator
	}
}

// measureColdReads reads a topic from disk repeatedly. It restarts Troupe first to empty its record
// cache. Kafka has no such cache, and its JVMs stay warm.
func (r *runner) measureColdReads(name, topic string) {
	if r.cluster == nil {
		return
	}
	if err := dropPageCache(); err != nil {
		r.warn("cold reads of %s skipped: %v", name, err)
		return
	}

	if r.isLocalTroupe() {
		r.killNodes()
		for _, n := range r.nodes() {
			n.Start()
		}
		r.cluster.WaitReady()
	}

	r.pause(2 * r.Window) // lets retention finish
	r.cluster.WaitInSync(topic)

	w := r.readRepeatedly(topic, readWindows*r.Window, func() {
		syncDisks()            // dirty pages cannot be evicted
		if r.isLocalTroupe() { // Kafka does not map records
			for _, n := range r.nodes() {
				r.check(evictMappedFiles(n.Pid(), n.Data()), "evict mapped files")
			}
		}
		r.check(dropPageCache(), "prepare a cold read")
	})

	amplification := mib(w.Usage.Read) / w.sizeMiB()
	if amplification < 1-tolerance {
		r.warn("cold reads of %s omitted: only %.0f%% of %.0f MiB/s came from disk",
			name, 100*amplification, w.mibPerSecond())
		return
	}
	r.Values[name+".cold"] = w.mibPerSecond()
	r.Values[name+".amplification"] = amplification
	r.recordRatio(name+".cold-cpu", w.Usage.CPU, w.sizeMiB()/1024)
}

// readRepeatedly reads a topic until the reads total at least d. It calls prepare, which is not
// measured, before each read. An operation in the result is recordBytes of values.
func (t *target) readRepeatedly(topic string, d time.Duration, prepare func()) window {
	var reads []window
	for total := 0.0; total < d.Seconds(); {
		prepare()
		before := t.usage()
		size, seconds := t.readTopic(topic)
		if size == 0 {
			t.Fatalf("read %s: the topic is empty", topic)
		}

		total += seconds
		reads = append(reads, window{
			Seconds: seconds, Operations: int(size * MiB / recordBytes), Usage: t.usage().Since(before),
		})
	}
	return combine(reads)
}

// readTopic consumes a topic from the start. It returns the size of the values and the elapsed time.
func (t *target) readTopic(topic string) (sizeMiB, seconds float64) {
	remaining := t.retainedRecords(topic)
	ctx, cancel := context.WithTimeout(t.ctx, requestTimeout)
	defer cancel()

	start := time.Now()
	cl := t.newClient(kgo.ConsumeTopics(topic), kgo.FetchMaxWait(10*time.Millisecond))
	defer cl.Close()

	for remaining > 0 {
		fetches := cl.PollFetches(ctx)
		t.check(fetches.Err(), "read "+topic)
		fetches.EachRecord(func(r *kgo.Record) {
			remaining--
			sizeMiB += mib(int64(len(r.Value)))
		})
	}
	return sizeMiB, time.Since(start).Seconds()
}
