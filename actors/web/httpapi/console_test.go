package httpapi

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// The console allows local requests, and remote requests if it is public. It always rejects DNS
// rebinding and cross-site forms.
func TestGuardConsole(t *testing.T) {
	link := map[string]string{
		"Sec-Fetch-Site": "cross-site",
		"Sec-Fetch-Mode": "navigate",
		"Sec-Fetch-Dest": "document",
	}
	frame := map[string]string{"Sec-Fetch-Site": "cross-site", "Sec-Fetch-Mode": "navigate", "Sec-Fetch-Dest": "iframe"}
	form := map[string]string{
		"Sec-Fetch-Site": "cross-site",
		"Sec-Fetch-Mode": "navigate",
		"Sec-Fetch-Dest": "document",
		"Origin":         "http://evil.example",
	}
	proxy := map[string]string{"X-Forwarded-For": "192.0.2.1"}
	proxiedLogin := func(origin string) map[string]string {
		return map[string]string{"X-Forwarded-For": "192.0.2.1", "Authorization": "Basic YTpi", "Origin": origin}
	}
	for name, c := range map[string]struct {
		method, from, host string
		headers            map[string]string
		want, open         int
	}{
		"another machine, over TLS": {"GET", "192.0.2.1:4", "https://broker.example:9094", nil, 401, 200},
		"authenticated over TLS": {"GET", "192.0.2.1:4", "https://proxy.example",
			map[string]string{"Authorization": "Basic YTpi"}, 200, 200},
		"authenticated cross-site form": {"POST", "192.0.2.1:4", "https://broker.example",
			map[string]string{"Authorization": "Basic YTpi", "Origin": "http://evil.example"}, 403, 403},
		"anonymous via local proxy":     {"GET", "127.0.0.1:4", "localhost:9094", proxy, 403, 200},
		"anonymous via local TLS proxy": {"GET", "127.0.0.1:4", "https://localhost:9094", proxy, 401, 200},
		"authenticated via local proxy": {"GET", "127.0.0.1:4", "localhost:9094",
			map[string]string{"Authorization": "Basic YTpi", "Forwarded": "for=192.0.2.1"}, 200, 200},
		"same-origin form via proxy": {"POST", "127.0.0.1:4", "console.example",
			proxiedLogin("https://console.example"), 200, 200},
		"cross-site form via proxy": {"POST", "127.0.0.1:4", "console.example",
			proxiedLogin("https://evil.example"), 403, 403},
		"remote plaintext proxy": {"POST", "192.0.2.1:4", "console.example",
			proxiedLogin("https://console.example"), 403, 200},
		"anonymous with proxy host": {"GET", "127.0.0.1:4", "console.example", proxy, 403, 403},
		"local browser":             {"GET", "127.0.0.1:4", "localhost:9094", nil, 200, 200},
		"cross-site link":           {"GET", "127.0.0.1:4", "localhost:9094", link, 200, 200},
		"cross-site frame":          {"GET", "127.0.0.1:4", "localhost:9094", frame, 403, 403},
		"cross-site form":           {"POST", "127.0.0.1:4", "localhost:9094", form, 403, 403},
		"DNS rebinding":             {"GET", "127.0.0.1:4", "evil.example:9094", nil, 403, 403},
		"another machine":           {"GET", "192.0.2.1:4", "192.0.2.9:9094", nil, 403, 200},
		"another machine, by name":  {"GET", "192.0.2.1:4", "broker.example:9094", nil, 403, 200},
		"remote same-origin form": {"POST", "192.0.2.1:4", "broker.example:9094",
			map[string]string{"Origin": "http://broker.example:9094", "Sec-Fetch-Site": "same-origin"}, 403, 200},
		"remote cross-site form": {"POST", "192.0.2.1:4", "broker.example:9094", form, 403, 403},
		"remote DNS rebinding":   {"GET", "192.0.2.1:4", "evil.example:9094", nil, 403, 403},
	} {
		for open, want := range map[bool]int{false: c.want, true: c.open} {
			pages := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = io.WriteString(w, "records")
			})
			m := Handler(Options{
				Node:    &recordingNode{},
				Metrics: http.NotFoundHandler(),
				Console: GuardConsole(pages, open, []string{"broker.example"}),
			})
			r := httptest.NewRequest(c.method, "/console/", nil)
			host, secure := strings.CutPrefix(c.host, "https://")
			if r.RemoteAddr, r.Host = c.from, host; secure {
				r.TLS = &tls.ConnectionState{}
			}
			for k, v := range c.headers {
				r.Header.Set(k, v)
			}
			w := httptest.NewRecorder()
			m.ServeHTTP(w, r)
			if w.Code != want {
				t.Errorf("%s, open %v: %d, want %d", name, open, w.Code, want)
			}
		}
	}
}

// The login page is reachable through a local proxy without credentials.
func TestGuardConsoleAllowsProxiedLogin(t *testing.T) {
	for _, host := range []string{"localhost:9094", "console.example"} {
		r := httptest.NewRequest(http.MethodGet, loginPath, nil)
		r.RemoteAddr, r.Host = "127.0.0.1:4", host
		r.Header.Set("Via", "1.1 proxy")
		w := httptest.NewRecorder()
		GuardConsole(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), false, nil).ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			t.Errorf("%s: got status %d, want 200: %s", host, w.Code, w.Body)
		}
	}
}

func TestGuardConsoleDirectsProxiedUsersToLogin(t *testing.T) {
	r := httptest.NewRequest(http.MethodGet, "http://console.example/console/", nil)
	r.RemoteAddr = "127.0.0.1:4"
	r.Header.Set("X-Forwarded-For", "192.0.2.1")

	w := httptest.NewRecorder()
	GuardConsole(http.NotFoundHandler(), false, nil).ServeHTTP(w, r)
	if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), "must log in") {
		t.Errorf("got status %d: %s", w.Code, w.Body)
	}
}
