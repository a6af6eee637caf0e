package authn

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors"
)

// notifyingWriter buffers output and calls done after each write.
type notifyingWriter struct {
	strings.Builder
	done func()
}

func (w *notifyingWriter) Write(b []byte) (int, error) {
	defer w.done()
	return w.Builder.Write(b)
}

// Credentials in the JWKS URL reach the issuer but never appear in logs or errors.
func TestJWKSCredentialsRedacted(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "hunter2" {
			t.Errorf("got password %q, want hunter2", password)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	for _, endpoint := range []string{
		strings.Replace(server.URL, "//", "//troupe:hunter2@", 1),
		"http://troupe:hunter2@127.0.0.1:1/keys", "http://hunter2@127.0.0.1:1/keys",
		"http://127.0.0.1:1/keys?key=hunter2",
		"ftp://troupe:hunter2@issuer/keys", "troupe:hunter2@issuer/keys", "https://troupe:hunter2/x@issuer/keys",
		"https://troupe:hunter2%@issuer/keys",
	} {
		ctx, cancel := context.WithCancel(t.Context())
		log := &notifyingWriter{done: cancel}
		s, err := New(Options{
			Listeners: []string{"SASL_PLAINTEXT"},
			Logger:    slog.New(slog.NewTextHandler(log, nil)),
			Settings: map[string]string{
				"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.oauthbearer.expected.issuer": "i",
				"sasl.oauthbearer.expected.audience": "a",
				"sasl.oauthbearer.jwks.endpoint.url": endpoint,
			},
		})
		if err == nil {
			s.Watch(ctx, actors.Goroutines{})
		} else {
			log.WriteString(err.Error())
		}
		cancel()
		if message := log.String(); message == "" || strings.Contains(message, "hunter2") {
			t.Errorf("%s: got output %s, want a redacted error", endpoint, message)
		}
	}
}
