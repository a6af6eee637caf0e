package steady

import (
	"context"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"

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

// measureJavaTools runs kafka-producer-perf-test and then kafka-consumer-perf-test.
func (r *runner) measureJavaTools() {
	topic := r.createTopic("java", partitions)
	records := max(1, int(200_000*r.Window.Seconds()))
	before := r.usage()

	produced := r.runJavaTool("ProducerPerformance", topic, records, producerSummary,
		"--record-size", fmt.Sprint(recordBytes), "--throughput", "-1",
		"--command-property", "acks=all", "batch.size=131072")
	r.Values["java.produced"] = produced[0]
	r.Values["java.p50"] = produced[1]
	r.Values["java.p99"] = produced[2]

	r.Values["java.consumed"] = r.runJavaTool("ConsumerPerformance", topic, records, consumerSummary,
		"--group", topic, "--timeout", "60000")[0]
	r.recordUsage("java", window{Usage: r.usage().Since(before)})
}

// runJavaTool checks that a tool processes all records, and returns the other numbers in its
// summary.
func (t *target) runJavaTool(class, topic string, records int, summary *regexp.Regexp, args ...string) []float64 {
	jars, err := cluster.KafkaJars(t.ctx, kafkaVersion)
	t.check(err, "download Kafka")

	ctx, cancel := context.WithTimeout(t.ctx, requestTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "java", append([]string{
		"-Xmx512M", "-Duser.language=en", "-Duser.country=US", "-cp", jars + "/*", "org.apache.kafka.tools." + class,
		"--bootstrap-server", strings.Join(t.seeds, ","), "--topic", topic, "--num-records", fmt.Sprint(records),
	}, args...)...).CombinedOutput()
	t.Logf("%s", out)
	t.check(err, "run "+class)

	m := summary.FindStringSubmatch(string(out))
	if m == nil || m[1] != fmt.Sprint(records) {
		t.Fatalf("%s did not report %d records; see its output above", class, records)
	}

	numbers := make([]float64, len(m)-2)
	for i := range numbers {
		numbers[i], err = strconv.ParseFloat(m[i+2], 64)
		t.check(err, "parse the output of "+class)
	}
	return numbers
}
