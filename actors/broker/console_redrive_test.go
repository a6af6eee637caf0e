package broker_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/client/redrive"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const redrivePath = "/console/group/redrive?name=crew"

// startWithDeadLetters starts a broker with n records in jobs, each with a dead-letter record in
// one of two partitions. Every second dead-letter record has no copy of the value, and every
// hundredth value contains "poison".
func startWithDeadLetters(t *testing.T, n int) (*broker.Broker, *kgo.Client) {
	t.Helper()
	b, client := startConsoleBroker(t)
	createTopic(t, client, "jobs", 1, nil)
	createTopic(t, client, "dlq.jobs", 2, nil)
	configureDeadLetterTopic(t, client)
	initShareOffsets(t, client, "jobs")
	var all []*kgo.Record
	for i := range n {
		value := fmt.Append(nil, "job ", i)
		if i%100 == 0 {
			value = append(value, " poison"...)
		}
		deadLetter := newDeadLetter("jobs", 0, int64(i), value)
		if deadLetter.Partition = int32(i / 2 % 2); i%2 == 1 {
			deadLetter.Value = nil
		}
		all = append(all, &kgo.Record{Topic: "jobs", Value: value}, deadLetter)
	}
	produceRecords(t, client, all...)
	return b, client
}

// jobsEndOffset returns the end offset of partition jobs-0.
func jobsEndOffset(t *testing.T, client *kgo.Client) int {
	t.Helper()
	ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "jobs")
	if err = errors.Join(err, ends.Error()); err != nil {
		t.Fatal(err)
	}
	return int(ends["jobs"][0].Offset)
}

// submitRedriveAndWait submits the redrive form and returns the status page once it contains
// wantText.
func submitRedriveAndWait(t *testing.T, b *broker.Broker, form, wantText string) string {
	t.Helper()
	fields, _ := url.ParseQuery("name=crew&" + form)
	code, to := submitForm(t, b, "", redrivePath, fields, nil)
	if code != http.StatusSeeOther {
		t.Fatalf("%s: %d", form, code)
	}

	var page string
	polltest.Eventually(t, form, func(context.Context) error {
		if page = getPage(t, b, to); !strings.Contains(page, wantText) {
			return fmt.Errorf("page does not contain %q: %s", wantText, page)
		}
		return nil
	})
	return page
}

// A redrive job supports dry runs, filters and rate limits. A record is redriven once, also if
// an earlier job matched it or was stopped.
func TestConsoleRedriveJob(t *testing.T) {
	longtest.Require(t)
	const n = 900
	b, client := startWithDeadLetters(t, n)
	checkContains(t, getPage(t, b, deadLettersPath), `href="../group/redrive?name=crew`)
	checkContains(t, submitRedriveAndWait(t, b, "do=count", "Done:"), "900\u00a0records counted")
	if got := jobsEndOffset(t, client); got != n {
		t.Fatalf("dry run produced %d records, want 0", got-n)
	}
	began := time.Now()
	checkContains(t, submitRedriveAndWait(t, b, "do=write&find=poison&rate=20", "Done"), "9\u00a0records redriven")
	if took := time.Since(began); took < 8*time.Second/20 {
		t.Errorf("9 records at 20 per second took %v, want at least 400ms", took)
	}

	submitRedriveAndWait(t, b, "do=write&rate=2", "2\u00a0records redriven")
	for form, want := range map[string]int{
		"rate=5":      http.StatusConflict,
		"rate=0":      http.StatusBadRequest,
		"rate=100001": http.StatusBadRequest,
	} {
		fields, _ := url.ParseQuery("name=crew&do=write&" + form)
		if code, _ := submitForm(t, b, "", redrivePath, fields, nil); code != want {
			t.Errorf("%s: %d, want %d", form, code, want)
		}
	}
	submitRedriveAndWait(t, b, "do=stop", "Stopped:")
	submitRedriveAndWait(t, b, "do=write&rate=100000", "Done:")
	if got := jobsEndOffset(t, client); got != 2*n {
		t.Errorf("redrove %d records, want %d", got-n, n)
	}
	checkContains(t, getPage(t, b, deadLettersPath), "No records are pending redrive")
	checkContains(t, submitRedriveAndWait(t, b, "do=count&old=1", "Done:"), "900\u00a0records counted")
}

// A rejected record blocks only its own partition, trimmed records are skipped, and order is
// preserved.
func TestRedriveContinuesWithUnblockedPartitions(t *testing.T) {
	_, client := startWithDeadLetters(t, 8)
	produceRecords(t, client, newDeadLetter("nowhere", 0, 0, []byte("v")),
		newDeadLetter("jobs", 0, 0, []byte("behind it")))
	var trim kadm.Offsets
	trim.AddOffset("dlq.jobs", 1, 1, -1)
	if _, err := kadm.NewClient(client).DeleteRecords(t.Context(), trim); err != nil {
		t.Fatal(err)
	}
	request := redrive.Request{
		Group:           "crew",
		DeadLetterTopic: "dlq.jobs",
		Spans:           []redrive.Span{{Partition: 0, Upto: 6}, {Partition: 1, Upto: 4}},
	}
	for _, written := range []int64{7, 0} {
		out, err := redrive.Client{Kafka: client, Timeout: polltest.HangTimeout}.Run(t.Context(), request, nil)
		if err != nil || out.Written != written || out.Next[0] != 4 || out.Next[1] != 4 || len(out.Failures) != 1 ||
			out.Failures[0].Err != redrive.ErrNoTopic {
			t.Errorf("%+v, %v; want %d written", out, err, written)
		}
	}
	reader, err := kgo.NewClient(append(client.Opts(), kgo.ConsumeTopics("jobs"),
		kgo.ConsumeStartOffset(kgo.NewOffset().At(8)))...)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	var got []string
	for len(got) < 7 {
		reader.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if all := strings.Join(got, ","); all != "job 0 poison,job 1,job 4,job 5,job 3,job 6,job 7" {
		t.Errorf("unexpected redriven records or order: %s", all)
	}
}

// Retrying a rejected record does not duplicate the records after it.
func TestRedriveRetriesRejectedRecordAlone(t *testing.T) {
	_, client := startConsoleBroker(t)
	createTopic(t, client, "jobs", 2, map[string]*string{"max.message.bytes": new("1000")})
	createTopic(t, client, "dlq.jobs", 1, nil)
	initShareOffsets(t, client, "jobs")
	large := make([]byte, 2000)
	_, _ = rand.Read(large) // it never fails
	produceRecords(t, client, newDeadLetter("jobs", 1, 0, large), newDeadLetter("jobs", 0, 0, []byte("behind it")))
	request := redrive.Request{
		Group:           "crew",
		DeadLetterTopic: "dlq.jobs",
		Spans:           []redrive.Span{{Upto: 2}},
	}
	for range 3 {
		out, err := redrive.Client{Kafka: client, Timeout: polltest.HangTimeout}.Run(t.Context(), request, nil)
		if err != nil || len(out.Failures) != 1 {
			t.Fatalf("%+v, %v", out, err)
		}
		if records, _ := out.Total(); records != 0 {
			t.Errorf("got a count of %d records after a rejected write, want 0", records)
		}
	}
	if got := jobsEndOffset(t, client); got != 0 {
		t.Errorf("record after the rejected record was produced %d times, want 0", got)
	}
}

// The broker rejects a second request, and the commit of a request that has lost its membership.
func TestRedriveExcludesOtherRequests(t *testing.T) {
	const n = 40
	_, client := startWithDeadLetters(t, n)
	admin := kadm.NewClient(client)
	redriver := redrive.Client{Kafka: client, Timeout: polltest.HangTimeout}
	request := redrive.Request{
		Group:           "crew",
		DeadLetterTopic: "dlq.jobs",
		Spans:           []redrive.Span{{Upto: n / 2}, {Partition: 1, Upto: n / 2}},
	}
	repeat, dryRun := request, request
	repeat.Repeat, dryRun.DryRun = true, true

	// The first progress report follows the first write, and precedes its commit.
	out, err := redriver.Run(t.Context(), request, func(redrive.Result) {
		for _, other := range []redrive.Request{request, repeat} {
			if out, err := redriver.Run(t.Context(), other, nil); err != redrive.ErrAlreadyRunning || out.Written != 0 {
				t.Errorf("second request: got %d records and error %v, want ErrAlreadyRunning", out.Written, err)
			}
		}
		if _, err := redriver.Run(t.Context(), dryRun, nil); err != nil {
			t.Errorf("dry run during a redrive: %v", err)
		}

		described, err := admin.DescribeGroups(t.Context(), "redrive.crew")
		for _, m := range described["redrive.crew"].Members {
			leave := kmsg.NewPtrLeaveGroupRequest()
			leave.Group, leave.Members = "redrive.crew", []kmsg.LeaveGroupRequestMember{{MemberID: m.MemberID}}
			_, err = leave.RequestWith(t.Context(), client)
		}
		if err != nil {
			t.Error(err)
		}
	})

	// The CLI and the console would replace the message with that of a wrapped Kafka error.
	if !errors.Is(err, redrive.ErrLockExpired) || errors.As(err, new(*kerr.Error)) || out.Written != 1 {
		t.Errorf("without its membership: got %d records and error %v, want 1 and ErrLockExpired", out.Written, err)
	}
	if len(out.Failures) != 0 {
		t.Errorf("the failed commit is attributed to a record: %v", out.Failures)
	}

	// Each request releases the group.
	for _, want := range []int64{n, 0} {
		if out, err := redriver.Run(t.Context(), request, nil); err != nil || out.Written != want {
			t.Errorf("got %d records and error %v, want %d", out.Written, err, want)
		}
	}
}

// While a job runs, its records remain listed but cannot be redriven from the list. The job can be
// stopped even after the group's dead-letter setting is removed.
func TestConsoleRedriveJobBlocksManualRedrive(t *testing.T) {
	b, client := startWithDeadLetters(t, 50)
	page := submitRedriveAndWait(t, b, "do=write&rate=1", "<td>0</tr>") // It has processed a record.
	if code, _ := submitForm(t, b, "", deadLettersPath, parseFormFields(getPage(t, b, deadLettersPath)),
		nil); code != http.StatusConflict {
		t.Errorf("manual redrive during a job: got status %d, want 409", code)
	}
	unset := kmsg.NewPtrAlterConfigsRequest()
	unset.Resources = []kmsg.AlterConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "crew"},
	}
	if resp, err := unset.RequestWith(t.Context(), client); err != nil || resp.Resources[0].ErrorCode != 0 {
		t.Fatal(resp, err, page)
	}
	submitRedriveAndWait(t, b, "do=stop", "Stopped:")
}

// A job belongs to the principal, not to the Authorization header: mTLS users send no header, and
// passwords can change.
func TestConsoleRedriveJobOwnedByPrincipal(t *testing.T) {
	b, options := startSecuredBroker(t)
	client := newSuperUserClient(t, options, "dlq.jobs")
	admin := kadm.NewClient(client)
	configureDeadLetterTopic(t, client)
	rule := kadm.NewACLs().Allow("User:alice").AllowHosts().Groups("crew").Operations(kadm.OpDescribeConfigs)
	if _, err := admin.CreateACLs(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	if code, _ := submitForm(t, b, "admin", redrivePath, url.Values{"name": {"crew"}},
		nil); code != http.StatusSeeOther {
		t.Fatal(code)
	}
	for user, wantVisible := range map[string]bool{"admin": true, "alice": false} {
		code, page := getWithRequest(t, b, redrivePath, func(r *http.Request) {
			r.SetBasicAuth(user, "secret")
			r.Header.Set("Authorization", strings.Replace(r.Header.Get("Authorization"), "Basic", "basic", 1))
		})
		if code != http.StatusOK || strings.Contains(page, "records counted") != wantVisible {
			t.Errorf("%s: want job visible=%t, got status %d: %s", user, wantVisible, code, page)
		}
	}
}

// A selection that the progress cannot list stops before the first record that it would forget.
func TestRedriveStopsWhenProgressIsFull(t *testing.T) {
	const n = 3400
	_, client := startConsoleBroker(t)
	createTopic(t, client, "jobs", 1, nil)
	createTopic(t, client, "dlq.jobs", 1, nil)
	initShareOffsets(t, client, "jobs")
	var all []*kgo.Record
	for range n {
		all = append(all, newDeadLetter("jobs", 0, 0, []byte("v")))
	}
	produceRecords(t, client, all...)

	redriver := redrive.Client{Kafka: client, Timeout: polltest.HangTimeout}
	request := redrive.Request{
		Group: "crew", DeadLetterTopic: "dlq.jobs", Spans: []redrive.Span{{Upto: n}},
		Matches: func(r *kgo.Record) bool { return r.Offset%2 == 1 },
	}
	out, err := redriver.Run(t.Context(), request, nil)
	if err != nil || len(out.Failures) != 1 || out.Failures[0].Err != redrive.ErrTooScattered || out.Written < 1500 {
		t.Fatalf("got %+v and %v, want ErrTooScattered after 1500 records", out, err)
	}

	request.Matches = nil
	if _, err := redriver.Run(t.Context(), request, nil); err != nil || jobsEndOffset(t, client) != n {
		t.Errorf("got %d redriven records and %v, want each of %d once", jobsEndOffset(t, client), err, n)
	}
}

// Two tabs, or the Back button, submit the same form twice.
func TestConsoleRepeatsOnlyRowsShownAsRedriven(t *testing.T) {
	const n, path = 4, deadLettersPath + "&old=1"
	b, client := startWithDeadLetters(t, n)
	submit := func(fields url.Values, want int) {
		t.Helper()
		code, _ := submitForm(t, b, "", path, fields, nil)
		if got := jobsEndOffset(t, client) - n; code != http.StatusSeeOther || got != want {
			t.Errorf("got status %d and %d redriven records, want 303 and %d", code, got, want)
		}
	}

	first, second := parseFormFields(getPage(t, b, path)), parseFormFields(getPage(t, b, path))
	submit(first, n)
	submit(second, n)

	third := parseFormFields(getPage(t, b, path))
	third["again"] = []string{"0-1"}
	submit(third, n+1)
}

// The first record is always committed, and the others are too few to cause a commit.
func TestRedriveCommitsProgressOfSlowRun(t *testing.T) {
	const n = 60
	_, client := startWithDeadLetters(t, n)
	request := redrive.Request{Group: "crew", DeadLetterTopic: "dlq.jobs", Spans: []redrive.Span{{Upto: n / 2}}, Rate: 10}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err := redrive.Client{Kafka: client, Timeout: polltest.HangTimeout}.Run(ctx, request, func(redrive.Result) {
		progress, err := redrive.LoadProgress(t.Context(), adminclient.New(client), "crew", "dlq.jobs")
		if err == nil && progress[0].Contains(1) {
			cancel()
		}
	})
	if ctx.Err() == nil {
		t.Errorf("the run ended with error %v before it committed its second record", err)
	}
}
