package httpauth

import (
	"bytes"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/troupe-mq/troupe/actors/security/audit"
)

func TestLocalTokenDiscoveryIsNotLoggedAsDenial(t *testing.T) {
	for name, c := range map[string]struct {
		user, password       string
		isUnreadable, isCurl bool
		status, denials      int
	}{
		"without credentials":              {status: http.StatusOK},
		"insufficient credentials":         {user: "admin", password: "secret", status: http.StatusOK},
		"wrong password":                   {user: "admin", password: "wrong", status: http.StatusUnauthorized, denials: 1},
		"unreadable token":                 {isUnreadable: true, status: http.StatusUnauthorized, denials: 1},
		"client that does not read tokens": {isCurl: true, status: http.StatusUnauthorized, denials: 1},
	} {
		t.Run(name, func(t *testing.T) {
			var nodeLog bytes.Buffer
			logger := slog.New(slog.NewTextHandler(&nodeLog, nil))
			file := filepath.Join(t.TempDir(), "audit.log")
			auditLog, err := audit.Open(audit.Options{File: file, Logger: logger})
			if err != nil {
				t.Fatal(err)
			}

			server := httptest.NewUnstartedServer(nil)
			token, err := WriteLocalToken(t.TempDir(), server.Listener.Addr())
			if err == nil && c.isUnreadable {
				err = os.Remove(token.File)
			}
			if err != nil {
				t.Fatal(err)
			}
			g := New(Options{
				LocalToken: token, DistrustLocalChanges: true, RequireRemoteAuthentication: true,
				Users: fakeUsers{}, Audit: auditLog, Logger: logger,
			})
			server.Config.Handler = g.AuditDenials(g.RequireAlter(func(http.ResponseWriter, *http.Request) {}))
			server.Start()
			defer server.Close()

			transport := server.Client().Transport
			if !c.isCurl {
				transport = WithLocalToken(&http.Transport{DialContext: new(net.Dialer).DialContext, DisableKeepAlives: true})
			}
			r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, server.URL+"/admin/unpin", nil)
			if err != nil {
				t.Fatal(err)
			}
			if c.user != "" {
				r.SetBasicAuth(c.user, c.password)
			}
			resp, err := transport.RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			resp.Body.Close()

			server.Close() // waits for the handlers
			if err := auditLog.Close(); err != nil {
				t.Fatal(err)
			}
			events, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}

			audited := bytes.Count(events, []byte(`"denied"`))
			logged := strings.Count(nodeLog.String(), "access.denied")
			if resp.StatusCode != c.status || audited != c.denials || logged != c.denials {
				t.Errorf("got status %d, %d audited and %d logged denials; want %d and %d of each",
					resp.StatusCode, audited, logged, c.status, c.denials)
			}
		})
	}
}

func TestParametersOfEveryChangeAreLogged(t *testing.T) {
	text, err := os.ReadFile("../../../docs/reference/openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var spec struct {
		Paths map[string]struct {
			Post struct{ Parameters []struct{ Name string } }
		}
	}
	if err := yaml.Unmarshal(text, &spec); err != nil {
		t.Fatal(err)
	}

	var documented []string
	for _, path := range spec.Paths {
		for _, p := range path.Post.Parameters {
			documented = append(documented, p.Name)
		}
	}
	slices.Sort(documented)

	if documented = slices.Compact(documented); !slices.Equal(documented, loggedParameters) {
		t.Errorf("the admin API has the parameters %q, but loggedParameters is %q", documented, loggedParameters)
	}
}
