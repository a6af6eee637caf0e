package httpapi

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestLogLevelChangesAtRunTime(t *testing.T) {
	level := &slog.LevelVar{}
	var out bytes.Buffer
	log := slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: level}))
	h := Handler(Options{Node: &recordingNode{}, Metrics: http.NotFoundHandler(), Level: level, Logger: log})
	send := func(method, body, from string) (int, string) {
		r := httptest.NewRequest(method, "/log/level", strings.NewReader(body))
		r.RemoteAddr, r.Host = from, "localhost:9094"
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w.Code, strings.TrimSpace(w.Body.String())
	}
	const local, remote = "127.0.0.1:5", "192.0.2.7:5"
	log.Debug("before")
	if code, body := send("PUT", "debug\n", local); code != 200 || body != "debug" {
		t.Fatalf("%d %q", code, body)
	}
	log.Debug("after")
	if strings.Contains(out.String(), "before") || !strings.Contains(out.String(), "after") {
		t.Errorf("want only debug messages after the level change, got: %s", out.String())
	}
	if code, _ := send("PUT", "loud", local); code != 400 {
		t.Errorf("invalid level: got status %d, want 400", code)
	}
	if code, _ := send("PUT", "error", remote); code != 403 {
		t.Errorf("remote request: got status %d, want 403", code)
	}
	if _, body := send("GET", "", local); body != "debug" {
		t.Errorf("the level is %q, want debug", body)
	}
}
