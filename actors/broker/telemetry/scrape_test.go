package telemetry

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
)

// leaver reads the beginning of an answer, and hangs up.
type leaver struct {
	*httptest.ResponseRecorder
	read bool
}

func (l *leaver) Write(b []byte) (int, error) {
	if l.read {
		return 0, errors.New("broken pipe")
	}
	l.read = true
	return len(b), nil
}

// Who reads the first lines of /metrics and goes leaves one line in the log, and no error.
func TestAScraperThatHangsUp(t *testing.T) {
	var log bytes.Buffer
	all, err := New(Options{NodeID: 1, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = all.Shutdown(t.Context()) }()
	all.Observe(still{observation(10)})
	all.Metrics().ServeHTTP(&leaver{ResponseRecorder: httptest.NewRecorder()}, httptest.NewRequest("GET", "/metrics", nil))
	if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "level=INFO") {
		t.Errorf("%d lines in the log: %.500s", strings.Count(text, "\n"), text)
	}
}
