package compare

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// benchCase is a named workload and the metrics derived from its sample.
type benchCase struct {
	name    string // for --only
	run     func(context.Context, *measure.Bench) (*measure.Sample, error)
	Metrics []metric
}

// metric is one reported value of a case, with optional goals for Troupe.
type metric struct {
	Title          string
	Unit           string
	Value          func(*measure.Sample) float64
	higherIsBetter bool
	goals          []goal
}

// goal bounds Troupe's value at factor times a reference. relativeTo names another system or
// another Troupe metric; if it is empty, factor is an absolute bound.
type goal struct {
	relativeTo string
	factor     float64
}

// Names of the compared systems.
const (
	troupeName  = "Troupe"
	kafkaName   = "Kafka"
	flushedName = "Kafka, flushed"
	beforeName  = "Troupe before"
)

func p50(s *measure.Sample) float64 { return s.Latency.P50 }
func p99(s *measure.Sample) float64 { return s.Latency.P99 }

// caseGroup lists cases that run sequentially on the same cluster.
type caseGroup struct {
	name  string
	cases []benchCase
}

// loadGroups measure throughput and latency. Each case affects later ones through dirty pages,
// compaction and especially memory use: on a VM, first access to a page is several times slower.
// This penalizes the system that wrote more, so groups are small and light cases run first. The
// consume cases read the preceding throughput case's topic.
var loadGroups = []caseGroup{
	{"rates", []benchCase{
		{"rate-2000", atRate(2000, 0), []metric{
			{"open loop, 2,000/s, 16 partitions: p50", "ms", p50, false, []goal{{kafkaName, 0.4}, {"", 1.5}}},
			{"  p99", "ms", p99, false, []goal{{kafkaName, 0.25}, {"", 5}}},
			{"  broker CPU time per request", "ms", (*measure.Sample).CPUPerRequest, false, []goal{{"", 0.3}}},
			{"  per record", "ms", (*measure.Sample).CPUPerRecord, false, nil},
			{"  write amplification per node", "B", (*measure.Sample).WriteAmplification, false, []goal{{"", 2.3}}},
		}},
		{"sequential", measure.ProduceSequentially, []metric{
			{"one record at a time: p50", "ms", p50, false, []goal{{kafkaName, 1}, {"", 0.6}}},
			{"  p99", "ms", p99, false, []goal{{kafkaName, 0.5}, {"", 2}}},
		}},
		{"rate-1000", withOnePartition(atRate(1000, 0)), []metric{
			{singlePartitionTitle, "ms", p50, false, nil},
		}},
		{"rate-54000", atRate(54000, 0), []metric{
			{"open loop, 54,000/s, 16 partitions: p99", "ms", p99, false, []goal{{kafkaName, 0.25}, {"", 25}}},
		}},
	}},
	{"many", []benchCase{
		{"rate-1000-1000", with1000Partitions(atRate(1000, 0)), []metric{
			{"1,000/s on 1,000 partitions: p50", "ms", p50, false,
				[]goal{{kafkaName, 0.1}, {singlePartitionTitle, 1.5}}},
			{"  p99", "ms", p99, false, nil},
		}},
	}},
	{"small", []benchCase{
		{"small-rate", withSmallRecords(atRate(100_000, 5*time.Millisecond)), []metric{
			{"256 B records, 5 ms linger, 100,000/s: p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
		}},
		{"small-throughput", withSmallRecords(measure.ThroughputWorkload(5 * time.Millisecond)), []metric{
			{"256 B records, 5 ms linger: throughput", "k/s",
				func(s *measure.Sample) float64 { return s.Rate() / 1000 }, true, []goal{{kafkaName, 1}}},
		}},
	}},
	{"throughput", []benchCase{
		{"throughput", measure.ThroughputWorkload(0), []metric{
			{throughputTitle, "MiB/s", (*measure.Sample).MiBPerSec, true,
				[]goal{{kafkaName, 2}, {flushedName, 2}, {"", 200}}},
			{"  broker CPU time", "s/GiB", (*measure.Sample).CPUPerGiB, false, []goal{{kafkaName, 0.45}, {"", 7}}},
			{"  write amplification per node", "B", (*measure.Sample).WriteAmplification, false, []goal{{"", 1.15}}},
			{"  resident memory of the largest node", "MiB", (*measure.Sample).MaxResidentMiB, false,
				[]goal{{"", 600}}},
			{"  anonymous memory", "MiB", (*measure.Sample).MaxAnonymousMiB, false, []goal{{"", 200}}},
		}},
		{"consume", measure.Consume, []metric{
			{"consume from the start, just written", "MiB/s", (*measure.Sample).MiBPerSec, true,
				[]goal{{kafkaName, 2}, {"", 1100}}},
		}},
		{"consume-cold", measure.ColdConsume, []metric{
			{"consume from the start, cold after restart", "MiB/s", (*measure.Sample).MiBPerSec, true,
				[]goal{{kafkaName, 1}}},
		}},
	}},
	{"throughput-two", []benchCase{
		{"throughput-two", multiProducerWorkload(2), []metric{
			{"throughput, two clients, 5 ms linger", "MiB/s", (*measure.Sample).MiBPerSec, true,
				[]goal{{kafkaName, 2}, {flushedName, 2}, {"", 227}}},
		}},
	}},
	{"throughput-many", []benchCase{
		{"throughput-1000", with1000Partitions(measure.ThroughputWorkload(0)), []metric{
			{"throughput, 1,000 partitions", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 4}}},
		}},
	}},
	{"shapes", []benchCase{
		{"throughput-100B", withRecordSize(100, measure.ThroughputWorkload(5*time.Millisecond)),
			throughputMetrics("100 B records, 5 ms linger")},
		{"throughput-lz4", withCodec("lz4", measure.ThroughputWorkload(5*time.Millisecond)),
			throughputMetrics("lz4 from the client, 5 ms linger")},
		{"throughput-zstd", withCodec("zstd", measure.ThroughputWorkload(5*time.Millisecond)),
			throughputMetrics("zstd from the client, 5 ms linger")},
		{"throughput-100KB", withRecordSize(100_000, measure.ThroughputWorkload(0)),
			throughputMetrics("100 KB records")},
	}},
	{"clients", []benchCase{
		{"mixed", measureMixed, []metric{
			{"mixed workload, 2,000/s, 5 ms linger: p50", "ms", p50, false, nil},
			{"  p99", "ms", p99, false, nil},
			{"  end-to-end: p99", "ms", customMetric("read_p99"), false, nil},
			{"  catch-up read throughput", "MiB/s", customMetric("caught_up"), true, nil},
		}},
		{"throughput-100", withOptions(multiProducerWorkload(100), func(o *measure.Options) { o.Partitions = 100 }),
			throughputMetrics("100 producers, 100 partitions, 5 ms linger")},
		{"consume-100", measure.ConsumeEach, []metric{
			{"100 consumers, from the start", "MiB/s", (*measure.Sample).MiBPerSec, true, nil},
		}},
	}},
	{"10ms", []benchCase{
		{"sequential-10ms", measure.ProduceSequentially, []metric{
			{"10 ms RTT, one record at a time: p50", "ms", p50, false, []goal{{"", 11}}},
		}},
	}},
	{"50ms", []benchCase{
		{"throughput-50ms", withOptions(measure.ThroughputWorkload(0),
			func(o *measure.Options) { o.Partitions, o.BatchBytes = 1, 1_000_000 }), []metric{
			{"50 ms RTT, throughput of one partition, batches of 1 MB", "MiB/s", (*measure.Sample).MiBPerSec, true,
				[]goal{{"", 50}}},
		}},
	}},
	{"memory-limit", []benchCase{
		{"throughput-memory-limit", measure.ThroughputWorkload(0), []metric{
			{"throughput, 256 MiB nodes in 512 MiB cgroups", "MiB/s", (*measure.Sample).MiBPerSec, true,
				[]goal{{throughputTitle, 0.7}}},
			{"  resident memory of the largest node", "MiB", (*measure.Sample).MaxResidentMiB, false, nil},
		}},
	}},
	{"transactions", []benchCase{
		{"txn-1-1", transactionWorkload(1, 1, 0), transactionMetrics("1 producer, 1 record each")},
		{"txn-1-100", transactionWorkload(1, 100, 0), transactionMetrics("1 producer, 100 records each")},
		{"txn-20-1", transactionWorkload(20, 1, 0), transactionMetrics("20 producers, 1 record each")},
		{"txn-20-100", transactionWorkload(20, 100, 0), transactionMetrics("20 producers, 100 records each")},
		{"txn-20-100-paced", transactionWorkload(20, 100, 50), []metric{
			{"transactions, 20 producers, 100 records each, 50/s at most", "/s",
				customMetric("transactions"), true, nil},
			{"  commit: p50", "ms", p50, false, nil},
			{"  commit: p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
		}},
		{"txn-rate", transactionWorkload(20, 10, 20), []metric{
			{"transactions, 20 producers, together 20/s, 10 records each: commit: p50", "ms", p50, false,
				[]goal{{kafkaName, 0.5}}},
			{"  p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
		}},
		{"txn-read", measureReadCommitted, []metric{
			{"transactions, 10/s, read_committed end-to-end: p50", "ms", p50, false, []goal{{kafkaName, 0.5}}},
			{"  p99", "ms", p99, false, nil},
		}},
		{"txn-java-1-1", javaTransactionWorkload(1, 1), transactionMetrics("Java, 1 producer, 1 record each")},
		{"txn-java-20-100", javaTransactionWorkload(20, 100),
			transactionMetrics("Java, 20 producers, 100 records each")},
	}},
	{"shares", []benchCase{
		{"share-1", withSmallRecords(shareThroughputWorkload(1)), shareThroughputMetrics("1 consumer")},
		{"share-16", withSmallRecords(shareThroughputWorkload(16)), shareThroughputMetrics("16 consumers")},
		{"share-ack-1", withSmallRecords(shareAckWorkload(1)), shareAckMetrics("1 consumer")},
		{"share-ack-16", withSmallRecords(shareAckWorkload(16)), shareAckMetrics("16 consumers")},
	}},
	{"java", []benchCase{
		{"java-produce", javaProduce, []metric{
			{"Kafka's ProducerPerformance, 16 partitions", "MiB/s", (*measure.Sample).MiBPerSec, true,
				[]goal{{kafkaName, 2}}},
			{"  broker CPU time", "s/GiB", (*measure.Sample).CPUPerGiB, false, []goal{{kafkaName, 0.45}}},
			{"  p99", "ms", p99, false, nil},
		}},
		{"java-consume", javaConsume, []metric{
			{"Kafka's ConsumerPerformance", "MiB/s", (*measure.Sample).MiBPerSec, true, nil},
		}},
		{"java-latency", javaLatency, []metric{
			{"Kafka's EndToEndLatency: p50", "ms", p50, false, nil},
			{"  p99", "ms", p99, false, nil},
		}},
	}},
}

// throughputMetrics returns the metrics of a throughput case. Byte counts are uncompressed value
// sizes.
func throughputMetrics(label string) []metric {
	return []metric{
		{"throughput, " + label, "MiB/s", (*measure.Sample).MiBPerSec, true, nil},
		{"  broker CPU time", "s/GiB", (*measure.Sample).CPUPerGiB, false, nil},
	}
}

// transactionMetrics returns the metrics for back-to-back transactions.
func transactionMetrics(label string) []metric {
	return []metric{
		{"transactions, " + label, "/s", customMetric("transactions"), true, []goal{{kafkaName, 1.5}}},
		{"  commit: p50", "ms", p50, false, nil},
		{"  commit: p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
	}
}

func shareThroughputMetrics(label string) []metric {
	return []metric{
		{"share group, " + label + ", 256 B records", "k/s", func(s *measure.Sample) float64 { return s.Rate() / 1000 },
			true, []goal{{kafkaName, 1.5}}},
	}
}

func shareAckMetrics(label string) []metric {
	return []metric{
		{"share group, " + label + ", 1,000/s, acknowledgement: p50", "ms", p50, false, []goal{{kafkaName, 0.5}}},
		{"  p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
	}
}

// allCases returns the cases of all groups.
func allCases() []benchCase {
	all := slices.Clone(LifecycleCases)
	for _, g := range slices.Concat(loadGroups, []caseGroup{tenThousandPartitions}, membershipGroups) {
		all = append(all, g.cases...)
	}
	return all
}

// Titles of metrics that other metrics' goals reference.
const (
	singlePartitionTitle = "1,000/s on 1 partition: p50"
	throughputTitle      = "throughput, 16 partitions, no linger"
)

func multiProducerWorkload(clients int) workload {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		return measure.RunThroughput(ctx, b, clients, 5*time.Millisecond, b.WithinDuration)
	}
}

type workload = func(context.Context, *measure.Bench) (*measure.Sample, error)

// withOptions returns a workload that runs r with modified options.
func withOptions(r workload, change func(*measure.Options)) workload {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) { return r(ctx, b.With(change)) }
}

func with1000Partitions(r workload) workload {
	return withOptions(r, func(o *measure.Options) { o.Partitions = 1000 })
}
func withOnePartition(r workload) workload {
	return withOptions(r, func(o *measure.Options) { o.Partitions = 1 })
}
func withSmallRecords(r workload) workload { return withRecordSize(256, r) }

func withRecordSize(bytes int, r workload) workload {
	return withOptions(r, func(o *measure.Options) { o.RecordBytes = bytes })
}

func withCodec(codec string, r workload) workload {
	return withOptions(r, func(o *measure.Options) { o.Codec = codec })
}

func atRate(rate int, linger time.Duration) workload {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		return measure.OpenLoop(ctx, b, rate, linger)
	}
}
