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
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// shell types commands for a cluster.
type shell struct {
	t       *testing.T
	cluster *troupetest.Cluster
	login   []string // arguments for a listener with SASL, in place of the open one
	kafka   foreign  // in place of the cluster
}

// foreign is a cluster of Apache Kafka.
type foreign interface {
	Seeds() []string
	Client(...kgo.Opt) *kgo.Client
}

// either is what is expected of Troupe, or of Kafka, where the brokers themselves differ.
func either[T any](s shell, troupe, kafka T) T {
	if s.kafka != nil {
		return kafka
	}
	return troupe
}

// of is the same shell in another test.
func (s shell) of(t *testing.T) shell {
	s.t = t
	return s
}

// client is one of the cluster, which is closed when the test of the cluster ends.
func (s shell) client(options ...kgo.Opt) *kgo.Client {
	if s.kafka != nil {
		return s.kafka.Client(options...)
	}
	return s.cluster.Client(options...)
}

// ended is what a command left.
type ended struct {
	out, err string
	code     int
}

func (s shell) types(in string, args ...string) ended {
	s.t.Helper()
	return s.reads(strings.NewReader(in), args...)
}

// reads types a command that has some input.
func (s shell) reads(in io.Reader, args ...string) ended {
	s.t.Helper()
	if s.kafka != nil {
		return s.readsAt(s.kafka.Seeds(), in, args...)
	}
	at := s.cluster.Addresses()
	if s.login != nil {
		at = s.cluster.ListenerAddresses("SASL_PLAINTEXT")
	}
	return s.readsAt(at, in, args...)
}

// readsAt is reads for brokers that are known already. Safe for any goroutine.
func (s shell) readsAt(at []string, in io.Reader, args ...string) (e ended) {
	root := &cobra.Command{Use: "troupe", SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(commands.All("test")...)
	root.AddCommand(kafkatools.Commands("test")...)
	var out, complaints bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&complaints)
	root.SetIn(in)
	where := "--brokers"
	if strings.HasPrefix(args[0], "kafka-") {
		where = "--bootstrap-server"
	}
	root.SetArgs(append(append(args, s.login...), where, strings.Join(at, ",")))
	if err := root.ExecuteContext(s.t.Context()); err != nil {
		complaints.WriteString(err.Error())
		e.code = 2
		if errors.As(err, new(cli.Failure)) {
			e.code = 1
		}
	}
	e.out, e.err = out.String(), complaints.String()
	return e
}

// expect is a command, and what it has to print, in this order and with any blanks between.
type expect struct {
	line string // arguments
	in   string
	out  string
	err  string // what is said besides
	code int
}

func (s shell) expects(all ...expect) {
	s.t.Helper()
	for _, x := range all {
		if x.looks() {
			s.awaits(x)
			continue
		}
		got := s.types(x.in, fields(x.line)...)
		if !x.met(got) {
			s.t.Errorf("troupe %s\nends with %d and prints\n%s\n%s\nwant %d,\n%s\n%s", x.line, got.code, got.out, got.err, x.code, x.out, x.err)
		}
		s.readable(x, got)
	}
}

// readable reports what was asked for as JSON and is none.
func (s shell) readable(x expect, got ended) {
	s.t.Helper()
	if strings.Contains(x.line, "--format json") && !valid(got.out) {
		s.t.Errorf("troupe %s prints what is no JSON:\n%s", x.line, got.out)
	}
}

// looks reports whether a command only looks at the cluster. It may ask another broker than the
// one that made the last change, who learns of it a moment later.
func (x expect) looks() bool {
	words := fields(x.line)
	return x.code == 0 && len(words) > 1 && slices.Contains([]string{"list", "ls", "describe", "--list", "--describe"}, words[1])
}

func (x expect) met(got ended) bool {
	return got.code == x.code && contains(got.out, x.out) && contains(got.err, x.err)
}

// awaits types a command until it prints what it has to: for what the cluster learns by itself.
func (s shell) awaits(x expect) (got ended) {
	s.t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(50 * time.Millisecond) {
		if got = s.types(x.in, fields(x.line)...); x.met(got) {
			s.readable(x, got)
			return got
		}
	}
	s.t.Errorf("troupe %s\nended at last with %d and printed\n%s\n%s\nwant %d,\n%s\n%s", x.line, got.code, got.out, got.err, x.code, x.out, x.err)
	return got
}

// fields splits a command line; a part between quotes is one.
func fields(line string) (all []string) {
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

func valid(text string) bool {
	d := json.NewDecoder(strings.NewReader(text))
	for d.More() {
		if d.Decode(new(any)) != nil {
			return false
		}
	}
	return true
}

// TestCommands has all verbs on one cluster.
func TestCommands(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	s := shell{t: t, cluster: troupetest.Start(t, troupetest.Nodes(3))}
	for _, noun := range []struct {
		name string
		test func(shell)
	}{{"readme", readme}, {"topic", testTopics}, {"places", places}, {"epochs", epochs}, {"analyze", analyses}, {"brokers", brokers}, {"requests", requests}, {"records", records}, {"schemas", testSchemas}, {"group", groups}, {"config", configs}, {"explain", explanations}, {"transactions", testTransactions}, {"scripts", testKafkaScripts}, {"batches", batches}, {"reset", applicationReset}, {"measure", measures}, {"verifiable", verifies}} {
		t.Run(noun.name, func(t *testing.T) { noun.test(shell{t: t, cluster: s.cluster}) })
	}
}
