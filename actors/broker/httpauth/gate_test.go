package httpauth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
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

// node is where requests go.
var node = netip.MustParseAddrPort("127.0.0.1:9094")

// asked sends a request through what guards it, and returns its answer.
func asked(through func(http.HandlerFunc) http.HandlerFunc, change func(*http.Request)) *http.Response {
	r := httptest.NewRequest(http.MethodPost, "/", nil)
	r.RemoteAddr, r.Host = "127.0.0.1:4", "127.0.0.1:9094"
	change(r)
	w := httptest.NewRecorder()
	through(func(http.ResponseWriter, *http.Request) {})(w, r)
	return w.Result()
}

func bearing(token string) func(*http.Request) {
	return func(r *http.Request) { r.Header.Set("Authorization", "Bearer "+token) }
}

// written is the own token of the node that asked asks.
func written(t *testing.T) *OwnToken {
	t.Helper()
	own, err := WriteOwnToken(t.TempDir(), net.TCPAddrFromAddrPort(node))
	if err != nil {
		t.Fatal(err)
	}
	return own
}

// comesTo has a request arrive at an address of the node.
func comesTo(r *http.Request, at string) {
	*r = *r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(at))))
}

// users are two: admin, whose ACLs are those of authorized, and guest, who has none.
type users struct{}

func (users) Password(_ context.Context, _ netip.Addr, user, password string) (authz.Principal, error) {
	if (user != "admin" && user != "guest") || password != "secret" {
		return authz.Anonymous, errors.New("wrong user or password")
	}
	return authz.Principal{Type: "User", Name: user}, nil
}

func (users) Certificate(c *x509.Certificate) (authz.Principal, error) {
	if c.Subject.CommonName == "" {
		return authz.Anonymous, errors.New("no name")
	}
	return authz.Principal{Type: "User", Name: c.Subject.CommonName}, nil
}

// authorized lets admin change the cluster, and looker look at it.
type authorized struct{ authz.Open }

func (authorized) Allows(c authz.Client, o authz.Operation, r authz.Resource) bool {
	return r == authz.TheCluster && (c.Principal.Name == "admin" || c.Principal.Name == "looker" && o == authz.Describe)
}

// Who may look at a cluster with ACLs and who may change it are those whom ACLs let, however they
// prove who they are; and operators. No password and no token counts that came in the clear.
func TestACLsCountOverHTTP(t *testing.T) {
	own := written(t)
	g := New(Options{Token: "operators", LocalToken: own, Users: users{}, Access: func() authz.Authorizer { return authorized{} }})
	as := func(user, password string) func(*http.Request) {
		return func(r *http.Request) { r.SetBasicAuth(user, password) }
	}
	elsewhere := func(more func(*http.Request)) func(*http.Request) {
		return func(r *http.Request) { r.RemoteAddr, r.Host = "192.0.2.1:4", "broker.example:9094"; more(r) }
	}
	secure := func(certificate string, more func(*http.Request)) func(*http.Request) {
		return elsewhere(func(r *http.Request) {
			r.TLS = &tls.ConnectionState{}
			if certificate != "" {
				c := &x509.Certificate{}
				c.Subject.CommonName = certificate
				r.TLS.PeerCertificates = []*x509.Certificate{c}
			}
			more(r)
		})
	}
	nothing := func(*http.Request) {}
	for name, c := range map[string]struct {
		from         func(*http.Request)
		look, change int
	}{
		"nobody":                            {nothing, 401, 401},
		"a user who may":                    {as("admin", "secret"), 200, 200},
		"a user who may not":                {as("guest", "secret"), 403, 403},
		"a wrong password":                  {as("admin", "guess"), 401, 401},
		"the token of operators":            {bearing("operators"), 200, 200},
		"the node's own token":              {bearing(own.token), 200, 200},
		"the same, elsewhere":               {secure("", bearing(own.token)), 401, 401},
		"the same, at the node's address":   {secure("", func(r *http.Request) { bearing(own.token)(r); comesTo(r, "192.0.2.1:9094") }), 200, 200},
		"the same, from the next machine":   {secure("", func(r *http.Request) { bearing(own.token)(r); comesTo(r, "192.0.2.2:9094") }), 401, 401},
		"the same, by a proxy":              {func(r *http.Request) { bearing(own.token)(r); r.Header.Set("Via", "1.1 proxy") }, 401, 401},
		"another token":                     {bearing("guess"), 401, 401},
		"no token":                          {bearing(""), 401, 401},
		"nobody elsewhere":                  {elsewhere(nothing), 401, 403},
		"a user elsewhere, in the clear":    {elsewhere(as("admin", "secret")), 403, 403},
		"a token elsewhere, in the clear":   {elsewhere(bearing("operators")), 403, 403},
		"a user elsewhere, by TLS":          {secure("", as("admin", "secret")), 200, 200},
		"a token elsewhere, by TLS":         {secure("", bearing("operators")), 200, 200},
		"nobody elsewhere, by TLS":          {secure("", nothing), 401, 401},
		"a certificate":                     {secure("admin", nothing), 200, 200},
		"a certificate that may look":       {secure("looker", nothing), 200, 403},
		"another site in a user's browser":  {secure("", func(r *http.Request) { as("admin", "secret")(r); r.Header.Set("Sec-Fetch-Site", "cross-site") }), 200, 403},
		"another site, by an older browser": {secure("admin", func(r *http.Request) { r.Header.Set("Origin", "https://evil.example") }), 200, 403},
	} {
		if got := asked(g.RequireDescribe, c.from).StatusCode; got != c.look {
			t.Errorf("%s looks: %d, want %d", name, got, c.look)
		}
		if got := asked(g.RequireAlter, c.from).StatusCode; got != c.change {
			t.Errorf("%s changes something: %d, want %d", name, got, c.change)
		}
	}
}

// Where nobody is asked who they are, everybody looks; but no site whose name is pointed at this
// machine, by the browser of somebody on it.
func TestNoSiteLooksByItsOwnName(t *testing.T) {
	g := New(Options{HostAliases: []string{"kafka-1.example"}})
	for name, c := range map[string]struct {
		from, host string
		secure     bool
		want       int
	}{
		"such a name":             {"127.0.0.1:4", "evil.example:9094", false, 403},
		"such a name, version 6":  {"[::1]:4", "evil.example", false, 403},
		"no name":                 {"127.0.0.1:4", "", false, 200},
		"a name of the machine":   {"127.0.0.1:4", "localhost:9094", false, 200},
		"an address":              {"127.0.0.1:4", "192.0.2.7:9094", false, 200},
		"a name that clients use": {"127.0.0.1:4", "Kafka-1.example:9094", false, 200},
		"another machine":         {"192.0.2.1:4", "any.example:9094", false, 200},
		"a name that is proved":   {"127.0.0.1:4", "any.example:9094", true, 200},
	} {
		got := asked(g.RequireDescribe, func(r *http.Request) {
			if r.RemoteAddr, r.Host = c.from, c.host; c.secure {
				r.TLS = &tls.ConnectionState{}
			}
		}).StatusCode
		if got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// An authorizer that lets everybody look does not let such a site look. Who says who it is comes
// by any name, as by a proxy on this machine, and so do scrapes from other machines.
func TestNoSiteLooksAsNobody(t *testing.T) {
	everybody := authz.NewRules(authz.Settings{AllowEveryone: true})
	nothing := func(*http.Request) {}
	for name, c := range map[string]struct {
		by   authz.Authorizer
		host string
		more func(*http.Request)
		want int
	}{
		"such a name":               {everybody, "evil.example:9094", nothing, 403},
		"one that plays a proxy":    {everybody, "evil.example:9094", func(r *http.Request) { r.Header.Set("Via", "1.1 proxy") }, 403},
		"one that makes up a token": {everybody, "evil.example:9094", bearing("guess"), 401},
		"a name of the machine":     {everybody, "localhost:9094", nothing, 200},
		"a name that clients use":   {everybody, "kafka-1.example:9094", nothing, 200},
		"a scrape by a service":     {everybody, "troupe.svc:9094", func(r *http.Request) { r.RemoteAddr = "192.0.2.1:4" }, 200},
		"a user":                    {everybody, "proxy.example", func(r *http.Request) { r.SetBasicAuth("guest", "secret") }, 200},
		"an operator":               {everybody, "proxy.example", bearing("operators"), 200},
		"who is yet to log in":      {authorized{}, "proxy.example", nothing, 401},
	} {
		g := New(Options{Token: "operators", Users: users{}, HostAliases: []string{"kafka-1.example"}, Access: func() authz.Authorizer { return c.by }})
		if got := asked(g.RequireDescribe, func(r *http.Request) { r.Host = c.host; c.more(r) }).StatusCode; got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

// Programs on this machine are told where the node's own token is, and others are not; nobody is
// led to send another file.
func TestTheOwnToken(t *testing.T) {
	dir := t.TempDir()
	own, err := WriteOwnToken(dir, net.TCPAddrFromAddrPort(node))
	if err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(own.File); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info, err)
	}
	g := New(Options{Token: "secret", LocalToken: own})
	answer := asked(g.RequireAlter, func(*http.Request) {})
	token := ReadOwnToken(answer, node)
	if got := asked(g.RequireAlter, bearing(token)).StatusCode; got != http.StatusOK {
		t.Errorf("with the token %q that was pointed to: %d", token, got)
	}
	for who, comes := range map[string]func(*http.Request){
		"another machine": func(r *http.Request) { r.RemoteAddr = "192.0.2.1:4" },
		"one by a proxy":  func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") },
	} {
		far := asked(New(Options{LocalToken: own, Access: func() authz.Authorizer { return authorized{} }}).RequireDescribe, comes)
		if said := far.Header.Values("WWW-Authenticate"); far.StatusCode != http.StatusUnauthorized || strings.Contains(strings.Join(said, " "), "file") {
			t.Errorf("%s is told %q", who, said)
		}
	}
	secret := filepath.Join(dir, "id_rsa")
	for _, file := range []string{secret, filepath.Join(t.TempDir(), ownTokenFile)} {
		if err := os.WriteFile(file, []byte("a private key"), 0o600); err != nil {
			t.Fatal(err)
		}
		answer.Header.Set("WWW-Authenticate", `Bearer token_file="`+file+`"`)
		if got := ReadOwnToken(answer, node); got != "" {
			t.Errorf("%s is read: %q", file, got)
		}
	}
}

// The token is read for where its node listens, and for nowhere else.
func TestTheOwnTokenIsForItsNode(t *testing.T) {
	for _, c := range []struct {
		bound, peer string
		read        bool
	}{
		{"127.0.0.1:9094", "127.0.0.1:9094", true}, {"127.0.0.1:9094", "127.0.0.1:9095", false},
		{"127.0.0.1:9094", "127.0.0.2:9094", false}, {"127.0.0.1:9094", "[::1]:9094", false},
		{"[::]:9094", "127.0.0.1:9094", true}, {"[::]:9094", "[::1]:9094", true}, {"[::]:9094", "192.0.2.1:9094", false},
		{"0.0.0.0:9094", "127.0.0.1:9094", true}, {"0.0.0.0:9094", "[::1]:9094", false},
		{"192.0.2.1:9094", "127.0.0.1:9094", false},
	} {
		own, err := WriteOwnToken(t.TempDir(), net.TCPAddrFromAddrPort(netip.MustParseAddrPort(c.bound)))
		if err != nil {
			t.Fatal(err)
		}
		g := New(Options{Token: "secret", LocalToken: own})
		answer, peer := asked(g.RequireAlter, func(*http.Request) {}), netip.MustParseAddrPort(c.peer)
		if got := ReadOwnToken(answer, peer); (got != "") != c.read {
			t.Errorf("the token of %s, for %s: %q", c.bound, c.peer, got)
		}
		// the command line of an older build sends all that is in the file
		text, err := os.ReadFile(own.File)
		if got := asked(g.RequireAlter, bearing(strings.TrimSpace(string(text)))).StatusCode; err != nil || got != http.StatusOK {
			t.Errorf("the file of %s as a whole: %d, %v", c.bound, got, err)
		}
		if err := os.WriteFile(own.File, []byte(ownPrefix+"OLDER\n"), 0o600); err != nil || ReadOwnToken(answer, peer) != "" {
			t.Errorf("a token that does not say where its node is, is read for %s: %v", c.peer, err)
		}
	}
}

// What changes something is taken at a bounded rate, and so are guesses of the token, which keep
// nobody out who has it at another address; looks are not counted.
func TestChangesComeAtABoundedRate(t *testing.T) {
	now := time.Unix(1000, 0)
	g := New(Options{Token: "secret"})
	g.now = func() time.Time { return now }
	count := func(address, token string) (taken int) {
		for range 2 * changeBurst {
			if answer := asked(g.RequireAlter, func(r *http.Request) { from(address)(r); bearing(token)(r) }); answer.StatusCode != http.StatusTooManyRequests {
				taken++
			} else if answer.Header.Get("Retry-After") == "" {
				t.Fatal("it is not said when to try again")
			}
		}
		return taken
	}
	for _, step := range []struct {
		after   time.Duration
		guesses int
		changes int
	}{
		{0, failureBurst, changeBurst},
		{time.Second, failuresPerSecond, changesPerSecond},
		{time.Hour, failureBurst, changeBurst},
		{-time.Hour, 0, 0}, // by a clock that went back
	} {
		now = now.Add(step.after)
		if n := count("192.0.2.1:4", "guessed"); n != step.guesses {
			t.Errorf("%s later %d guesses, want %d", step.after, n, step.guesses)
		}
		if n := count("127.0.0.1:4", "secret"); n != step.changes {
			t.Errorf("%s later %d changes, want %d", step.after, n, step.changes)
		}
	}
}

// Who brings no token guesses none: however often strangers ask, a program on this machine is told
// where the node's own token is.
func TestStrangersKeepNobodyOut(t *testing.T) {
	own := written(t)
	g := New(Options{LocalToken: own, Access: func() authz.Authorizer { return authorized{} }})
	for range 3 * changeBurst {
		asked(g.RequireDescribe, func(r *http.Request) { r.RemoteAddr = "192.0.2.1:4" })
	}
	if answer := asked(g.RequireDescribe, func(*http.Request) {}); ReadOwnToken(answer, node) == "" {
		t.Errorf("it is told %s", answer.Status)
	}
}

// What a proxy on this machine passes on is not from this machine.
func TestAProxyIsNotThisMachine(t *testing.T) {
	passed := func(r *http.Request) { r.Header.Set("X-Forwarded-For", "192.0.2.1") }
	if got := asked(New(Options{}).RequireAlter, passed).StatusCode; got != http.StatusUnauthorized {
		t.Errorf("a change: %d", got)
	}
	if got := asked(RequireLocal, passed).StatusCode; got != http.StatusForbidden {
		t.Errorf("what only this machine may see: %d", got)
	}
	both := func(r *http.Request) { bearing("secret")(r); passed(r) }
	if got := asked(New(Options{Token: "secret"}).RequireAlter, both).StatusCode; got != http.StatusOK {
		t.Errorf("a change with the token: %d", got)
	}
}
