package broker_test

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func retainTraces(c *broker.Config) { hooksOf(c).Telemetry.BufferTraces = true }

func newSampledRecord(topic string, trace int) *kgo.Record {
	value := fmt.Appendf(nil, "00-%032x-b7ad6b7169203331-01", trace)
	return &kgo.Record{Topic: topic, Headers: []kgo.RecordHeader{{Key: "traceparent", Value: value}}}
}

func tracePath(trace int) string { return fmt.Sprintf("/console/traces/%032x", trace) }

// awaitRequests polls a page until it lists n requests. A span ends after its response is sent.
func awaitRequests(t *testing.T, n int, get func() string) (page string) {
	t.Helper()
	polltest.Eventually(t, "the requests are listed", func(context.Context) error {
		page = get()
		if got := strings.Count(page, "#s"); got < n {
			return fmt.Errorf("got %d requests, want %d", got, n)
		}
		return nil
	})
	return page
}

func TestConsoleTracesSampledRecordsInsideBatch(t *testing.T) {
	b, client := startConsoleBrokerWith(t, retainTraces, kgo.ManualFlushing(), kgo.ClientID("shop"),
		kgo.ProducerBatchCompression(kgo.GzipCompression()))
	createTopic(t, client, "t", 1, nil)
	untraced := func() *kgo.Record { return &kgo.Record{Topic: "t", Value: make([]byte, 100<<10)} }
	// The first batch loads the metadata, so that the client cannot split the second.
	for _, records := range [][]*kgo.Record{
		{untraced()}, {untraced(), newSampledRecord("t", 1), untraced(), newSampledRecord("t", 2)},
	} {
		for _, r := range records {
			client.Produce(t.Context(), r, nil)
		}
		if err := client.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	checkContains(t, awaitRequests(t, 1, func() string { return getPage(t, b, "/console/traces") }),
		`href="./`+strings.TrimPrefix(tracePath(1), "/console/"))
	checkContains(t, getPage(t, b, "/console/traces?topic=T"), `href="./`+strings.TrimPrefix(tracePath(1), "/console/"))
	checkContains(t, getPage(t, b, "/console/traces?topic=other"), "No retained trace has a topic that matches")
	checkContains(t, getPage(t, b, "/console/topics/t/0/4"),
		`href="../../../`+strings.TrimPrefix(tracePath(2), "/console/"))
	for trace := 1; trace <= 2; trace++ {
		page := awaitRequests(t, 1, func() string { return getPage(t, b, tracePath(trace)) })
		checkContains(t, page, "<dt>records</dt><dd>4<", ">shop<", `data-name="sync"`, "troupe-console/")
		if strings.Contains(page, `data-name="fetch"`) {
			t.Errorf("trace %d contains the console's fetch, want only a link", trace)
		}
	}
}

// A write with acks=0 has no response, and a record sampled by the node has no trace context.
func TestConsoleTracesWriteWithoutResponseOrHeader(t *testing.T) {
	b, client := startConsoleBrokerWith(t, func(c *broker.Config) {
		retainTraces(c)
		hooksOf(c).Telemetry.SampleRatio = 1
	}, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	createTopic(t, client, "t", 1, nil)
	// The partition must have a leader, because the client cannot retry a rejected write.
	if ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "t"); err != nil || ends.Error() != nil {
		t.Fatal(err, ends)
	}
	produceRecords(t, client, &kgo.Record{Topic: "t"})
	list := awaitRequests(t, 1, func() string { return getPage(t, b, "/console/traces") })
	checkContains(t, getPage(t, b, "/console/topics/t/0/0"), regexp.MustCompile(`/traces/\w+`).FindString(list))
}

func TestConsoleTracesRequireReadOnTopic(t *testing.T) {
	b, options := startSecuredBroker(t, retainTraces, func(c *broker.Config) { c.HTTPS = true })
	client := newSuperUserClient(t, options, "readable", "classified")
	for topic, op := range map[string]kadm.ACLOperation{"readable": kadm.OpRead, "classified": kadm.OpDescribe} {
		rule := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics(topic).Operations(op)
		if created, err := kadm.NewClient(client).CreateACLs(t.Context(), rule); err != nil || created[0].Err != nil {
			t.Fatal(created, err)
		}
		produceRecords(t, client, newSampledRecord(topic, 1))
	}
	produceRecords(t, client, newSampledRecord("classified", 2))
	awaitRequests(t, 3, func() string {
		_, page := getFromHost(t, b, "127.0.0.1", "admin", "/console/traces")
		return page
	})
	for user, seesAll := range map[string]bool{"admin": true, "alice": false} {
		for _, path := range []string{"/console/traces", tracePath(1)} {
			_, page := getFromHost(t, b, "127.0.0.1", user, path)
			if !strings.Contains(page, "readable-0") || strings.Contains(page, "classified") != seesAll {
				t.Errorf("%s shows the wrong topics to %s:\n%s", path, user, page)
			}
		}
		if status, _ := getFromHost(t, b, "127.0.0.1", user, tracePath(2)); (status == http.StatusOK) != seesAll {
			t.Errorf("%s got status %d for a trace of the classified topic", user, status)
		}
	}
}
