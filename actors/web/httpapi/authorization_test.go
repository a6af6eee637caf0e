package httpapi

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// recordingNode records calls to SetMaintenance.
type recordingNode struct {
	Node
	maintenanceCalls []metadata.NodeID
}

func (n *recordingNode) SetMaintenance(_ context.Context, node metadata.NodeID, _ bool) error {
	n.maintenanceCalls = append(n.maintenanceCalls, node)
	return nil
}

// mutatingRoutes maps the paths that change state to their methods.
var mutatingRoutes = map[string]string{
	"/admin/maintenance": "POST", "/admin/recover": "POST", "/admin/read-replicas": "POST", "/admin/promote": "POST",
	"/admin/decommission": "POST", "/admin/replace": "POST", "/admin/unpin": "POST", "/log/level": "PUT",
}

// sendLocalRequest sends a request from a loopback address.
func sendLocalRequest(h http.Handler, method, path string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, nil)
	r.RemoteAddr, r.Host = "127.0.0.1:4", "127.0.0.1:9094"
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func newTestHandler(o *recordingNode, token string) http.Handler {
	return Handler(Options{
		Node:    o,
		Metrics: http.NotFoundHandler(),
		Level:   &slog.LevelVar{},
		Gate:    httpauth.New(httpauth.Options{Token: token}),
	})
}

// Every mutating route rejects remote plaintext, cross-site and unauthenticated requests.
func TestMutatingRoutesRequireAuthorization(t *testing.T) {
	for path, method := range mutatingRoutes {
		o := &recordingNode{}
		if w := sendLocalRequest(newTestHandler(o, ""), method, path,
			"Sec-Fetch-Site", "cross-site"); w.Code != http.StatusForbidden {
			t.Errorf("%s: cross-site request got status %d, want 403", path, w.Code)
		}
		if w := sendLocalRequest(newTestHandler(o, "secret"), method, path); w.Code != http.StatusUnauthorized ||
			w.Header().Get("WWW-Authenticate") != "Bearer" {
			t.Errorf("%s: request without a token got status %d, want 401 with a Bearer challenge", path, w.Code)
		}
		r := httptest.NewRequest(method, path, nil)
		r.RemoteAddr, r.Host = "192.0.2.1:4444", "127.0.0.1:9094"
		r.Header.Set("Authorization", "Bearer secret")
		w := httptest.NewRecorder()
		newTestHandler(o, "secret").ServeHTTP(w, r)
		if w.Code != http.StatusForbidden || len(o.maintenanceCalls) > 0 {
			t.Errorf("%s: remote request got status %d, want 403", path, w.Code)
		}
	}
}

func TestAdminToken(t *testing.T) {
	for header, want := range map[string]int{
		"Bearer secret": 200, "": 401, "Bearer ": 401, "Bearer secre": 401, "Bearer secrets": 401, "bearer secret": 401,
		"Basic secret": 401, "secret": 401,
	} {
		o := &recordingNode{}
		w := sendLocalRequest(newTestHandler(o, "secret"),
			"POST", "/admin/maintenance?node=3&on=true", "Authorization", header)
		if w.Code != want || (len(o.maintenanceCalls) == 1) != (want == 200) {
			t.Errorf("%q: got status %d, want %d; maintenance calls: %v", header, w.Code, want, o.maintenanceCalls)
		}
	}
	if w := sendLocalRequest(newTestHandler(&recordingNode{}, ""),
		"POST", "/admin/maintenance?node=3&on=true"); w.Code != 200 {
		t.Errorf("no token configured: got status %d, want 200", w.Code)
	}
	if w := sendLocalRequest(newTestHandler(&recordingNode{}, "secret"), "GET", "/healthz"); w.Code != 200 {
		t.Errorf("/healthz: got status %d, want 200", w.Code)
	}
}
