package bundle

import (
	"bytes"
	"context"
	"runtime/pprof"
	"testing"
)

// checkRedacted fails if text contains the word "private" or lacks any of want.
func checkRedacted(t *testing.T, text []byte, want ...string) {
	t.Helper()
	if bytes.Contains(text, []byte("private")) {
		t.Errorf("output contains a name:\n%s", text)
	}
	for _, part := range want {
		if !bytes.Contains(text, []byte(part)) {
			t.Errorf("output does not contain %s:\n%s", part, text)
		}
	}
}

func TestRedactReplacesNamesConsistently(t *testing.T) {
	var r Redactor
	checkRedacted(t, r.Metrics([]byte(`# TYPE end_offset gauge
end_offset{topic="private",partition="3"} 7
lag{group="a\",state=\"private",topic="__private"} 1e+06
used{user="12345",new_label="private",ip=""} 2
internal{topic="__meta",le="+Inf"} 0
private text
`)), "# TYPE", `{topic="topic1",partition="3"} 7`, `{group="group1",topic="topic2"} 1e+06`,
		`{user="user1",new_label="new_label1",ip=""}`, `{topic="__meta",le="+Inf"}`)
	checkRedacted(t, r.JSON([]byte(`{"kafka_address": "private:9092", "rack": "private", "new_field": [["private"]],
		"problems": [{"kind": "stall", "partition": "private-12", "replica": 9007199254740993,
		"reason": "transaction private-txn is open"}]}`)),
		`"partition": "topic1-12"`, `"kind": "stall"`, "9007199254740993", "rack1")
}

func TestRedactConfig(t *testing.T) {
	checkRedacted(t, new(Redactor).Config([]byte(`advertised.listeners: "SASL://private:9093"
data.dir: "/home/private"
broker.rack: "private"
sasl.oauthbearer.jwks.endpoint.url: "https://localhost/private"
super.users: "User:private"
# listener.name.private.ssl.key.password is set
log.retention.ms: "${file:/private:key}"
num.partitions: "3"
memory: "1GiB"
`)), `num.partitions: "3"`, `memory: "1GiB"`, `listener.name.name1.ssl.key.password: "[redacted]"`)
}

func TestRedactProfile(t *testing.T) {
	var text bytes.Buffer
	pprof.Do(t.Context(), pprof.Labels("topic", "private"), func(context.Context) {
		for _, name := range []string{"goroutine", "heap"} {
			if err := pprof.Lookup(name).WriteTo(&text, 1); err != nil {
				t.Fatal(err)
			}
		}
	})
	checkRedacted(t, new(Redactor).Profile(text.Bytes()),
		"goroutine profile", "1 @ 0x", "TestRedactProfile", "\tbundle_test.go:", "heap profile", "# HeapAlloc = ")
}

func TestRedactMalformedInput(t *testing.T) {
	var r Redactor
	for _, redact := range []func([]byte) []byte{r.JSON, r.Metrics, r.Profile, r.Readiness, r.Config} {
		checkRedacted(t, redact([]byte("<p>Log in to private</p>")), redacted)
	}
}
