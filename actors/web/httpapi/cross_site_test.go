package httpapi

import (
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
)

// Admin and debug endpoints accept local programs but reject cross-site requests from a local
// browser.
func TestCrossSiteRequestsRejected(t *testing.T) {
	machine, _ := os.Hostname()
	for name, c := range map[string]struct {
		from, host string
		headers    map[string]string
		want       int
	}{
		"non-browser client":                     {"127.0.0.1:4", "127.0.0.1:9094", nil, 200},
		"non-browser client using localhost":     {"127.0.0.1:4", "localhost:9094", nil, 200},
		"non-browser client using the host name": {"127.0.0.1:4", machine + ":9094", nil, 200},
		"a program, IPv6":                        {"[::1]:4", "[::1]:9094", nil, 200},
		"another machine":                        {"192.0.2.1:4", "127.0.0.1:9094", nil, 403},
		"another site's form": {"127.0.0.1:4", "127.0.0.1:9094",
			map[string]string{"Sec-Fetch-Site": "cross-site"}, 403},
		"another port's page": {"127.0.0.1:4", "127.0.0.1:9094",
			map[string]string{"Sec-Fetch-Site": "same-site"}, 403},
		"an older browser's form": {"127.0.0.1:4", "127.0.0.1:9094",
			map[string]string{"Origin": "http://evil.example"}, 403},
		"a sandboxed page": {"127.0.0.1:4", "127.0.0.1:9094", map[string]string{"Origin": "null"}, 403},
		"DNS rebinding":    {"127.0.0.1:4", "evil.example:9094", nil, 403},
		"same-origin DNS rebinding": {"127.0.0.1:4", "evil.example:9094",
			map[string]string{"Origin": "http://evil.example:9094", "Sec-Fetch-Site": "same-origin"}, 403},
		"this node's own page": {"127.0.0.1:4", "127.0.0.1:9094",
			map[string]string{"Origin": "http://127.0.0.1:9094", "Sec-Fetch-Site": "same-origin"}, 200},
		"direct browser navigation": {"127.0.0.1:4", "localhost:9094",
			map[string]string{"Sec-Fetch-Site": "none"}, 200},
		"empty Host": {"127.0.0.1:4", "", nil, 403},
		"page served from another local port": {"127.0.0.1:4", "localhost:9094",
			map[string]string{"Origin": "http://localhost:3000"}, 403},
	} {
		for path, method := range map[string]string{
			"/admin/maintenance?node=3&on=true": http.MethodPost,
			"/debug/pprof/":                     http.MethodGet,
		} {
			s := &recordingNode{}
			m := Handler(Options{Node: s, Metrics: http.NotFoundHandler()})
			r := httptest.NewRequest(method, path, nil)
			r.RemoteAddr, r.Host = c.from, c.host
			for k, v := range c.headers {
				r.Header.Set(k, v)
			}
			w := httptest.NewRecorder()
			m.ServeHTTP(w, r)
			if done := len(s.maintenanceCalls) > 0; w.Code != c.want || done && c.want != 200 {
				t.Errorf("%s, %s %s: got status %d, want %d; executed: %v", name, method, path, w.Code, c.want, done)
			}
		}
	}
}
