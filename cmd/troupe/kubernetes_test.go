package main

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestKubernetesHelpersFailClosed(t *testing.T) {
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.RequestURI {
		case "/safe/disruption/restart", "/safe/disruption/scale-down?replicas=3":
		default:
			w.WriteHeader(http.StatusConflict)
		}
	}))
	defer s.Close()
	for url, safe := range map[string]bool{s.URL + "/safe": true, s.URL: false, "http://127.0.0.1:0": false} {
		w := httptest.NewRecorder()
		var log strings.Builder
		guard := evictionGuardHandler(url, slog.New(slog.NewTextHandler(&log, nil)))
		for range 2 {
			guard(w, httptest.NewRequest(http.MethodGet, "/", nil))
		}
		if got := log.String(); strings.Count(got, "\n") != 1 || strings.Contains(got, "reason=") == safe {
			t.Errorf("%s: the guard logged %q, want one line, with a reason only if it blocks evictions", url, got)
		}
		if (w.Code == http.StatusOK) != safe {
			t.Errorf("%s: the guard responded with status %d, want success=%t", url, w.Code, safe)
		}
		for current, want := range map[string]bool{"": true, "1": true, "3": true, "4": safe, "10": safe, "x": false} {
			if err := checkScale(t.Context(), url, current, "3"); (err == nil) != want {
				t.Errorf("%s: scaling from %q to 3: got error %v, want success=%t", url, current, err, want)
			}
		}
	}
}
