package broker_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestConsoleNamesClientsOfTopic(t *testing.T) {
	const injection, escaped = `<img src=x onerror=alert(1)>`, "&lt;img src=x onerror=alert(1)&gt;"
	b, client := startConsoleBroker(t, kgo.ClientID(injection), kgo.ProducerBatchCompression(kgo.NoCompression()))
	createTopic(t, client, "busy", 1, nil)
	createTopic(t, client, "unused", 1, nil)
	produceRecords(t, client, &kgo.Record{Topic: "busy", Value: make([]byte, 100<<10)}, &kgo.Record{Topic: "busy"})

	var offsets kadm.Offsets
	offsets.AddOffset("busy", 0, 1, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
		t.Fatal(err)
	}
	offsets = kadm.Offsets{}
	offsets.AddOffset("busy", 0, 2, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), "nightly", offsets); err != nil {
		t.Fatal(err)
	}

	getPage(t, b, "/console/topics/busy/messages") // Browsing is not a read.

	checkContains(t, getPage(t, b, "/console/clients"), escaped, "100 KiB", "<span>kgo ")
	checkContains(t, getPage(t, b, "/console/clients?by=topic"), "topics/busy", "100 KiB")
	checkContains(t, getPage(t, b, "/console/topics/busy"), escaped, "100 KiB", "No readers found", "Reads are known")
	checkContains(t, getPage(t, b, "/console/topics/busy/delete"),
		"active writers: User:ANONYMOUS ("+escaped, "groups and their lag: billing (1 offset), nightly (0 offsets)<")

	checkContains(t, getPage(t, b, "/console/topics/unused"), "No writers found", "<dt>last write</dt><dd>none<")
	checkContains(t, getPage(t, b, "/console/topics/unused/delete"), "last write: none; last read: none in the last")

	page := getPage(t, b, "/console/topics?sort=last-write")
	checkContains(t, page, "local size")
	if strings.Index(page, "topics/unused") > strings.Index(page, "topics/busy") {
		t.Errorf("the unused topic is not first:\n%s", page)
	}

	series := regexp.MustCompile(`troupe_principal_produce_bytes_total\{.*principal="User:ANONYMOUS".*\} 102\d{3}\n`)
	if metrics := getPage(t, b, "/metrics"); !series.MatchString(metrics) {
		t.Errorf("metrics lack the principal's bytes:\n%s", metrics)
	}
}

func TestTrafficCountsErrorsAndThrottling(t *testing.T) {
	_, client := startConsoleBroker(t, kgo.ClientID("app"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	createTopic(t, client, "t", 1, map[string]*string{"max.message.bytes": new("2000")})
	oversized := &kgo.Record{Topic: "t", Value: make([]byte, 3000)}
	if err := client.ProduceSync(t.Context(), oversized).FirstErr(); err == nil {
		t.Fatal("an oversized record was accepted")
	}

	if _, err := kadm.NewClient(client).AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: new("app")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 100}},
	}}); err != nil {
		t.Fatal(err)
	}
	produceRecords(t, client, &kgo.Record{Topic: "t", Value: make([]byte, 1000)}) // exceeds the burst allowance

	polltest.Eventually(t, "the error and the throttle time are counted", func(ctx context.Context) error {
		report, err := adminclient.New(client).Traffic(ctx, traffic.Query{Topics: []string{"t"}, By: traffic.ByClient})
		if err != nil {
			return err
		}
		if got := report.Entries[0].Total; got.Errors == 0 || got.ThrottleMS == 0 || got.RecordsIn != 1 {
			return fmt.Errorf("got %+v", got)
		}
		return nil
	})
}

func TestTrafficHidesTopicsAndPrincipals(t *testing.T) {
	b, options := startSecuredBroker(t)
	connect := func(more ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(slices.Concat(options, more)...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}

	admin := newSuperUserClient(t, options, "open", "payroll")
	for _, topic := range []string{"open", "payroll"} {
		produceRecords(t, connect(kgo.ClientID(topic+"-app")), &kgo.Record{Topic: topic, Value: []byte("x")})
	}
	acl := kadm.NewACLs().Allow("User:alice").AllowHosts().Topics("open").Operations(kadm.OpDelete)
	if _, err := kadm.NewClient(admin).CreateACLs(t.Context(), acl); err != nil {
		t.Fatal(err)
	}

	// The first mechanism wins, so admin's must be removed.
	options = slices.Delete(options, 1, 2)
	alice := adminclient.New(connect(kgo.SASL(scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism())))
	for _, topics := range [][]string{nil, {"open", "payroll"}} {
		report, err := alice.Traffic(t.Context(),
			traffic.Query{Topics: topics, By: traffic.ByClientAndTopic, Usage: true, Disks: true})
		text := fmt.Sprintf("%+v", report)
		revealsCluster := len(report.Disks) > 0 || report.Usage("open").Bytes != traffic.Unknown
		revealsNames := regexp.MustCompile("payroll|open-app|User:admin").MatchString(text)
		sum := traffic.Key{Principal: traffic.Others, Topic: "open"}
		hasSum := slices.ContainsFunc(report.Entries, func(e traffic.Entry) bool { return e.Key == sum && e.IsWriter() })
		if err != nil || revealsCluster || revealsNames || !hasSum {
			t.Errorf("topics %v: got %s and error %v, want only the sum of the clients of open", topics, text, err)
		}
	}

	search := traffic.Query{By: traffic.ByTopic, Find: "open-app"}
	if report, err := alice.Traffic(t.Context(), search); err != nil || len(report.Entries) > 0 {
		t.Errorf("a search for a hidden client: got %+v and error %v, want no entries", report.Entries, err)
	}

	for _, path := range []string{"clients", "clients?by=client-topic", "clients?find=roll", "topics?sort=size"} {
		if _, page := getAsUser(t, b, "alice", "secret", "/console/"+path); strings.Contains(page, "payroll") {
			t.Errorf("%s names the hidden topic or its client:\n%s", path, page)
		}
	}
	for user, want := range map[string]bool{"alice": true, "admin": false} {
		_, page := getAsUser(t, b, user, "secret", "/console/topics/open/delete")
		if strings.Contains(page, "any that your permissions hide") != want {
			t.Errorf("%s: want a note on hidden groups %v, got:\n%s", user, want, page)
		}
	}

	_, page := getAsUser(t, b, "admin", "secret", "/console/clients")
	checkContains(t, page, "payroll-app", "<span>SCRAM-SHA-512</span>")
}

// The order by size spans all pages, although a page loads the details of only its own topics.
func TestConsoleSortsTopicsAcrossPages(t *testing.T) {
	b, client := startConsoleBroker(t, kgo.ProducerBatchCompression(kgo.NoCompression()))
	var names []string
	for i := range 60 {
		names = append(names, fmt.Sprintf("t%02d", i))
	}
	created, err := kadm.NewClient(client).CreateTopics(t.Context(), 1, 1, nil, names...)
	if err != nil || created.Error() != nil {
		t.Fatal(err, created.Error())
	}
	produceRecords(t, client, &kgo.Record{Topic: "t59", Value: make([]byte, 100<<10)})

	link := regexp.MustCompile(`topics/(t\d\d)"`)
	listed := func(order string) (all []string) {
		for _, page := range []string{"1", "2"} {
			for _, m := range link.FindAllStringSubmatch(getPage(t, b, "/console/topics?sort="+order+"&page="+page), -1) {
				all = append(all, m[1])
			}
		}
		return all
	}

	if got := listed("name"); !slices.Equal(got, names) {
		t.Errorf("got %v, want each topic once", got)
	}
	polltest.Eventually(t, "the largest topic is first", func(context.Context) error {
		if got := listed("size"); !slices.Equal(got, append([]string{"t59"}, names[:59]...)) {
			return fmt.Errorf("got %v", got)
		}
		return nil
	})
}
