package httpapi

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProfileEndpoints(t *testing.T) {
	const gzipMagic = "\x1f\x8b"
	h := Handler(Options{Node: &recordingNode{}, Metrics: http.NotFoundHandler()})
	get := func(from, path string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "http://localhost/debug/pprof/"+path, nil)
		r.RemoteAddr = from
		h.ServeHTTP(w, r)
		return w
	}
	for path, want := range map[string]struct {
		code   int
		prefix string
	}{
		"":                     {200, "allocs\n"},
		"heap?gc=1":            {200, gzipMagic},
		"goroutine?debug=1":    {200, "goroutine profile:"},
		"profile?seconds=0.01": {200, gzipMagic},
		"trace?seconds=0.01":   {200, "go 1."},
		"profile?seconds=0":    {400, "parameter"},
		"trace?seconds=3601":   {400, "parameter"},
		"heap?seconds=1":       {400, "parameter"},
		"cmdline":              {404, "unknown profile"},
	} {
		if w := get("127.0.0.1:4", path); w.Code != want.code || !strings.HasPrefix(w.Body.String(), want.prefix) {
			t.Errorf("%q: got %d %.40q, want %d %q", path, w.Code, w.Body, want.code, want.prefix)
		}
		if w := get("10.0.0.1:4", path); w.Code != http.StatusForbidden {
			t.Errorf("%q: got status %d for a remote client, want 403", path, w.Code)
		}
	}
}

func TestProfileRecordingEndsAfterDurationOrDisconnect(t *testing.T) {
	for connected, want := range map[time.Duration]time.Duration{
		time.Hour: 30 * time.Second, time.Second: time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), connected)
			defer cancel()
			start := time.Now()
			var got time.Duration
			h := recordingHandler("30", func(io.Writer) error { return nil }, func() { got = time.Since(start) })
			h(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
			if got != want {
				t.Errorf("recorded for %v, want %v", got, want)
			}
		})
	}
}
