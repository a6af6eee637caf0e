package broker_test

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/security/audit"
)

// Whoever refuses a request over HTTP, the audit log has a line, with the visitor's address.
func TestWhatIsRefusedOverHTTPIsAudited(t *testing.T) {
	file := filepath.Join(t.TempDir(), "audit.log")
	log, err := audit.Open(audit.Options{File: file})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	b, options := locked(t, func(c *broker.Config) { c.Node.Audit, c.HTTPS = log, true })
	superUser(t, options, "secret")
	refusals := []struct {
		user, path, as, needs string
		header                []string
	}{
		{"alice", "/statusz", "alice", "Describe", nil},
		{"alice", "/console/", "alice", "Describe", nil},
		{"alice", "/console/nodes/1", "alice", "Describe", nil},
		{"alice", "/console/topics/secret", "alice", "", nil},
		{"mallory", "/console/topics", "ANONYMOUS", "", nil},
		{"admin", "/console/groups", "ANONYMOUS", "", []string{"Origin", "https://evil.example"}},
		{"admin", "/debug/stages", "ANONYMOUS", "", []string{"Via", "proxy"}},
	}
	for _, r := range refusals {
		if code, _ := from(t, b, "127.0.0.9", r.user, r.path, r.header...); code/100 != 4 {
			t.Fatal(r.path, code)
		}
	}
	if code, _ := from(t, b, "127.0.0.9", "admin", "/console/"); code != http.StatusOK {
		t.Fatal(code)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool {
		return !strings.Contains(line, `"HTTP"`)
	})
	if len(lines) != len(refusals) {
		t.Fatalf("%d requests were refused, and there are %d lines: %s", len(refusals), len(lines), lines)
	}
	for i, r := range refusals {
		says(t, lines[i], `"GET `+r.path+`"`, `"User:`+r.as+`"`, `"ip":"127.0.0.9"`,
			`"denied","policy":{"name":"`+r.needs+`"}`)
	}
}
