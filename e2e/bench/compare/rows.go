package compare

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// row is one kind of run of a comparison, and what is read from it.
type row struct {
	name string // for --only
	run  func(context.Context, *measure.Bench) (*measure.Sample, error)
	Read []figure
}

// figure is one number of a row. Goals are what Troupe's has to be, in terms of the others'.
type figure struct {
	Title  string
	Unit   string
	Of     func(*measure.Sample) float64
	higher bool // more is better
	goals  []goal
}

// goal is a bound on Troupe's figure: factor times another contestant's, or another figure of
// Troupe's own, or with neither factor itself.
type goal struct {
	of     string
	factor float64
}

// The contestants' names.
const (
	troupeName  = "Troupe"
	kafkaName   = "Kafka"
	flushedName = "Kafka, flushed"
	beforeName  = "Troupe before"
)

func p50(s *measure.Sample) float64 { return s.Latency.P50 }
func p99(s *measure.Sample) float64 { return s.Latency.P99 }

// group are rows that are run one after the other on the same cluster.
type group struct {
	name string
	rows []row
}

// groupsOfLoad compare throughput and latency. What a row leaves behind (dirty pages, compaction,
// and above all memory in use: on a virtual machine a page that was not used before costs several
// times as much, as the host backs it page by page) counts for the rows behind it, more for whoever
// wrote more, so that a group holds few rows, and those that write little come first. consume and
// its cold sibling read what the flood before them wrote.
var groupsOfLoad = []group{
	{"rates", []row{
		{"rate-2000", atRate(2000, 0), []figure{
			{"open loop, 2,000/s, 16 partitions: p50", "ms", p50, false, []goal{{kafkaName, 0.4}, {"", 1.5}}},
			{"  p99", "ms", p99, false, []goal{{kafkaName, 0.25}, {"", 5}}},
			{"  processor time of the nodes for a request", "ms", (*measure.Sample).CpuPerRequest, false, []goal{{"", 0.3}}},
			{"  for a record", "ms", (*measure.Sample).CpuPerRecord, false, nil},
			{"  written by a node for a byte", "B", (*measure.Sample).WrittenPerGiB, false, []goal{{"", 2.3}}},
		}},
		{"one", measure.OneByOne, []figure{
			{"one record at a time: p50", "ms", p50, false, []goal{{kafkaName, 1}, {"", 0.6}}},
			{"  p99", "ms", p99, false, []goal{{kafkaName, 0.5}, {"", 2}}},
		}},
		{"rate-1000", single(atRate(1000, 0)), []figure{
			{ownRate, "ms", p50, false, nil},
		}},
		{"rate-54000", atRate(54000, 0), []figure{
			{"open loop, 54,000/s, 16 partitions: p99", "ms", p99, false, []goal{{kafkaName, 0.25}, {"", 25}}},
		}},
	}},
	{"many", []row{
		{"rate-1000-1000", thousand(atRate(1000, 0)), []figure{
			{"1,000/s on 1,000 partitions: p50", "ms", p50, false, []goal{{kafkaName, 0.1}, {ownRate, 1.5}}},
			{"  p99", "ms", p99, false, nil},
		}},
	}},
	{"small", []row{
		{"small-rate", small(atRate(100_000, 5*time.Millisecond)), []figure{
			{"256 B records, 5 ms linger, 100,000/s: p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
		}},
		{"small-flood", small(measure.Flooding(5 * time.Millisecond)), []figure{
			{"256 B records, 5 ms linger: flood", "k/s", func(s *measure.Sample) float64 { return s.Rate() / 1000 }, true, []goal{{kafkaName, 1}}},
		}},
	}},
	{"flood", []row{
		{"flood", measure.Flooding(0), []figure{
			{ownFlood, "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 2}, {flushedName, 2}, {"", 200}}},
			{"  processor time of the nodes", "s/GiB", (*measure.Sample).CpuPerGiB, false, []goal{{kafkaName, 0.45}, {"", 7}}},
			{"  written by a node for a byte", "B", (*measure.Sample).WrittenPerGiB, false, []goal{{"", 1.15}}},
			{"  resident memory of the largest node", "MiB", (*measure.Sample).Resident, false, []goal{{"", 600}}},
			{"  of it anonymous", "MiB", (*measure.Sample).Memory, false, []goal{{"", 200}}},
		}},
		{"consume", measure.Consume, []figure{
			{"consume from the start, just written", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 2}, {"", 1100}}},
		}},
		{"consume-cold", measure.ColdConsume, []figure{
			{"consume from the start, cold after restart", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 1}}},
		}},
	}},
	{"flood-two", []row{
		{"flood-two", floods(2), []figure{
			{"flood, two clients, 5 ms linger", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 2}, {flushedName, 2}, {"", 227}}},
		}},
	}},
	{"flood-many", []row{
		{"flood-1000", thousand(measure.Flooding(0)), []figure{
			{"flood, 1,000 partitions", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 4}}},
		}},
	}},
	{"shapes", []row{
		{"flood-100B", sized(100, measure.Flooding(5*time.Millisecond)), floodOf("100 B records, 5 ms linger")},
		{"flood-lz4", compressed("lz4", measure.Flooding(5*time.Millisecond)), floodOf("lz4 from the client, 5 ms linger")},
		{"flood-zstd", compressed("zstd", measure.Flooding(5*time.Millisecond)), floodOf("zstd from the client, 5 ms linger")},
		{"flood-100KB", sized(100_000, measure.Flooding(0)), floodOf("100 KB records")},
	}},
	{"clients", []row{
		{"mixed", mixed, []figure{
			{"2,000/s, 5 ms linger, a group and who catches up: p50", "ms", p50, false, nil},
			{"  p99", "ms", p99, false, nil},
			{"  until the group has it: p99", "ms", named("read_p99"), false, nil},
			{"  who catches up", "MiB/s", named("caught_up"), true, nil},
		}},
		{"flood-100", changed(floods(100), func(o *measure.Options) { o.Partitions = 100 }), floodOf("100 producers, 100 partitions, 5 ms linger")},
		{"consume-100", measure.ConsumeEach, []figure{
			{"100 consumers read that from the start", "MiB/s", (*measure.Sample).MiBPerSec, true, nil},
		}},
	}},
	{"10ms", []row{
		{"one-10ms", measure.OneByOne, []figure{
			{"10 ms apart, one record at a time: p50", "ms", p50, false, []goal{{"", 11}}},
		}},
	}},
	{"50ms", []row{
		{"flood-50ms", changed(measure.Flooding(0), func(o *measure.Options) { o.Partitions, o.Batch = 1, 1_000_000 }), []figure{
			{"50 ms apart, flood of one partition, batches of 1 MB", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{"", 50}}},
		}},
	}},
	{"confined", []row{
		{"flood-confined", measure.Flooding(0), []figure{
			{"flood of nodes of 256 MiB in control groups of 512", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{ownFlood, 0.7}}},
			{"  resident memory of the largest node", "MiB", (*measure.Sample).Resident, false, nil},
		}},
	}},
	{"transactions", []row{
		{"txn-1-1", transacting(1, 1, 0), transactionsOf("1 producer, 1 record each")},
		{"txn-1-100", transacting(1, 100, 0), transactionsOf("1 producer, 100 records each")},
		{"txn-20-1", transacting(20, 1, 0), transactionsOf("20 producers, 1 record each")},
		{"txn-20-100", transacting(20, 100, 0), transactionsOf("20 producers, 100 records each")},
		{"txn-20-100-paced", transacting(20, 100, 50), []figure{
			{"transactions, 20 producers, 100 records each, 50/s at most", "/s", named("transactions"), true, nil},
			{"  commit: p50", "ms", p50, false, nil},
			{"  commit: p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
		}},
		{"txn-rate", transacting(20, 10, 20), []figure{
			{"transactions, 20 producers, together 20/s, 10 records each: commit: p50", "ms", p50, false, []goal{{kafkaName, 0.5}}},
			{"  p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
		}},
		{"txn-read", committed, []figure{
			{"transactions, 10/s: until a read_committed consumer has their records: p50", "ms", p50, false, []goal{{kafkaName, 0.5}}},
			{"  p99", "ms", p99, false, nil},
		}},
		{"txn-java-1-1", javaTransacting(1, 1), transactionsOf("Java, 1 producer, 1 record each")},
		{"txn-java-20-100", javaTransacting(20, 100), transactionsOf("Java, 20 producers, 100 records each")},
	}},
	{"shares", []row{
		{"share-1", small(sharing(1)), sharedBy("1 consumer")},
		{"share-16", small(sharing(16)), sharedBy("16 consumers")},
		{"share-ack-1", small(accepting(1)), acceptedBy("1 consumer")},
		{"share-ack-16", small(accepting(16)), acceptedBy("16 consumers")},
	}},
	{"java", []row{
		{"java-produce", javaProduce, []figure{
			{"Kafka's ProducerPerformance, 16 partitions", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 2}}},
			{"  processor time of the nodes", "s/GiB", (*measure.Sample).CpuPerGiB, false, []goal{{kafkaName, 0.45}}},
			{"  p99", "ms", p99, false, nil},
		}},
		{"java-consume", javaConsume, []figure{
			{"Kafka's ConsumerPerformance", "MiB/s", (*measure.Sample).MiBPerSec, true, nil},
		}},
		{"java-latency", javaLatency, []figure{
			{"Kafka's EndToEndLatency: p50", "ms", p50, false, nil},
			{"  p99", "ms", p99, false, nil},
		}},
	}},
}

// floodOf are the figures of a flood. Bytes are those of values before they are compressed.
func floodOf(what string) []figure {
	return []figure{
		{"flood, " + what, "MiB/s", (*measure.Sample).MiBPerSec, true, nil},
		{"  processor time of the nodes", "s/GiB", (*measure.Sample).CpuPerGiB, false, nil},
	}
}

// transactionsOf are the figures of producers that write one transaction after the other.
func transactionsOf(who string) []figure {
	return []figure{
		{"transactions, " + who, "/s", named("transactions"), true, []goal{{kafkaName, 1.5}}},
		{"  commit: p50", "ms", p50, false, nil},
		{"  commit: p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
	}
}

func sharedBy(who string) []figure {
	return []figure{
		{"share group, " + who + ", 256 B records", "k/s", func(s *measure.Sample) float64 { return s.Rate() / 1000 }, true, []goal{{kafkaName, 1.5}}},
	}
}

func acceptedBy(who string) []figure {
	return []figure{
		{"share group, " + who + ", 1,000/s, acknowledgement: p50", "ms", p50, false, []goal{{kafkaName, 0.5}}},
		{"  p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
	}
}

// allRows are those of all groups.
func allRows() []row {
	all := slices.Clone(RowsOfLife)
	for _, g := range slices.Concat(groupsOfLoad, []group{groupOfTenThousand}, groupsOfMembers) {
		all = append(all, g.rows...)
	}
	return all
}

// Titles of figures that goals of others name.
const (
	ownRate  = "1,000/s on 1 partition: p50"
	ownFlood = "flood, 16 partitions, no linger"
)

func floods(clients int) action {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		return measure.Floods(ctx, b, clients, 5*time.Millisecond, b.InTime)
	}
}

type action = func(context.Context, *measure.Bench) (*measure.Sample, error)

// changed is a run with other options.
func changed(r action, change func(*measure.Options)) action {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) { return r(ctx, b.With(change)) }
}

func thousand(r action) action { return changed(r, func(o *measure.Options) { o.Partitions = 1000 }) }
func single(r action) action   { return changed(r, func(o *measure.Options) { o.Partitions = 1 }) }
func small(r action) action    { return sized(256, r) }

func sized(bytes int, r action) action {
	return changed(r, func(o *measure.Options) { o.Record = bytes })
}

func compressed(codec string, r action) action {
	return changed(r, func(o *measure.Options) { o.Codec = codec })
}

func atRate(rate int, linger time.Duration) action {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		return measure.OpenLoop(ctx, b, rate, linger)
	}
}
