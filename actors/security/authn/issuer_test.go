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

// firstLine is a log that calls done once something is written to it.
type firstLine struct {
	strings.Builder
	done func()
}

func (l *firstLine) Write(b []byte) (int, error) {
	defer l.done()
	return l.Builder.Write(b)
}

// What logs the node in at the issuer is sent there, and is neither in the log nor in what is said
// of a URL that is wrong.
func TestTheIssuersPasswordIsNotShown(t *testing.T) {
	asks := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password != "hunter2" {
			t.Errorf("the issuer is sent the password %q", password)
		}
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer asks.Close()
	for _, at := range []string{
		strings.Replace(asks.URL, "//", "//troupe:hunter2@", 1),
		"http://troupe:hunter2@127.0.0.1:1/keys", "http://hunter2@127.0.0.1:1/keys", "http://127.0.0.1:1/keys?key=hunter2",
		"ftp://troupe:hunter2@issuer/keys", "troupe:hunter2@issuer/keys", "https://troupe:hunter2/x@issuer/keys", "https://troupe:hunter2%@issuer/keys",
	} {
		ctx, cancel := context.WithCancel(t.Context())
		log := &firstLine{done: cancel}
		s, err := New(Options{Listeners: []string{"SASL_PLAINTEXT"}, Logger: slog.New(slog.NewTextHandler(log, nil)), Settings: map[string]string{
			"sasl.enabled.mechanisms": "OAUTHBEARER", "sasl.oauthbearer.expected.issuer": "i", "sasl.oauthbearer.expected.audience": "a",
			"sasl.oauthbearer.jwks.endpoint.url": at,
		}})
		if err == nil {
			s.Watch(ctx, actors.Goroutines{})
		} else {
			log.WriteString(err.Error())
		}
		cancel()
		if said := log.String(); said == "" || strings.Contains(said, "hunter2") {
			t.Errorf("of %s it says: %s", at, said)
		}
	}
}
