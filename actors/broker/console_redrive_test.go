package broker_test

import (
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
	"github.com/troupe-mq/troupe/actors/sharepartition/redrive"
)

const crewsRedrive = "/console/group/redrive?name=crew"

// givenUp is a node with so many records in jobs, each with a letter in one of two partitions.
// Every other letter has no copy; every hundredth copy says "poison".
func givenUp(t *testing.T, n int) (*broker.Broker, *kgo.Client) {
	t.Helper()
	b, client := shown(t)
	topic(t, client, "jobs", 1, nil)
	topic(t, client, "dlq.jobs", 2, nil)
	keepsLetters(t, client)
	hasRead(t, client, "jobs")
	var all []*kgo.Record
	for i := range n {
		value := fmt.Append(nil, "job ", i)
		if i%100 == 0 {
			value = append(value, " poison"...)
		}
		letter := letterOf("jobs", 0, int64(i), value)
		if letter.Partition = int32(i / 2 % 2); i%2 == 1 {
			letter.Value = nil
		}
		all = append(all, &kgo.Record{Topic: "jobs", Value: value}, letter)
	}
	write(t, client, all...)
	return b, client
}

// endOfJobs is how many records jobs has.
func endOfJobs(t *testing.T, client *kgo.Client) int {
	t.Helper()
	ends, err := kadm.NewClient(client).ListEndOffsets(t.Context(), "jobs")
	if err = errors.Join(err, ends.Error()); err != nil {
		t.Fatal(err)
	}
	return int(ends["jobs"][0].Offset)
}

// redrives sends the form, and returns its page when that says something.
func redrives(t *testing.T, b *broker.Broker, form, until string) string {
	t.Helper()
	fields, _ := url.ParseQuery("name=crew&" + form)
	code, to := submit(t, b, "", crewsRedrive, fields, nil)
	if code != http.StatusSeeOther {
		t.Fatalf("%s: %d", form, code)
	}
	for limit := time.Now().Add(patience); ; {
		if page := look(t, b, to); strings.Contains(page, until) {
			return page
		} else if time.Now().After(limit) {
			t.Fatalf("%s: the page never says %q: %s", form, until, page)
		}
	}
}

// All letters are counted, or those that contain something are written, or all at a rate; and all
// once, although that is stopped on the way.
func TestTheConsoleWritesAllLettersBack(t *testing.T) {
	const n = 900
	b, client := givenUp(t, n)
	says(t, look(t, b, crewsLetters), "/console/group/redrive?name=crew")
	says(t, redrives(t, b, "do=count", "Done:"), "900\u00a0letters counted")
	if got := endOfJobs(t, client); got != n {
		t.Fatalf("a dry run has written %d records", got-n)
	}
	began := time.Now()
	says(t, redrives(t, b, "do=write&find=poison&rate=20", "Done:"), "9\u00a0records written again")
	if took := time.Since(began); took < 8*time.Second/20 {
		t.Errorf("9 records at 20 a second took %v", took)
	}

	redrives(t, b, "do=write&rate=2", "2\u00a0records written again")
	for form, want := range map[string]int{"rate=5": http.StatusConflict, "rate=0": http.StatusBadRequest, "rate=100001": http.StatusBadRequest} {
		fields, _ := url.ParseQuery("name=crew&do=write&" + form)
		if code, _ := submit(t, b, "", crewsRedrive, fields, nil); code != want {
			t.Errorf("%s: %d, want %d", form, code, want)
		}
	}
	redrives(t, b, "do=stop", "Stopped:")
	redrives(t, b, "do=write&rate=100000", "Done:")
	if got := endOfJobs(t, client); got != 2*n+9 {
		t.Errorf("%d records were written again, want %d", got-n, n+9)
	}
	says(t, look(t, b, crewsLetters), "There are none that were not written again")
	says(t, redrives(t, b, "do=count&old=1", "Done:"), "900\u00a0letters counted")
}

// A letter that is refused holds up its own partition alone, letters that were trimmed nothing, and
// what is written is in order.
func TestARedriveGoesOnWhereItCan(t *testing.T) {
	_, client := givenUp(t, 8)
	write(t, client, letterOf("nowhere", 0, 0, []byte("v")), letterOf("jobs", 0, 0, []byte("behind it")))
	var trim kadm.Offsets
	trim.AddOffset("dlq.jobs", 1, 1, -1)
	if _, err := kadm.NewClient(client).DeleteRecords(t.Context(), trim); err != nil {
		t.Fatal(err)
	}
	order := redrive.Order{Group: "crew", Letters: "dlq.jobs", Remember: true, Spans: []redrive.Span{{Partition: 0, Upto: 6}, {Partition: 1, Upto: 4}}}
	for _, written := range []int64{7, 0} {
		out, err := redrive.Client{Kafka: client, Patience: patience}.Run(t.Context(), order, nil)
		if err != nil || out.Written != written || out.Next[0] != 4 || out.Next[1] != 4 || len(out.Stuck) != 1 || out.Stuck[0].Err != redrive.ErrNoTopic {
			t.Errorf("%+v, %v; want %d written", out, err, written)
		}
	}
	reader, err := kgo.NewClient(append(client.Opts(), kgo.ConsumeTopics("jobs"), kgo.ConsumeStartOffset(kgo.NewOffset().At(8)))...)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	var got []string
	for len(got) < 7 {
		reader.PollFetches(t.Context()).EachRecord(func(r *kgo.Record) { got = append(got, string(r.Value)) })
	}
	if all := strings.Join(got, ","); all != "job 0 poison,job 1,job 4,job 5,job 3,job 6,job 7" {
		t.Errorf("%s are written", all)
	}
}

// Whoever tries again while a letter is refused does not write those behind it again each time.
func TestARefusedLetterIsTriedAlone(t *testing.T) {
	_, client := shown(t)
	topic(t, client, "jobs", 2, map[string]*string{"max.message.bytes": new("1000")})
	topic(t, client, "dlq.jobs", 1, nil)
	hasRead(t, client, "jobs")
	large := make([]byte, 2000)
	_, _ = rand.Read(large) // it never fails
	write(t, client, letterOf("jobs", 1, 0, large), letterOf("jobs", 0, 0, []byte("behind it")))
	order := redrive.Order{Group: "crew", Letters: "dlq.jobs", Remember: true, Spans: []redrive.Span{{Upto: 2}}}
	for range 3 {
		if out, err := (redrive.Client{Kafka: client, Patience: patience}).Run(t.Context(), order, nil); err != nil || len(out.Stuck) != 1 {
			t.Fatalf("%+v, %v", out, err)
		}
	}
	if got := endOfJobs(t, client); got != 0 {
		t.Errorf("the letter behind it was written %d times", got)
	}
}

// Who cannot commit how far they are learns of it with the first record, not after hundreds.
func TestARedriveEndsIfNothingIsRemembered(t *testing.T) {
	const n = 40
	_, client := givenUp(t, n)
	member, err := kgo.NewClient(append(client.Opts(), kgo.ConsumerGroup("redrive.crew"), kgo.ConsumeTopics("jobs"))...)
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	member.PollFetches(t.Context()) // nobody else commits for a group that has members
	order := redrive.Order{Group: "crew", Letters: "dlq.jobs", Remember: true, Spans: []redrive.Span{{Upto: n / 2}, {Partition: 1, Upto: n / 2}}}
	if out, err := (redrive.Client{Kafka: client, Patience: patience}).Run(t.Context(), order, nil); err == nil || out.Written != 1 {
		t.Errorf("%d records are written: %v", out.Written, err)
	}
}

// While a job writes, the list still has its letters, and they cannot be written from there too.
// The job can be stopped, whatever has become of the group's settings.
func TestWhileAJobWrites(t *testing.T) {
	b, client := givenUp(t, 50)
	page := redrives(t, b, "do=write&rate=1", "So far")
	if code, _ := submit(t, b, "", crewsLetters, formOf(look(t, b, crewsLetters)), nil); code != http.StatusConflict {
		t.Errorf("the letters of a page are written beside it: %d", code)
	}
	unset := kmsg.NewPtrAlterConfigsRequest()
	unset.Resources = []kmsg.AlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "crew"}}
	if answer, err := unset.RequestWith(t.Context(), client); err != nil || answer.Resources[0].ErrorCode != 0 {
		t.Fatal(answer, err, page)
	}
	redrives(t, b, "do=stop", "Stopped:")
}

// A job is of who has logged in, not of the words by which they did: a certificate has none, and a
// password may change.
func TestAJobIsOfItsUser(t *testing.T) {
	b, options := locked(t)
	client, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for err = kerr.SaslAuthenticationFailed; errors.Is(err, kerr.SaslAuthenticationFailed); {
		_, err = admin.CreateTopics(t.Context(), 1, 1, nil, "dlq.jobs") // until the first users are made
	}
	keepsLetters(t, client)
	rule := kadm.NewACLs().Allow("User:alice").AllowHosts().Groups("crew").Operations(kadm.OpDescribeConfigs)
	if _, err := admin.CreateACLs(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	if code, _ := submit(t, b, "admin", crewsRedrive, url.Values{"name": {"crew"}}, nil); code != http.StatusSeeOther {
		t.Fatal(code)
	}
	for user, sees := range map[string]bool{"admin": true, "alice": false} {
		code, page := get(t, b, crewsRedrive, func(r *http.Request) {
			r.SetBasicAuth(user, "secret")
			r.Header.Set("Authorization", strings.Replace(r.Header.Get("Authorization"), "Basic", "basic", 1))
		})
		if code != http.StatusOK || strings.Contains(page, "letters counted") != sees {
			t.Errorf("%s is to see the job: %t; %d %s", user, sees, code, page)
		}
	}
}
