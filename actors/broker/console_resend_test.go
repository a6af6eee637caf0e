package broker_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
)

// hiddenField returns the value of a page's form field.
func hiddenField(t *testing.T, page, name string) string {
	t.Helper()
	match := regexp.MustCompile(`name="` + name + `" value="([^"]*)"`).FindStringSubmatch(page)
	if match == nil {
		t.Fatalf("page has no field %s: %s", name, page)
	}
	return match[1]
}

// resend opens the confirmation page of a record, given as topic/partition/offset, and submits it.
func resend(t *testing.T, b *broker.Broker, user, record, destination, partition string) (code int, location string) {
	t.Helper()
	path := "/console/topics/" + record + "/resend"
	_, page := getAsUser(t, b, user, "secret", path)
	form := url.Values{
		"digest":      {hiddenField(t, page, "digest")},
		"destination": {destination},
		"partition":   {partition},
	}
	return submitForm(t, b, user, path, form, nil)
}

func numberedHeaders(n int) (headers []kgo.RecordHeader) {
	for i := range n {
		headers = append(headers, kgo.RecordHeader{Key: fmt.Sprint("h", i), Value: []byte{byte(i)}})
	}
	return headers
}

func TestConsoleResendCopiesExactBytes(t *testing.T) {
	b, client := startConsoleBroker(t, kgo.ProducerBatchMaxBytes(4<<20),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"t": {1: kgo.NewOffset().At(0)}}))
	createTopic(t, client, "t", 2, map[string]*string{"max.message.bytes": new("4194304")})

	large := make([]byte, 2<<20) // exceeds the limits of the display and of a default client
	rand.Read(large)

	originals := []*kgo.Record{
		{Key: []byte{0, 0xff, '\r', '\n'}, Value: []byte("a\r\nb\n\x00\xfe ")},
		{Key: []byte("tombstone")},
		{Key: []byte{}, Value: []byte{}},
		{Value: []byte{0, 0, 0, 0, 7, 2, 'a'}}, // starts with a schema ID
		{Key: large[:20<<10], Value: large, Headers: []kgo.RecordHeader{{Key: "long", Value: large[:20<<10]}}},
		{Headers: []kgo.RecordHeader{{Key: "a"}, {Key: "a", Value: []byte{}}, {Key: " :\xff", Value: []byte{0}}}},
		{Headers: numberedHeaders(1000)},
	}
	for i, original := range originals {
		original.Topic, original.Partition = "t", 1
		produceRecords(t, client, original)

		code, location := resend(t, b, "", fmt.Sprint("t/1/", 2*i), "t", "same")
		if want := fmt.Sprint("/console/topics/t/1/", 2*i+1); location != want {
			t.Fatalf("record %d: got status %d and location %q, want %s", i, code, location, want)
		}
	}
	checkContains(t, getPage(t, b, "/console/topics/t/1/2/resend"), "is a tombstone")
	checkContains(t, getPage(t, b, "/console/topics/t/1/12/resend"), "also has 900")

	var stored []*kgo.Record
	for len(stored) < 2*len(originals) {
		fetches := client.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		stored = append(stored, fetches.Records()...)
	}

	// DeepEqual distinguishes null from empty.
	for i, original := range originals {
		copied := stored[2*i+1]
		sameData := reflect.DeepEqual(copied.Key, original.Key) && reflect.DeepEqual(copied.Value, original.Value)
		sameHeaders := slices.EqualFunc(copied.Headers, original.Headers, func(a, b kgo.RecordHeader) bool {
			return reflect.DeepEqual(a, b)
		})
		if !sameData || !sameHeaders {
			t.Errorf("the copy of record %d differs from the original", i)
		}
	}
}

func TestConsoleResendRejectsInvalidRequests(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "t", 2, nil)
	createTopic(t, client, "small", 1, nil)
	produceRecords(t, client,
		&kgo.Record{Topic: "t", Partition: 1, Value: []byte{}},
		&kgo.Record{Topic: "t", Partition: 1},
		&kgo.Record{Topic: "t", Partition: 1, Headers: numberedHeaders(1001)})

	for destination, want := range map[string]int{"small": http.StatusBadRequest, "missing": http.StatusNotFound} {
		if code, _ := resend(t, b, "", "t/1/0", destination, "same"); code != want {
			t.Errorf("destination %s: got status %d, want %d", destination, code, want)
		}
	}

	// The user confirmed an empty value, but the offset holds a tombstone.
	digest := hiddenField(t, getPage(t, b, "/console/topics/t/1/0/resend"), "digest")
	form := url.Values{"digest": {digest}, "destination": {"small"}, "partition": {"key"}}
	if code, _ := submitForm(t, b, "", "/console/topics/t/1/1/resend", form, nil); code != http.StatusConflict {
		t.Errorf("changed record: got status %d, want 409", code)
	}

	_, page := getAsUser(t, b, "", "", "/console/topics/t/1/2/resend")
	checkContains(t, page, "more than 1000 headers")

	// Offset 0 shows that the rejected requests wrote nothing.
	if code, location := resend(t, b, "", "t/1/0", "small", "key"); location != "/console/topics/small/0/0" {
		t.Errorf("got status %d and location %q", code, location)
	}
}

func TestConsoleResendEnforcesACLs(t *testing.T) {
	b, options := startSecuredBroker(t, func(*broker.Config) {})
	client := newSuperUserClient(t, options, "source", "sink")
	produceRecords(t, client,
		&kgo.Record{Topic: "source", Value: []byte("v")},
		&kgo.Record{Topic: "sink", Value: []byte("v")})

	for topic, operation := range map[string]kadm.ACLOperation{"source": kadm.OpRead, "sink": kadm.OpWrite} {
		rule := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics(topic).Operations(operation)
		if created, err := kadm.NewClient(client).CreateACLs(t.Context(), rule); err != nil || created[0].Err != nil {
			t.Fatal(created, err)
		}
	}

	if code, _ := resend(t, b, "alice", "source/0/0", "source", "same"); code != http.StatusForbidden {
		t.Errorf("without Write: got status %d, want 403", code)
	}

	// Both records have the same digest, so only the ACL prevents this request.
	_, page := getAsUser(t, b, "alice", "secret", "/console/topics/source/0/0/resend")
	form := url.Values{"digest": {hiddenField(t, page, "digest")}, "destination": {"sink"}}
	fromSink := func(r *http.Request) { r.URL.Path = "/console/topics/sink/0/0/resend" }
	code, _ := submitForm(t, b, "alice", "/console/topics/source/0/0/resend", form, fromSink)
	if code != http.StatusForbidden {
		t.Errorf("without Read: got status %d, want 403", code)
	}

	code, location := resend(t, b, "alice", "source/0/0", "sink", "same")
	if location != "/console/topics/sink/new?produced=1" {
		t.Errorf("with both permissions: got status %d and location %q", code, location)
	}
}
