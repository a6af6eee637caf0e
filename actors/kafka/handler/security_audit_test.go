package handler

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/audit"
)

// auditEntry holds the audit log fields that the tests check.
type auditEntry struct {
	Status int `json:"status_id"`
	API    struct{ Operation string }
}

// collectAuditEntries sends a request for API a, and returns the response's error codes and the
// audit log entries.
func collectAuditEntries(t *testing.T, a *API, authorizer authorizerFunc) (responseCodes []int16, lines []auditEntry) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "audit")
	log, err := audit.Open(audit.Options{File: file, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	r, _, _ := dispatchWithAudit(t, a, authorizer, log)
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var entry auditEntry
		if err := json.Unmarshal(line, &entry); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, entry)
	}
	return errorCodes(reflect.ValueOf(r)), lines
}

// Every denied request is audited. A request allowed by an alternative permission is not logged as
// denied.
func TestDenialsAreAudited(t *testing.T) {
	for i := range apis {
		a := &apis[i]
		if len(a.Required) == 0 || slices.Contains(filteringAPIs, a.Key) {
			continue
		}
		responseCodes, lines := collectAuditEntries(t, a, func(Permission) bool { return false })
		rejected := slices.ContainsFunc(responseCodes, func(code int16) bool {
			for _, d := range authorizationErrors {
				if d.Code == code {
					return true
				}
			}
			return false
		})
		if !rejected || len(lines) == 0 || lines[0].Status != 2 || lines[0].API.Operation != a.Key.Name() {
			t.Errorf("%s: got denied=%v and audit entries %+v, want an audited denial", a.Key.Name(), rejected, lines)
		}
		for alternative := range 2 {
			_, lines := collectAuditEntries(t, a, func(r Permission) bool {
				return slices.ContainsFunc(a.Required, func(n Requirement) bool {
					return n[min(alternative, len(n)-1)] == r
				})
			})
			if len(lines) > 0 {
				t.Errorf("%s with alternative %d of %v: got audit entries %+v, want none",
					a.Key.Name(), alternative, a.Required, lines)
			}
		}
	}
}
