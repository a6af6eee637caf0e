package broker_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"html"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// getPage returns the body at path and fails the test unless the status is 200.
func getPage(t testing.TB, b *broker.Broker, path string) string {
	t.Helper()
	resp, err := http.Get("http://" + b.Addresses().HTTP + path)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s %v\n%s", path, resp.Status, err, page)
	}
	return string(page)
}

// checkContains fails the test unless page contains all of the strings.
func checkContains(t *testing.T, page string, all ...string) {
	t.Helper()
	for _, want := range all {
		if !strings.Contains(page, want) {
			t.Errorf("page does not contain %q:\n%s", want, page)
		}
	}
}

// startConsoleBroker starts a broker with a console and returns it with a client.
func startConsoleBroker(t *testing.T, options ...kgo.Opt) (*broker.Broker, *kgo.Client) {
	t.Helper()
	return startConsoleBrokerWith(t, nil, options...)
}

// startConsoleBrokerWith is like startConsoleBroker but modifies the configuration first.
func startConsoleBrokerWith(
	t *testing.T, change func(*broker.Config), options ...kgo.Opt,
) (*broker.Broker, *kgo.Client) {
	t.Helper()
	checkLeaks := newLeakCheck(t)
	b := startSingleBroker(t, memory.New(), change)
	client := newClient(t, b, append(options, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	t.Cleanup(func() {
		client.Close()
		stopBrokers(t, b)
		checkLeaks()
	})
	return b, client
}

// createTopic creates a topic with replication factor 1.
func createTopic(t *testing.T, client *kgo.Client, name string, partitions int32, settings map[string]*string) {
	t.Helper()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, settings, name); err != nil {
		t.Fatal(err)
	}
}

// produceRecords produces records and waits for acknowledgement.
func produceRecords(t *testing.T, client *kgo.Client, all ...*kgo.Record) {
	t.Helper()
	if err := client.ProduceSync(t.Context(), all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// The cluster, topic, partition and node pages reflect the data that clients created.
func TestConsoleOverviewPages(t *testing.T) {
	b, client := startConsoleBroker(t)
	long, usual := "86400000", "604800000"
	createTopic(t, client, "orders", 3, map[string]*string{"retention.ms": &long, "segment.ms": &usual})
	for range 12 {
		produceRecords(t, client, &kgo.Record{Topic: "orders", Partition: 2, Value: []byte("v")})
	}
	checkContains(t, getPage(t, b, "/"), "Healthy", "local node") // redirects to the console
	checkContains(t, getPage(t, b, "/console/topics"), `href="./topics/orders"`,
		`<div class="chips"><span>retention.ms = 1 day (86400000)</span></div>`, `<td class="n">12`,
		` B<td class="n">`)
	checkContains(t, getPage(t, b, "/console/topics/orders"),
		`href="../topics/orders/2"`, "min.insync.replicas", `<td class="n">12`)
	checkContains(t, getPage(t, b, "/console/topics/orders/2"), "Partition 2", "in sync", "producer ID")
	createTopic(t, client, "bills", 1, nil)
	page := getPage(t, b, "/console/nodes/1") // the new topic appears immediately
	if got, want := regexp.MustCompile(`(bills|orders)-\d`).FindAllString(page, -1),
		[]string{"bills-0", "orders-0", "orders-1", "orders-2"}; !slices.Equal(got, want) {
		t.Errorf("got %v on the node, want %v", got, want)
	}
	checkContains(t, page, " B</tr>")
}

func TestConsoleReadsRecordsBehindPortMapping(t *testing.T) {
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		c.Listeners = []broker.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0", AdvertisedPort: 1}}
	})
	defer stopBrokers(t, b)
	client := newClient(t, b, kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, b.Addresses().Kafka[0].Listen)
	}))
	defer client.Close()
	createTopic(t, client, "orders", 1, nil)
	produceRecords(t, client, &kgo.Record{Topic: "orders", Value: []byte("first-order")})
	checkContains(t, getPage(t, b, "/console/topics/orders/messages"), "first-order")
}

// recordPositions returns the partition-offset of each record on a messages page, in page order.
func recordPositions(page string) (all []string) {
	for _, row := range regexp.MustCompile(`<tr id="r([0-9]+-[0-9]+)"`).FindAllStringSubmatch(page, -1) {
		all = append(all, row[1])
	}
	return all
}

// collectAllPages follows the next-page links and returns all record positions.
func collectAllPages(t *testing.T, b *broker.Broker, path string) (all []string) {
	t.Helper()
	for pages := 1; ; pages++ {
		page := getPage(t, b, path)
		all = append(all, recordPositions(page)...)
		next := regexp.MustCompile(`href="(\?[^"]*)" rel="next"`).FindStringSubmatch(page)
		if next == nil {
			return all
		}
		if pages > 100 {
			t.Fatalf("%s has more than 100 pages", path)
		}
		path, _, _ = strings.Cut(path, "?")
		path += html.UnescapeString(next[1])
	}
}

// Paging in either direction returns each record once, in timestamp order across partitions.
func TestConsoleMessagePagination(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "t", 3, nil)
	var all []*kgo.Record
	var want []string
	begin := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	at := map[int32]int{}
	for i := range 333 {
		p := int32(i*i) % 3
		all = append(all, &kgo.Record{
			Topic:     "t",
			Partition: p,
			Timestamp: begin.Add(time.Duration(i) * time.Second),
			Key:       fmt.Append(nil, "k", i%10),
			Value:     fmt.Append(nil, "value ", i),
		})
		want = append(want, fmt.Sprintf("%d-%d", p, at[p]))
		at[p]++
	}
	produceRecords(t, client, all[:100]...)
	produceRecords(t, client, all[100:]...)

	path := "/console/topics/t/messages?count=50"
	if got := collectAllPages(t, b, path+"&from=start"); !slices.Equal(got, want) {
		t.Errorf("paging from oldest: got %d messages, want %d: %v", len(got), len(want), got)
	}
	if got := collectAllPages(t, b, path+"&from=time&at="+
		begin.Add(300*time.Second).UTC().Format("2006-01-02T15:04:05.000Z")); !slices.Equal(got, want[300:]) {
		t.Errorf("paging from timestamp: got %v, want %v", got, want[300:])
	}
	if got := collectAllPages(t, b, path+"&find=value+33"); len(got) != 4 { // 33 and 330 to 332
		t.Errorf("text search: got %v, want 4 messages", got)
	}
	if got := collectAllPages(t, b, path+"&key=k7"); len(got) != 33 {
		t.Errorf("key search: got %d messages, want 33", len(got))
	}
	got := collectAllPages(t, b, path)
	if slices.Reverse(got); !slices.Equal(got, want) {
		t.Errorf("paging from newest: got %d messages, want %d: %v", len(got), len(want), got)
	}
}

// transactionLabels returns the transaction status of each record on a page, newest first.
func transactionLabels(page string) (all []string) {
	for _, row := range regexp.MustCompile(`(?s)<tr id="r.*?</tr>`).FindAllString(page, -1) {
		label := regexp.MustCompile(
			`<span class="tag [a-z]+" title="[^"]*">(aborted|open|blocked)</span>`).FindStringSubmatch(row)
		all = append(all, strings.Join(label[min(1, len(label)):], ""))
	}
	return all
}

// Records that read_committed consumers cannot read are labeled.
func TestConsoleLabelsTransactionalRecords(t *testing.T) {
	b, plain := startConsoleBroker(t)
	createTopic(t, plain, "t", 1, nil)
	producer := func(id string) *kgo.Client {
		return newClient(t, b, kgo.TransactionalID(id))
	}
	runTxn := func(c *kgo.Client, end kgo.TransactionEndTry) {
		t.Helper()
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		produceRecords(t, c, &kgo.Record{Topic: "t"})
		if err := c.EndTransaction(t.Context(), end); err != nil {
			t.Fatal(err)
		}
	}
	one, two := producer("one"), producer("two")
	runTxn(one, kgo.TryCommit)
	runTxn(one, kgo.TryAbort)
	produceRecords(t, plain, &kgo.Record{Topic: "t"})
	end := func(want ...string) { // markers are written after the EndTxn response
		t.Helper()
		polltest.Eventually(t, "transaction labels", func(context.Context) error {
			got := transactionLabels(getPage(t, b, "/console/topics/t/messages"))
			if !slices.Equal(got, want) {
				return fmt.Errorf("got %q, want %q", got, want)
			}
			return nil
		})
	}
	end("", "aborted", "")
	if err := two.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	produceRecords(t, two, &kgo.Record{Topic: "t"})
	produceRecords(t, plain, &kgo.Record{Topic: "t"})
	runTxn(one, kgo.TryCommit)
	runTxn(one, kgo.TryAbort)
	end("aborted", "blocked", "blocked", "open", "", "aborted", "")
	checkContains(t, getPage(t, b, "/console/topics/t/0"), "<span class=\"tag warn\">open</span> since offset")
	checkContains(t, getPage(t, b, "/console/transactions"), `<th scope="row" class="code">two<td>Ongoing`,
		"offsets blocked", `<dt>open</dt><dd>1`)
	if err := two.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
}

// Untrusted record content is escaped and truncated.
func TestConsoleEscapesRecordContent(t *testing.T) {
	b, client := startConsoleBroker(t, kgo.ProducerBatchMaxBytes(11<<20))
	limit := "12000000"
	createTopic(t, client, "t", 1, map[string]*string{"max.message.bytes": &limit})
	injection := `</pre></details><script src="//evil.example/x.js"></script><img src=x onerror=alert(1)>`
	large := bytes.Repeat([]byte(injection), 10<<20/len(injection))
	produceRecords(t, client,
		&kgo.Record{
			Topic:   "t",
			Key:     []byte(injection),
			Value:   []byte(injection),
			Headers: []kgo.RecordHeader{{Key: injection, Value: []byte(injection)}},
		},
		&kgo.Record{Topic: "t", Value: []byte("a\x1b[2Jb\x00c\u202ed\u2028e")},
		&kgo.Record{Topic: "t", Value: []byte(`{"id": 9007199254740993, "html": "` + `<b>` + `"}`)},
		&kgo.Record{Topic: "t", Value: []byte{0xff, 0, 1, 2}},
	)
	page := getPage(t, b, "/console/topics/t/messages")
	checkContains(t, page, "a␛[2Jb␀c⟨202E⟩d⟨2028⟩e", "9007199254740993", "ff 00 01 02", "&lt;script")
	// Reading the large record can use up the scan time of a page, so it is checked separately.
	produceRecords(t, client, &kgo.Record{Topic: "t", Value: large})
	withLarge := getPage(t, b, "/console/topics/t/messages")
	checkContains(t, withLarge, "10.0 MiB", "Truncated.")
	one := getPage(t, b, "/console/topics/t/0/4")
	checkContains(t, one, "10.0 MiB", "Truncated.")
	for _, p := range []string{page, withLarge, one, getPage(t, b, "/console/topics/t/0/0")} {
		if n := strings.Count(p, "<script"); n != 1 || strings.Contains(p, "<img src=x") {
			t.Errorf("page contains injected markup (%d script tags, want 1)", n)
		}
		if len(p) > 1<<20 {
			t.Errorf("page has %d bytes, want at most 1 MiB", len(p))
		}
	}
	for range 2 { // the first download must release its slot
		if got := getPage(t, b, "/console/topics/t/0/4/value"); got != string(large) {
			t.Errorf("%d bytes were downloaded, want %d", len(got), len(large))
		}
	}
}

// The group page shows offset lag, time lag and partition assignments.
func TestConsoleShowsGroupLag(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "t", 2, nil)
	old := time.Now().Add(-3*time.Hour - time.Minute)
	produceRecords(t, client, &kgo.Record{Topic: "t", Timestamp: old}, &kgo.Record{Topic: "t", Timestamp: old},
		&kgo.Record{Topic: "t", Timestamp: old})
	name := `a/b?c=<b>&"d"`
	member := newClient(t, b, kgo.ConsumerGroup(name),
		kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.ClientID("billing"))
	defer member.Close()
	for read := 0; read < 3; {
		got := member.PollFetches(t.Context())
		if err := got.Err0(); err != nil {
			t.Fatal(err)
		}
		read += got.NumRecords()
	}
	if err := member.CommitRecords(t.Context(), &kgo.Record{Topic: "t"}); err != nil {
		t.Fatal(err)
	}
	checkContains(t, getPage(t, b, "/console/groups"),
		`href="./group?name=a%2fb%3fc%3d%3cb%3e%26%22d%22"`, `<td class="n">1<td class="n">2`)
	checkContains(t, getPage(t, b, "/console/group?name="+url.QueryEscape(name)), "t-0", "up to date", "billing", "Stable")
	waited := regexp.MustCompile(`time lag</dt><dd>[\d.]+ (ms|s|min)`) // not the three hours of the timestamps
	polltest.Eventually(t, "the time lag", func(context.Context) error {
		if page := getPage(t, b, "/console/group?name="+url.QueryEscape(name)); !waited.MatchString(page) {
			return fmt.Errorf("%q does not match %s", waited, page)
		}
		return nil
	})
	checkContains(t, getPage(t, b, "/console/nodes/1"), "__consumer_offsets-0", "t-1", "local node")
}

// sendHeartbeat retries a group heartbeat until it succeeds.
func sendHeartbeat(t *testing.T, client *kgo.Client, r kmsg.Request) {
	t.Helper()
	polltest.Eventually(t, "group heartbeat", func(ctx context.Context) error {
		resp, err := client.Broker(1).Request(ctx, r)
		if err != nil {
			t.Fatal(err)
		}

		code := reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").Int()
		return kerr.ErrorForCode(int16(code))
	})
}

// Share and streams groups are shown with their types. A group without offsets shows no lag,
// regardless of the other groups on the page.
func TestConsoleShowsAllGroupTypes(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "t", 1, nil)
	produceRecords(t, client, &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t"})
	kadm.NewClient(client).FindGroupCoordinators(t.Context(), "crew") // creates __consumer_offsets
	share := kmsg.NewPtrShareGroupHeartbeatRequest()
	share.GroupID, share.MemberID, share.SubscribedTopicNames = "crew", "AAAAAAAAAAAAAAAAAAAAAQ", []string{"t"}
	sendHeartbeat(t, client, share)
	process := "one"
	streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	streams.Group, streams.MemberID, streams.ProcessID, streams.RebalanceTimeoutMillis =
		"counting", "one", &process, hangTimeoutMillis
	streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks =
		[]kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	streams.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{SubtopologyID: "0", SourceTopics: []string{"t"}},
		},
	}
	sendHeartbeat(t, client, streams)
	idle := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	idle.Group, idle.MemberID, idle.RebalanceTimeoutMillis = "idle", "AAAAAAAAAAAAAAAAAAAAAg", hangTimeoutMillis
	idle.SubscribedTopicNames, idle.Topics = []string{"nothing"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	sendHeartbeat(t, client, idle)

	page := getPage(t, b, "/console/groups")
	checkContains(t, page, `<td>share<td class="n">1<td class="n">–`, `<td>streams<td class="n">1`,
		`<td>consumer<td class="n">1<td class="n">–`)
	checkContains(t, getPage(t, b, "/console/group?name=crew"), "t-0", "AAAAAAAAAAAAAAAAAAAAAQ", "share")
	checkContains(t, getPage(t, b, "/console/group?name=counting"), "streams", `<th scope="row" class="code">one`)

	share.MemberEpoch = -1 // leave the group so that its offsets can be reset
	sendHeartbeat(t, client, share)
	if code, _ := submitForm(t, b, "", "/console/group/reset?name=crew&to=start",
		url.Values{"name": {"crew"}, "to": {"start"}, "row": {"t/0/1"}}, nil); code != http.StatusSeeOther {
		t.Errorf("offset reset: got status %d, want 303", code)
	}
	checkContains(t, getPage(t, b, "/console/group?name=crew"), `<td class="n">1<td class="n">2<td class="n">1`)
}

// startSecuredBroker starts a SASL_SSL broker with the super user admin and the regular user alice.
// It also returns admin's client options.
func startSecuredBroker(t *testing.T, overrides ...func(*broker.Config)) (*broker.Broker, []kgo.Opt) {
	t.Helper()
	authority, err := certs.NewAuthority("test")
	if err != nil {
		t.Fatal(err)
	}
	chain, key, err := authority.Issue(certs.Request{Name: "broker", Hosts: []string{"broker.example", "127.0.0.1"}})
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for name, text := range map[string][]byte{
		"node.pem": append(key, chain...), "users": []byte("admin:secret\nalice:secret\n"),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	checkLeaks := newLeakCheck(t)
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		// the advertised host is deliberately unresolvable
		c.Listeners[0].Name, c.Listeners[0].AdvertisedHost = "SASL_SSL", "broker.example"
		c.Settings = map[string]string{
			"ssl.keystore.location": filepath.Join(dir, "node.pem"), "sasl.enabled.mechanisms": "SCRAM-SHA-512",
			"sasl.scram.bootstrap.users.file": filepath.Join(dir, "users"),
			"authorizer.class.name":           "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users":                     "User:admin",
		}
		for _, change := range overrides {
			change(c)
		}
	})
	t.Cleanup(func() { stopBrokers(t, b); checkLeaks() })
	listener := b.Addresses().Kafka[0]
	return b, []kgo.Opt{
		kgo.SeedBrokers(listener.Advertised), kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha512Mechanism()),
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext(ctx, network,
				listener.Listen)
		}),
	}
}

// getAsUser requests a page with Basic authentication, or anonymously if user is empty.
func getAsUser(t *testing.T, b *broker.Broker, user, password, path string) (int, string) {
	t.Helper()
	return getWithRequest(t, b, path, func(r *http.Request) {
		if user != "" {
			r.SetBasicAuth(user, password)
		}
	})
}

// getWithRequest sends a GET request after applying change to it.
func getWithRequest(t *testing.T, b *broker.Broker, path string, change func(*http.Request)) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+b.Addresses().HTTP+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	change(r)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, string(page)
}

// Authenticated users see only the resources that ACLs allow. Unauthenticated requests are denied.
func TestConsoleEnforcesACLs(t *testing.T) {
	b, options := startSecuredBroker(t)
	client := newSuperUserClient(t, options, "hers", "secret")
	admin := kadm.NewClient(client)
	produceRecords(t, client, &kgo.Record{Topic: "hers", Value: []byte("for alice")},
		&kgo.Record{Topic: "secret", Value: []byte("for nobody")})
	rule := kadm.NewACLs().Allow("User:alice").AllowHosts().Topics("hers").Operations(kadm.OpRead, kadm.OpDescribe,
		kadm.OpDescribeConfigs)
	if _, err := admin.CreateACLs(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	limit := []kadm.AlterClientQuotaEntry{
		{
			Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 2 << 20}},
		},
	}
	if _, err := admin.AlterClientQuotas(t.Context(), limit); err != nil {
		t.Fatal(err)
	}
	for path, all := range map[string][]string{
		"access":  {"User:alice", "describe_configs", "SCRAM-SHA-512"},
		"quotas":  {"alice", "<b>2.0 MiB</b> produced per second"},
		"backups": {"object.store.url", "Backups require an object store"},
	} {
		_, page := getAsUser(t, b, "admin", "secret", "/console/"+path)
		checkContains(t, page, all...)
		if _, page = getAsUser(t, b, "alice", "secret", "/console/"+path); strings.Contains(page, all[1]) {
			t.Errorf("alice can view %s without permission: %s", path, page)
		}
	}
	record := url.Values{"value": {"v"}}
	if code, _ := submitForm(t, b, "alice", "/console/topics/hers/new", record, nil); code != http.StatusForbidden {
		t.Errorf("produce as alice: got status %d, want 403", code)
	}
	if code, _ := submitForm(t, b, "admin", "/console/topics/hers/new", record, nil); code != http.StatusSeeOther {
		t.Errorf("produce as admin: got status %d, want 303", code)
	}
	if code, page := getAsUser(t, b, "alice", "secret", "/console/topics"); code != http.StatusOK ||
		!strings.Contains(page, "hers") || strings.Contains(page, "secret") {
		t.Errorf("%d: %s", code, page)
	}
	if code, page := getAsUser(t, b, "alice", "secret", "/console/topics/hers/messages"); code != http.StatusOK ||
		!strings.Contains(page, "for alice") {
		t.Errorf("%d: %s", code, page)
	}
	for _, c := range []struct {
		user, password, path string
		want                 int
	}{
		{"", "", "/console/topics", 401}, {"", "", "/console/", 401}, {"", "", "/console/topics/hers/messages", 401},
		{"", "", "/console/login", 401},
		{"alice", "guess", "/console/topics", 401}, {"alice", "guess", "/console/topics/hers/messages", 401},
		{"alice", "secret", "/console/", 403},
		{"alice", "secret", "/console/topics/secret/messages", 403},
		{"alice", "secret", "/console/topics/secret/0/0/value", 403}, {"alice", "secret", "/console/nodes/1", 403},
		{"admin", "secret", "/console/", 200}, {"admin", "secret", "/console/topics/secret/messages", 200},
		{"admin", "secret", "/console/login", 200},
	} {
		if code, page := getAsUser(t, b, c.user, c.password, c.path); code != c.want ||
			code != 200 && (strings.Contains(page, "for alice") || strings.Contains(page, "for nobody")) {
			t.Errorf("%s as %q with %q: %d, want %d: %s", c.path, c.user, c.password, code, c.want, page)
		}
	}
}

// Passwords are sent only if the certificate matches the dialed host. This includes IP addresses,
// which TLS omits from the server name.
func TestConsoleVerifiesBrokerHostname(t *testing.T) {
	b, _ := startSecuredBroker(t)
	_, port, _ := net.SplitHostPort(b.Addresses().Kafka[0].Listen)
	c, err := b.DialAsPeer(t.Context(), "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	if _, err := b.DialAsPeer(t.Context(), "localhost:"+port); err == nil ||
		!strings.Contains(err.Error(), "not localhost") {
		t.Errorf("got %v, want a hostname mismatch", err)
	}
}
