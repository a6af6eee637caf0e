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

// classes are the tools, by the names that tests call them.
var classes = map[string]string{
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

// Operator types at Kafka's tools, always about one server.
type Operator struct {
	Java   *Java  // of Start; operators of several servers may share it
	Server string // its address
	Login  string // the file of --command-config, if the server wants one
}

// Start starts the process in which the tools run. It ends with the test.
func Start(t testing.TB) *Java {
	t.Helper()
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	return StartJava(t, filepath.Join(root, "e2e", "internal", "javatools", "testdata", "Tools.java"))
}

// Type runs a tool as if its name, without kafka-, and its arguments were typed. It returns what
// the tool printed, with SERVER for the address, as wide as that because of tables, and its exit
// code.
func (o *Operator) Type(line string) (out string, code int) {
	words := strings.Fields(line)
	command := []string{classes[words[0]]}
	if words[0] == "cluster" { // whose servers come behind the verb
		command, words = append(command, words[1]), words[1:]
	}
	command = append(command, "--bootstrap-server", o.Server)
	if o.Login != "" {
		command = append(command, "--command-config", o.Login)
	}
	var said struct {
		Out  string
		Code int
	}
	o.Java.Ask(append(command, words[1:]...), &said)
	return strings.ReplaceAll(said.Out, o.Server, fmt.Sprintf("%-*s", len(o.Server), "SERVER")), said.Code
}

// Mask is what differs from run to run, and what is put there instead.
type Mask struct {
	Found   *regexp.Regexp
	Instead string
}

// Wording makes what a tool printed comparable: its lines sorted, with single spaces, under masks
// and without traces of Java's stack; and how it ended.
func Wording(out string, code int, masks ...Mask) string {
	for _, m := range masks {
		out = m.Found.ReplaceAllString(out, m.Instead)
	}
	var lines []string
	for l := range strings.Lines(out) {
		if l = strings.Join(strings.Fields(l), " "); l != "" && !strings.HasPrefix(l, "at ") {
			lines = append(lines, l)
		}
	}
	slices.Sort(lines)
	return fmt.Sprintf("%s\n(ends with %d)", strings.Join(lines, "\n"), code)
}
