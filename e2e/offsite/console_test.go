package offsite

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/web/console"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// consoleTab is a browser tab on the console of an in-process node, which has no HTTP listener.
type consoleTab struct {
	t          *testing.T
	console    *console.Console
	path, page string
}

func (c *consoleTab) serve(method string, form url.Values) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(c.t.Context(), method, c.path, strings.NewReader(form.Encode()))
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	response := httptest.NewRecorder()
	c.console.ServeHTTP(response, r)
	c.page = response.Body.String()
	return response
}

// open reloads a page until it contains all texts.
func (c *consoleTab) open(path string, texts ...string) {
	c.t.Helper()
	c.path = console.Path + path
	polltest.Eventually(c.t, path, func(context.Context) error {
		c.serve(http.MethodGet, nil)
		return c.check(texts)
	})
}

func (c *consoleTab) check(texts []string) error {
	for _, want := range texts {
		if !strings.Contains(html.UnescapeString(c.page), want) {
			return fmt.Errorf("%s does not contain %q: %s", c.path, want, c.page)
		}
	}
	return nil
}

var hiddenField = regexp.MustCompile(`type="hidden" name="([\w.]+)" value="([^"]*)"`)

// submit sends the page's hidden fields and the URL-encoded input. It follows no redirect.
func (c *consoleTab) submit(input string, wantStatus int, texts ...string) {
	c.t.Helper()
	form, err := url.ParseQuery(input)
	must(c.t, err)
	for _, field := range hiddenField.FindAllStringSubmatch(c.page, -1) {
		form.Add(field[1], html.UnescapeString(field[2]))
	}

	if status := c.serve(http.MethodPost, form).Code; status != wantStatus {
		c.t.Fatalf("%s with %s: got status %d, want %d: %s", c.path, input, status, wantStatus, c.page)
	}
	must(c.t, c.check(texts))
}

// The build tag s3 runs this test against a real object store.
func TestConsoleWithObjectStore(t *testing.T) {
	f := startTieredCluster(t, newBucketURL(t), 1, troupetest.Setting("log.retention.check.interval.ms", "50"))
	node := hooks.Node(f.Broker(1))
	pages := console.New(console.Options{
		Node: node, Backups: node.Backups(), Brokers: f.Addresses(), TopicDefault: node.TopicDefault,
	})
	defer pages.Close()
	tab := &consoleTab{t: t, console: pages}

	// Record i has the value i, and was created 3600-i seconds ago.
	f.produce(f.client, 10)
	f.awaitOffset(earliestLocal, 10)
	const topic = "topics/" + tieredTopic

	// Find an uploaded record and send it again.
	tab.open(topic+"/messages?find=3", ">1\u00a0message", "scanned 10\u00a0records", `id="r0-3"`)
	tab.open(topic+"/0/3/resend", "Send copy")
	tab.submit("partition=same&destination="+tieredTopic, http.StatusSeeOther)
	f.values = append(f.values, "3")
	f.wantValues(f.values)
	f.awaitOffset(earliestLocal, 11)

	// Delete uploaded records by time.
	position := fmt.Sprint("to=time&at=", f.timeOf(4).UnixMilli())
	tab.open(topic+"/delete-records?"+position, "Delete 4\u00a0offsets", "lifecycle rule")
	tab.submit(position+"&confirm="+tieredTopic, http.StatusSeeOther)
	f.awaitOffset(earliest, 4)
	f.wantValues(f.values[4:])

	// List a restore point.
	tab.open("backups", "No restore points were found")
	var point backup.PointInfo
	f.eventually("a restore point", func(ctx context.Context) error {
		report, err := node.Backups().Create(ctx, backup.CreateRequest{RequireComplete: true}, new(backup.Tracker))
		point = report.Point
		return err
	})
	tab.open("backups", point.ID, point.ClusterID, "The latest restore point is")

	// Preview the loss of the object store's records, and apply a shorter retention instead.
	const disableTiering = "remote.storage.enable=false&remote.log.delete.on.disable=true&local.retention.ms="
	tab.open(topic+"/settings", "Change settings")
	tab.submit(disableTiering, http.StatusOK, "exist only in the object store", "7 of 7 offsets")

	const unchanged = "remote.storage.enable=true&local.retention.ms=1&segment.bytes=14"
	tab.open(topic+"/settings", "Change settings")
	tab.submit(unchanged+"&retention.ms=30m", http.StatusOK, "currently 6 of 7 offsets")
	tab.submit(unchanged+"&retention.ms=30m&confirm=on", http.StatusSeeOther)
	f.awaitOffset(earliest, 10)
	f.wantValues(f.values[10:])

	// The restore point retains its objects after the topic is deleted.
	tab.open(topic+"/delete", "lifecycle rule")
	tab.submit("confirm="+tieredTopic, http.StatusSeeOther)
	tab.open("topics", "No topics to show")
	f.awaitObjects(7)
}
