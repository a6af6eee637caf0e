package main

import (
	"net/http"
	"net/http/httptest"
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
		evictionGuardHandler(url)(w, httptest.NewRequest(http.MethodGet, "/", nil))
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
