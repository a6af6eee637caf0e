package broker_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/storage/objstore"
)

const deleteRecordsPath = "/console/topics/orders/delete-records"

// confirmedDeletion returns the fields that a browser submits to confirm deleting all records.
func confirmedDeletion(page string) url.Values {
	fields := hiddenFields(page)
	fields.Set("confirm", "orders")
	fields.Set("to", "newest")
	return fields
}

// checkLogStarts checks the log start offset of each partition of the topic orders.
func checkLogStarts(t *testing.T, client *kgo.Client, want ...int64) {
	t.Helper()
	starts, err := kadm.NewClient(client).ListStartOffsets(t.Context(), "orders")
	for partition, offset := range want {
		if got, ok := starts.Lookup("orders", int32(partition)); !ok || got.Offset != offset {
			t.Errorf("partition %d: got %+v and %v, want log start offset %d", partition, got, err, offset)
		}
	}
}

func crossSite(r *http.Request) { r.Header.Set("Origin", "http://evil.example") }

func TestConsoleDeletesOnlyPreviewedRecords(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "orders", 2, nil)
	produceRecords(t, client, &kgo.Record{Topic: "orders", Timestamp: time.Now().Add(-2 * time.Hour)},
		&kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders"}, &kgo.Record{Topic: "orders", Partition: 1})
	for _, c := range []struct{ query, cells, text string }{
		{"to=newest", "3 0 3 3 1 0 1 1", "Delete 4\u00a0offsets"},
		{"to=time&at=1h", "1 0 1 3 0 0 0 1", "Delete 1\u00a0offset"},
		{"to=time&at=3h", "0 0 0 3 0 0 0 1", "No offsets precede"},
		{"to=time&at=3h", "0 0 0 3 0 0 0 1", "Older records remain if they follow a newer record"},
		{"to=offset&at=2&partition=0", "2 0 2 3", "Delete 2\u00a0offsets"},
		{"to=offset&at=2", "", "partition 1: offset exceeds the log end offset 1"},
		{"to=newest&partition=2", "", "does not exist"},
	} {
		page := getPage(t, b, deleteRecordsPath+"?"+c.query)
		checkContains(t, page, c.text)
		var cells []string
		for _, cell := range regexp.MustCompile(`<td class="n">([^<]*)`).FindAllStringSubmatch(page, -1) {
			cells = append(cells, cell[1])
		}
		if got := strings.Join(cells, " "); got != c.cells {
			t.Errorf("%s: got cells %q, want %q", c.query, got, c.cells)
		}
	}

	const path = deleteRecordsPath + "?to=newest"
	preview := getPage(t, b, path)
	for _, invalid := range [][2]string{{"confirm", "order"}, {"row", "orders/0/-1"}, {"row", "other/0/1"}} {
		fields := confirmedDeletion(preview)
		fields.Set(invalid[0], invalid[1])
		if code, _ := submitForm(t, b, "", path, fields, nil); code != http.StatusBadRequest {
			t.Errorf("%v: got status %d, want 400", invalid, code)
		}
	}
	if code, _ := submitForm(t, b, "", path, confirmedDeletion(preview), crossSite); code != http.StatusForbidden {
		t.Errorf("cross-site submission: got status %d, want 403", code)
	}
	checkLogStarts(t, client, 0, 0)

	produceRecords(t, client, &kgo.Record{Topic: "orders"})
	if code, _ := submitForm(t, b, "", path, confirmedDeletion(preview), nil); code != http.StatusSeeOther {
		t.Errorf("got status %d, want 303", code)
	}
	checkLogStarts(t, client, 3, 1)
}

func TestConsoleDeleteRecordsRejectsCompactedTopic(t *testing.T) {
	b, client := startConsoleBroker(t)
	createTopic(t, client, "orders", 1, nil)
	produceRecords(t, client, &kgo.Record{Topic: "orders", Key: []byte("k")})
	form := openForm(t, b, "", deleteRecordsPath+"?to=newest")

	compact := []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}
	if _, err := kadm.NewClient(client).AlterTopicConfigs(t.Context(), compact, "orders"); err != nil {
		t.Fatal(err)
	}
	form.submit("to=newest&confirm=orders", http.StatusBadRequest)

	page := getPage(t, b, deleteRecordsPath+"?to=newest")
	checkContains(t, page, "cannot delete records", "cleanup.policy")
	checkOmits(t, page, "Delete 1")
}

// allowAlice grants alice an operation on the topic orders.
func allowAlice(t *testing.T, client *kgo.Client, operation kadm.ACLOperation) {
	t.Helper()
	grantAlice(t, client, kadm.NewACLs().Topics("orders"), operation)
}

func TestConsoleDeleteRecordsIsAuthorizedAndAudited(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audit.log")
	b, options := startSecuredBroker(t, func(c *broker.Config) {
		hooksOf(c).Audit = audit.Options{File: file, Allowed: []authz.Operation{authz.Delete}}
	})
	client := newSuperUserClient(t, options, "orders")
	produceRecords(t, client, &kgo.Record{Topic: "orders"})
	const path = deleteRecordsPath + "?to=newest"
	allowAlice(t, client, kadm.OpWrite)
	_, preview := getAsUser(t, b, "alice", "secret", path)
	if code, _ := submitForm(t, b, "alice", path, confirmedDeletion(preview), nil); code != http.StatusForbidden {
		t.Errorf("without the Delete permission: got status %d, want 403", code)
	}
	checkLogStarts(t, client, 0)
	allowAlice(t, client, kadm.OpDelete)
	if code, _ := submitForm(t, b, "alice", path, confirmedDeletion(preview), nil); code != http.StatusSeeOther {
		t.Errorf("with the Delete permission: got status %d, want 303", code)
	}
	checkLogStarts(t, client, 1)
	stopBrokers(t, b) // flushes the audit log
	checkAliceAudited(t, file, "Delete")
}

// checkAliceAudited checks that the audit log contains a denied and an allowed operation of alice
// on the topic orders.
func checkAliceAudited(t *testing.T, file, operation string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool {
		return !strings.Contains(line, `"User:alice"`) || !strings.Contains(line, `"orders"`)
	})
	policy := `,"policy":{"name":"` + operation + `"}`
	checkContains(t, strings.Join(lines, "\n"), `"denied"`+policy, `"allowed"`+policy)
}

func TestConsoleDeletionOfTieredRecordsMentionsOldVersions(t *testing.T) {
	b, client := startConsoleBrokerWith(t, func(c *broker.Config) {
		c.Settings = map[string]string{"object.store.url": objstore.FileURL(t.TempDir())}
	})
	createTopic(t, client, "local", 1, nil)
	createTopic(t, client, "tiered", 1, map[string]*string{"remote.storage.enable": new("true")})
	produceRecords(t, client, &kgo.Record{Topic: "local"}, &kgo.Record{Topic: "tiered"})

	for topic, wantNotice := range map[string]bool{"local": false, "tiered": true} {
		for _, form := range []string{"/delete", "/delete-records?to=newest"} {
			page := getPage(t, b, "/console/topics/"+topic+form)
			if got := strings.Contains(page, "lifecycle rule"); got != wantNotice {
				t.Errorf("%s%s has the notice: %t, want %t", topic, form, got, wantNotice)
			}
		}
	}
}
