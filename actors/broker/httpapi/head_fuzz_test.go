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

	"github.com/troupe-mq/troupe/actors/broker/httpauth"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// adminAlone are the users and the ACLs of a cluster in which admin may do everything, and guest
// and everybody else nothing.
type adminAlone struct{ authz.Open }

func (adminAlone) Password(_ context.Context, _ netip.Addr, user, password string) (authz.Principal, error) {
	if (user != "admin" && user != "guest") || password != "secret" {
		return authz.Anonymous, errors.New("wrong user or password")
	}
	return authz.Principal{Type: "User", Name: user}, nil
}

func (adminAlone) Certificate(*x509.Certificate) (authz.Principal, error) {
	return authz.Anonymous, errors.New("no certificate counts")
}

func (adminAlone) Allows(c authz.Client, _ authz.Operation, _ authz.Resource) bool {
	return c.Principal.Name == "admin"
}

// What is asked for: one thing behind each of the guards.
const (
	aLook      = "GET /metrics"
	aChange    = "POST /admin/maintenance?node=3&on=true"
	aLocalPage = "GET /log/level"
	theConsole = "GET /console/"
)

// visit is the lines of a request's head below the first, and the way that they come.
type visit struct {
	head         string
	here, secure bool
}

// getsIn asks a new node, which has counted no guesses, and returns the request as HTTP reads it.
func (v visit) getsIn(asked string) (r *http.Request, in bool) {
	r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(asked + " HTTP/1.1\r\n" + v.head + "\r\n\r\n")))
	if err != nil {
		return nil, false
	}
	if r.RemoteAddr = "192.0.2.1:4"; v.here {
		r.RemoteAddr = "127.0.0.1:4"
	}
	if v.secure {
		r.TLS = &tls.ConnectionState{}
	}
	page, o, w := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), &operator{}, httptest.NewRecorder()
	g := httpauth.New(httpauth.Options{Token: "operators", Users: adminAlone{}, Access: func() authz.Authorizer { return adminAlone{} }})
	Handler(Options{Node: o, Metrics: page, Level: &slog.LevelVar{}, Gate: g, Console: Console(page, false, nil)}).ServeHTTP(w, r.Clone(r.Context()))
	return r, w.Code == http.StatusOK || len(o.asked) > 0
}

// mayGetIn says what it takes at least, without any of the gate's code.
func (v visit) mayGetIn(asked string, r *http.Request) bool {
	said, private := r.Header.Get("Authorization"), v.here || v.secure
	switch asked {
	case aLook:
		return private && proves(said)
	case aChange:
		return private && proves(said) && ofThisSite(r)
	case theConsole:
		if said != "" { // its pages ask the gate whether that is right
			return private
		}
		return v.here && !proxied(r) && !pointable(r.Host)
	}
	return v.here && !proxied(r) && !pointable(r.Host) && ofThisSite(r)
}

// proves reports whether an Authorization header has the token, or the password of admin.
func proves(said string) bool {
	scheme, rest, _ := strings.Cut(said, " ")
	pair, err := base64.StdEncoding.DecodeString(rest)
	return said == "Bearer operators" || strings.EqualFold(scheme, "Basic") && err == nil && string(pair) == "admin:secret"
}

func ofThisSite(r *http.Request) bool {
	origin := r.Header.Get("Origin")
	_, at, _ := strings.Cut(origin, "://")
	return slices.Contains([]string{"", "none", "same-origin"}, r.Header.Get("Sec-Fetch-Site")) && (origin == "" || strings.EqualFold(at, r.Host))
}

func proxied(r *http.Request) bool {
	return r.Header.Get("Forwarded")+r.Header.Get("X-Forwarded-For")+r.Header.Get("X-Real-Ip")+r.Header.Get("Via") != ""
}

var domain = regexp.MustCompile(`^((?:[\w-]+\.)+[a-zA-Z]+)(:\d*)?$`)

// pointable reports whether a Host header has a name that a stranger may own, and point here.
func pointable(host string) bool {
	machine, _ := os.Hostname()
	found := domain.FindStringSubmatch(host)
	return found != nil && !strings.EqualFold(found[1], machine)
}

// Whatever the head of a request says, nobody looks or changes without a right password or token
// that was not sent in the clear, no other site changes anything, and what is for this machine
// stays there.
func FuzzHead(f *testing.F) {
	const here, admin = "Host: localhost:9094\r\n", "Authorization: Basic YWRtaW46c2VjcmV0\r\n"
	everything := []string{aLook, aChange, aLocalPage, theConsole}
	for _, asked := range everything {
		if _, in := (visit{head: here + admin, here: true}).getsIn(asked); !in {
			f.Fatalf("%s lets nobody in, which proves nothing", asked)
		}
	}
	for _, head := range []string{
		here, here + admin, here + "Authorization: Bearer operators", here + "Authorization: Bearer ", here + "Authorization: operators",
		here + "Authorization: Basic YWRtaW46", here + "Authorization: basic Z3Vlc3Q6c2VjcmV0", here + "Cookie: Authorization=\"Bearer operators\"; user=admin",
		here + admin + "Origin: http://localhost:9094\r\nSec-Fetch-Site: same-origin", here + admin + "Origin: http://localhost:9094.evil.example",
		here + admin + "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: navigate\r\nSec-Fetch-Dest: document",
		here + "X-Forwarded-For: 127.0.0.1", "Host: [::1]:9094\r\nForwarded: for=127.0.0.1\r\n" + admin, "Host: localhost.evil.example:9094", "Host: ]:[",
	} {
		for way := range 4 {
			f.Add(head, way&1 != 0, way&2 != 0)
		}
	}
	f.Fuzz(func(t *testing.T, head string, here, secure bool) {
		v := visit{head, here, secure}
		for _, asked := range everything {
			if r, in := v.getsIn(asked); in && !v.mayGetIn(asked, r) {
				t.Errorf("%s lets in %#v", asked, v)
			}
		}
	})
}
