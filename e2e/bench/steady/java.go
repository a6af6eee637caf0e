package steady

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Summary lines of Kafka's performance tools. The first group is the record count. Their MB is a
// MiB.
var (
	// The other groups are the throughput, p50 and p99.
	producerSummary = regexp.MustCompile(`(\d+) records sent, .*\(([\d.]+) MB/sec\).* (\d+) ms 50th.* (\d+) ms 99th`)
	// The other group is fetch.MB.sec, which excludes joining the group.
	consumerSummary = regexp.MustCompile(`(?m), (\d+), [\d.]+, \d+, \d+, ([\d.]+), [\d.]+$`)
)

// readJavaVersion returns the version of the java command in PATH, which runs Kafka and its tools.
// It returns "" if Java is unavailable, because most of Troupe's workloads do not need it.
func readJavaVersion(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, "java", "--version").Output()
	if err != nil {
		return ""
	}
	firstLine, _, _ := strings.Cut(string(out), "\n")
	return firstLine
}

// javaToolTimeout allows for Kafka with fsync, which writes small batches slowly.
const javaToolTimeout = 10 * time.Minute

// measureJavaTools runs kafka-producer-perf-test with large batches and with its default settings,
// and then kafka-consumer-perf-test. The topic has reached its retention before they start.
func (r *runner) measureJavaTools() {
	var topic string
	r.prepareData(func() {
		var filling *load
		topic, filling = r.startBulk()
		defer filling.stop()
		r.awaitRetention(topic, func() { r.sample(series{}, 1, filling) })
	})
	before := r.usage()

	// Each producer writes as much as the topic retains.
	records := int(partitions * r.RetentionMiB * MiB / recordBytes)
	r.measureJavaProducer("java", topic, records, "--command-property", "acks=all", "batch.size=131072")
	r.measureJavaProducer("java-defaults", topic, records)

	// The topic can retain fewer records, because its size includes their overhead.
	r.Values["java.consumed"] = r.runJavaTool("ConsumerPerformance", topic, records*3/4, consumerSummary,
		"--group", topic, "--timeout", "60000")[0]
	r.recordUsage("java", window{Usage: r.usage().Since(before)})
}

func (r *runner) measureJavaProducer(name, topic string, records int, args ...string) {
	r.drainProbe()
	produced := r.runJavaTool("ProducerPerformance", topic, records, producerSummary,
		append([]string{"--record-size", fmt.Sprint(recordBytes), "--throughput", "-1"}, args...)...)

	r.Values[name+".produced"] = produced[0]
	r.Values[name+".p50"] = produced[1]
	r.Values[name+".p99"] = produced[2]
	r.recordProbe(name, r.drainProbe())
}

// runJavaTool checks that a tool processes at least the given number of records, and returns the
// other numbers in its summary. The consumer exceeds that number in its last poll.
func (t *target) runJavaTool(class, topic string, records int, summary *regexp.Regexp, args ...string) []float64 {
	jars, err := cluster.KafkaJars(t.ctx, kafkaVersion)
	t.check(err, "download Kafka")

	ctx, cancel := context.WithTimeout(t.ctx, javaToolTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "java", append([]string{
		"-Xmx512M", "-Duser.language=en", "-Duser.country=US", "-cp", jars + "/*", "org.apache.kafka.tools." + class,
		"--bootstrap-server", strings.Join(t.seeds, ","), "--topic", topic, "--num-records", fmt.Sprint(records),
	}, args...)...).CombinedOutput()
	t.Logf("%s", out)
	t.check(err, "run "+class)

	var numbers []float64
	if m := summary.FindStringSubmatch(string(out)); m != nil {
		for _, text := range m[1:] {
			number, err := strconv.ParseFloat(text, 64)
			t.check(err, "parse the output of "+class)
			numbers = append(numbers, number)
		}
	}

	if len(numbers) == 0 || numbers[0] < float64(records) {
		t.Fatalf("%s did not report %d records; see its output above", class, records)
	}
	return numbers[1:]
}
