package versus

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
			{"open loop, 2,000/s, 16 partitions: p50", "ms", p50, false, []goal{{kafkaName, 0.4}}},
			{"  p99", "ms", p99, false, []goal{{kafkaName, 0.25}}},
		}},
		{"one", measure.OneByOne, []figure{
			{"one record at a time: p50", "ms", p50, false, []goal{{kafkaName, 1}}},
			{"  p99", "ms", p99, false, []goal{{kafkaName, 0.5}}},
		}},
		{"rate-1000", single(atRate(1000, 0)), []figure{
			{ownRate, "ms", p50, false, nil},
		}},
		{"rate-54000", atRate(54000, 0), []figure{
			{"open loop, 54,000/s, 16 partitions: p99", "ms", p99, false, []goal{{kafkaName, 0.25}}},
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
			{"flood, 16 partitions, no linger", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 1}, {flushedName, 2}}},
			{"  processor time of the nodes", "s/GiB", (*measure.Sample).CpuPerGiB, false, []goal{{kafkaName, 0.6}}},
			{"  written by a node for a byte", "B", (*measure.Sample).WrittenPerGiB, false, nil},
			{"  resident memory of the largest node", "MiB", (*measure.Sample).Resident, false, nil},
			{"  of it anonymous", "MiB", (*measure.Sample).Memory, false, nil},
		}},
		{"consume", measure.Consume, []figure{
			{"consume from the start, just written", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 0.9}}},
		}},
		{"consume-cold", measure.ColdConsume, []figure{
			{"consume from the start, cold after restart", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 0.5}}},
		}},
	}},
	{"flood-two", []row{
		{"flood-two", twoFloods, []figure{
			{"flood, two clients, 5 ms linger", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{flushedName, 2}}},
		}},
	}},
	{"flood-many", []row{
		{"flood-1000", thousand(measure.Flooding(0)), []figure{
			{"flood, 1,000 partitions", "MiB/s", (*measure.Sample).MiBPerSec, true, []goal{{kafkaName, 4}}},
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
			{"Kafka's ProducerPerformance, 16 partitions", "MiB/s", (*measure.Sample).MiBPerSec, true, nil},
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
	for _, g := range slices.Concat(groupsOfLoad, groupsOfMembers) {
		all = append(all, g.rows...)
	}
	return all
}

const ownRate = "1,000/s on 1 partition: p50"

func twoFloods(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	return measure.Floods(ctx, b, 2, 5*time.Millisecond, b.InTime)
}

type action = func(context.Context, *measure.Bench) (*measure.Sample, error)

// changed is a run with other options.
func changed(r action, change func(*measure.Options)) action {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) { return r(ctx, b.With(change)) }
}

func thousand(r action) action { return changed(r, func(o *measure.Options) { o.Partitions = 1000 }) }
func single(r action) action   { return changed(r, func(o *measure.Options) { o.Partitions = 1 }) }
func small(r action) action    { return changed(r, func(o *measure.Options) { o.Record = 256 }) }

func atRate(rate int, linger time.Duration) action {
	return func(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
		return measure.OpenLoop(ctx, b, rate, linger)
	}
}
