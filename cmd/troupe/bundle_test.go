package main

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/bundle"
)

func TestBundleRedactsResponsesAndErrors(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/readyz" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		io.WriteString(w, `{"reason": "waiting for private-name"}`)
	}))
	defer s.Close()
	c := bundleCommand()
	c.SetContext(t.Context())
	c.SetErr(io.Discard)
	for _, redactor := range []*bundle.Redactor{nil, {}} {
		files, err := new(adminClient).collectDiagnostics(c, []string{s.URL}, redactor)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if bytes.Contains(f.Text, []byte("private-name")) != (redactor == nil) {
				t.Errorf("%s with redaction=%t: %s", f.Name, redactor != nil, f.Text)
			}
		}
	}
}
