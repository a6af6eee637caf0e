// Package httpauth decides who may ask a node what over HTTP: by the same users, certificates and ACLs
// as over Kafka's protocol, and by tokens for operators and their programs.
//
// Where the cluster has an authorizer, looking at it needs Describe of the cluster and changing it
// Alter. Where it has none, everybody looks, as everybody reads every topic; changes are taken from
// this machine, or with the token if one is configured. No other site that somebody's browser looks
// at changes anything, and no password or token is taken that crossed a network in the clear.
//
// Begin to read at Gate.Who. Pages ask Gate.Look and Gate.Change for the whole cluster, and
// Gate.May for anything else.
package httpauth

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// Changes are taken at this rate, from all who ask together: far more than operators and their
// scripts need, far less than it takes to keep the metadata busy. Requests that are refused take
// nothing of it.
const (
	changesPerSecond = 10
	changesAtOnce    = 50
)

// Users are those of the cluster. Safe for any goroutine.
type Users interface {
	// Password returns whose a password is. Guesses are bounded by where they come from.
	Password(ctx context.Context, from netip.Addr, user, password string) (authz.Principal, error)
	// Certificate returns whose a certificate is that TLS has taken.
	Certificate(*x509.Certificate) (authz.Principal, error)
}

// Options are what a gate is made with. The zero value is for a node on which everybody may do
// everything from its own machine.
type Options struct {
	Token string // that operators bear; empty: none
	// Own is a token for programs that can read the files of the node, and where it stands there;
	// nil: none.
	Own *OwnToken
	// Access returns who may do what as of now; nil: everybody everything.
	Access func() authz.Authorizer
	Users  Users // nil: there are none
	// Names are what others call this node, beside the names and addresses of its machine.
	Names []string
	Audit *audit.Log
}

// Gate lets requests through. All methods are safe for any goroutine.
type Gate struct {
	options Options
	changes *rate.Limiter
	guesses guesses
	now     func() time.Time
}

// New makes a gate.
func New(o Options) *Gate {
	if o.Access == nil {
		o.Access = func() authz.Authorizer { return authz.Open{} }
	}
	return &Gate{options: o, now: time.Now, changes: rate.NewLimiter(changesPerSecond, changesAtOnce)}
}

// Visitor is who asks.
type Visitor struct {
	authz.Client
	// Operator is one who bears a token of the node, and may do everything.
	Operator bool
}

// Refusal is why a request is not let through, as it is answered.
type Refusal struct {
	Code int // of HTTP
	Why  string
}

func (r *Refusal) Error() string { return r.Why }

func refuse(code int, format string, a ...any) *Refusal {
	return &Refusal{code, fmt.Sprintf(format, a...)}
}

// nobody is whoever has not said who they are.
func nobody(r *http.Request) Visitor {
	return Visitor{Client: authz.Client{Principal: authz.Anonymous, Host: remoteOf(r)}}
}

// Who returns who asks: an operator by a token, a user by a password or a certificate, otherwise
// nobody (authz.Anonymous). What is wrong is refused, never taken for nobody's.
func (g *Gate) Who(r *http.Request) (Visitor, *Refusal) {
	v := nobody(r)
	user, password, basic := r.BasicAuth()
	said := r.Header.Get("Authorization")
	switch {
	case said != "" && r.TLS == nil && !here(r):
		return v, refuse(http.StatusForbidden, "passwords and tokens are taken from this machine only, or over TLS (metrics.listen: https://…): this one has crossed the network in the clear")
	case basic && g.options.Users != nil:
		p, err := g.options.Users.Password(r.Context(), v.Host, user, password)
		if err != nil {
			return v, refuse(http.StatusUnauthorized, "%v", err)
		}
		v.Principal = p
	case said != "":
		if refusal := g.token(r); refusal != nil {
			return v, refusal
		}
		v.Operator = true
	case r.TLS != nil && len(r.TLS.PeerCertificates) > 0 && g.options.Users != nil:
		p, err := g.options.Users.Certificate(r.TLS.PeerCertificates[0])
		if err != nil {
			return v, refuse(http.StatusForbidden, "%v", err)
		}
		v.Principal = p
	}
	return v, nil
}

// token refuses a request whose token is not the node's. Who has guessed too often is refused
// whatever it bears, or it would learn when it is right; but for the node's own token, which is
// too long to be guessed.
func (g *Gate) token(r *http.Request) *Refusal {
	if g.bearsOwn(r) {
		return nil
	}
	right := bears(r, g.options.Token)
	switch {
	case !g.guesses.try(r, g.now(), right):
		return refuse(http.StatusTooManyRequests, "too many wrong tokens have come from this address: try again in a second")
	case !right:
		return refuse(http.StatusUnauthorized, "this is not a token of this node (admin.token; --token, TROUPE_ADMIN_TOKEN)")
	}
	return nil
}

// bearsOwn reports whether a request has the node's own token, and is from where that counts.
func (g *Gate) bearsOwn(r *http.Request) bool {
	return (here(r) || fromOwnAddress(r)) && !Forwarded(r) && bears(r, g.options.Own.text())
}

// fromOwnAddress reports whether a request comes from the address that it was sent to, as do those
// of the node's machine where the node does not listen on loopback.
func fromOwnAddress(r *http.Request) bool {
	to, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return ok && to.AddrPort().Addr().Unmap() == remoteOf(r)
}

// bears reports whether a request has a token, in a time that tells nothing of the token. Nobody
// has an empty one.
func bears(r *http.Request, token string) bool {
	said, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	got, want := sha256.Sum256([]byte(said)), sha256.Sum256([]byte(token))
	return subtle.ConstantTimeCompare(got[:], want[:]) == 1 && ok && token != ""
}

var tooMany = &Refusal{http.StatusTooManyRequests, "too many changes at once: try again in a second"}

// May reports whether a visitor may do an operation to a resource.
func (g *Gate) May(v Visitor, o authz.Operation, r authz.Resource) bool {
	return v.Operator || g.options.Access().Allows(v.Client, o, r)
}

// open reports whether everybody may do everything, as far as ACLs go.
func (g *Gate) open() bool {
	_, open := g.options.Access().(authz.Open)
	return open
}

// Look lets through who may see how the cluster is.
func (g *Gate) Look(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if g.open() {
			g.through(w, r, g.rebound(r), next)
			return
		}
		v, refusal := g.Who(r)
		if refusal == nil && !g.May(v, authz.Describe, authz.TheCluster) {
			refusal = g.denied(v, "see how the cluster is", authz.Describe)
		}
		if refusal == nil && r.Header.Get("Authorization") == "" { // ACLs let nobody in particular look
			refusal = g.rebound(r)
		}
		g.note(r, v, authz.Describe, refusal)
		g.through(w, r, refusal, next)
	}
}

// rebound refuses what a page may have caused, where nobody has proved who they are: a site that
// points its own name at this machine (DNS rebinding) reads what a browser here is answered. Over
// TLS the name is proved by the certificate, and a request without a name is of no browser. A
// browser elsewhere cannot be told from a scrape by the name of a service, and is let through.
func (g *Gate) rebound(r *http.Request) *Refusal {
	if r.TLS != nil || !here(r) || r.Host == "" || ownName(r.Host, g.options.Names...) {
		return nil
	}
	return refuse(http.StatusForbidden, "from this machine only under a name or address of this node: %s is none", r.Host)
}

// Change lets through who may change the cluster, at a bounded rate, and no other site.
func (g *Gate) Change(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, refusal := g.mayChange(r)
		g.note(r, v, authz.Alter, refusal)
		g.through(w, r, refusal, next)
	}
}

// note has the audit log know what was decided of the cluster as a whole.
func (g *Gate) note(r *http.Request, v Visitor, o authz.Operation, refusal *Refusal) {
	noted(r, refusal)
	if v.Operator {
		v.Principal = operator
	}
	g.options.Audit.Note(audit.Decision{
		Client: v.Client, Service: "HTTP", API: r.Method + " " + r.URL.Path, Operation: o, Resource: authz.TheCluster, Allowed: refusal == nil,
	})
}

// operator is who the audit log says that bears a token of the node.
var operator = authz.Principal{Type: "Operator", Name: "token"}

func (g *Gate) mayChange(r *http.Request) (Visitor, *Refusal) {
	if r.TLS == nil || here(r) { // over TLS the name is proved by the certificate
		if why := Foreign(r); why != "" {
			return nobody(r), refuse(http.StatusForbidden, "changes are taken %s", why)
		}
	} else if why := otherSite(r); why != "" {
		return nobody(r), refuse(http.StatusForbidden, "changes are taken %s", why)
	}
	v, refusal := g.Who(r)
	switch {
	case refusal != nil:
		return v, refusal
	case v.Operator:
	case g.open() && g.options.Token != "":
		return v, refuse(http.StatusUnauthorized, "this node takes changes only with its admin.token (--token, TROUPE_ADMIN_TOKEN)")
	case g.open() && (!here(r) || Forwarded(r)):
		return v, refuse(http.StatusUnauthorized, "this node takes changes from its own machine only, or with its admin.token (--token, TROUPE_ADMIN_TOKEN)")
	case !g.May(v, authz.Alter, authz.TheCluster):
		return v, g.denied(v, "change the cluster", authz.Alter)
	}
	if !g.changes.AllowN(g.now(), 1) {
		return v, tooMany
	}
	return v, nil
}

// denied refuses who is known and may not, or asks who it is.
func (g *Gate) denied(v Visitor, what string, o authz.Operation) *Refusal {
	if v.Principal == authz.Anonymous {
		return refuse(http.StatusUnauthorized, "who are you? To %s takes a user who may %s it, or a token of this node (--token, TROUPE_ADMIN_TOKEN)", what, o)
	}
	return refuse(http.StatusForbidden, "%s may not %s: that takes an ACL for %s of the cluster", v.Principal, what, o)
}

// through answers a refusal, or lets a request through.
func (g *Gate) through(w http.ResponseWriter, r *http.Request, refusal *Refusal, next http.HandlerFunc) {
	if refusal == nil {
		next(w, r)
		return
	}
	switch refusal.Code {
	case http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "1")
	case http.StatusUnauthorized:
		g.challenge(w, r)
	}
	http.Error(w, refusal.Why, refusal.Code)
}

// challenge says how to prove who one is; to programs on this machine also where the node's own
// token is.
func (g *Gate) challenge(w http.ResponseWriter, r *http.Request) {
	bearer := "Bearer"
	if g.options.Own != nil && Foreign(r) == "" && !Forwarded(r) {
		bearer += fmt.Sprintf(" token_file=%q", g.options.Own.File)
	}
	w.Header().Add("WWW-Authenticate", bearer)
	if g.options.Users != nil && !g.open() {
		w.Header().Add("WWW-Authenticate", `Basic realm="troupe", charset="UTF-8"`)
	}
}
