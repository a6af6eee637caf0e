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

// kafkaVersion is the Apache Kafka release used for comparison.
const kafkaVersion = "4.4.0"

// javaRecords is the record count for Kafka's Java throughput tools. Each run starts a new JVM, so
// results come from the tool's output instead of wall-clock time.

const javaRecords = 300_000

func javaProduce(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	topic := b.CreateTopic(b.Partitions)
	out, err := runJava(ctx, b, "org.apache.kafka.tools.ProducerPerformance", "--topic", topic,
		"--num-records", strconv.Itoa(javaRecords),
		"--record-size", strconv.Itoa(b.RecordBytes),
		"--throughput", "-1", "--producer-props", "bootstrap.servers="+bootstrapServers(b), "acks=all",
		"batch.size="+strconv.Itoa(int(b.BatchBytes)),
		"partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner")
	if err != nil {
		return nil, err
	}
	n, err := extractNumbers(out,
		`(?m)^(\d+) records sent, ([\d.]+) records/sec .*, ([\d.]+) ms max latency, (\d+) ms 50th, \d+ ms 95th, (\d+) ms 99th, (\d+) ms 99.9th\.\s*\z`)
	if err != nil {
		return nil, err
	}
	*b.Dataset = measure.Dataset{Topic: topic, Records: int64(n[0])}
	return &measure.Sample{
		Records: int64(n[0]), Bytes: int64(n[0]) * int64(b.RecordBytes), Seconds: n[0] / n[1],
		Latency: &measure.Latency{Max: n[2], P50: n[3], P99: n[4], P999: n[5]},
	}, nil
}

func javaConsume(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	out, err := runJava(ctx, b, "org.apache.kafka.tools.ConsumerPerformance", "--topic", b.Dataset.Topic,
		"--num-records", strconv.Itoa(int(b.Dataset.Records)),
		"--bootstrap-server", bootstrapServers(b), "--hide-header", "--timeout", "60000")
	if err != nil {
		return nil, err
	}
	// start, end, MB consumed, MB/s, records, records/s, rebalance ms, fetch ms, fetch MB/s, fetch
	// records/s
	n, err := extractNumbers(out, `(?m)^[\d: -]+:\d+, [\d: -]+:\d+, ([\d.]+), [\d.]+, (\d+), [\d.]+, \d+, (\d+), `)
	if err != nil {
		return nil, err
	}
	return &measure.Sample{Records: int64(n[1]), Bytes: int64(n[1]) * int64(b.RecordBytes), Seconds: n[2] / 1000}, nil
}

func javaLatency(ctx context.Context, b *measure.Bench) (*measure.Sample, error) {
	const records = 3000
	out, err := runJava(ctx, b, "org.apache.kafka.tools.EndToEndLatency", "--bootstrap-server", bootstrapServers(b),
		"--topic", b.CreateTopic(1),
		"--num-records", strconv.Itoa(records), "--producer-acks", "all", "--record-size", strconv.Itoa(b.RecordBytes))
	if err != nil {
		return nil, err
	}
	n, err := extractNumbers(out, `Percentiles: 50th = (\d+), 99th = (\d+), 99.9th = (\d+)`)
	if err != nil {
		return nil, err
	}
	mean, err := extractNumbers(out, `Avg latency: ([\d.]+) ms`)
	if err != nil {
		return nil, err
	}
	return &measure.Sample{
		Records: records, Bytes: records * int64(b.RecordBytes), Seconds: records * mean[0] / 1000,
		Latency: &measure.Latency{P50: n[0], P99: n[1], P999: n[2]},
	}, nil
}

func bootstrapServers(b *measure.Bench) string { return strings.Join(b.Cluster.Seeds(), ",") }

// runJava runs a Java program with Kafka's class path and returns its combined output.
func runJava(ctx context.Context, b *measure.Bench, class string, args ...string) (string, error) {
	jars, err := cluster.KafkaJars(ctx, kafkaVersion)
	if err != nil {
		return "", err
	}
	out, err := exec.CommandContext(ctx,
		"java", append([]string{"-Xmx512m", "-cp", filepath.Join(jars, "*"), class}, args...)...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", class, err, out)
	}
	return string(out), nil
}

// extractNumbers parses the capture groups of the first match of pattern in text.
func extractNumbers(text, pattern string) ([]float64, error) {
	m := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if m == nil {
		return nil, fmt.Errorf("cannot parse Java tool output:\n%s", text)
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
