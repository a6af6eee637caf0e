package broker_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/storage/memory"
)

// grantAlice grants alice operations on the resources of acl.
func grantAlice(t *testing.T, client *kgo.Client, acl *kadm.ACLBuilder, operations ...kadm.ACLOperation) {
	t.Helper()
	acl.ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice").Operations(operations...)
	if results, err := kadm.NewClient(client).CreateACLs(t.Context(), acl); err != nil || results[0].Err != nil {
		t.Fatal(results, err)
	}
}

// startExternalRegistry runs the registry of another cluster, with an Avro schema for the values of
// each topic. It returns a client for the console, and the prefix of encoded values. The caller
// must call stop before the leak check of a later broker.
func startExternalRegistry(t *testing.T, topics ...string) (_ recordcodec.Registry, prefix string, stop func()) {
	t.Helper()
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		hooksOf(c).Registry = registryhook.New("127.0.0.1:0")
	})
	options := schema.Options{URL: b.Addresses().RegistryURL, Timeout: time.Minute}
	admin, err := schema.NewClient(options, schema.MaxSchemaBytes)
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()

	order := sr.Schema{Schema: `{"type":"record","name":"O","fields":[{"name":"total","type":"int"}]}`}
	for _, topic := range topics {
		id, err := admin.RegisterSchema(t.Context(), topic+"-value", order, -1, -1)
		if err != nil {
			t.Fatal(err)
		}
		prefix = string(recordcodec.NewIdentifier(id))
	}

	client, err := schema.New(options)
	if err != nil {
		t.Fatal(err)
	}
	return client, prefix, func() {
		client.Close()
		stopBrokers(t, b)
	}
}

// Each form needs only the documented permissions, and changes nothing without them.
func TestConsoleFormsWithACLsAndExternalRegistry(t *testing.T) {
	registry, prefix, stopRegistry := startExternalRegistry(t, "invoices", "secrets")
	defer stopRegistry()
	b, options := startSecuredBroker(t, func(c *broker.Config) { hooksOf(c).ExternalRegistry = registry })
	client := newSuperUserClient(t, options, "orders", "invoices", "secrets", "jobs", "dlq.jobs")
	produceRecords(t, client, &kgo.Record{Topic: "orders", Value: []byte("text")},
		&kgo.Record{Topic: "orders", Value: []byte(`{"total": 3}`)}, &kgo.Record{Topic: "orders"})
	grantAlice(t, client, kadm.NewACLs().Topics("orders", "invoices"), kadm.OpRead)
	const topics = "/console/topics/"

	t.Run("schemas", func(t *testing.T) {
		form := openForm(t, b, "alice", topics+"invoices/new")
		checkContains(t, form.text, "invoices-value")
		form.submit(`value={"total":9}`, http.StatusForbidden)

		grantAlice(t, client, kadm.NewACLs().Topics("invoices"), kadm.OpWrite)
		checkContains(t, form.submit(`value={"sum":9}`, http.StatusBadRequest).text, "does not match schema")
		checkContains(t, form.submit(`value={"total":9}&partition=0`, http.StatusOK).text, "Avro", `"total": 9`)
		if _, stored := getAsUser(t, b, "alice", "secret", topics+"invoices/0/0/value"); stored != prefix+"\x12" {
			t.Errorf("stored %q, want the schema ID and the Avro encoding of 9", stored)
		}
		checkContains(t, openForm(t, b, "alice", topics+"invoices/messages?field=total=9.0").text, ">1\u00a0message")

		// The external registry has no ACLs, so the topic's ACLs must protect its subject.
		status, page := getAsUser(t, b, "alice", "secret", topics+"secrets/new")
		if status != http.StatusForbidden || strings.Contains(page, "secrets-value") {
			t.Errorf("got status %d for a hidden topic: %s", status, page)
		}
	})

	t.Run("send again", func(t *testing.T) {
		grantAlice(t, client, kadm.NewACLs().Topics("invoices"), kadm.OpWrite)
		const input = "destination=invoices&partition=same"
		for record, want := range map[string]string{"0": "does not match schema", "1": "not encoded with the schema"} {
			rejected := openForm(t, b, "alice", topics+"orders/0/"+record+"/resend").submit(input, http.StatusBadRequest)
			checkContains(t, rejected.text, want, `name="raw"`)
			copied := rejected.submit(input+"&raw=1", http.StatusOK)
			checkOmits(t, copied.text, "Avro")
		}

		tombstone := openForm(t, b, "alice", topics+"orders/0/2/resend").submit(input, http.StatusOK)
		checkContains(t, tombstone.text, ">null<")
		encoded := openForm(t, b, "alice", topics+"invoices/new").submit(`value={"total":4}`, http.StatusOK)
		checkContains(t, openForm(t, b, "alice", encoded.path+"/resend").submit(input, http.StatusOK).text, `"total": 4`)

		for value, want := range map[string]string{
			"\x00\x00\x00\x00\x63\x02": "not a version of subject invoices-value", prefix: "does not match schema",
		} {
			record := &kgo.Record{Topic: "invoices", Value: []byte(value)}
			produceRecords(t, client, record)
			form := openForm(t, b, "alice", fmt.Sprint(topics, "invoices/0/", record.Offset, "/resend"))
			checkContains(t, form.submit(input, http.StatusBadRequest).text, want, `name="raw"`)
		}
	})

	t.Run("settings", func(t *testing.T) {
		const path, input = topics + "orders/settings", "retention.ms=1d"
		grantAlice(t, client, kadm.NewACLs().Topics("orders"), kadm.OpDescribeConfigs)
		checkOmits(t, openForm(t, b, "alice", path).submit(input, http.StatusForbidden).text, `name="previewed"`)

		grantAlice(t, client, kadm.NewACLs().Topics("orders"), kadm.OpAlterConfigs)
		for _, invalid := range []string{"retention.ms=abc", "cleanup.policy=foo"} {
			checkOmits(t, openForm(t, b, "alice", path).submit(invalid, http.StatusBadRequest).text, `name="previewed"`)
		}
		preview := openForm(t, b, "alice", path).submit(input, http.StatusOK)
		checkContains(t, preview.text, "currently 0 of 3 offsets")
		checkContains(t, preview.submit(input+"&confirm=on", http.StatusOK).text, "1 day (86400000)")
	})

	t.Run("reset", func(t *testing.T) {
		commitBillingOffset(t, client, 2)
		grantAlice(t, client, kadm.NewACLs().Groups("billing"), kadm.OpDescribe)
		form := openForm(t, b, "alice", "/console/group/reset?name=billing&to=start")
		form.submit("to=start", http.StatusForbidden)

		grantAlice(t, client, kadm.NewACLs().Groups("billing"), kadm.OpRead)
		form = openForm(t, b, "alice", form.path)
		checkContains(t, form.submit("to=start", http.StatusOK).text, `<td class="n">0<td class="n">3<td class="n">3`)
	})

	t.Run("redrive", func(t *testing.T) { checkRedriveWithACLs(t, b, client) })

	t.Run("delete records", func(t *testing.T) {
		grantAlice(t, client, kadm.NewACLs().Topics("orders"), kadm.OpDelete)
		form := openForm(t, b, "alice", deleteRecordsPath+"?to=newest")

		// Enter confirms only if the name is typed, and Preview never does.
		for _, input := range []string{"do=enter", "do=preview&confirm=orders"} {
			checkContains(t, form.submit("to=newest&"+input, http.StatusOK).text, "Delete 3\u00a0offsets")
			checkLogStarts(t, client, 0)
		}
		form.submit("to=newest&do=enter&confirm=orders", http.StatusOK)
		checkLogStarts(t, client, 3)
	})
}

func checkRedriveWithACLs(t *testing.T, b *broker.Broker, client *kgo.Client) {
	configureDeadLetterTopic(t, client)
	initShareOffsets(t, client, "jobs")
	produceRecords(t, client, &kgo.Record{Topic: "jobs", Value: []byte("job")}, newDeadLetter("jobs", 0, 0, nil))

	grantAlice(t, client, kadm.NewACLs().Topics("jobs", "dlq.jobs"), kadm.OpRead)
	grantAlice(t, client, kadm.NewACLs().Groups("*"), kadm.OpRead, kadm.OpDescribeConfigs)
	openForm(t, b, "alice", deadLettersPath).submit("row=0-0", http.StatusForbidden)

	grantAlice(t, client, kadm.NewACLs().Topics("jobs"), kadm.OpWrite)
	checkContains(t, openForm(t, b, "alice", deadLettersPath).submit("row=0-0", http.StatusOK).text,
		"1\u00a0record redriven", "No records are pending")
	if end := jobsEndOffset(t, client); end != 2 {
		t.Errorf("got end offset %d, want 2", end)
	}
}

// Both the browser's and the proxy's connections use HTTPS, as for a proxy on another machine.
// e2e/console checks that a browser discards its credentials.
func TestConsoleLoginThroughHTTPSProxy(t *testing.T) {
	b, options := startSecuredBroker(t, func(c *broker.Config) { c.HTTPS = true })
	newSuperUserClient(t, options, "orders")

	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: b.Addresses().HTTP})
	server := httptest.NewTLSServer(http.StripPrefix(proxyPrefix, proxy))
	defer server.Close()
	upstream := server.Client().Transport.(*http.Transport).Clone()
	upstream.TLSClientConfig.InsecureSkipVerify = true
	defer upstream.CloseIdleConnections()
	proxy.Transport = upstream

	send := func(method, path, password string, form url.Values, want int) string {
		t.Helper()
		target := server.URL + proxyPrefix + "/console/" + path
		r, err := http.NewRequestWithContext(t.Context(), method, target, strings.NewReader(form.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		r.Host = "proxy.example"
		r.Header.Set("Origin", "https://proxy.example")
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		if password != "" {
			r.SetBasicAuth("admin", password)
		}

		resp, err := server.Client().Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		page, err := io.ReadAll(resp.Body)
		hasChallenge := resp.Header.Get("WWW-Authenticate") != ""
		if err != nil || resp.StatusCode != want || hasChallenge != (want == http.StatusUnauthorized) {
			t.Fatalf("%s %s: got %s, %v and %v, want %d: %s", method, path, resp.Status, resp.Header, err, want, page)
		}
		return string(page)
	}

	for _, path := range []string{"login", "topics"} {
		send(http.MethodGet, path, "", nil, http.StatusUnauthorized)
		send(http.MethodGet, path, "wrong", nil, http.StatusUnauthorized)
		checkContains(t, send(http.MethodGet, path, "secret", nil, http.StatusOK), "Log out")
	}

	form := hiddenFields(send(http.MethodGet, "topics/orders/new", "secret", nil, http.StatusOK))
	form.Set("value", "proxied")
	checkContains(t, send(http.MethodPost, "topics/orders/new", "secret", form, http.StatusOK), "Offset 0", "proxied")

	form = hiddenFields(send(http.MethodGet, "logout", "secret", nil, http.StatusOK))
	checkContains(t, send(http.MethodPost, "logout", "secret", form, http.StatusUnauthorized), "Logged out")
}
