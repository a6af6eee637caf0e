package steady

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// runner measures one system on one cluster. Durations are in windows.
type runner struct {
	*target
	*run
	coldTopics []namedTopic // read after all workloads
}

type namedTopic struct{ name, topic string }

// workloads share a cluster, so that the JVM warms up only once. Saturation is last, because its
// dirty pages and background work would affect the other workloads.
var workloads = []struct {
	name string
	run  func(*runner)
}{
	{"rate", (*runner).measureRate},
	{"transactions", (*runner).measureTransactions},
	{"groups", (*runner).measureGroups},
	{"sequential", (*runner).measureSequential},
	{"saturation", (*runner).measureSaturation},
}

// maxWarmUpWindows limits the warm-up after JIT compilation.
const maxWarmUpWindows = 8

// warmUp samples l until it is steady, considering only windows from the given index onward.
func (r *runner) warmUp(l *load, from int) {
	for extra := 0; !isSteady(r.Series[l.name][from:]); extra++ {
		if extra == maxWarmUpWindows {
			r.Warnings = append(r.Warnings, l.name+" was not steady after warm-up")
			break
		}
		r.sample(r.Series, 1, l)
	}
	r.WarmUpWindows[l.name] = len(r.Series[l.name])
}

// awaitJIT samples l until the brokers stop compiling, for at most maxWindows. Comparing windows is
// insufficient: a busy JVM improves by less than the noise per window, but for many minutes. The
// compiler threads of an existing cluster are not visible, so it always gets maxWindows.
func (r *runner) awaitJIT(l *load, maxWindows int) {
	const step = 2
	for range maxWindows / step {
		w := r.sample(r.Series, step, l)
		if r.cluster != nil && w.jitPercent() <= maxJITPercent {
			return
		}
		r.Logf("  warming up %s: %.0f per second, p50 %.2f ms, JIT %.0f%%", l.name, w.rate(), w.P50, w.jitPercent())
	}
}

// deleteFinishedTopics deletes all topics that the cold reads do not need.
func (r *runner) deleteFinishedTopics() {
	var keep []string
	for _, c := range r.coldTopics {
		keep = append(keep, c.topic)
	}
	r.deleteTopics(keep...)
}

// measureLoad warms up l, records its throughput and latency, and stops it.
func (r *runner) measureLoad(l *load, maxJITWindows, windows int) {
	defer l.stop()
	r.awaitStart(l)
	r.awaitJIT(l, maxJITWindows)
	r.warmUp(l, 0)
	r.recordLoad(l, r.sample(r.Series, windows, l))
}

func (r *runner) recordLoad(l *load, w window) {
	if r.Values[l.name+".rate"] = w.rate(); w.Operations == 0 {
		r.Warnings = append(r.Warnings, l.name+" completed no operations")
		return
	}
	r.Values[l.name+".p50"], r.Values[l.name+".p99"] = w.P50, w.P99
	if w.jitPercent() > maxJITPercent {
		r.Warnings = append(r.Warnings, fmt.Sprintf("JIT used %.0f%% of CPU time in %s", w.jitPercent(), l.name))
	}
}

func (r *runner) measureRate() {
	topic := r.createTopic("rate", partitions)
	r.measureLoad(r.startOpenLoop("rate", topic, 2000, 0, newDefaultRecord), 84, 4)
	// Repeated reads fill the page cache and warm up the fetch path. Only the second half is measured.
	var rates []float64
	for start := time.Now(); len(rates) < 4 || time.Since(start) < 2*r.Window; {
		size, seconds := r.readTopic(topic)
		rates = append(rates, size/seconds)
	}
	r.Values["backlog.cached"] = median(rates[len(rates)/2:])
	r.coldTopics = append(r.coldTopics, namedTopic{"backlog", topic})
}

func (r *runner) measureTransactions() {
	r.measureLoad(r.startTransactions(20), 36, 2)
	r.measureLoad(r.startTransactions(1), 6, 2)
}

func (r *runner) measureSequential() { r.measureLoad(r.startSequential(), 24, 2) }

// measureGroups measures offset commits and KIP-848 rebalances. Heartbeat intervals dominate the
// rebalance times, so those need no warm-up.
func (r *runner) measureGroups() {
	const size = 100
	name := r.createTopic("group", size)
	r.measureLoad(r.startLoad("commit", func(l *load, cl *kgo.Client) {
		start, offsets := time.Now(), kadm.Offsets{}
		offsets.AddOffset(name, 0, start.UnixMicro(), -1)
		l.record(start, kadm.NewClient(cl).CommitAllOffsets(l.ctx, name, offsets))
	}, r.newClient()), 12, 1)
	r.Values["group.join"], r.Values["group.leave"] = r.measureRebalances(name, size)
}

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
	const uniformWindows, mixedWindows = 4, 12
	lowTopic := r.createTopic("low-rate", 1)
	topic, bulk := r.startBulk()
	defer bulk.stop()
	r.Values["bulk.initial"] = r.sample(r.Series, 4, bulk).mibPerSecond()
	r.awaitRetention(topic, func() { r.sample(r.Series, 1, bulk) })
	from := len(r.Series[bulk.name])
	r.awaitJIT(bulk, 12)
	r.warmUp(bulk, from)
	uniform := r.Series.last(uniformWindows, bulk)

	low := r.startLowRate(lowTopic)
	defer low.stop()
	r.sample(r.Series, 1, bulk, low) // excludes connection setup
	r.WarmUpWindows[bulk.name], r.WarmUpWindows[low.name] = len(r.Series[bulk.name]), 1
	mixed := r.sample(r.Series, mixedWindows, bulk, low)
	r.Values["bulk.steady"] = mixed.mibPerSecond()
	r.recordRatio("bulk.sustained", r.Values["bulk.steady"], r.Values["bulk.initial"])
	r.recordLoad(low, r.Series.last(mixedWindows, low))
	if r.cluster == nil {
		return
	}
	produced := mib(int64(mixed.Operations) * recordBytes)
	r.recordRatio("bulk.cpu", mixed.Usage.CPU, produced/1024)
	r.recordRatio("bulk.writes", mib(mixed.Usage.Written)/float64(len(r.nodes())), produced)
	r.recordRatio("uniform.reads", 100*mib(uniform.Usage.Read), mib(uniform.Usage.Written))
	r.recordRatio("mixed.reads", 100*mib(mixed.Usage.Read), mib(mixed.Usage.Written))
	r.Values["resident"], r.Values["disk"] = mixed.residentMiB(), mixed.diskMiB()
	r.coldTopics = append(r.coldTopics, namedTopic{"low-rate", lowTopic})
}

// recordRatio omits an undefined ratio, which JSON cannot represent.
func (r *runner) recordRatio(key string, numerator, denominator float64) {
	if denominator > 0 {
		r.Values[key] = numerator / denominator
	}
}

// measureColdReads reads topics from disk. It restarts Troupe first, because dropping the page cache
// evicts neither its mapped files nor its record cache. Kafka has neither for log data, and stays warm.
func (r *runner) measureColdReads() {
	if r.cluster == nil || len(r.coldTopics) == 0 {
		return
	}
	if r.isLocalTroupe() {
		for _, n := range r.nodes() {
			n.Kill()
		}
		for _, n := range r.nodes() {
			n.Start()
		}
		r.cluster.WaitReady()
	}
	r.pause(2 * r.Window) // lets retention and leader balancing finish
	for _, c := range slices.Backward(r.coldTopics) {
		r.cluster.WaitInSync(c.topic)
		if err := dropPageCache(); err != nil {
			r.Warnings = append(r.Warnings, fmt.Sprint("cold reads skipped: ", err))
			return
		}
		before := r.usage()
		size, seconds := r.readTopic(c.topic)
		r.Values[c.name+".cold"], r.Values[c.name+".size_mib"] = size/seconds, size
		r.recordRatio(c.name+".amplification", mib(r.usage().Read-before.Read), size)
	}
}

// readRepeatedly reads a topic until the reads total at least d. It calls prepare, which is not measured,
// before each read. An operation in the result is recordBytes of values.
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
	start, cl := time.Now(), t.newClient(kgo.ConsumeTopics(topic), kgo.FetchMaxWait(10*time.Millisecond))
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
