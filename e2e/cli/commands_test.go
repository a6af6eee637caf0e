package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/commands"
	"github.com/troupe-mq/troupe/cmd/troupe/kafkatools"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// shell runs CLI commands in process against a cluster.
type shell struct {
	t       *testing.T
	cluster *troupetest.Cluster
	login   []string     // Authentication arguments. If set, commands use the SASL listener.
	kafka   kafkaCluster // If set, commands use Apache Kafka instead of cluster.
}

// kafkaCluster is an Apache Kafka cluster.
type kafkaCluster interface {
	Seeds() []string
	Client(...kgo.Opt) *kgo.Client
}

// troupeOrKafka selects the expected value for the broker under test.
func troupeOrKafka[T any](s shell, troupe, kafka T) T {
	if s.kafka != nil {
		return kafka
	}
	return troupe
}

// withTest returns a copy of s that reports failures to t.
func (s shell) withTest(t *testing.T) shell {
	s.t = t
	return s
}

// client returns a client that is closed when the test that owns the cluster finishes.
func (s shell) client(options ...kgo.Opt) *kgo.Client {
	if s.kafka != nil {
		return s.kafka.Client(options...)
	}
	return s.cluster.Client(options...)
}

// commandResult holds a command's standard output, standard error and exit code.
type commandResult struct {
	out, err string
	code     int
}

// run runs a command and waits until all nodes have applied its changes, because the next command
// may reach any of them.
func (s shell) run(in string, args ...string) commandResult {
	s.t.Helper()

	result := s.runWithInput(strings.NewReader(in), args...)
	if s.kafka == nil {
		inprocess.AwaitMetadata(s.t, s.cluster)
	}
	return result
}

// runWithInput runs a command with in as its standard input.
func (s shell) runWithInput(in io.Reader, args ...string) commandResult {
	s.t.Helper()
	if s.kafka != nil {
		return s.runAgainst(s.kafka.Seeds(), in, args...)
	}
	addrs := s.cluster.Addresses()
	if s.login != nil {
		addrs = s.cluster.ListenerAddresses("SASL_PLAINTEXT")
	}
	return s.runAgainst(addrs, in, args...)
}

// runAgainst runs a command against the given broker addresses. It is safe for concurrent use.
func (s shell) runAgainst(addrs []string, in io.Reader, args ...string) (e commandResult) {
	root := &cobra.Command{Use: "troupe", SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(commands.All("test", nil)...)
	commands.ExplainArgumentCounts(root)
	commands.AddFlagAliases(root)
	root.AddCommand(kafkatools.Commands("test")...)
	var out, stderr bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&stderr)
	root.SetIn(in)
	brokersFlag := "--brokers"
	if strings.HasPrefix(args[0], "kafka-") {
		brokersFlag = "--bootstrap-server"
	}
	extendDefaultTimeout(root, args)
	root.SetArgs(append(append(args, s.login...), brokersFlag, strings.Join(addrs, ",")))
	if err := root.ExecuteContext(s.t.Context()); err != nil {
		stderr.WriteString(err.Error())
		e.code = 2
		if errors.As(err, new(cli.Failure)) {
			e.code = 1
		}
	}
	e.out, e.err = out.String(), stderr.String()
	return e
}

// extendDefaultTimeout raises the default of --timeout for the command that args select, so that it
// only detects hangs. A --timeout in args takes precedence.
func extendDefaultTimeout(root *cobra.Command, args []string) {
	command, _, err := root.Find(args)
	if err != nil {
		return // The execution reports the error.
	}

	if flag := command.Flag("timeout"); flag != nil && flag.Value.Type() == "duration" {
		_ = flag.Value.Set(polltest.HangTimeout.String()) // The duration is valid.
	}
}

// expect specifies a command, its exit code and substrings of its output. Whitespace differences
// are ignored.
type expect struct {
	line string // arguments
	in   string
	out  string
	err  string // expected substring of standard error
	code int
}

func (s shell) checkCommands(all ...expect) {
	s.t.Helper()
	for _, x := range all {
		if x.isReadOnly() {
			s.awaitOutput(x)
			continue
		}
		got := s.run(x.in, splitArgs(x.line)...)
		if !x.matches(got) {
			s.t.Errorf("troupe %s\ngot exit code %d and output\n%s\n%s\nwant %d,\n%s\n%s",
				x.line, got.code, got.out, got.err, x.code, x.out, x.err)
		}
		s.checkJSONOutput(x, got)
	}
}

// checkJSONOutput fails the test if a command with --format json printed invalid JSON.
func (s shell) checkJSONOutput(x expect, got commandResult) {
	s.t.Helper()
	if strings.Contains(x.line, "--format json") && !isValidJSON(got.out) {
		s.t.Errorf("troupe %s printed invalid JSON:\n%s", x.line, got.out)
	}
}

// isReadOnly reports whether e is a list or describe command that should succeed. Such commands are
// retried because they may reach a broker with stale metadata.
func (e expect) isReadOnly() bool {
	words := splitArgs(e.line)
	return e.code == 0 && len(words) > 1 &&
		slices.Contains([]string{"list", "ls", "describe", "--list", "--describe"}, words[1])
}

func (e expect) matches(got commandResult) bool {
	return got.code == e.code && contains(got.out, e.out) && contains(got.err, e.err)
}

// awaitOutput reruns a command until its result matches x.
func (s shell) awaitOutput(x expect) (got commandResult) {
	s.t.Helper()
	for end := polltest.Deadline(); time.Now().Before(end); <-time.After(50 * time.Millisecond) {
		if got = s.run(x.in, splitArgs(x.line)...); x.matches(got) {
			s.checkJSONOutput(x, got)
			return got
		}
	}
	s.t.Errorf("troupe %s\ntimed out; last got exit code %d and output\n%s\n%s\nwant %d,\n%s\n%s",
		x.line, got.code, got.out, got.err, x.code, x.out, x.err)
	return got
}

// splitArgs splits a command line at whitespace outside single quotes.
func splitArgs(line string) (all []string) {
	for i, part := range strings.Split(line, "'") {
		if i%2 == 1 {
			all = append(all, part)
		} else {
			all = append(all, strings.Fields(part)...)
		}
	}
	return all
}

func contains(text, want string) bool {
	return strings.Contains(strings.Join(strings.Fields(text), " "), strings.Join(strings.Fields(want), " "))
}

func isValidJSON(text string) bool {
	d := json.NewDecoder(strings.NewReader(text))
	for d.More() {
		if d.Decode(new(any)) != nil {
			return false
		}
	}
	return true
}

// TestCommands runs the command suites sequentially on one cluster.
func TestCommands(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(3),
		troupetest.Setting("replication.factor.raise.enable", "false"))}
	for _, tc := range []struct {
		name string
		test func(shell)
	}{
		{"readme", testReadme}, {"topic", testTopics}, {"reassignment", testReassignment}, {"epochs", testTopicEpochs},
		{"analyze", testTopicAnalyze}, {"brokers", testBrokers}, {"requests", testRawRequests},
		{"records", testProduceAndConsume}, {"schemas", testSchemas}, {"group", testGroups}, {"config", testConfigs},
		{"explain", testExplain}, {"transactions", testTransactions}, {"scripts", testKafkaScripts},
		{"batches", testTopicBatches}, {"reset", testApplicationReset}, {"measure", testPerfScripts},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if !slices.Contains([]string{"readme", "topic", "records", "schemas", "config", "explain"}, tc.name) {
				longtest.Require(t)
			}
			tc.test(shell{t: t, cluster: s.cluster})
		})
	}
}
