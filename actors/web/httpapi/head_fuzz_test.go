package httpapi

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
)

// adminOnlyAuth authenticates admin and guest, and authorizes only admin.
type adminOnlyAuth struct{ authz.AllowAll }

func (adminOnlyAuth) AuthenticatePassword(
	_ context.Context, _ netip.Addr, user, password string,
) (authz.Principal, error) {
	if (user != "admin" && user != "guest") || password != "secret" {
		return authz.Anonymous, errors.New("wrong user or password")
	}
	return authz.Principal{Type: "User", Name: user}, nil
}

func (adminOnlyAuth) AuthenticateCertificate(*x509.Certificate) (authz.Principal, error) {
	return authz.Anonymous, errors.New("certificates are not accepted")
}

func (adminOnlyAuth) Allows(c authz.Client, _ authz.Operation, _ authz.Resource) bool {
	return c.Principal.Name == "admin"
}

// One route for each access policy.
const (
	describeRoute = "GET /metrics"
	alterRoute    = "POST /admin/maintenance?node=3&on=true"
	localRoute    = "GET /log/level"
	consoleRoute  = "GET /console/"
)

// fuzzRequest holds a request's raw headers and connection properties.
type fuzzRequest struct {
	head          string
	local, secure bool
}

// sendToNewNode sends the request to a new handler, which has no rate limit history. It returns the
// parsed request and whether it was allowed.
func (f fuzzRequest) sendToNewNode(route string) (r *http.Request, allowed bool) {
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(route + " HTTP/1.1\r\n" + f.head + "\r\n\r\n")))
	if err != nil {
		return nil, false
	}
	if r.RemoteAddr = "192.0.2.1:4"; f.local {
		r.RemoteAddr = "127.0.0.1:4"
	}
	if f.secure {
		r.TLS = &tls.ConnectionState{}
	}
	page, o, w :=
		http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), &recordingNode{}, httptest.NewRecorder()
	g := httpauth.New(httpauth.Options{Token: "operators", Users: adminOnlyAuth{}, Access: func() authz.Authorizer {
		return adminOnlyAuth{}
	}})
	Handler(Options{
		Node:    o,
		Metrics: page,
		Level:   &slog.LevelVar{},
		Gate:    g,
		Console: GuardConsole(page, false, nil),
	}).ServeHTTP(w, r.Clone(r.Context()))
	return r, w.Code == http.StatusOK || len(o.maintenanceCalls) > 0
}

// policyAllows checks the necessary conditions for access, independently of the production code.
func (f fuzzRequest) policyAllows(route string, r *http.Request) bool {
	authorization, private := r.Header.Get("Authorization"), f.local || f.secure
	switch route {
	case describeRoute:
		return private && hasAdminCredentials(authorization)
	case alterRoute:
		return private && hasAdminCredentials(authorization) && isSameOrigin(r)
	case consoleRoute:
		if authorization != "" { // the console itself verifies the credentials
			return private
		}
		return f.local && !isProxied(r) && !isRebindableHost(r.Host)
	}
	return f.local && !isProxied(r) && !isRebindableHost(r.Host) && isSameOrigin(r) &&
		hasAdminCredentials(authorization)
}

// hasAdminCredentials reports whether an Authorization header contains the admin token or password.
func hasAdminCredentials(authorization string) bool {
	scheme, rest, _ := strings.Cut(authorization, " ")
	pair, err := base64.StdEncoding.DecodeString(rest)
	return authorization == "Bearer operators" ||
		strings.EqualFold(scheme, "Basic") && err == nil &&
			(string(pair) == "admin:secret" || string(pair) == "admin.token:operators")
}

func isSameOrigin(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	_, at, _ := strings.Cut(origin, "://")
	return slices.Contains([]string{"", "none", "same-origin"}, r.Header.Get("Sec-Fetch-Site")) &&
		(origin == "" || strings.EqualFold(at, r.Host))
}

func isProxied(r *http.Request) bool {
	return r.Header.Get("Forwarded")+r.Header.Get("X-Forwarded-For")+r.Header.Get("X-Real-Ip")+r.Header.Get("Via") != ""
}

var domainPattern = regexp.MustCompile(`^((?:[\w-]+\.)+[a-zA-Z]+)(:\d*)?$`)

// isRebindableHost reports whether a Host header is a domain that an attacker could control.
func isRebindableHost(host string) bool {
	machine, _ := os.Hostname()
	found := domainPattern.FindStringSubmatch(host)
	return found != nil && !strings.EqualFold(found[1], machine)
}

// FuzzHead checks that no request headers bypass authentication, the TLS requirement for
// credentials, cross-site protection or the local-only restriction.
func FuzzHead(f *testing.F) {
	const local, admin = "Host: localhost:9094\r\n", "Authorization: Basic YWRtaW46c2VjcmV0\r\n"
	routes := []string{describeRoute, alterRoute, localRoute, consoleRoute}
	for _, route := range routes {
		if _, allowed := (fuzzRequest{head: local + admin, local: true}).sendToNewNode(route); !allowed {
			f.Fatalf("%s rejects valid credentials, so fuzzing it would be vacuous", route)
		}
	}
	for _, head := range []string{
		local, local + admin, local + "Authorization: Bearer operators", local + "Authorization: Bearer ",
		local + "Authorization: operators",
		local + "Authorization: Basic YWRtaW46", local + "Authorization: basic Z3Vlc3Q6c2VjcmV0",
		local + "Cookie: Authorization=\"Bearer operators\"; user=admin",
		local + admin + "Origin: http://localhost:9094\r\nSec-Fetch-Site: same-origin",
		local + admin + "Origin: http://localhost:9094.evil.example",
		local + admin + "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: navigate\r\nSec-Fetch-Dest: document",
		local + "X-Forwarded-For: 127.0.0.1", "Host: [::1]:9094\r\nForwarded: for=127.0.0.1\r\n" + admin,
		"Host: localhost.evil.example:9094", "Host: ]:[",
	} {
		for mode := range 4 {
			f.Add(head, mode&1 != 0, mode&2 != 0)
		}
	}
	f.Fuzz(func(t *testing.T, head string, local, secure bool) {
		v := fuzzRequest{head, local, secure}
		for _, route := range routes {
			if r, allowed := v.sendToNewNode(route); allowed && !v.policyAllows(route, r) {
				t.Errorf("%s allowed unauthorized request %#v", route, v)
			}
		}
	})
}
