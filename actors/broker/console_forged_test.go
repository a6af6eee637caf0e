package broker_test

import (
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/redrive"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Any producer to the dead-letter topic can forge its headers. A redrive must not write to a topic
// that the group does not consume, unless the user confirms that topic explicitly.
func TestConsoleRejectsForgedDeadLetter(t *testing.T) {
	b, client := startWithDeadLetters(t, 1)
	createTopic(t, client, "payments", 1, nil)
	produceRecords(t, client, &kgo.Record{Topic: "payments", Value: []byte("pay bob")})
	withoutCopy := newDeadLetter("payments", 0, 0, nil)
	withoutCopy.Partition = 1
	produceRecords(t, client, newDeadLetter("payments", 0, 12345, []byte("pay alice")), withoutCopy)
	payments := func() string { return getPage(t, b, "/console/topics/payments/messages") }
	before := strings.Count(payments(), "pay bob")

	if code, _ := submitForm(t, b, "", deadLettersPath, parseFormFields(getPage(t, b, deadLettersPath)),
		nil); code < 400 {
		t.Errorf("redriving forged records: got status %d, want an error", code)
	}
	if page := payments(); strings.Contains(page, "pay alice") || strings.Count(page, "pay bob") != before {
		t.Fatal("forged dead-letter records were redriven to payments")
	}
	for _, form := range []string{"do=count", "do=write"} {
		checkContains(t, submitRedriveAndWait(t, b, form, "Incomplete"), "dlq.jobs-0 at 1",
			"dlq.jobs-1 at 0", "payments")
	}
	if page := payments(); strings.Contains(page, "pay alice") || jobsEndOffset(t, client) != 2 {
		t.Errorf("jobs has %d records, want 2 and no forged record in payments: %s", jobsEndOffset(t, client), page)
	}

	singlePath := "/console/topics/dlq.jobs/0/1/redrive"
	checkContains(t, getPage(t, b, singlePath), "Redrive to payments")
	if code, _ := submitForm(t, b, "", singlePath, url.Values{}, nil); code != http.StatusSeeOther {
		t.Fatal(code)
	}
	checkContains(t, payments(), "pay alice")
}

// With ACLs, a forged copy must not reach even a topic that the group consumes.
func TestRedriveVerifiesCopiesWithACLs(t *testing.T) {
	_, options := startSecuredBroker(t)
	options = append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	client := newSuperUserClient(t, options, "jobs", "dlq.jobs")
	initShareOffsets(t, client, "jobs")
	produceRecords(t, client, &kgo.Record{Topic: "jobs", Value: []byte("genuine")})
	for i, c := range []struct {
		offset  int64
		value   string
		trusted []string
		written int64
	}{
		{0, "genuine", nil, 1}, {0, "forged", nil, 0}, {99, "no source", nil, 0},
		{99, "no source", []string{"jobs"}, 1},
	} {
		produceRecords(t, client, newDeadLetter("jobs", 0, c.offset, []byte(c.value)))
		out, err := redrive.Client{Kafka: client, Timeout: polltest.HangTimeout}.Run(t.Context(), redrive.Request{
			Group: "crew", DeadLetterTopic: "dlq.jobs", TrustedTopics: c.trusted,
			Spans: []redrive.Span{{From: int64(i), Upto: int64(i) + 1}},
		}, nil)
		rejected := len(out.Failures) == 1 && errors.Is(out.Failures[0].Err, redrive.ErrUntrustedTopic)
		if err != nil || out.Written != c.written || rejected != (c.written == 0) {
			t.Errorf("%+v: got %+v and error %v", c, out, err)
		}
	}
}
