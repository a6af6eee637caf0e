package broker_test

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker"
)

// submit sends a page's form as a user, "" for nobody, and returns where it leads; "" if it was
// refused.
func submit(t *testing.T, b *broker.Broker, user, path string, fields url.Values, change func(*http.Request)) (code int, to string) {
	t.Helper()
	_, page := as(t, b, user, "secret", path)
	token := regexp.MustCompile(`name="token" value="([0-9a-f]+)"`).FindStringSubmatch(page)
	if token == nil {
		t.Fatalf("%s has no form: %s", path, page)
	}
	fields.Set("token", token[1])
	path, _, _ = strings.Cut(path, "?")
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+b.Addresses().HTTP+path, strings.NewReader(fields.Encode()))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	if user != "" {
		r.SetBasicAuth(user, "secret")
	}
	if change != nil {
		change(r)
	}
	answer, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()
	return answer.StatusCode, answer.Header.Get("Location")
}

// Forms do what they say, for whoever loaded them here.
func TestTheConsoleChangesThings(t *testing.T) {
	b, client := shown(t)
	code, to := submit(t, b, "", "/console/new-topic", url.Values{"name": {"orders"}, "partitions": {"3"}, "settings": {"retention.ms = 1000\r\n\r\n"}}, nil)
	if code != http.StatusSeeOther || to != "/console/topics/orders" {
		t.Fatal(code, to)
	}
	says(t, look(t, b, to), "retention.ms", "1000")
	if code, _ := submit(t, b, "", "/console/new-topic", url.Values{"name": {"orders"}}, nil); code < 400 {
		t.Errorf("a topic that is there was made: %d", code)
	}

	record := url.Values{"key": {"k"}, "value": {"one\r\ntwo"}, "headers": {"trace: a:b"}, "partition": {"2"}}
	if code, to = submit(t, b, "", "/console/topics/orders/new", record, nil); code != http.StatusSeeOther || to != "/console/topics/orders/2/0" {
		t.Fatal(code, to)
	}
	says(t, look(t, b, to), "one\ntwo", "trace", "a:b")
	for what, change := range map[string]func(*http.Request){
		"another site": func(r *http.Request) { r.Header.Set("Origin", "http://evil.example") },
		"another site, as browsers say": func(r *http.Request) {
			r.Header.Set("Sec-Fetch-Site", "cross-site")
			r.Header.Set("Sec-Fetch-Mode", "navigate")
			r.Header.Set("Sec-Fetch-Dest", "document")
		},
		"a form from elsewhere": func(r *http.Request) {
			r.Body, r.ContentLength = io.NopCloser(strings.NewReader("value=v&token=0000")), -1
		},
	} {
		if code, _ := submit(t, b, "", "/console/topics/orders/new", record, change); code != http.StatusForbidden {
			t.Errorf("%s: %d", what, code)
		}
	}

	admin := kadm.NewClient(client)
	var at kadm.Offsets
	at.AddOffset("orders", 2, 1, -1)
	if err := admin.CommitAllOffsets(t.Context(), "billing", at); err != nil {
		t.Fatal(err)
	}
	plan := "/console/group/reset?name=billing&to=start"
	says(t, look(t, b, plan), `name="row" value="orders/2/0"`, "Move 1\u00a0partition")
	committed := func() int64 {
		all, err := admin.FetchOffsets(t.Context(), "billing")
		if err != nil {
			t.Fatal(err)
		}
		o, _ := all.Lookup("orders", 2)
		return o.At
	}
	if committed() != 1 {
		t.Error("a plan has moved the group")
	}
	if code, _ := submit(t, b, "", plan, url.Values{"name": {"billing"}, "row": {"orders/2/0"}}, nil); code != http.StatusSeeOther || committed() != 0 {
		t.Errorf("%d; the group is at %d", code, committed())
	}
	for _, wrong := range []url.Values{
		{"name": {"billing"}}, {"name": {"billing"}, "row": {"orders/2/-1"}}, {"name": {"billing"}, "row": {"orders/2"}}, {"name": {"nobody"}, "row": {"orders/2/1"}},
	} {
		if code, _ := submit(t, b, "", plan, wrong, nil); code < 400 || code >= 500 || committed() != 0 {
			t.Errorf("%v: %d; the group is at %d", wrong, code, committed())
		}
	}
	says(t, look(t, b, "/console/group/reset?name=billing&to=elsewhere"), "to is start, newest, time or offset")
}

// The record of a dead letter is written to where it came from: from its copy, or as it was there.
func TestTheConsoleWritesLettersBack(t *testing.T) {
	b, client := shown(t)
	for _, topic := range []string{"jobs", "dlq.jobs"} {
		if code, _ := submit(t, b, "", "/console/new-topic", url.Values{"name": {topic}, "partitions": {"1"}}, nil); code != http.StatusSeeOther {
			t.Fatal(code)
		}
	}
	letter := func(offset string, value []byte) *kgo.Record {
		r := &kgo.Record{Topic: "dlq.jobs", Value: value}
		for _, h := range [][2]string{{"group", "crew"}, {"topic", "jobs"}, {"partition", "0"}, {"offset", offset}} {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "__dlq.errors." + h[0], Value: []byte(h[1])})
		}
		return r
	}
	job := &kgo.Record{Topic: "jobs", Value: []byte("as it was")}
	if err := client.ProduceSync(t.Context(), job, letter("0", nil), letter("0", []byte("a copy")), letter("9", nil)).FirstErr(); err != nil {
		t.Fatal(err)
	}
	says(t, look(t, b, "/console/topics/dlq.jobs/0/0"), "0/redrive")
	for letter, want := range []string{"as it was", "a copy"} {
		at := fmt.Sprintf("/console/topics/dlq.jobs/0/%d/redrive", letter)
		says(t, look(t, b, at), "jobs-0 at 0", "crew")
		code, to := submit(t, b, "", at, url.Values{}, nil)
		if code != http.StatusSeeOther || to != fmt.Sprintf("/console/topics/jobs/0/%d", letter+1) {
			t.Fatal(code, to)
		}
		says(t, look(t, b, to), want, "troupe.redriven.letter", fmt.Sprintf("dlq.jobs-0-%d", letter))
	}
	if code, _ := submit(t, b, "", "/console/topics/dlq.jobs/0/2/redrive", url.Values{}, nil); code != http.StatusNotFound {
		t.Errorf("a record that is gone: %d", code)
	}
	if code, page := as(t, b, "", "secret", "/console/topics/jobs/0/0/redrive"); code != http.StatusNotFound {
		t.Errorf("no letter: %d, %s", code, page)
	}
}

// The letters of a group are listed as a plan; those that are ticked are written again, each
// once, and one that is refused is named and comes first the next time.
func TestTheConsoleWritesManyLettersBack(t *testing.T) {
	b, client := shown(t)
	for _, name := range []string{"jobs", "dlq.jobs"} {
		topic(t, client, name, 1, nil)
	}
	says(t, look(t, b, "/console/group/letters?name=crew"), "This group keeps none")
	set := kmsg.NewPtrIncrementalAlterConfigsRequest()
	set.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "crew",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "errors.deadletterqueue.topic.name", Value: new("dlq.jobs")}}}}
	if answer, err := set.RequestWith(t.Context(), client); err != nil || answer.Resources[0].ErrorCode != 0 {
		t.Fatal(answer, err)
	}
	hasRead(t, client, "jobs")
	letter := func(group, topic, value string) *kgo.Record {
		r := &kgo.Record{Topic: "dlq.jobs", Value: []byte(value)}
		for _, h := range [][2]string{{"group", group}, {"topic", topic}, {"partition", "0"}, {"offset", "7"}, {"message", "<b>too often"}} {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: "__dlq.errors." + h[0], Value: []byte(h[1])})
		}
		return r
	}
	write(t, client, letter("crew", "jobs", "one"), letter("others", "jobs", "not ours"), letter("crew", "jobs", "two"), letter("crew", "gone", "three"), letter("crew", "jobs", "four"))

	page := "/console/group/letters?name=crew"
	form := func(path string, change url.Values) (url.Values, []string) {
		t.Helper()
		fields, text := url.Values{}, look(t, b, path)
		for _, f := range regexp.MustCompile(`(?:type="hidden"|type="checkbox") name="([a-z]+)" value="([^"]*)"( checked aria-label)?`).FindAllStringSubmatch(text[strings.Index(text, `method="post"`)+1:], -1) {
			fields.Add(f[1], f[2])
		}
		for name, values := range change {
			fields[name] = values
		}
		return fields, fields["row"]
	}
	written := func() (all []string) {
		t.Helper()
		for _, row := range regexp.MustCompile(`<span class="line">([a-z ]+)</span> <small`).FindAllStringSubmatch(look(t, b, "/console/topics/jobs/messages?from=start"), -1) {
			all = append(all, row[1])
		}
		return all
	}
	says(t, look(t, b, page), "Nothing has been written yet", "jobs-0 at 7", "&lt;b&gt;too often")
	if _, rows := form(page, nil); strings.Join(rows, " ") != "0-0 0-2 0-3 0-4" || len(written()) != 0 {
		t.Errorf("the plan is %q, and %q are written", rows, written())
	}

	// one of them, as somebody looks for it: nothing is remembered
	fields, rows := form(page+"&find=two", nil)
	if code, to := submit(t, b, "", page, fields, nil); len(rows) != 1 || code != http.StatusSeeOther || !strings.Contains(to, "written=1") {
		t.Errorf("%q: %d %s", rows, code, to)
	}
	// all of them: one is refused
	fields, _ = form(page, nil)
	if code, _ := submit(t, b, "", page, fields, nil); code < 400 {
		t.Errorf("a topic that is not there took a record: %d", code)
	}
	if got := strings.Join(written(), ","); got != "two,one,two" {
		t.Errorf("%s are written", got)
	}
	if _, rows := form(page, nil); strings.Join(rows, " ") != "0-3 0-4" {
		t.Errorf("%q are left", rows)
	}
	topic(t, client, "gone", 1, nil)
	hasRead(t, client, "gone")
	fields, _ = form(page, nil)
	code, to := submit(t, b, "", page, fields, nil)
	if code != http.StatusSeeOther {
		t.Fatal(code)
	}
	says(t, look(t, b, to), "2\u00a0records written again", "There are none that were not written again")
	if got := strings.Join(written(), ","); got != "two,one,two,four" {
		t.Errorf("%s are written", got)
	}
	if _, rows := form(page+"&old=1", nil); len(rows) != 4 {
		t.Errorf("of all letters %q are shown", rows)
	}
}
