package javatools

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// toolClasses maps tool names to Java main classes.
var toolClasses = map[string]string{
	"acls":            "org.apache.kafka.tools.AclCommand",
	"client-metrics":  "org.apache.kafka.tools.ClientMetricsCommand",
	"cluster":         "org.apache.kafka.tools.ClusterTool",
	"configs":         "org.apache.kafka.tools.ConfigCommand",
	"consumer-groups": "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
	"delete-records":  "org.apache.kafka.tools.DeleteRecordsCommand",
	"features":        "org.apache.kafka.tools.FeatureCommand",
	"get-offsets":     "org.apache.kafka.tools.GetOffsetShell",
	"groups":          "org.apache.kafka.tools.GroupsCommand",
	"leader-election": "org.apache.kafka.tools.LeaderElectionCommand",
	"log-dirs":        "org.apache.kafka.tools.LogDirsCommand",
	"reassign":        "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
	"share-groups":    "org.apache.kafka.tools.consumer.group.ShareGroupCommand",
	"streams-groups":  "org.apache.kafka.tools.streams.StreamsGroupCommand",
	"tokens":          "org.apache.kafka.tools.DelegationTokenCommand",
	"topics":          "org.apache.kafka.tools.TopicCommand",
	"transactions":    "org.apache.kafka.tools.TransactionsCommand",
}

// Operator runs Kafka's tools against one bootstrap server.
type Operator struct {
	Java          *Java  // returned by Start; may be shared between operators
	Server        string // bootstrap address
	CommandConfig string // optional path for --command-config
}

// Start starts the JVM that runs the tools. It exits at test cleanup.
func Start(t testing.TB) *Java {
	t.Helper()
	root, err := cluster.Root()
	if err != nil {
		t.Fatalf("find the source of the Java tools: %v", err)
	}
	return StartJava(t, filepath.Join(root, "e2e", "internal", "javatools", "testdata", "Tools.java"))
}

// Run executes a command line that starts with a tool name without the "kafka-" prefix, and returns
// the output and exit code. The server address in the output is replaced by SERVER, padded to
// preserve table alignment.
func (o *Operator) Run(line string) (out string, code int) {
	words := strings.Fields(line)
	command := []string{toolClasses[words[0]]}
	if words[0] == "cluster" { // this tool expects the subcommand before the flags
		command = append(command, words[1])
		words = words[1:]
	}

	command = append(command, "--bootstrap-server", o.Server)
	if o.CommandConfig != "" {
		command = append(command, "--command-config", o.CommandConfig)
	}

	var result struct {
		Out  string
		Code int
	}
	o.Java.Call(append(command, words[1:]...), &result)

	placeholder := fmt.Sprintf("%-*s", len(o.Server), "SERVER")
	return strings.ReplaceAll(result.Out, o.Server, placeholder), result.Code
}

// Mask replaces output that varies between runs.
type Mask struct {
	Pattern     *regexp.Regexp
	Replacement string
}

// NormalizeOutput prepares tool output for comparison. It applies the masks, collapses whitespace,
// removes stack traces, sorts the lines and appends the exit code.
func NormalizeOutput(out string, code int, masks ...Mask) string {
	for _, m := range masks {
		out = m.Pattern.ReplaceAllString(out, m.Replacement)
	}

	var lines []string
	for l := range strings.Lines(out) {
		l = strings.Join(strings.Fields(l), " ")
		if l != "" && !strings.HasPrefix(l, "at ") {
			lines = append(lines, l)
		}
	}

	slices.Sort(lines)
	return fmt.Sprintf("%s\n(ends with %d)", strings.Join(lines, "\n"), code)
}
