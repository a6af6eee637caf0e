package broker_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Every denied HTTP request is audited with the client address, whichever handler denies it.
func TestAuditLogRecordsDeniedHTTPRequests(t *testing.T) {
	longtest.Require(t) // needs a second loopback address

	file := filepath.Join(t.TempDir(), "audit.log")
	b, options := startSecuredBroker(t, func(c *broker.Config) { hooksOf(c).Audit.File, c.HTTPS = file, true })
	newSuperUserClient(t, options, "secret")
	denials := []struct {
		user, path, as, needs string
		header                []string
	}{
		{"alice", "/admin/node", "alice", "Describe", nil},
		{"alice", "/console/", "alice", "Describe", nil},
		{"alice", "/console/nodes/1", "alice", "Describe", nil},
		{"alice", "/console/topics/secret", "alice", "", nil},
		{"mallory", "/console/topics", "ANONYMOUS", "", nil},
		{"admin", "/console/groups", "ANONYMOUS", "", []string{"Origin", "https://evil.example"}},
		{"admin", "/debug/stages", "ANONYMOUS", "", []string{"Via", "proxy"}},
	}
	for _, r := range denials {
		if code, _ := getFromHost(t, b, "127.0.0.9", r.user, r.path, r.header...); code/100 != 4 {
			t.Fatal(r.path, code)
		}
	}
	if code, _ := getFromHost(t, b, "127.0.0.9", "admin", "/console/"); code != http.StatusOK {
		t.Fatal(code)
	}
	stopBrokers(t, b) // flushes the audit log
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool {
		return !strings.Contains(line, `"HTTP"`)
	})
	if len(lines) != len(denials) {
		t.Fatalf("want %d audit events for denied requests, got %d: %s", len(denials), len(lines), lines)
	}
	for i, r := range denials {
		checkContains(t, lines[i], `"GET `+r.path+`"`, `"User:`+r.as+`"`, `"ip":"127.0.0.9"`,
			`"denied","policy":{"name":"`+r.needs+`"}`)
	}
}

// countAuditEvents counts an audit log's successes by "API EVENT RESOURCE". An authorization has
// no EVENT.
func countAuditEvents(t *testing.T, file string) map[string]int {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}

	counts := map[string]int{}
	for line := range bytes.Lines(text) {
		if !bytes.HasSuffix(line, []byte("\n")) { // The node is still writing it.
			break
		}

		var e struct {
			Status    int `json:"status_id"`
			API       struct{ Operation string }
			Resources []struct{ Name string }
			Unmapped  struct{ Event string }
		}
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		for _, r := range e.Resources {
			if isSuccess := e.Status == 1; isSuccess {
				counts[e.API.Operation+" "+e.Unmapped.Event+" "+r.Name]++
			}
		}
	}
	return counts
}

// A super user needs no permission on the topics, and exceeds the rate limit of one client.
func TestAuditLogRecordsEveryAdministrativeChange(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audit.log")
	b, options := startSecuredBroker(t, func(c *broker.Config) {
		hooksOf(c).Registry = registryhook.New("127.0.0.1:0")
		hooksOf(c).Audit = audit.Options{
			File: file, Allowed: []authz.Operation{authz.Create, authz.Delete, authz.Alter, authz.AlterConfigs},
		}
	})
	client := newSuperUserClient(t, options, "orders")
	admin, ctx := kadm.NewClient(client), t.Context()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	want := []string{
		"CreateTopics  kafka-cluster", "CreatePartitions topic.partitions_added orders",
		"DeleteRecords topic.records_deleted orders", "OffsetCommit group.offsets_set billing",
		"DeleteGroups group.deleted billing", "AlterUserSCRAMCredentials user.password_set user bob",
		"CreateACLs acl.created acl ALLOW User:alice from * to WRITE TOPIC:LITERAL:orders",
	}
	var topics []string
	for i := range 120 {
		name := fmt.Sprint("bulk-", i)
		topics = append(topics, name)
		want = append(want, "CreateTopics topic.created "+name, "DeleteTopics topic.deleted "+name)
	}

	commitBillingOffset(t, client, 0)
	for i := range 200 {
		group := fmt.Sprint("reset-", i)
		want = append(want, "OffsetCommit group.offsets_set "+group)
		check(admin.CommitOffsets(ctx, group, kadm.Offsets{"orders": {0: {Topic: "orders"}}}))
	}
	check(admin.CreateTopics(ctx, 1, 1, nil, topics...))
	check(admin.DeleteTopics(ctx, topics...))
	check(admin.DeleteRecords(ctx, kadm.Offsets{"orders": {0: {Topic: "orders"}}}))
	check(admin.CreatePartitions(ctx, 1, "orders"))
	check(admin.DeleteGroup(ctx, "billing"))
	check(admin.AlterUserSCRAMs(ctx, nil,
		[]kadm.UpsertSCRAM{{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}}))
	allowAlice(t, client, kadm.OpWrite)

	registry, err := sr.NewClient(sr.URLs(b.Addresses().RegistryURL), sr.BasicAuth("admin", "secret"),
		sr.HTTPClient(http.DefaultClient))
	check(nil, err)
	for range 2 { // The second registration creates no version.
		check(registry.CreateSchema(ctx, "s", sr.Schema{Schema: `"int"`}))
	}
	check(registry.DeleteSubject(ctx, "s", sr.SoftDelete))
	want = append(want, "DELETE /subjects/s registry.changed subject s")

	// The admin API's own rate limit denies some of these requests. The rest lack their parameters.
	const path = "/admin/maintenance"
	httpChanges := 0
	for range 120 {
		if postLocally(t, b, "admin", "secret", path) == http.StatusBadRequest {
			httpChanges++
		}
	}

	stopBrokers(t, b) // flushes the audit log
	counts := countAuditEvents(t, file)
	for _, event := range want {
		if counts[event] == 0 {
			t.Errorf("the audit log lacks %q", event)
		}
	}
	if got := counts["POST /subjects/s/versions registry.changed subject s"]; got != 1 {
		t.Errorf("the audit log has %d registrations, want 1", got)
	}
	if got := counts["POST "+path+"  kafka-cluster"]; got != httpChanges || got == 0 {
		t.Errorf("the audit log has %d of %d HTTP changes", got, httpChanges)
	}
}

func TestAuditLogRecordsChangesOfMirror(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audit.log")
	withACLs := func(c *broker.Config) {
		c.Settings = map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users":           "User:ANONYMOUS",
		}
	}
	source, client := startConsoleBrokerWith(t, withACLs)
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		withACLs(c)
		hooksOf(c).Audit = audit.Options{File: file, Allowed: []authz.Operation{authz.All}}
	})
	defer stopBrokers(t, b)
	awaitEvent := func(event string) {
		t.Helper()
		polltest.Eventually(t, "the audit log has "+event, func(context.Context) error {
			if counts := countAuditEvents(t, file); counts[event] == 0 {
				return fmt.Errorf("got %v", counts)
			}
			return nil
		})
	}

	createTopic(t, client, "orders", 1, nil)
	allowAlice(t, client, kadm.OpRead)
	err := b.Internal().(*node.Node).Mirrors().Create(t.Context(), "m", mirror.Definition{
		Source:  &metadata.MirrorSource{Brokers: []string{source.Addresses().Kafka[0].Advertised}},
		Options: &metadata.MirrorOptions{Topics: "orders", ACLs: true, SyncIntervalMS: 100},
	})
	if err != nil {
		t.Fatal(err)
	}
	awaitEvent("Sync topic.created orders")
	awaitEvent("Sync acl.created acl ALLOW User:alice from * to READ TOPIC:LITERAL:orders")

	admin := kadm.NewClient(client)
	if _, err := admin.CreatePartitions(t.Context(), 1, "orders"); err != nil {
		t.Fatal(err)
	}
	change := []kadm.AlterConfig{{Name: "max.message.bytes", Value: new("2000000")}}
	if _, err := admin.AlterTopicConfigs(t.Context(), change, "orders"); err != nil {
		t.Fatal(err)
	}
	awaitEvent("Sync topic.partitions_added orders")
	awaitEvent("Sync topic.config_changed orders")
}

// startAuditedBroker starts a broker with a bucket and a registry. stop ends it, and returns the
// path of its complete audit log.
func startAuditedBroker(t *testing.T) (b *broker.Broker, client *kgo.Client, stop func() string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "audit.log")
	b, client = startConsoleBrokerWith(t, func(c *broker.Config) {
		c.Settings = map[string]string{
			"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
			"super.users":           "User:ANONYMOUS",
			"object.store.url":      objstore.FileURL(t.TempDir()),
		}
		c.AllowAnonymousHTTP = true
		hooksOf(c).Registry = registryhook.New("127.0.0.1:0")
		hooksOf(c).Audit = audit.Options{
			File: file, Allowed: []authz.Operation{authz.Create, authz.Delete, authz.Alter, authz.AlterConfigs},
		}
	})

	return b, client, func() string {
		stopBrokers(t, b)
		return file
	}
}

// postAdmin sends a change to the admin API, which must succeed.
func postAdmin(t *testing.T, b *broker.Broker, path string) {
	t.Helper()
	status, body := getWithRequest(t, b, path, func(r *http.Request) { r.Method = http.MethodPost })
	if status != http.StatusOK || strings.Contains(body, `"error":"`) {
		t.Fatalf("POST %s: status %d: %s", path, status, body)
	}
}

func checkAuditCounts(t *testing.T, file string, want map[string]int) {
	t.Helper()
	counts := countAuditEvents(t, file)
	for event, n := range want {
		if counts[event] != n {
			t.Errorf("the audit log has %q %d times, want %d; all events: %v", event, counts[event], n, counts)
		}
	}
}

func TestAuditLogRecordsChangesOfRestore(t *testing.T) {
	b, client, stop := startAuditedBroker(t)
	admin, ctx := kadm.NewClient(client), t.Context()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	registry, err := sr.NewClient(sr.URLs(b.Addresses().RegistryURL), sr.HTTPClient(http.DefaultClient))
	check(nil, err)

	createTopic(t, client, "orders", 1, nil)
	produceRecords(t, client, &kgo.Record{Topic: "orders", Value: []byte("v")})
	commitBillingOffset(t, client, 1)
	allowAlice(t, client, kadm.OpRead)
	check(registry.CreateSchema(ctx, "orders-value", sr.Schema{Schema: `"int"`}))
	check(admin.AlterUserSCRAMs(ctx, nil,
		[]kadm.UpsertSCRAM{{User: "bob", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}}))
	postAdmin(t, b, "/admin/backups")

	check(admin.DeleteTopic(ctx, "orders"))
	check(admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: "bob", Mechanism: kadm.ScramSha256}}, nil))
	check(admin.DeleteACLs(ctx, kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).
		Allow().AllowHosts().Operations(kadm.OpAny)))
	check(registry.DeleteSubject(ctx, "orders-value", sr.SoftDelete))
	path := "/admin/backups/restore?all=true&yes=true&skip-existing=true&cluster=" + hooks.Node(b).Image().ClusterID
	postAdmin(t, b, path+"&dry-run=true")
	postAdmin(t, b, path)

	const restore = "POST /admin/backups/restore "
	checkAuditCounts(t, stop(), map[string]int{
		restore + "topic.created orders":                                                 1,
		restore + "user.password_set user bob":                                           1,
		restore + "group.offsets_set billing":                                            1,
		restore + "registry.changed subject orders-value":                                1,
		restore + "acl.created acl ALLOW User:alice from * to READ TOPIC:LITERAL:orders": 1,
	})
}

func TestAuditLogRecordsTargetsAndParametersOfAdminAPI(t *testing.T) {
	b, client, stop := startAuditedBroker(t)
	createTopic(t, client, "orders", 1, nil)
	postAdmin(t, b, "/admin/backups")
	points, err := hooks.Node(b).Backups().List(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	postAdmin(t, b, "/admin/backups/delete?all=true&accept-data-loss=true&dry-run=true")
	postAdmin(t, b, "/admin/backups/delete?all=true&accept-data-loss=true")
	postAdmin(t, b, "/admin/unpin?topic=orders&password=hunter2")
	postAdmin(t, b, "/admin/maintenance?node=1&on=false")

	file := stop()
	checkAuditCounts(t, file, map[string]int{
		"POST /admin/backups admin.backups restore point " + points[0].ID:               1,
		"POST /admin/backups/delete admin.backups.delete restore point " + points[0].ID: 1,
		"POST /admin/unpin admin.unpin orders":                                          1,
		"POST /admin/maintenance admin.maintenance broker 1":                            1,
	})

	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	checkContains(t, string(text), `"parameters":{"node":"1","on":"false"}`, `"parameters":{"topic":"orders"}`)
	if bytes.Contains(text, []byte("hunter2")) {
		t.Errorf("the audit log has the value of an unknown parameter: %s", text)
	}
}

func TestAuditLogRecordsRepeatedOffsetResets(t *testing.T) {
	_, client, stop := startAuditedBroker(t)
	createTopic(t, client, "orders", 1, nil)
	createTopic(t, client, "refunds", 1, nil)
	commit := func(group, topic string, at int64) {
		t.Helper()
		offsets := kadm.Offsets{topic: {0: {Topic: topic, At: at}}}
		if err := kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets); err != nil {
			t.Fatal(err)
		}
	}

	commit("topics", "orders", 5)
	commit("topics", "refunds", 5)
	commit("rewind", "orders", 5)
	commit("rewind", "orders", 2)
	for at := range int64(20) {
		commit("consumer", "orders", at/2)
	}

	const event = "OffsetCommit group.offsets_set "
	checkAuditCounts(t, stop(), map[string]int{
		event + "topics": 2, event + "refunds": 1, event + "rewind": 2, event + "consumer": 1,
	})
}
