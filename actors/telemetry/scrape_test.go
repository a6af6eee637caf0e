package telemetry

import (
	"bytes"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
)

// disconnectingWriter fails every write after the first.
type disconnectingWriter struct {
	*httptest.ResponseRecorder
	read bool
}

func (w *disconnectingWriter) Write(b []byte) (int, error) {
	if w.read {
		return 0, errors.New("broken pipe")
	}
	w.read = true
	return len(b), nil
}

// A client that disconnects during a scrape causes one INFO line and no errors.
func TestScrapeDisconnectLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	tel, err := New(Options{NodeID: 1, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tel.Shutdown(t.Context()) }()
	tel.SetSource(staticSource{newObservation(10)})
	tel.MetricsHandler().ServeHTTP(&disconnectingWriter{ResponseRecorder: httptest.NewRecorder()},
		httptest.NewRequest("GET", "/metrics", nil))
	if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "level=INFO") {
		t.Errorf("got %d log lines, want one INFO line: %.500s", strings.Count(text, "\n"), text)
	}
}
