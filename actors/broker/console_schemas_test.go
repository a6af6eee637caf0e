package broker_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// Messages whose schema is in a registry are shown as what they mean, and as their bytes. Without
// an answer pages lose that and nothing else, and for a while nobody asks again.
func TestTheConsoleDecodesMessages(t *testing.T) {
	var silent atomic.Bool
	var asked atomic.Int32
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked.Add(1); silent.Load() {
			<-r.Context().Done()
			return
		}
		_, _ = w.Write([]byte(`{"schema": "{\"type\": \"record\", \"name\": \"r\", \"fields\": [{\"name\": \"said\", \"type\": \"string\"}]}"}`))
	}))
	defer registry.Close()
	b, client := shownWith(t, func(c *broker.Config) { c.Schemas = schema.Options{URL: registry.URL} })
	topic(t, client, "t", 1, nil)
	value := func(id byte, said string) *kgo.Record {
		return &kgo.Record{Topic: "t", Value: append([]byte{0, 0, 0, 0, id, byte(2 * len(said))}, said...)}
	}
	write(t, client, value(1, "<b>hi"), &kgo.Record{Topic: "t", Value: []byte("\x00\x00\x00\x00\x01\x09")}, &kgo.Record{Topic: "t", Key: []byte("plain")})

	page := look(t, b, "/console/topics/t/messages")
	says(t, page, "{ &#34;said&#34;: &#34;&lt;b&gt;hi&#34; }", "as it was written", "00 00 00 00 01 0a 3c 62  3e", "not all is decoded: it does not fit schema 1", "plain")
	says(t, look(t, b, "/console/topics/t/0/0"), "&#34;said&#34;: &#34;&lt;b&gt;hi&#34;", "as it was written")
	if page := look(t, b, "/console/topics/t/0/0?as=hex"); strings.Contains(page, "said") {
		t.Errorf("bytes were wanted:\n%s", page)
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("the registry was asked %d times", n)
	}

	silent.Store(true)
	for id := range byte(20) {
		write(t, client, value(100+id, "later"))
	}
	from := time.Now()
	for range 3 {
		says(t, look(t, b, "/console/topics/t/messages"), "&lt;b&gt;hi", "the registry does not answer", "later")
	}
	if took := time.Since(from); took > 30*time.Second {
		t.Errorf("three pages took %v", took)
	}
	if n := asked.Load(); n != 2 {
		t.Errorf("the registry was asked %d times", n)
	}
}
