package broker_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Lag history includes samples from before the first page view.
func TestConsoleShowsLagHistory(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "t", 2, nil)
	produceRecords(t, client, &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t"})
	var committed kadm.Offsets
	committed.AddOffset("t", 0, 0, -1)
	admin := kadm.NewClient(client)
	// Retry with a new group if the history sampler adds a second sample.
	for group := "g"; ; group += "g" {
		if err := admin.CommitAllOffsets(t.Context(), group, committed); err != nil {
			t.Fatal(err)
		}
		if page := getPage(t, b, "/console/group?name="+group); !strings.Contains(page, "<svg") {
			break
		} else if len(group) == 10 {
			t.Fatalf("page shows a chart for a single sample:\n%s", page)
		}
	}
	if err := admin.CommitAllOffsets(t.Context(), "shipping", committed); err != nil {
		t.Fatal(err)
	}
	measured := regexp.MustCompile(`troupe_group_lag_records\{[^}]*group="shipping"[^}]*\} 2`)
	polltest.Until(t, "the group's lag metric", func() bool { return measured.MatchString(getPage(t, b, "/metrics")) })
	checkContains(t, getPage(t, b, "/console/groups"), `<a href="./group?name=shipping">shipping</a>`,
		`aria-label="consumer lag in the last `, `peak 2"><polyline points="0.0,1.0 `, ` 120.0,1.0"/>`)
	checkContains(t, getPage(t, b, "/console/group?name=shipping"), "peak 2\u00a0offsets")
}

// Throttled clients are listed with their client IDs escaped.
func TestConsoleShowsThrottledClients(t *testing.T) {
	injection := `<img src=x onerror=alert(1)>`
	b, client := startConsoleBroker(t, kgo.ClientID(injection), kgo.ProducerBatchCompression(kgo.NoCompression()))
	createTopic(t, client, "t", 1, nil)
	checkContains(t, getPage(t, b, "/console/quotas"), "No clients are throttled")
	quotas := []kadm.AlterClientQuotaEntry{
		{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &injection}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 100}},
		},
	}
	if _, err := kadm.NewClient(client).AlterClientQuotas(t.Context(), quotas); err != nil {
		t.Fatal(err)
	}
	// exceeds the burst allowance of 1000 bytes
	produceRecords(t, client, &kgo.Record{Topic: "t", Value: make([]byte, 1100)})
	page := getPage(t, b, "/console/quotas")
	checkContains(t, page, "Throttled clients", "&lt;img src=x onerror=alert(1)&gt;",
		"<td>node 1<td><b>100 B</b> produced per second")
	if strings.Contains(page, injection) {
		t.Error("page contains the unescaped client ID")
	}
}

// A record's page shows its trace ID and links to a search for the same trace.
func TestConsoleShowsTraceIDs(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "t", 1, nil)
	const id = "0af7651916cd43dd8448eb211c80319c"
	tracedRecord := func(value string) *kgo.Record {
		return &kgo.Record{Topic: "t", Headers: []kgo.RecordHeader{{Key: "traceparent", Value: []byte(value)}}}
	}
	produceRecords(t, client, tracedRecord("00-"+id+"-b7ad6b7169203331-01"),
		tracedRecord("00-"+id+"-b7ad6b7169203331-00"), tracedRecord(`00-"><script>-b7ad6b7169203331-01`),
		&kgo.Record{Topic: "t"})
	copied := `<code class="copy">` + id + `</code>`
	checkContains(t, getPage(t, b, "/console/topics/t/0/0"), copied, `href="../../../topics/t/messages?find=`+id+`"`)
	checkContains(t, getPage(t, b, "/console/topics/t/0/1"), copied, "not sampled")
	if got := recordPositions(getPage(t, b, "/console/topics/t/messages?find="+id)); len(got) != 2 {
		t.Errorf("trace search returned offsets %v, want 2 records", got)
	}
	for _, path := range []string{"/console/topics/t/0/2", "/console/topics/t/0/3"} {
		if page := getPage(t, b, path); strings.Contains(page, `class="copy"`) {
			t.Errorf("%s shows a trace ID, want none:\n%s", path, page)
		}
	}
}

func TestConsoleLinksToOtherNodes(t *testing.T) {
	brokers := startCluster(t, 2, memoryEnv)
	defer stopBrokers(t, brokers...)

	link := `<a href="http://` + brokers[1].Addresses().HTTP + `/console/">node 2</a>`
	polltest.Until(t, "the link to node 2", func() bool {
		return strings.Contains(getPage(t, brokers[0], "/console/"), link)
	})
}
