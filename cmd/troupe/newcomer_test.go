package main

import (
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/suggest"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A node that takes connections and answers nothing is not waited for without end.
func TestANodeThatHangs(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	a := &adminClient{address: l.Addr().String(), responseTimeout: time.Millisecond}
	if _, err := a.requestBytes(t.Context(), http.MethodGet, "/admin/status", nil); !errors.Is(err, errNoResponse) {
		t.Errorf("got %v, want that no node answers", err)
	}
}

// Brokers that do not answer are a result of a self-test, and do not keep the others from being
// told.
func TestASelfTestWithoutBrokers(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	if all, err := checkNetwork(t.Context(), l.Addr().String(), nil); err != nil || len(all) != 1 || all[0].Passed() {
		t.Errorf("%+v, %v", all, err)
	}
	if _, err := checkNetwork(t.Context(), l.Addr().String(), []string{"nonsense"}); err == nil {
		t.Error("a setting that is none is taken")
	}
}

// What a node that is down brings with it is counted, and not a line each.
func TestStatusNamesCauses(t *testing.T) {
	c := health.Cluster{Problems: []health.Problem{{Kind: health.NodeDown, Node: 3, Reason: "it is silent"}}}
	for _, partition := range []string{"a-0", "a-1"} {
		c.Problems = append(c.Problems, health.Problem{Kind: health.UnderReplicated, Node: -1, Partition: partition, CausedBy: []metadata.NodeID{3}})
	}
	var out strings.Builder
	printStatus(&out, c)
	if text := out.String(); strings.Contains(text, "a-1") || !strings.Contains(text, "it is silent; because of it: under-replicated 2 (") {
		t.Error(text)
	}
}

// A verb that there is not is an error, and not a reason for the help and exit code 0.
func TestVerbsThatThereAreNot(t *testing.T) {
	for line, want := range map[string]string{
		"topic lisst":                  `"lisst" is no command of troupe topic: did you mean list?`,
		"cluster --token x conections": "did you mean connections?",
		"explain everything":           "no command of troupe explain",
		"explain everything --help":    "",
		"explain":                      "",
		"lst":                          "unknown command",
		"topic consume greetings -n 1": "\"consume\" is no command of troupe topic: `troupe consume` does it",
		"topics produce":               "`troupe produce` does it",
		"topic lisst -z":               "did you mean list?",
		"cluster info":                 "`troupe broker list` does it",
		"cluster partitions list x -a": "`troupe topic describe` does it",
		"security user list":           "`troupe user` does it",
		"kafka-log-dirs --describe":    "`troupe broker storage` does it",
		"kafka-reassign-partitions.sh": "`troupe topic move` does it",
		"sr compat test orders-value":  "`troupe registry schema check-compatibility` does it",
		"kafka-jmx.sh":                 "/metrics",
		"kafka-run-class":              "Kafka's own script",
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

// What other tools have is told by names that there are, and only where ours does not have it.
func TestCommandsOfOtherTools(t *testing.T) {
	c := rootCommand()
	for theirs, own := range suggest.Equivalents {
		if found, rest, err := c.Find(strings.Fields(own)); err != nil || !found.HasParent() || !found.Runnable() && len(rest) > 0 {
			t.Errorf("%s: there is no troupe %s", theirs, own)
		}
		if found, rest, err := c.Find(strings.Fields(theirs)); err == nil && len(rest) == 0 {
			t.Errorf("%s is %s", theirs, found.CommandPath())
		}
	}
}
