package broker_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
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
