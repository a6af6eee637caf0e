package broker_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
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
)

// look returns a page of a broker's console.
func look(t testing.TB, b *broker.Broker, path string) string {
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

// says holds a page to what it must say.
func says(t *testing.T, page string, all ...string) {
	t.Helper()
	for _, want := range all {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not say %q:\n%s", want, page)
		}
	}
}

// shown is a broker with a console, and a client of it.
func shown(t *testing.T, options ...kgo.Opt) (*broker.Broker, *kgo.Client) {
	t.Helper()
	return shownWith(t, nil, options...)
}

// shownWith is the same with another configuration.
func shownWith(t *testing.T, change func(*broker.Config), options ...kgo.Opt) (*broker.Broker, *kgo.Client) {
	t.Helper()
	left := nothingLeft(t)
	b := startSingleBroker(t, memory.New(), change)
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.Addresses().Kafka[0].Advertised), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Close()
		stopBrokers(t, b)
		left()
	})
	return b, client
}

// topic makes one.
func topic(t *testing.T, client *kgo.Client, name string, partitions int32, settings map[string]*string) {
	t.Helper()
	if _, err := kadm.NewClient(client).CreateTopic(t.Context(), partitions, 1, settings, name); err != nil {
		t.Fatal(err)
	}
}

// write writes records and waits for them.
func write(t *testing.T, client *kgo.Client, all ...*kgo.Record) {
	t.Helper()
	if err := client.ProduceSync(t.Context(), all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// The console shows of a broker what its clients put there.
func TestTheConsoleShowsABroker(t *testing.T) {
	b, client := shown(t)
	long, usual := "86400000", "604800000"
	topic(t, client, "orders", 3, map[string]*string{"retention.ms": &long, "segment.ms": &usual})
	for range 12 {
		write(t, client, &kgo.Record{Topic: "orders", Partition: 2, Value: []byte("v")})
	}
	says(t, look(t, b, "/"), "Healthy", "this one") // which leads to the console
	says(t, look(t, b, "/console/topics"), `href="/console/topics/orders"`, `<div class="chips"><span>retention.ms = 86400000</span></div>`, `<td class="n">12`, " B<td>")
	says(t, look(t, b, "/console/topics/orders"), `href="/console/topics/orders/2"`, "min.insync.replicas", `<td class="n">12`)
	says(t, look(t, b, "/console/topics/orders/2"), "Partition 2", "in sync", "producer id")
	topic(t, client, "bills", 1, nil)
	page := look(t, b, "/console/nodes/1") // it is there at once
	if got, want := regexp.MustCompile(`(bills|orders)-\d`).FindAllString(page, -1), []string{"bills-0", "orders-0", "orders-1", "orders-2"}; !slices.Equal(got, want) {
		t.Errorf("the node has %v, want %v", got, want)
	}
	says(t, page, " B</tr>")
}

// offsets are the records that a page of messages has, in its order.
func offsets(page string) (all []string) {
	for _, row := range regexp.MustCompile(`<tr id="r([0-9]+-[0-9]+)"`).FindAllStringSubmatch(page, -1) {
		all = append(all, row[1])
	}
	return all
}

// onwards follows a page's link to the next one, until there is none.
func onwards(t *testing.T, b *broker.Broker, path string) (all []string) {
	t.Helper()
	for pages := 1; ; pages++ {
		page := look(t, b, path)
		all = append(all, offsets(page)...)
		next := regexp.MustCompile(`href="(\?[^"]*)" rel="next"`).FindStringSubmatch(page)
		if next == nil {
			return all
		}
		if pages > 100 {
			t.Fatalf("%s has no end", path)
		}
		path, _, _ = strings.Cut(path, "?")
		path += html.UnescapeString(next[1])
	}
}

// Pages of messages have every record once, in the order of time over all partitions, whichever way
// one turns them.
func TestMessagesPageByPage(t *testing.T) {
	b, client := shown(t)
	topic(t, client, "t", 3, nil)
	var all []*kgo.Record
	var want []string
	begin := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	at := map[int32]int{}
	for i := range 333 {
		p := int32(i*i) % 3
		all = append(all, &kgo.Record{Topic: "t", Partition: p, Timestamp: begin.Add(time.Duration(i) * time.Second), Key: fmt.Append(nil, "k", i%10), Value: fmt.Append(nil, "value ", i)})
		want = append(want, fmt.Sprintf("%d-%d", p, at[p]))
		at[p]++
	}
	write(t, client, all[:100]...)
	write(t, client, all[100:]...)

	path := "/console/topics/t/messages?count=50"
	if got := onwards(t, b, path+"&from=start"); !slices.Equal(got, want) {
		t.Errorf("from the oldest on %d messages, want %d: %v", len(got), len(want), got)
	}
	if got := onwards(t, b, path+"&from=time&at="+begin.Add(300*time.Second).UTC().Format("2006-01-02T15:04:05.000Z")); !slices.Equal(got, want[300:]) {
		t.Errorf("from a time on %v, want %v", got, want[300:])
	}
	if got := onwards(t, b, path+"&find=value+33"); len(got) != 4 { // 33 and 330 to 332
		t.Errorf("what was looked for was found in %v", got)
	}
	if got := onwards(t, b, path+"&key=k7"); len(got) != 33 {
		t.Errorf("%d messages have the key", len(got))
	}
	got := onwards(t, b, path)
	if slices.Reverse(got); !slices.Equal(got, want) {
		t.Errorf("from the newest on %d messages, want %d: %v", len(got), len(want), got)
	}
}

// fates are what a page of messages says of their transactions, from the newest on.
func fates(page string) (all []string) {
	for _, row := range regexp.MustCompile(`(?s)<tr id="r.*?</tr>`).FindAllString(page, -1) {
		fate := regexp.MustCompile(`<span class="tag [a-z]+" title="[^"]*">(aborted|open|held back)</span>`).FindStringSubmatch(row)
		all = append(all, strings.Join(fate[min(1, len(fate)):], ""))
	}
	return all
}

// Records that not everybody may read yet, or ever, are marked.
func TestMessagesOfTransactions(t *testing.T) {
	b, plain := shown(t)
	topic(t, plain, "t", 1, nil)
	producer := func(id string) *kgo.Client {
		c, err := kgo.NewClient(kgo.SeedBrokers(b.Addresses().Kafka[0].Advertised), kgo.TransactionalID(id))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	in := func(c *kgo.Client, end kgo.TransactionEndTry) {
		t.Helper()
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		write(t, c, &kgo.Record{Topic: "t"})
		if err := c.EndTransaction(t.Context(), end); err != nil {
			t.Fatal(err)
		}
	}
	one, two := producer("one"), producer("two")
	in(one, kgo.TryCommit)
	in(one, kgo.TryAbort)
	write(t, plain, &kgo.Record{Topic: "t"})
	end := func(want ...string) { // markers are written after a transaction's end is answered
		t.Helper()
		for begin := time.Now(); ; {
			got := fates(look(t, b, "/console/topics/t/messages"))
			if slices.Equal(got, want) {
				return
			}
			if time.Since(begin) > testTimeout/4 {
				t.Fatalf("%q, want %q", got, want)
			}
		}
	}
	end("", "aborted", "")
	if err := two.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	write(t, two, &kgo.Record{Topic: "t"})
	write(t, plain, &kgo.Record{Topic: "t"})
	in(one, kgo.TryCommit)
	in(one, kgo.TryAbort)
	end("aborted", "held back", "held back", "open", "", "aborted", "")
	says(t, look(t, b, "/console/topics/t/0"), "<span class=\"tag warn\">open</span> since offset")
	says(t, look(t, b, "/console/transactions"), `<th scope="row" class="code">two<td>Ongoing`, "offsets held back", `<dt>open</dt><dd>1`)
	if err := two.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
}

// Whatever is in a record, the page stays the console's.
func TestMessagesOfStrangers(t *testing.T) {
	b, client := shown(t, kgo.ProducerBatchMaxBytes(11<<20))
	most := "12000000"
	topic(t, client, "t", 1, map[string]*string{"max.message.bytes": &most})
	evil := `</pre></details><script src="//evil.example/x.js"></script><img src=x onerror=alert(1)>`
	large := bytes.Repeat([]byte(evil), 10<<20/len(evil))
	write(t, client,
		&kgo.Record{Topic: "t", Key: []byte(evil), Value: []byte(evil), Headers: []kgo.RecordHeader{{Key: evil, Value: []byte(evil)}}},
		&kgo.Record{Topic: "t", Value: []byte("a\x1b[2Jb\x00c\u202ed\u2028e")},
		&kgo.Record{Topic: "t", Value: []byte(`{"id": 9007199254740993, "html": "` + `<b>` + `"}`)},
		&kgo.Record{Topic: "t", Value: []byte{0xff, 0, 1, 2}},
	)
	write(t, client, &kgo.Record{Topic: "t", Value: large})
	page := look(t, b, "/console/topics/t/messages")
	says(t, page, "a␛[2Jb␀c⟨202E⟩d⟨2028⟩e", "9007199254740993", "ff 00 01 02", "&lt;script")
	one := look(t, b, "/console/topics/t/0/4")
	says(t, one, "10.0 MiB", "This is the beginning")
	for _, p := range []string{page, one, look(t, b, "/console/topics/t/0/0")} {
		if n := strings.Count(p, "<script"); n != 1 || strings.Contains(p, "<img src=x") {
			t.Errorf("a page with %d scripts", n)
		}
		if len(p) > 1<<20 {
			t.Errorf("a page of %d bytes", len(p))
		}
	}
	if got := look(t, b, "/console/topics/t/0/4/value"); got != string(large) {
		t.Errorf("%d bytes were downloaded, want %d", len(got), len(large))
	}
}

// A group is behind by offsets and by time, and each partition has its owner.
func TestTheConsoleShowsGroups(t *testing.T) {
	b, client := shown(t)
	topic(t, client, "t", 2, nil)
	old := time.Now().Add(-3*time.Hour - time.Minute)
	write(t, client, &kgo.Record{Topic: "t", Timestamp: old}, &kgo.Record{Topic: "t", Timestamp: old}, &kgo.Record{Topic: "t", Timestamp: old})
	name := `a/b?c=<b>&"d"`
	member, err := kgo.NewClient(kgo.SeedBrokers(b.Addresses().Kafka[0].Advertised), kgo.ConsumerGroup(name), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.ClientID("billing"))
	if err != nil {
		t.Fatal(err)
	}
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
	says(t, look(t, b, "/console/groups"), `href="/console/group?name=a%2fb%3fc%3d%3cb%3e%26%22d%22"`, `<td class="n">1<td class="n">2`)
	says(t, look(t, b, "/console/group?name="+url.QueryEscape(name)), "t-0", "<td class=\"n\">3 h 1 min", "up to date", "billing", "stable")
	says(t, look(t, b, "/console/nodes/1"), "__consumer_offsets-0", "t-1", "this one")
}

// beat has a member join a group by a heartbeat.
func beat(t *testing.T, client *kgo.Client, r kmsg.Request) {
	t.Helper()
	for begin := time.Now(); ; <-time.After(10 * time.Millisecond) {
		resp, err := client.Broker(1).Request(t.Context(), r)
		if err != nil {
			t.Fatal(err)
		}
		code := reflect.ValueOf(resp).Elem().FieldByName("ErrorCode").Int()
		if code == 0 {
			return
		}
		if time.Since(begin) > testTimeout {
			t.Fatalf("the group is not joined: %v", kerr.ErrorForCode(int16(code)))
		}
	}
}

// Groups that share records and those of Kafka Streams are shown as what they are. How far behind a
// group is that has read nothing is not said, wherever the others of the page are.
func TestTheConsoleShowsGroupsOfEveryKind(t *testing.T) {
	b, client := shown(t)
	topic(t, client, "t", 1, nil)
	write(t, client, &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t"})
	kadm.NewClient(client).FindGroupCoordinators(t.Context(), "crew") // who asks first has it made
	share := kmsg.NewPtrShareGroupHeartbeatRequest()
	share.GroupID, share.MemberID, share.SubscribedTopicNames = "crew", "AAAAAAAAAAAAAAAAAAAAAQ", []string{"t"}
	beat(t, client, share)
	process := "one"
	streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	streams.Group, streams.MemberID, streams.ProcessID, streams.RebalanceTimeoutMillis = "counting", "one", &process, 10_000
	streams.ActiveTasks, streams.StandbyTasks, streams.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	streams.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{"t"}}}}
	beat(t, client, streams)
	idle := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	idle.Group, idle.MemberID, idle.RebalanceTimeoutMillis, idle.SubscribedTopicNames, idle.Topics = "idle", "AAAAAAAAAAAAAAAAAAAAAg", 10_000, []string{"nothing"}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	beat(t, client, idle)

	page := look(t, b, "/console/groups")
	says(t, page, `<td>share<td class="n">1<td class="n">2`, `<td>streams<td class="n">1`, `<td>consumer<td class="n">1<td class="n">–`)
	says(t, look(t, b, "/console/group?name=crew"), "t-0", "AAAAAAAAAAAAAAAAAAAAAQ", "share")
	says(t, look(t, b, "/console/group?name=counting"), "streams", `<th scope="row" class="code">one`)

	share.MemberEpoch = -1 // it leaves, so that the group can be moved
	beat(t, client, share)
	if code, _ := submitForm(t, b, "", "/console/group/reset?name=crew&to=start", url.Values{"name": {"crew"}, "row": {"t/0/1"}}, nil); code != http.StatusSeeOther {
		t.Errorf("the group is not moved: %d", code)
	}
	says(t, look(t, b, "/console/group?name=crew"), `<td class="n">1<td class="n">2<td class="n">1`)
}

// locked is a broker where clients log in over TLS, with the users admin, who may do everything,
// and alice. It returns how admin's clients connect, too.
func locked(t *testing.T, more ...func(*broker.Config)) (*broker.Broker, []kgo.Opt) {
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
	for name, text := range map[string][]byte{"node.pem": append(key, chain...), "users": []byte("admin:secret\nalice:secret\n")} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	left := nothingLeft(t)
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		// this process cannot look the host up
		c.Node.Listeners[0].Name, c.Node.Listeners[0].AdvertisedHost = "SASL_SSL", "broker.example"
		c.Node.Settings = map[string]string{
			"ssl.keystore.location": filepath.Join(dir, "node.pem"), "sasl.enabled.mechanisms": "SCRAM-SHA-512", "sasl.scram.first.users.file": filepath.Join(dir, "users"),
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin",
		}
		for _, change := range more {
			change(c)
		}
	})
	t.Cleanup(func() { stopBrokers(t, b); left() })
	own := b.Addresses().Kafka[0]
	return b, []kgo.Opt{
		kgo.SeedBrokers(own.Advertised), kgo.SASL(scram.Auth{User: "admin", Pass: "secret"}.AsSha512Mechanism()),
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}).DialContext(ctx, network, own.Listen)
		}),
	}
}

// as asks for a page as a user; "" is nobody.
func as(t *testing.T, b *broker.Broker, user, password, path string) (int, string) {
	t.Helper()
	return get(t, b, path, func(r *http.Request) {
		if user != "" {
			r.SetBasicAuth(user, password)
		}
	})
}

// get asks for a page by a request that may be changed.
func get(t *testing.T, b *broker.Broker, path string, change func(*http.Request)) (int, string) {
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

// Who logs in sees in the console what ACLs allow, and nobody else sees anything.
func TestTheConsoleShowsWhatAUserMaySee(t *testing.T) {
	b, options := locked(t)
	client, err := kgo.NewClient(options...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for { // the first users are made once the cluster is there
		if _, err = admin.CreateTopics(t.Context(), 1, 1, nil, "hers", "secret"); err == nil {
			break
		}
		if !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Fatal(err)
		}
	}
	write(t, client, &kgo.Record{Topic: "hers", Value: []byte("for alice")}, &kgo.Record{Topic: "secret", Value: []byte("for nobody")})
	rule := kadm.NewACLs().Allow("User:alice").AllowHosts().Topics("hers").Operations(kadm.OpRead, kadm.OpDescribe, kadm.OpDescribeConfigs)
	if _, err := admin.CreateACLs(t.Context(), rule); err != nil {
		t.Fatal(err)
	}
	most := []kadm.AlterClientQuotaEntry{{Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("alice")}}, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 2 << 20}}}}
	if _, err := admin.AlterClientQuotas(t.Context(), most); err != nil {
		t.Fatal(err)
	}
	for path, all := range map[string][]string{"access": {"User:alice", "describe_configs", "SCRAM-SHA-512"}, "quotas": {"alice", "<b>2.0 MiB</b> written a second"}} {
		_, page := as(t, b, "admin", "secret", "/console/"+path)
		says(t, page, all...)
		if _, page = as(t, b, "alice", "secret", "/console/"+path); strings.Contains(page, all[1]) {
			t.Errorf("alice is shown %s: %s", path, page)
		}
	}
	record := url.Values{"value": {"v"}}
	if code, _ := submitForm(t, b, "alice", "/console/topics/hers/new", record, nil); code != http.StatusForbidden {
		t.Errorf("alice may not write, and is answered %d", code)
	}
	if code, _ := submitForm(t, b, "admin", "/console/topics/hers/new", record, nil); code != http.StatusSeeOther {
		t.Errorf("admin writes, and is answered %d", code)
	}
	if code, page := as(t, b, "alice", "secret", "/console/topics"); code != http.StatusOK || !strings.Contains(page, "hers") || strings.Contains(page, "secret") {
		t.Errorf("%d: %s", code, page)
	}
	if code, page := as(t, b, "alice", "secret", "/console/topics/hers/messages"); code != http.StatusOK || !strings.Contains(page, "for alice") {
		t.Errorf("%d: %s", code, page)
	}
	for _, c := range []struct {
		user, password, path string
		want                 int
	}{
		{"", "", "/console/topics", 401}, {"", "", "/console/", 401}, {"", "", "/console/topics/hers/messages", 401}, {"", "", "/console/login", 401},
		{"alice", "guess", "/console/topics", 401}, {"alice", "guess", "/console/topics/hers/messages", 401}, {"alice", "secret", "/console/", 403},
		{"alice", "secret", "/console/topics/secret/messages", 403}, {"alice", "secret", "/console/topics/secret/0/0/value", 403}, {"alice", "secret", "/console/nodes/1", 403},
		{"admin", "secret", "/console/", 200}, {"admin", "secret", "/console/topics/secret/messages", 200}, {"admin", "secret", "/console/login", 200},
	} {
		if code, page := as(t, b, c.user, c.password, c.path); code != c.want || code != 200 && (strings.Contains(page, "for alice") || strings.Contains(page, "for nobody")) {
			t.Errorf("%s as %q with %q: %d, want %d: %s", c.path, c.user, c.password, code, c.want, page)
		}
	}
}

// Passwords go only to a node whose certificate has the host that was dialled, an IP address too:
// TLS does not tell that one as the name of the server.
func TestTheConsoleReachesNodesByAddress(t *testing.T) {
	b, _ := locked(t)
	_, port, _ := net.SplitHostPort(b.Addresses().Kafka[0].Listen)
	c, err := b.DialAsPeer(t.Context(), "127.0.0.1:"+port)
	if err != nil {
		t.Fatal(err)
	}
	c.Close()
	if _, err := b.DialAsPeer(t.Context(), "localhost:"+port); err == nil || !strings.Contains(err.Error(), "not localhost") {
		t.Errorf("a node whose certificate is for other hosts: %v", err)
	}
}
