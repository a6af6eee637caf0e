package main

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/web/httpapi"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A request times out if the node accepts the connection but never responds.
func TestAdminClientTimesOut(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a := &adminClient{address: l.Addr().String(), responseTimeout: time.Millisecond}
	if _, err := a.requestBytes(t.Context(), http.MethodGet, "/admin/status", nil); !errors.Is(err, errNoResponse) {
		t.Errorf("got %v, want errNoResponse", err)
	}
}

// Unreachable brokers yield a failed result instead of aborting the self-test.
func TestSelfTestUnreachableBrokers(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	t.Setenv("TROUPE_BROKERS", l.Addr().String())
	if all, err := checkNetwork(t.Context(), &cli.Tool{}, ""); err != nil || len(all) != 1 || all[0].Passed() {
		t.Errorf("%+v, %v", all, err)
	}
	t.Setenv("TROUPE_X_SECURITY_PROTOCOL", "nonsense")
	if _, err := checkNetwork(t.Context(), &cli.Tool{}, ""); err == nil {
		t.Error("an invalid setting was accepted")
	}
}

// fixedHealth is a node that reports the given health.
type fixedHealth struct {
	httpapi.Node
	cluster clusterhealth.Cluster
}

func (h fixedHealth) Health(context.Context) clusterhealth.Cluster { return h.cluster }

// Problems caused by a failed node are counted instead of listed individually.
func TestStatusGroupsProblemsByCause(t *testing.T) {
	c := clusterhealth.Cluster{
		Problems: []clusterhealth.Problem{{Kind: clusterhealth.NodeDown, Node: 3, Reason: "no heartbeat"}},
	}
	for _, partition := range []string{"__meta", "a-0", "a-1"} {
		c.Problems = append(c.Problems, clusterhealth.Problem{
			Kind:      clusterhealth.UnderReplicated,
			Node:      -1,
			Partition: partition,
			CausedBy:  []metadata.NodeID{3},
		})
	}
	if text, _ := runAdmin(t, fixedHealth{cluster: c}, "cluster", "status"); strings.Contains(text, "a-1") ||
		!strings.Contains(text, "no heartbeat; resulting problems: under-replicated 2, metadata under-replicated (") {
		t.Error(text)
	}
}

func TestStatusPrintsOneRowPerKindAndNode(t *testing.T) {
	var c clusterhealth.Cluster
	for _, partition := range []string{"a-0", "a-1", "a-2"} {
		for _, node := range []metadata.NodeID{1, 2} {
			c.Problems = append(c.Problems, clusterhealth.Problem{
				Kind: clusterhealth.OutOfService, Node: node, Partition: partition, Reason: "bad checksum",
			})
		}
	}

	text, _ := runAdmin(t, fixedHealth{cluster: c}, "cluster", "status")
	if strings.Count(text, "bad checksum") != 2 || strings.Count(text, "; 3 problems of this kind (") != 2 {
		t.Error(text)
	}
}

// An unknown subcommand returns an error instead of printing help and succeeding.
func TestUnknownSubcommands(t *testing.T) {
	for line, want := range map[string]string{
		"topic lisst":                  `unknown command "lisst" for troupe topic: did you mean list?`,
		"cluster --token x conections": "did you mean connections?",
		"explain everything":           "unknown command \"everything\" for troupe explain",
		"explain everything --help":    "",
		"explain":                      "",
		"lst":                          "unknown command",
		"topic lisst -z":               "did you mean list?",
		"cluster info":                 "use `troupe broker list`",
		"cluster partitions list x -a": "use `troupe topic describe`",
		"kafka-log-dirs --describe":    "use `troupe broker storage`",
		"kafka-reassign-partitions.sh": "use `troupe topic move`",
		"sr compat test orders-value":  "use `troupe registry schema check-compatibility`",
		"kafka-jmx.sh":                 "/metrics",
		"kafka-run-class":              "script from the Kafka distribution",
		"help topic":                   "",
	} {
		c := rootCommand()
		c.SetOut(&strings.Builder{})
		_, err := run(c, strings.Fields(line))
		if (err != nil) != (want != "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("troupe %s: %v, want %q", line, err, want)
		}
	}
}

// Every suggestion refers to an existing command and replaces a command that Troupe lacks.
func TestSuggestedEquivalentsExist(t *testing.T) {
	c := rootCommand()
	for foreign, equivalent := range suggest.Equivalents {
		if found, rest, err := c.Find(strings.Fields(equivalent)); err != nil || !found.HasParent() ||
			!found.Runnable() && len(rest) > 0 {
			t.Errorf("%s: suggested command troupe %s does not exist", foreign, equivalent)
		}
		if found, rest, err := c.Find(strings.Fields(foreign)); err == nil && len(rest) == 0 {
			t.Errorf("%s needs no suggestion: it resolves to %s", foreign, found.CommandPath())
		}
	}
}

func TestUnknownFlagSuggestions(t *testing.T) {
	for line, want := range map[string]string{
		"topic create t --partitons 3":       "(did you mean --partitions?)",
		"cluster status --profle p":          "(did you mean --profile?)",
		"topic list --bootstrap-servers a:1": "(did you mean --bootstrap-server?)",
		"server --object.store.url x":        "use --set object.store.url=VALUE",
		"topic delete --topic t":             "troupe topic delete TOPIC… [flags]",
		"topic list --from-beginning":        "unknown flag: --from-beginning",
	} {
		if _, err := runLine(line); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("troupe %s: got %v, want suffix %q", line, err, want)
		}
	}
}

func TestUnwritableBundleSuggestsStandardOutput(t *testing.T) {
	if err := saveBundle(rootCommand(), t.TempDir(), nil); err == nil || !strings.Contains(err.Error(), "--output -") {
		t.Errorf("got %v, want a suggestion to use standard output", err)
	}
}
