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

// audited is a line of the audit log, as far as the tests look.
type audited struct {
	Status int `json:"status_id"`
	API    struct{ Operation string }
}

// auditedOf returns the codes that a client with some rights is answered, and what the audit log
// has of it.
func auditedOf(t *testing.T, a *API, rights allowing) (answered []int16, lines []audited) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "audit")
	log, err := audit.Open(audit.Options{File: file, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	r, _, _ := answeredAudited(t, a, rights, log)
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range bytes.Lines(text) {
		var one audited
		if err := json.Unmarshal(line, &one); err != nil {
			t.Fatal(err)
		}
		lines = append(lines, one)
	}
	return codes(reflect.ValueOf(r)), lines
}

// Of each API: what is refused is in the audit log, and nothing else is. What a client might have
// been allowed in another way, and was, is no refusal.
func TestRefusalsAreAudited(t *testing.T) {
	for i := range apis {
		a := &apis[i]
		if len(a.Required) == 0 || slices.Contains(hiding, a.Key) {
			continue
		}
		answered, lines := auditedOf(t, a, func(Permission) bool { return false })
		rejected := slices.ContainsFunc(answered, func(code int16) bool {
			for _, d := range denials {
				if d.Code == code {
					return true
				}
			}
			return false
		})
		if !rejected || len(lines) == 0 || lines[0].Status != 2 || lines[0].API.Operation != a.Key.Name() {
			t.Errorf("%s: refused %v, and audited is %+v", a.Key.Name(), rejected, lines)
		}
		for alternative := range 2 {
			_, lines := auditedOf(t, a, func(r Permission) bool {
				return slices.ContainsFunc(a.Required, func(n Requirement) bool { return n[min(alternative, len(n)-1)] == r })
			})
			if len(lines) > 0 {
				t.Errorf("%s is allowed by alternative %d of %v, and audited is %+v", a.Key.Name(), alternative, a.Required, lines)
			}
		}
	}
}
