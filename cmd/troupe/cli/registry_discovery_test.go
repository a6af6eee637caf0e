package cli

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/troupe-mq/troupe/protocol/schema"
)

func TestRegistryCredentialsRequireSecurePath(t *testing.T) {
	for _, test := range []struct {
		bootstrap, protocol, advertised, want string
		trusted                               bool
	}{
		{"localhost:9092", "SASL_PLAINTEXT", "http://127.0.0.1:1", "http://127.0.0.1:1", true},
		{"localhost:9092", "SASL_SSL", "http://a", "http://a", false},
		{"a:9092", "SASL_SSL", "http://a,,https://b", "https://b", true},
		{"a:9092", "SASL_PLAINTEXT", "https://a", "https://a", false},
		{"a:9092", "SASL_SSL", "http://127.0.0.1:1", "", false},
	} {
		s := settings{"bootstrap.servers": test.bootstrap, "security.protocol": test.protocol}
		urls, trusted := s.selectRegistryURLs(strings.Split(test.advertised, ","))
		if strings.Join(urls, ",") != test.want || trusted != test.trusted {
			t.Errorf("%+v: got %q, %t", test, urls, trusted)
		}
	}
}

func TestRegistryUsesOAuthToken(t *testing.T) {
	login, token, err := settings{"sasl.oauthbearer.token": "a.b.c"}.httpCredentials(t.Context())
	if login != "" || token != "a.b.c" || err != nil {
		t.Errorf("got %q, %q, %v, want only the token", login, token, err)
	}
}

func TestRegistryDiscoverySkipsFailedNodes(t *testing.T) {
	hung := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	defer hung.Close()
	healthy := srfake.New()
	defer healthy.Close()
	urls := []string{"http://127.0.0.1:1", hung.URL, healthy.URL()}
	if got := firstResponsiveRegistry(t.Context(), schema.Options{}, urls); got != 2 {
		t.Errorf("selected node %d, want 2", got)
	}
}
