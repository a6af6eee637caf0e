package broker_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Whoever may write letters chooses what they say: none leads to a topic that the group does not
// read, unless somebody has it written there by name.
func TestAForgedLetterIsNotWritten(t *testing.T) {
	b, client := givenUp(t, 1)
	topic(t, client, "payments", 1, nil)
	write(t, client, &kgo.Record{Topic: "payments", Value: []byte("pay bob")})
	bare := letterOf("payments", 0, 0, nil)
	bare.Partition = 1
	write(t, client, letterOf("payments", 0, 12345, []byte("pay alice")), bare)
	payments := func() string { return look(t, b, "/console/topics/payments/messages") }
	before := strings.Count(payments(), "pay bob")

	if code, _ := submit(t, b, "", crewsLetters, formOf(look(t, b, crewsLetters)), nil); code < 400 {
		t.Errorf("the ticked letters are written: %d", code)
	}
	if page := payments(); strings.Contains(page, "pay alice") || strings.Count(page, "pay bob") != before {
		t.Fatal("records of forged letters are in payments")
	}
	for _, form := range []string{"do=count", "do=write"} {
		says(t, redrives(t, b, form, "Not all are done"), "dlq.jobs-0 at 1", "dlq.jobs-1 at 0", "payments")
	}
	if page := payments(); strings.Contains(page, "pay alice") || endOfJobs(t, client) != 2 {
		t.Errorf("jobs has %d records, and payments: %s", endOfJobs(t, client), page)
	}

	one := "/console/topics/dlq.jobs/0/1/redrive"
	says(t, look(t, b, one), "Write it to payments")
	if code, _ := submit(t, b, "", one, url.Values{}, nil); code != http.StatusSeeOther {
		t.Fatal(code)
	}
	says(t, payments(), "pay alice")
}
