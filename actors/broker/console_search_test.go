package broker_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Timestamps need not increase with the offset.
func TestConsoleSearchesTimeRange(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "t", 1, nil)
	for _, hours := range []time.Duration{9, 5, 1, 9, 5} {
		produceRecords(t, client, &kgo.Record{Topic: "t", Timestamp: time.Now().Add(-hours * time.Hour)})
	}

	const path = "/console/topics/t/messages?"
	for query, want := range map[string][]string{
		"from=time&at=7h":          {"0-1", "0-2", "0-4"},
		"from=time&at=7h&until=3h": {"0-1", "0-4"},
		"from=time&at=7h&live=1":   {"0-4", "0-2", "0-1"},
		"at=7h":                    {"0-4", "0-2", "0-1"},
		"at=3":                     {"0-4", "0-3"},
		"until=7h":                 {"0-3", "0-0"},
	} {
		if got := collectAllPages(t, b, path+query); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", query, got, want)
		}
	}
	checkContains(t, getPage(t, b, path+"from=time&at=7h&live=1"), `data-live="2"`)

	code, page := getAsUser(t, b, "", "", path+"at=soon&key=k7")
	if code != http.StatusBadRequest {
		t.Errorf("invalid time: got status %d", code)
	}
	checkContains(t, page, "invalid time", `name="at" value="soon"`, `name="key" value="k7"`)
}

func TestConsoleShowsLongHeaderValues(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "t", 1, nil)
	trace := "Exception\n" + strings.Repeat("\tat shop.Billing.charge(Billing.java:42)\n", 1000) + "Caused by: timeout"
	headers := append([]kgo.RecordHeader{{Key: "trace", Value: []byte(trace)}}, make([]kgo.RecordHeader, 100)...)
	produceRecords(t, client, &kgo.Record{Topic: "t", Headers: headers})

	checkContains(t, getPage(t, b, "/console/topics/t/0/0"), trace, "Only the first 100 headers are shown")
	checkContains(t, getPage(t, b, "/console/topics/t/messages"), "more than 100\u00a0headers")
}

func TestConsoleListsDoNotMislead(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "t", 3, nil)
	createTopic(t, client, "_schemas", 1, nil)
	large := `{"padding": "` + strings.Repeat("x", 18<<10) + `"}`
	produceRecords(t, client, &kgo.Record{Topic: "t", Key: []byte{0, 0, 0, 42}, Value: []byte(large)},
		&kgo.Record{Topic: "t", Key: []byte("cut"), Value: []byte(large[:len(large)-1])})

	const path, padded = "/console/topics/t/messages?", "starts or ends with a space"
	page := getPage(t, b, path+"key=00+00+00+2a")
	checkContains(t, page, ">plain JSON<", "Truncated.")
	checkOmits(t, page, "partitioner", padded)
	checkContains(t, getPage(t, b, path+"key=cut"), `"tag">text<`)
	checkContains(t, getPage(t, b, path+"key=cut+"), padded)

	checkOmits(t, getPage(t, b, "/console/topics"), "_schemas")
	checkContains(t, getPage(t, b, "/console/topics?internal=1"), "_schemas")
}
