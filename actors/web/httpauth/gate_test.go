package httpauth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

// nodeAddr is the destination of test requests.
var nodeAddr = netip.MustParseAddrPort("127.0.0.1:9094")

// sendRequest sends a local request, modified by change, through middleware and returns the
// response.
func sendRequest(middleware func(http.HandlerFunc) http.HandlerFunc, change func(*http.Request)) *http.Response {
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.RemoteAddr, r.Host = "127.0.0.1:4", "127.0.0.1:9094"
	change(r)
	w := httptest.NewRecorder()
	middleware(func(http.ResponseWriter, *http.Request) {})(w, r)
	return w.Result()
}

func withBearerToken(token string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
}

// newTestLocalToken writes a local token for nodeAddr.
func newTestLocalToken(t *testing.T) *LocalToken {
	t.Helper()
	localToken, err := WriteLocalToken(t.TempDir(), net.TCPAddrFromAddrPort(nodeAddr))
	if err != nil {
		t.Fatal(err)
	}
	return localToken
}

// setLocalAddr sets the address on which the server received r.
func setLocalAddr(r *http.Request, at string) {
	*r = *r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey,
		net.TCPAddrFromAddrPort(netip.MustParseAddrPort(at))))
}

// fakeUsers authenticates admin and guest. fakeAuthorizer grants guest no permissions.
type fakeUsers struct{}

func (fakeUsers) AuthenticatePassword(_ context.Context, _ netip.Addr, user, password string) (authz.Principal, error) {
	if (user != "admin" && user != "guest") || password != "secret" {
		return authz.Anonymous, errors.New("wrong user or password")
	}
	return authz.Principal{Type: "User", Name: user}, nil
}

func (fakeUsers) AuthenticateCertificate(c *x509.Certificate) (authz.Principal, error) {
	if c.Subject.CommonName == "" {
		return authz.Anonymous, errors.New("no name")
	}
	return authz.Principal{Type: "User", Name: c.Subject.CommonName}, nil
}

// fakeAuthorizer grants admin all cluster operations and viewer only Describe.
type fakeAuthorizer struct{ authz.AllowAll }

func (fakeAuthorizer) Allows(c authz.Client, o authz.Operation, r authz.Resource) bool {
	return r == authz.ClusterResource &&
		(c.Principal.Name == "admin" || c.Principal.Name == "viewer" && o == authz.Describe)
}

// ACLs apply to every authentication method, and admin tokens bypass them. Remote plaintext
// credentials are rejected.
func TestGateEnforcesACLs(t *testing.T) {
	localToken := newTestLocalToken(t)
	g := New(Options{Token: "operators", LocalToken: localToken, Users: fakeUsers{}, Access: func() authz.Authorizer {
		return fakeAuthorizer{}
	}})
	withPassword := func(user, password string) func(*http.Request) {
		return func(r *http.Request) { r.SetBasicAuth(user, password) }
	}
	remote := func(more func(*http.Request)) func(*http.Request) {
		return func(r *http.Request) {
			r.RemoteAddr, r.Host = "192.0.2.1:4", "broker.example:9094"
			more(r)
		}
	}
	secure := func(certificate string, more func(*http.Request)) func(*http.Request) {
		return remote(func(r *http.Request) {
			r.TLS = &tls.ConnectionState{}
			if certificate != "" {
				c := &x509.Certificate{}
				c.Subject.CommonName = certificate
				r.TLS.PeerCertificates = []*x509.Certificate{c}
			}
			more(r)
		})
	}
	noop := func(*http.Request) {}
	for name, c := range map[string]struct {
		from                    func(*http.Request)
		wantDescribe, wantAlter int
	}{
		"anonymous":           {noop, 401, 401},
		"authorized user":     {withPassword("admin", "secret"), 200, 200},
		"unauthorized user":   {withPassword("guest", "secret"), 403, 403},
		"a wrong password":    {withPassword("admin", "guess"), 401, 401},
		"admin token":         {withBearerToken("operators"), 200, 200},
		"local token":         {withBearerToken(localToken.token), 200, 200},
		"local token, remote": {secure("", withBearerToken(localToken.token)), 401, 401},
		"local token, from listener address": {secure("", func(r *http.Request) {
			withBearerToken(localToken.token)(r)
			setLocalAddr(r, "192.0.2.1:9094")
		}), 200, 200},
		"local token, from adjacent address": {secure("", func(r *http.Request) {
			withBearerToken(localToken.token)(r)
			setLocalAddr(r, "192.0.2.2:9094")
		}), 401, 401},
		"local token, proxied": {func(r *http.Request) {
			withBearerToken(localToken.token)(r)
			r.Header.Set("Via", "1.1 proxy")
		}, 401, 401},
		"another token":             {withBearerToken("guess"), 401, 401},
		"no token":                  {withBearerToken(""), 401, 401},
		"remote anonymous":          {remote(noop), 401, 403},
		"remote user, plaintext":    {remote(withPassword("admin", "secret")), 403, 403},
		"remote token, plaintext":   {remote(withBearerToken("operators")), 403, 403},
		"remote user, TLS":          {secure("", withPassword("admin", "secret")), 200, 200},
		"remote token, TLS":         {secure("", withBearerToken("operators")), 200, 200},
		"remote anonymous, TLS":     {secure("", noop), 401, 401},
		"a certificate":             {secure("admin", noop), 200, 200},
		"certificate with Describe": {secure("viewer", noop), 200, 403},
		"cross-site Sec-Fetch-Site": {secure("", func(r *http.Request) {
			withPassword("admin", "secret")(r)
			r.Header.Set("Sec-Fetch-Site", "cross-site")
		}), 200, 403},
		"cross-site Origin": {secure("admin", func(r *http.Request) { r.Header.Set("Origin", "https://evil.example") }),
			200, 403},
	} {
		if got := sendRequest(g.RequireDescribe, c.from).StatusCode; got != c.wantDescribe {
			t.Errorf("%s: RequireDescribe returned %d, want %d", name, got, c.wantDescribe)
		}
		if got := sendRequest(g.RequireAlter, c.from).StatusCode; got != c.wantAlter {
			t.Errorf("%s: RequireAlter returned %d, want %d", name, got, c.wantAlter)
		}
	}
}

// Without an authorizer, reads are public, but DNS rebinding through a local browser is rejected.
func TestDNSRebindingRejectedWithoutAuthorizer(t *testing.T) {
	g := New(Options{HostAliases: []string{"kafka-1.example"}})
	for name, c := range map[string]struct {
		from, host string
		secure     bool
		want       int
	}{
		"rebound host":              {"127.0.0.1:4", "evil.example:9094", false, 403},
		"rebound host, IPv6":        {"[::1]:4", "evil.example", false, 403},
		"empty Host header":         {"127.0.0.1:4", "", false, 200},
		"local host name":           {"127.0.0.1:4", "localhost:9094", false, 200},
		"IP address":                {"127.0.0.1:4", "192.0.2.7:9094", false, 200},
		"advertised host":           {"127.0.0.1:4", "Kafka-1.example:9094", false, 200},
		"another machine":           {"192.0.2.1:4", "any.example:9094", false, 200},
		"host authenticated by TLS": {"127.0.0.1:4", "any.example:9094", true, 200},
	} {
		got := sendRequest(g.RequireDescribe, func(r *http.Request) {
			if r.RemoteAddr, r.Host = c.from, c.host; c.secure {
				r.TLS = &tls.ConnectionState{}
			}
		}).StatusCode
		if got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// DNS rebinding is rejected even if ACLs allow anonymous reads. Authenticated and remote requests
// may use any Host.
func TestDNSRebindingRejectedWithAnonymousAccess(t *testing.T) {
	localToken := newTestLocalToken(t)
	everybody := authz.NewRules(authz.Settings{AllowEveryone: true})
	noop := func(*http.Request) {}
	for name, c := range map[string]struct {
		authorizer authz.Authorizer
		host       string
		more       func(*http.Request)
		want       int
	}{
		"rebound host": {everybody, "evil.example:9094", noop, 403},
		"rebound host with proxy header": {everybody, "evil.example:9094",
			func(r *http.Request) { r.Header.Set("Via", "1.1 proxy") }, 403},
		"rebound host with invalid token": {everybody, "evil.example:9094", withBearerToken("guess"), 401},
		"local host name":                 {everybody, "localhost:9094", noop, 200},
		"advertised host":                 {everybody, "kafka-1.example:9094", noop, 200},
		"scrape through a service name": {everybody, "troupe.svc:9094",
			func(r *http.Request) { r.RemoteAddr = "192.0.2.1:4" }, 200},
		"a user": {everybody, "proxy.example",
			func(r *http.Request) { r.SetBasicAuth("guest", "secret") }, 200},
		"an operator":    {everybody, "proxy.example", withBearerToken(localToken.token), 200},
		"login required": {fakeAuthorizer{}, "proxy.example", noop, 401},
	} {
		g := New(Options{
			LocalToken:  localToken,
			Users:       fakeUsers{},
			HostAliases: []string{"kafka-1.example"},
			Access:      func() authz.Authorizer { return c.authorizer },
		})
		if got := sendRequest(g.RequireDescribe,
			func(r *http.Request) { r.Host = c.host; c.more(r) }).StatusCode; got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// Only local callers learn the token's path, and ReadLocalToken returns no other file's contents.
func TestLocalTokenDiscovery(t *testing.T) {
	dir := t.TempDir()
	localToken, err := WriteLocalToken(dir, net.TCPAddrFromAddrPort(nodeAddr))
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(localToken.File); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	g := New(Options{Token: "secret", LocalToken: localToken})
	resp := sendRequest(g.RequireAlter, func(*http.Request) {})
	token := ReadLocalToken(resp, nodeAddr)
	if got := sendRequest(g.RequireAlter, withBearerToken(token)).StatusCode; got != http.StatusOK {
		t.Errorf("discovered token %q: got status %d, want 200", token, got)
	}
	for name, modify := range map[string]func(*http.Request){
		"another machine": func(r *http.Request) { r.RemoteAddr = "192.0.2.1:4" },
		"proxied":         func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") },
	} {
		remoteResp := sendRequest(New(Options{
			LocalToken: localToken, Access: func() authz.Authorizer { return fakeAuthorizer{} },
		}).RequireDescribe, modify)
		if challenges := remoteResp.Header.Values(
			"WWW-Authenticate"); remoteResp.StatusCode != http.StatusUnauthorized ||
			strings.Contains(strings.Join(challenges, " "), "file") {
			t.Errorf("%s: got challenges %q, want 401 without a token path", name, challenges)
		}
	}
	secret := filepath.Join(dir, "id_rsa")
	for _, file := range []string{secret, filepath.Join(t.TempDir(), LocalTokenFile)} {
		if err := os.WriteFile(file, []byte("a private key"), 0o600); err != nil {
			t.Fatal(err)
		}
		resp.Header.Set("WWW-Authenticate", `Bearer token_file="`+file+`"`)
		if got := ReadLocalToken(resp, nodeAddr); got != "" {
			t.Errorf("ReadLocalToken disclosed %s: %q", file, got)
		}
	}
}

// ReadLocalToken returns the token only for its node's listen address.
func TestLocalTokenBoundToAddress(t *testing.T) {
	for _, c := range []struct {
		bound, peer string
		read        bool
	}{
		{"127.0.0.1:9094", "127.0.0.1:9094", true}, {"127.0.0.1:9094", "127.0.0.1:9095", false},
		{"127.0.0.1:9094", "127.0.0.2:9094", false}, {"127.0.0.1:9094", "[::1]:9094", false},
		{"[::]:9094", "127.0.0.1:9094", true}, {"[::]:9094", "[::1]:9094", true},
		{"[::]:9094", "192.0.2.1:9094", false},
		{"0.0.0.0:9094", "127.0.0.1:9094", true}, {"0.0.0.0:9094", "[::1]:9094", false},
		{"192.0.2.1:9094", "127.0.0.1:9094", false},
	} {
		localToken, err := WriteLocalToken(t.TempDir(), net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.bound)))
		if err != nil {
			t.Fatal(err)
		}
		g := New(Options{Token: "secret", LocalToken: localToken})
		resp, peer := sendRequest(g.RequireAlter, func(*http.Request) {}), netip.MustParseAddrPort(c.peer)
		if got := ReadLocalToken(resp, peer); (got != "") != c.read {
			t.Errorf("node bound to %s, peer %s: unexpected token %q", c.bound, c.peer, got)
		}
		// Scripts send the file's entire contents.
		text, err := os.ReadFile(localToken.File)
		if got := sendRequest(g.RequireAlter,
			withBearerToken(strings.TrimSpace(string(text)))).StatusCode; err != nil || got != http.StatusOK {
			t.Errorf("token file for %s: got status %d and error %v, want 200", c.bound, got, err)
		}
		if err := os.WriteFile(localToken.File, []byte(localTokenPrefix+"NOADDRESS\n"), 0o600); err != nil ||
			ReadLocalToken(resp, peer) != "" {
			t.Errorf("token without an address was accepted for %s: %v", c.peer, err)
		}
	}
}

// Changes and invalid tokens are rate limited. Failures from one address do not block valid tokens
// from another.
func TestGateRateLimits(t *testing.T) {
	now := time.Unix(1000, 0)
	g := New(Options{Token: "secret"})
	g.now = func() time.Time { return now }
	count := func(address, token string) (accepted int) {
		for range 2 * changeBurst {
			if resp := sendRequest(g.RequireAlter, func(r *http.Request) {
				withTLSSource(address)(r)
				withBearerToken(token)(r)
			}); resp.StatusCode != http.StatusTooManyRequests {
				accepted++
			} else if resp.Header.Get("Retry-After") == "" {
				t.Fatal("429 response has no Retry-After header")
			}
		}
		return accepted
	}
	for _, step := range []struct {
		after   time.Duration
		guesses int
		changes int
	}{
		{0, failureBurst, changeBurst},
		{time.Second, failuresPerSecond, changesPerSecond},
		{time.Hour, failureBurst, changeBurst},
		{-time.Hour, 0, 0}, // the clock moves backward
	} {
		now = now.Add(step.after)
		if n := count("192.0.2.1:4", "guessed"); n != step.guesses {
			t.Errorf("after %s: allowed %d invalid attempts, want %d", step.after, n, step.guesses)
		}
		if n := count("127.0.0.1:4", "secret"); n != step.changes {
			t.Errorf("after %s: allowed %d changes, want %d", step.after, n, step.changes)
		}
	}
}

// Requests without a token do not count as failures, so they cannot block local token discovery.
func TestAnonymousRequestsNotRateLimited(t *testing.T) {
	localToken := newTestLocalToken(t)
	g := New(Options{LocalToken: localToken, Access: func() authz.Authorizer { return fakeAuthorizer{} }})
	for range 3 * changeBurst {
		sendRequest(g.RequireDescribe, func(r *http.Request) { r.RemoteAddr = "192.0.2.1:4" })
	}
	if resp := sendRequest(g.RequireDescribe, func(*http.Request) {}); ReadLocalToken(resp, nodeAddr) == "" {
		t.Errorf("got %s without a usable token path", resp.Status)
	}
}

// A request forwarded by a local proxy is treated as remote.
func TestProxiedRequestsAreNotLocal(t *testing.T) {
	forwarded := func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") }
	if got := sendRequest(New(Options{}).RequireAlter, forwarded).StatusCode; got != http.StatusUnauthorized {
		t.Errorf("RequireAlter returned %d, want 401", got)
	}
	if got := sendRequest(RequireLocal, forwarded).StatusCode; got != http.StatusForbidden {
		t.Errorf("RequireLocal returned %d, want 403", got)
	}
	both := func(r *http.Request) { withBearerToken("secret")(r); forwarded(r) }
	if got := sendRequest(New(Options{Token: "secret"}).RequireAlter, both).StatusCode; got != http.StatusOK {
		t.Errorf("RequireAlter with a token returned %d, want 200", got)
	}
}

// Required authentication applies to local requests, even if ACLs allow anonymous access.
func TestGateRequiresAuthentication(t *testing.T) {
	permissive := func() authz.Authorizer { return authz.NewRules(authz.Settings{AllowEveryone: true}) }
	localToken := newTestLocalToken(t)
	for i, o := range []Options{
		{Token: "secret"}, {Token: "secret", Access: permissive},
		{RequireAuthentication: true}, {RequireAuthentication: true, Access: permissive},
	} {
		o.LocalToken, o.Users = localToken, fakeUsers{}
		g := New(o)
		for name, policy := range map[string]func(http.HandlerFunc) http.HandlerFunc{
			"describe": g.RequireDescribe, "local": g.RequireLocalDescribe, "alter": g.RequireAlter,
		} {
			if resp := sendRequest(policy, func(*http.Request) {}); ReadLocalToken(resp, nodeAddr) == "" {
				t.Errorf("options %d, %s: got %s, want 401 with the token path", i, name, resp.Status)
			}
			for password, want := range map[string]int{"": 401, "guess": 401, localToken.token: 200} {
				got := sendRequest(policy, func(r *http.Request) { r.SetBasicAuth(tokenUser, password) }).StatusCode
				if got != want {
					t.Errorf("options %d, %s, token %q: got %d, want %d", i, name, password, got, want)
				}
			}
		}
	}
}

// The permissions of anonymous local clients do not extend to remote or proxied callers.
func TestGateRequiresRemoteAuthentication(t *testing.T) {
	permissive := func() authz.Authorizer { return authz.NewRules(authz.Settings{AllowEveryone: true}) }
	open := New(Options{RequireRemoteAuthentication: true, Users: fakeUsers{}})
	withACLs := New(Options{RequireRemoteAuthentication: true, Users: fakeUsers{}, Access: permissive})
	remote := func(r *http.Request) { r.RemoteAddr, r.TLS = "192.0.2.1:4", &tls.ConnectionState{} }
	for name, policy := range map[string]func(http.HandlerFunc) http.HandlerFunc{
		"describe": open.RequireDescribe, "describe with ACLs": withACLs.RequireDescribe,
		"alter with ACLs": withACLs.RequireAlter,
	} {
		for _, tc := range []struct {
			caller string
			change func(*http.Request)
			want   int
		}{
			{"local", func(*http.Request) {}, 200},
			{"remote", remote, 401},
			{"proxied", func(r *http.Request) { r.Header.Set("Via", "proxy") }, 401},
			{"remote user", func(r *http.Request) { remote(r); r.SetBasicAuth("admin", "secret") }, 200},
			{"wrong password", func(r *http.Request) { remote(r); r.SetBasicAuth("admin", "guess") }, 401},
		} {
			if got := sendRequest(policy, tc.change).StatusCode; got != tc.want {
				t.Errorf("%s, %s: got %d, want %d", name, tc.caller, got, tc.want)
			}
		}
	}
}

func TestFailedLoginsAreLoggedWithRateLimit(t *testing.T) {
	var out strings.Builder
	g := New(Options{Token: "token", Users: fakeUsers{}, Logger: slog.New(slog.NewTextHandler(&out, nil))})
	now := time.Now()
	g.now = func() time.Time { return now }
	sendRequest(g.RequireDescribe, func(*http.Request) {}) // not a login attempt
	sendRequest(g.RequireDescribe, withBearerToken("token"))
	for range failureLogBurst + 5 {
		sendRequest(g.RequireDescribe, func(r *http.Request) { r.SetBasicAuth("admin", "guess") })
	}
	now = now.Add(time.Second)
	sendRequest(g.RequireDescribe, withBearerToken("guess"))
	if got := out.String(); strings.Count(got, "access.login_failed") != failureLogBurst+1 ||
		!strings.HasSuffix(got, "attempts=6\n") || strings.Contains(got, "guess") {
		t.Errorf("unexpected log:\n%s", got)
	}
}
