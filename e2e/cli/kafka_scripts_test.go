//go:build kafka

package cli

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// classes are what Kafka's scripts run.
var classes = map[string]string{
	"kafka-streams-application-reset": "StreamsResetter", "kafka-e2e-latency": "EndToEndLatency",
	"kafka-producer-perf-test": "ProducerPerformance", "kafka-consumer-perf-test": "ConsumerPerformance", "kafka-share-consumer-perf-test": "ShareConsumerPerformance",
	"kafka-verifiable-producer": "VerifiableProducer", "kafka-verifiable-consumer": "VerifiableConsumer",
}

var (
	digits   = regexp.MustCompile(`\d`)
	integers = regexp.MustCompile(`(^|[^.\d])\d+`)
	fraction = regexp.MustCompile(`\t[\d.E-]+`) // of a latency, which has as many digits as it needs
)

// shape is what was measured without the numbers, but with how many decimals they have.
func shape(out string) string {
	return digits.ReplaceAllString(integers.ReplaceAllString(fraction.ReplaceAllString(out, "\tN"), "${1}N"), "0")
}

// timeless are events without their times, and with their fields in one order.
func timeless(out string) (all string) {
	for line := range strings.Lines(out) {
		var event map[string]any
		if json.Unmarshal([]byte(line), &event) == nil {
			event["timestamp"], event["avg_throughput"] = event["timestamp"] != nil, event["avg_throughput"] != nil
			text, _ := json.Marshal(event)
			line = string(text) + "\n"
		}
		all += line
	}
	return all
}

func whole(out string) string { return out }

// TestScriptsPrintAsKafkas types the same at Kafka's own programs and at ours, each with a cluster
// of its own, and compares standard output and exit code.
func TestScriptsPrintAsKafkas(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	jars := filepath.Join(javatools.Jars(t), "*")
	start := func() shell {
		s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(1))}
		s.expects(expect{line: "topic create load numbers sales shop-totals-changelog -p 1"}, expect{line: "produce sales a b c"},
			expect{line: "group reset shop --topic sales --to end --yes"},
			expect{line: "config alter group perf-share-consumer --set share.auto.offset.reset=earliest"})
		return s
	}
	theirs, ours := start(), start()
	for _, c := range []struct {
		line string
		form func(string) string
	}{
		{reset + "shop --input-topics sales,nowhere --to-offset 9 --dry-run", whole},
		{reset + "shop --input-topics sales --to-datetime 2999-01-01T00:00:00.000 --dry-run --internal-topics shop-totals-changelog", whole},
		{reset + "shop --input-topics sales --shift-by -1", whole},
		{reset + "nobody", whole},
		{"kafka-producer-perf-test --topic load --num-records 500 --record-size 100 --throughput -1 --warmup-records 100 --reporting-interval 60000 --command-property acks=all linger.ms=1", shape},
		{"kafka-consumer-perf-test --topic load --num-records 500 --timeout 120000", shape},
		{"kafka-share-consumer-perf-test --topic load --num-records 500 --show-consumer-stats --timeout 120000", shape},
		{"kafka-e2e-latency --topic probe --num-records 10 --producer-acks all --record-size 10", shape},
		{"kafka-verifiable-producer --topic numbers --max-messages 3 --repeating-keys 2 --value-prefix 7", timeless},
		{"kafka-verifiable-consumer --topic numbers --group-id checker --max-messages 3 --verbose", timeless},
	} {
		words := fields(c.line)
		java := exec.CommandContext(t.Context(), "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-Duser.language=en", "-cp", jars,
			"org.apache.kafka.tools."+classes[words[0]], "--bootstrap-server", theirs.cluster.Addresses()[0])
		java.Args = append(java.Args, words[1:]...)
		want, err := java.Output()
		got := ours.types("", words...)
		if c.form(got.out) != c.form(string(want)) || got.code != java.ProcessState.ExitCode() {
			t.Errorf("%s\nends with %d and prints\n%s%s\nKafka's (%v):\n%s", c.line, got.code, got.out, got.err, err, want)
		}
	}
}
