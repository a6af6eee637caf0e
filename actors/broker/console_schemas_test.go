package broker_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Records with a registered schema are shown both decoded and raw. If the registry does not
// respond, pages show raw values and the console backs off.
func TestConsoleDecodesWithSchemaRegistry(t *testing.T) {
	var unresponsive atomic.Bool
	var requests atomic.Int32
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1); unresponsive.Load() {
			<-r.Context().Done()
			return
		}
		_, _ = w.Write(
			[]byte(`{"schema": "{\"type\": \"record\", \"name\": \"r\", \"fields\": [{\"name\": \"said\", \"type\": \"string\"}]}"}`))
	}))
	defer registry.Close()
	decoder, err := schema.New(schema.Options{URL: registry.URL, Timeout: time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer decoder.Close()
	b, client := startConsoleBrokerWith(t, func(c *broker.Config) {
		c.Internal.(*hooks.Options).ExternalRegistry = decoder
	})
	createTopic(t, client, "t", 1, nil)
	value := func(id byte, text string) *kgo.Record {
		return &kgo.Record{Topic: "t", Value: append([]byte{0, 0, 0, 0, id, byte(2 * len(text))}, text...)}
	}
	produceRecords(t, client, value(1, "<b>hi"), &kgo.Record{Topic: "t", Value: []byte("\x00\x00\x00\x00\x01\x09")},
		&kgo.Record{Topic: "t", Key: []byte("plain")})

	page := getPage(t, b, "/console/topics/t/messages")
	checkContains(t, page, "{ &#34;said&#34;: &#34;&lt;b&gt;hi&#34; }", "raw data", "00 00 00 00 01 0a 3c 62  3e",
		"cannot decode some records: data does not match schema ID 1", "plain")
	checkContains(t, getPage(t, b, "/console/topics/t/0/0"), "&#34;said&#34;: &#34;&lt;b&gt;hi&#34;", "raw data")
	if page := getPage(t, b, "/console/topics/t/0/0?as=hex"); strings.Contains(page, "said") {
		t.Errorf("got a decoded value, want hex:\n%s", page)
	}
	if n := requests.Load(); n != 1 {
		t.Errorf("got %d registry requests, want 1", n)
	}

	unresponsive.Store(true)
	for id := range byte(20) {
		produceRecords(t, client, value(100+id, "later"))
	}
	start := time.Now()
	for range 3 {
		checkContains(t, getPage(t, b, "/console/topics/t/messages"), "&lt;b&gt;hi", "schema registry is unreachable",
			"later")
	}
	if took := time.Since(start); took > polltest.LatencyBound(30*time.Second) {
		t.Errorf("three pages took %v, want at most 30s", took)
	}
	if n := requests.Load(); n != 2 {
		t.Errorf("got %d registry requests, want 2", n)
	}
}

func TestConsoleUsesBuiltInRegistry(t *testing.T) {
	b, client := startConsoleBrokerWith(t, func(c *broker.Config) {
		c.Internal.(*hooks.Options).Registry = registryhook.New("127.0.0.1:0")
	})
	createTopic(t, client, "t", 1, nil)
	registry, err := schema.NewClient(schema.Options{URL: b.Addresses().RegistryURL}, schema.MaxSchemaBytes)
	if err != nil {
		t.Fatal(err)
	}
	defer registry.Close()
	var latest sr.SubjectSchema
	for _, text := range []string{`"int"`, `"long"`} {
		if latest, err = registry.CreateSchema(t.Context(), "t-value", sr.Schema{Schema: text}); err != nil {
			t.Fatal(err)
		}
	}
	checkContains(t, getPage(t, b, "/console/topics/_schemas/delete"), "would delete all schemas")

	guid := uuid.MustParse(latest.GUID)
	produceRecords(t, client,
		&kgo.Record{Topic: "t", Key: []byte("\x00\x00\x01\x9a1234"),
			Value: append(recordcodec.NewIdentifier(latest.ID), 0x80, 0x20)},
		&kgo.Record{Topic: "t", Value: []byte{0x80, 0x40},
			Headers: []kgo.RecordHeader{{Key: "__value_schema_id", Value: append([]byte{1}, guid[:]...)}}})

	page := getPage(t, b, "/console/topics/t/messages")
	checkContains(t, page, ">2048<", ">4096<")
	if strings.Contains(page, "cannot decode") {
		t.Errorf("got a warning for an integer key:\n%s", page)
	}
	checkContains(t, getPage(t, b, "/console/schemas"), "t-value")
	checkContains(t, getPage(t, b, "/console/subject?name=t-value"), "<del>- &#34;int", "<ins>+ &#34;long")
}
