//go:build kafka

package cli

import (
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// scriptClasses maps each Kafka script to its Java main class.
var scriptClasses = map[string]string{
	"kafka-streams-application-reset": "StreamsResetter",
	"kafka-producer-perf-test":        "ProducerPerformance", "kafka-consumer-perf-test": "ConsumerPerformance",
}

var (
	digits   = regexp.MustCompile(`\d`)
	integers = regexp.MustCompile(`(^|[^.\d])\d+`)
)

// maskNumbers replaces measurements with placeholders that preserve the number of decimal places.
func maskNumbers(out string) string {
	return digits.ReplaceAllString(integers.ReplaceAllString(out, "${1}N"), "0")
}

func verbatim(out string) string { return out }

// TestScriptOutputMatchesKafka runs Kafka's tools and Troupe's equivalents on separate clusters and
// compares standard output and exit codes.
func TestScriptOutputMatchesKafka(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	jars := filepath.Join(javatools.Jars(t), "*")
	start := func() shell {
		s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(1))}
		s.checkCommands(expect{line: "topic create load sales shop-totals-changelog -p 1"},
			expect{line: "produce sales a b c"},
			expect{line: "group reset shop --topic sales --to end --yes"})
		return s
	}
	theirs, ours := start(), start()
	for _, c := range []struct {
		line      string
		normalize func(string) string
	}{
		{reset + "shop --input-topics sales,nowhere --to-offset 9 --dry-run", verbatim},
		{reset + "shop --input-topics sales --to-datetime 2999-01-01T00:00:00.000 --dry-run --internal-topics shop-totals-changelog",
			verbatim},
		{reset + "shop --input-topics sales --shift-by -1", verbatim},
		{reset + "nobody", verbatim},
		{"kafka-producer-perf-test --topic load --num-records 500 --record-size 100 --throughput -1 --warmup-records 100 --reporting-interval 60000 --command-property acks=all linger.ms=1",
			maskNumbers},
		{"kafka-consumer-perf-test --topic load --num-records 500 --timeout 120000", maskNumbers},
	} {
		words := splitArgs(c.line)
		java := exec.CommandContext(t.Context(),
			"java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-Duser.language=en", "-cp", jars,
			"org.apache.kafka.tools."+scriptClasses[words[0]], "--bootstrap-server", theirs.cluster.Addresses()[0])
		java.Args = append(java.Args, words[1:]...)
		want, err := java.Output()
		got := ours.run("", words...)
		if c.normalize(got.out) != c.normalize(string(want)) || got.code != java.ProcessState.ExitCode() {
			t.Errorf("%s\ngot exit code %d and output\n%s%s\nwant Kafka's output (%v):\n%s",
				c.line, got.code, got.out, got.err, err, want)
		}
	}
}
