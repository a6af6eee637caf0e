package main

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/kubernetes"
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
		for from, want := range map[int]bool{1: true, 3: true, 4: safe, 10: safe} {
			u := upgradeCheck{clusterURL: url, rollout: kubernetes.Rollout{From: from, To: 3}}
			if err := u.checkScale(t.Context()); (err == nil) != want {
				t.Errorf("%s: scaling from %d to 3: got error %v, want success=%t", url, from, err, want)
			}
		}
		restart := kubernetes.Rollout{From: 3, To: 3, Ready: map[int]kubernetes.Revision{2: {Checksum: "old"}}}
		for allow, want := range map[string]bool{"": safe, "true": safe, restart.ID(): true} {
			u := upgradeCheck{clusterURL: url, rollout: restart, allowUnsafeRestart: allow}
			if err := u.checkRestart(t.Context(), time.Time{}); (err == nil) != want {
				t.Errorf("%s: restart with allowUnsafeRestart=%q: got error %v", url, allow, err)
			}
		}
	}
}

func TestKubernetesUpgradeValidatesSettings(t *testing.T) {
	for settings, valid := range map[string]bool{
		"log.retention.hours: 1":                            true,
		"log.retention.hourz: 1":                            false,
		"log.retention.hours: x":                            false,
		"audit.allowed.operations: x":                       false,
		"object.store.url: unknown://bucket":                false,
		"object.store.url: ${env:URL}":                      true,
		"audit.allowed.operations: ${env:OPERATIONS}":       true,
		"ssl.keystore.location: /missing":                   true,
		"admin.token: ${env:TOKEN}\nlog.retention.hours: x": false,
	} {
		file := filepath.Join(t.TempDir(), "troupe.yaml")
		if err := os.WriteFile(file, []byte(settings), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := checkSettingsWithoutFiles(file, nil); (err == nil) != valid {
			t.Errorf("%s: got error %v, want valid=%t", settings, err, valid)
		}
	}
}
