package compare

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// kafkaVersion is the Apache Kafka compared with.
const kafkaVersion = "4.4.0"

// Kafka's own programs, as bin/kafka-producer-perf-test.sh and its siblings start them. Each JVM
// starts anew in every run: what is counted is what the program itself says.

const javaRecords = 300_000

func javaProduce(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	topic := b.Topic(b.Partitions)
	out, err := java(ctx, b, "org.apache.kafka.tools.ProducerPerformance", "--topic", topic, "--num-records", strconv.Itoa(javaRecords),
		"--record-size", strconv.Itoa(b.Record), "--throughput", "-1", "--producer-props", "bootstrap.servers="+seeds(b), "acks=all",
		"batch.size="+strconv.Itoa(int(b.Batch)), "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner")
	if err != nil {
		return nil, err
	}
	n, err := numbers(out, `(?m)^(\d+) records sent, ([\d.]+) records/sec .*, ([\d.]+) ms max latency, (\d+) ms 50th, \d+ ms 95th, (\d+) ms 99th, (\d+) ms 99.9th\.\s*\z`)
	if err != nil {
		return nil, err
	}
	*b.Flooded = measure.Flood{Topic: topic, Records: int64(n[0])}
	return &measure.Sample{
		Records: int64(n[0]), Bytes: int64(n[0]) * int64(b.Record), Seconds: n[0] / n[1],
		Latency: &measure.Latency{Max: n[2], P50: n[3], P99: n[4], P999: n[5]},
	}, nil
}

func javaConsume(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	out, err := java(ctx, b, "org.apache.kafka.tools.ConsumerPerformance", "--topic", b.Flooded.Topic, "--num-records", strconv.Itoa(int(b.Flooded.Records)),
		"--bootstrap-server", seeds(b), "--hide-header", "--timeout", "60000")
	if err != nil {
		return nil, err
	}
	// start, end, MB consumed, MB/s, records, records/s, rebalance ms, fetch ms, fetch MB/s, fetch
	// records/s
	n, err := numbers(out, `(?m)^[\d: -]+:\d+, [\d: -]+:\d+, ([\d.]+), [\d.]+, (\d+), [\d.]+, \d+, (\d+), `)
	if err != nil {
		return nil, err
	}
	return &measure.Sample{Records: int64(n[1]), Bytes: int64(n[1]) * int64(b.Record), Seconds: n[2] / 1000}, nil
}

func javaLatency(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	const records = 3000
	out, err := java(ctx, b, "org.apache.kafka.tools.EndToEndLatency", "--bootstrap-server", seeds(b), "--topic", b.Topic(1),
		"--num-records", strconv.Itoa(records), "--producer-acks", "all", "--record-size", strconv.Itoa(b.Record))
	if err != nil {
		return nil, err
	}
	n, err := numbers(out, `Percentiles: 50th = (\d+), 99th = (\d+), 99.9th = (\d+)`)
	if err != nil {
		return nil, err
	}
	mean, err := numbers(out, `Avg latency: ([\d.]+) ms`)
	if err != nil {
		return nil, err
	}
	return &measure.Sample{
		Records: records, Bytes: records * int64(b.Record), Seconds: records * mean[0] / 1000,
		Latency: &measure.Latency{P50: n[0], P99: n[1], P999: n[2]},
	}, nil
}

func seeds(b *measure.Bench) string { return strings.Join(b.Cluster.Seeds(), ",") }

// java runs a program of Kafka's to its end and returns what it printed.
func java(ctx context.Context, b *measure.Bench, class string, args ...string) (string, error) {
	jars, err := cluster.KafkaJars(ctx, kafkaVersion)
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx, "java", append([]string{"-Xmx512m", "-cp", filepath.Join(jars, "*"), class}, args...)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", class, err, out)
	}
	return string(out), nil
}

// numbers returns the groups of a pattern as they stand in a text.
func numbers(text, pattern string) ([]float64, error) {
	m := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if m == nil {
		return nil, fmt.Errorf("its output was not understood:\n%s", text)
	}
	all := make([]float64, len(m)-1)
	for i, s := range m[1:] {
		var err error
		if all[i], err = strconv.ParseFloat(s, 64); err != nil {
			return nil, err
		}
	}
	return all, nil
}
