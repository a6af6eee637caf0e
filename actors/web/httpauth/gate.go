// Package httpauth authenticates and authorizes HTTP requests. It uses the same users, certificates
// and ACLs as the Kafka listeners, and also accepts admin bearer tokens.
//
// If an admin token is configured or Options.RequireAuthentication is set, anonymous requests are
// rejected, even from the local machine. With an authorizer, reading cluster state requires the
// Describe permission on the cluster and changing it requires Alter. Without an authorizer, changes
// require an admin token or, on a node without any security, a local request. Cross-site changes
// and credentials sent over an unencrypted network are always rejected.
//
// Gate.Authenticate identifies the caller. Gate.RequireDescribe and Gate.RequireAlter protect
// cluster-wide endpoints, and Gate.Allows checks other resources.
package httpauth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
)

// Rate limit for mutating requests, shared by all callers. It is ample for operators and scripts
// but too low to overload the metadata Raft group. Denied requests do not count.
const (
	changesPerSecond = 10
	changeBurst      = 50
)

// Rate limit for logging failed logins, shared by all callers.
const (
	failureLogsPerSecond = 1
	failureLogBurst      = 10
)

// tokenUser is the Basic authentication user name whose password is an admin token. Browsers cannot
// send bearer tokens.
const tokenUser = "admin.token"

// Users authenticates the cluster's users. Implementations must be safe for concurrent use.
type Users interface {
	// AuthenticatePassword verifies a user's password and returns the principal. Attempts are rate limited by
	// source address.
	AuthenticatePassword(ctx context.Context, from netip.Addr, user, password string) (authz.Principal, error)
	// AuthenticateCertificate returns the principal for a client certificate that TLS has verified.
	AuthenticateCertificate(*x509.Certificate) (authz.Principal, error)
}

// Options configures a Gate. The zero value allows all reads, and changes from the local machine.
type Options struct {
	Token string // admin bearer token; empty if not configured
	// RequireAuthentication rejects anonymous callers regardless of ACLs. A Token implies it, unless
	// TokenOptional is set.
	RequireAuthentication, TokenOptional bool
	// RequireRemoteAuthentication rejects anonymous callers on other machines or behind a proxy,
	// regardless of ACLs.
	RequireRemoteAuthentication bool
	// DistrustLocalChanges grants a change nothing for its loopback address, because a proxy on this
	// machine need not identify itself. Local programs then use LocalToken.
	DistrustLocalChanges bool
	// LocalToken, if not nil, is an admin token for programs that can read the node's data
	// directory.
	LocalToken *LocalToken
	// Access returns the current authorizer. If nil, ACLs allow all operations.
	Access func() authz.Authorizer
	Users  Users  // nil disables password and certificate authentication
	Tokens Tokens // applies only to AuthenticateClient
	// HostAliases lists the node's host names other than the machine's own.
	HostAliases []string
	Audit       *audit.Log
	Logger      *slog.Logger // receives administrative changes and failed logins; nil disables logging
}

// Gate enforces access control for HTTP requests. Its methods are safe for concurrent use.
type Gate struct {
	options       Options
	changeLimiter *rate.Limiter
	tokenFailures tokenFailureLimiter
	now           func() time.Time

	failureLogLimiter *rate.Limiter
	unloggedFailures  atomic.Int64
}

// New returns a Gate with the given options.
func New(o Options) *Gate {
	if o.Access == nil {
		o.Access = func() authz.Authorizer { return authz.AllowAll{} }
	}
	tokenRequired := o.Token != "" && !o.TokenOptional
	o.RequireAuthentication = o.RequireAuthentication || tokenRequired

	return &Gate{
		options: o, now: time.Now, changeLimiter: rate.NewLimiter(changesPerSecond, changeBurst),
		failureLogLimiter: rate.NewLimiter(failureLogsPerSecond, failureLogBurst),
	}
}

// Caller is the identity of an HTTP client.
type Caller struct {
	authz.Client
	// IsAdmin is true if the caller presented an admin token, which grants all permissions.
	IsAdmin bool
}

// Denial is the status and message of a rejected request.
type Denial struct {
	Code   int // HTTP status code
	Reason string
	// needsToken means that the caller's credentials are valid, but only an admin token suffices.
	needsToken bool
}

func (d *Denial) Error() string { return d.Reason }

func newDenial(code int, format string, a ...any) *Denial {
	return &Denial{Code: code, Reason: fmt.Sprintf(format, a...)}
}

// anonymousCaller returns the unauthenticated identity for r.
func anonymousCaller(r *http.Request) Caller {
	return Caller{Client: authz.Client{Principal: authz.Anonymous, Host: remoteAddr(r)}}
}

// Authenticate identifies the caller by admin token, password or client certificate. A request
// without credentials is anonymous, or denied if authentication is required. Invalid credentials
// are denied, never treated as anonymous. The request's memory is then charged to the caller.
func (g *Gate) Authenticate(r *http.Request) (Caller, *Denial) {
	v, denial := g.identifyCaller(r)
	hasCredentials := r.Header.Get("Authorization") != "" || hasClientCertificate(r)
	if denial != nil && hasCredentials {
		g.logFailedLogin(r, denial)
	}

	if denial == nil {
		reqmem.SetTenant(r.Context(), g.TenantOf(v))
	}
	return v, denial
}

func hasClientCertificate(r *http.Request) bool {
	return r.TLS != nil && len(r.TLS.PeerCertificates) > 0
}

// logFailedLogin omits the user name, which can be a misplaced password or token.
func (g *Gate) logFailedLogin(r *http.Request, denial *Denial) {
	if g.options.Logger == nil {
		return
	}
	if !g.failureLogLimiter.AllowN(g.now(), 1) {
		g.unloggedFailures.Add(1)
		return
	}

	g.options.Logger.Warn("failed to authenticate HTTP client", "event", "access.login_failed", "client", r.RemoteAddr,
		"route", r.Pattern, "error", denial.Reason, "attempts", g.unloggedFailures.Swap(0)+1)
}

func (g *Gate) identifyCaller(r *http.Request) (Caller, *Denial) {
	v := anonymousCaller(r)
	user, password, basic := r.BasicAuth()
	credentials := r.Header.Get("Authorization")

	switch {
	case credentials != "" && r.TLS == nil && !isLoopbackRequest(r):
		return v, newDenial(http.StatusForbidden,
			"credentials were sent unencrypted; remote authentication requires TLS (set "+
				"http.listen to an https:// address)")
	case basic && user != tokenUser && g.options.Users != nil:
		p, err := g.options.Users.AuthenticatePassword(r.Context(), v.Host, user, password)
		if err != nil {
			return v, newDenial(http.StatusUnauthorized, "%v", err)
		}
		v.Principal = p
	case credentials != "":
		if denial := g.verifyToken(r); denial != nil {
			return v, denial
		}
		v.IsAdmin = true
	case hasClientCertificate(r) && g.options.Users != nil:
		p, err := g.options.Users.AuthenticateCertificate(r.TLS.PeerCertificates[0])
		if err != nil {
			return v, newDenial(http.StatusForbidden, "%v", err)
		}
		v.Principal = p
	case g.options.RequireAuthentication:
		return v, newDenial(http.StatusUnauthorized,
			"authentication required: log in as a Kafka user, or pass the admin token with --token or "+
				"TROUPE_ADMIN_TOKEN, or as the password of the user %s; on the node's machine, the token in "+
				"DATA_DIR/%s is also valid; http.allow.anonymous lifts this requirement if a Kafka listener "+
				"accepts anonymous clients and admin.token is not set", tokenUser, LocalTokenFile)
	case g.reliesOnLocalAddress(r):
		return v, newDenial(http.StatusUnauthorized,
			"authentication required for changes on a secured node, even from its own machine: run the command "+
				"as the node's user, log in as %s with the password in DATA_DIR/%s, or, if the node has an "+
				"authorizer, log in as a Kafka user with Alter on the cluster",
			tokenUser, LocalTokenFile)
	case g.rejectsAnonymous(r):
		return v, newDenial(http.StatusUnauthorized,
			"authentication required, because a Kafka listener requires it or none is externally reachable; "+
				"log in as a Kafka user, or set http.allow.anonymous to true on this node "+
				"(TROUPE_HTTP_ALLOW_ANONYMOUS=true)")
	}

	return v, nil
}

// rejectsAnonymous reports whether r needs credentials regardless of ACLs.
func (g *Gate) rejectsAnonymous(r *http.Request) bool {
	return g.options.RequireAuthentication || (g.options.RequireRemoteAuthentication && isRemoteOrProxied(r))
}

// reliesOnLocalAddress reports whether r, which has no credentials, is a change that could be
// allowed only because it appears to be local.
func (g *Gate) reliesOnLocalAddress(r *http.Request) bool {
	isChange := r.Method != http.MethodGet && r.Method != http.MethodHead
	if !g.options.DistrustLocalChanges || !isChange || isRemoteOrProxied(r) {
		return false
	}

	rules, hasACLs := g.options.Access().(*authz.Rules)
	return g.options.RequireRemoteAuthentication || (hasACLs && rules.HasHostACLs(authz.Anonymous))
}

func isRemoteOrProxied(r *http.Request) bool {
	return !isLoopbackRequest(r) || IsForwarded(r)
}

// verifyToken checks the request's admin token. After too many failures from one source it denies
// even the correct token, so that further guesses reveal nothing. The local token is exempt,
// because it is too long to guess.
func (g *Gate) verifyToken(r *http.Request) *Denial {
	if g.hasLocalToken(r) {
		return nil
	}

	valid := hasToken(r, g.options.Token)
	withinLimit := g.tokenFailures.allowAttempt(r, g.now(), valid)
	switch {
	case !withinLimit:
		return newDenial(http.StatusTooManyRequests, "too many invalid tokens from this address; retry in one second")
	case !valid:
		return newDenial(http.StatusUnauthorized,
			"invalid admin token; pass this node's admin.token with --token or TROUPE_ADMIN_TOKEN")
	}
	return nil
}

// hasLocalToken reports whether r is a direct request from this machine with the local token.
func (g *Gate) hasLocalToken(r *http.Request) bool {
	isSameMachine := isLoopbackRequest(r) || isFromListenerAddress(r)
	return isSameMachine && !IsForwarded(r) && hasToken(r, g.options.LocalToken.valueOrEmpty())
}

// isFromListenerAddress reports whether r's source and destination addresses are equal. This
// identifies local requests to a non-loopback listener.
func isFromListenerAddress(r *http.Request) bool {
	to, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return ok && to.AddrPort().Addr().Unmap() == remoteAddr(r)
}

// hasToken compares the request's admin token with token in constant time. An empty token
// never matches.
func hasToken(r *http.Request, token string) bool {
	credentials, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if user, password, _ := r.BasicAuth(); user == tokenUser {
		credentials, ok = password, true
	}

	// ConstantTimeCompare returns early if the lengths differ. Hashes have equal lengths.
	got, want := sha256.Sum256([]byte(credentials)), sha256.Sum256([]byte(token))
	return subtle.ConstantTimeCompare(got[:], want[:]) == 1 && ok && token != ""
}

var changeRateExceeded = &Denial{
	Code:   http.StatusTooManyRequests,
	Reason: "too many changes: admin API rate limit exceeded; retry in one second",
}

var localTokenRequired = &Denial{
	Code: http.StatusUnauthorized,
	Reason: "changes on a secured node without an authorizer require an admin token: run the command as the " +
		"node's user, or pass DATA_DIR/" + LocalTokenFile + " with --token or TROUPE_ADMIN_TOKEN",
	needsToken: true,
}

// Allows reports whether the caller may perform the operation on the resource.
func (g *Gate) Allows(v Caller, o authz.Operation, r authz.Resource) bool {
	return g.AuthorizerFor(v).Allows(v.Client, o, r)
}

// hasNoAuthorizer reports whether ACL enforcement is disabled.
func (g *Gate) hasNoAuthorizer() bool {
	_, open := g.options.Access().(authz.AllowAll)
	return open
}

// RequireDescribe wraps next to require the Describe permission on the cluster. Responses grow with
// the cluster, so it also limits each caller's concurrent calls of next.
func (g *Gate) RequireDescribe(next http.HandlerFunc) http.HandlerFunc {
	slots := httplimit.NewSlots()
	return func(w http.ResponseWriter, r *http.Request) {
		if g.hasNoAuthorizer() && !g.rejectsAnonymous(r) {
			g.serveOrDeny(w, r, g.checkDNSRebinding(r), withSlot(slots, anonymousCaller(r), next))
			return
		}

		v, denial := g.Authenticate(r)
		if denial == nil && !g.Allows(v, authz.Describe, authz.ClusterResource) {
			denial = g.permissionDenial(v, "view cluster status", authz.Describe)
		}
		if denial == nil && r.Header.Get("Authorization") == "" { // ACLs allow anonymous access
			denial = g.checkDNSRebinding(r)
		}

		g.AuditDecision(r, v, authz.Describe, denial)
		g.serveOrDeny(w, r, denial, withSlot(slots, v, next))
	}
}

// RequireLocalDescribe combines RequireLocal and RequireDescribe. A loopback address alone does not
// identify the caller, which may be any local user or a proxy that adds no headers.
func (g *Gate) RequireLocalDescribe(next http.HandlerFunc) http.HandlerFunc {
	return RequireLocal(g.RequireDescribe(next))
}

// checkDNSRebinding denies a local plaintext request with an unknown Host header. A website that
// resolves its own name to this machine could otherwise read unauthenticated responses through a
// local browser.
//
// Remote requests are allowed because they are indistinguishable from scrapes that use a service
// name.
func (g *Gate) checkDNSRebinding(r *http.Request) *Denial {
	if !isLoopbackRequest(r) {
		return nil
	}
	return g.checkHost(r)
}

// checkHost denies a plaintext request whose Host header does not name this node. TLS requests
// are safe because the certificate authenticates the name, and browsers always send a Host.
func (g *Gate) checkHost(r *http.Request) *Denial {
	if r.TLS != nil || r.Host == "" || isLocalHostName(r.Host, g.options.HostAliases...) {
		return nil
	}
	return newDenial(http.StatusForbidden, "invalid Host header: %s is not a name or address of this node", r.Host)
}

// RequireAlter wraps next to require permission to change the cluster. It also applies the rate
// limit and rejects cross-site requests.
func (g *Gate) RequireAlter(next http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		v, denial := g.authorizeChange(r)
		g.writeAuditEvent(r, v, authz.Alter, denial)
		if denial != nil {
			g.logDeniedChange(r, v, denial)
		}

		g.serveOrDeny(w, r, denial, func(w http.ResponseWriter, r *http.Request) { g.serveChange(w, r, v, next) })
	}
}

// writeAuditEvent records an authorization decision on the cluster resource.
func (g *Gate) writeAuditEvent(r *http.Request, v Caller, o authz.Operation, denial *Denial) {
	if g.isTokenDiscovery(r, denial) {
		markDenialAudited(r, denial)
		return
	}
	g.auditResource(r, v, o, authz.ClusterResource, denial)
}

// isTokenDiscovery reports whether a denial only directs the client to the local token. The client
// then repeats the request, with or without the token, and the result of that attempt is logged.
func (g *Gate) isTokenDiscovery(r *http.Request, denial *Denial) bool {
	if denial == nil || denial.Code != http.StatusUnauthorized || r.Header.Get(tokenDiscoveryHeader) == "" {
		return false
	}

	needsToken := r.Header.Get("Authorization") == "" || denial.needsToken
	return needsToken && g.LocalTokenChallenge(r) != ""
}

func (g *Gate) auditResource(r *http.Request, v Caller, o authz.Operation, resource authz.Resource, denial *Denial) {
	markDenialAudited(r, denial)

	isChange := o == authz.Alter || o == authz.AlterConfigs || o == authz.Delete
	d := auditRequest(r, v, o)
	d.Resource, d.Allowed, d.IsExempt = resource, denial == nil, denial == nil && isChange
	g.options.Audit.Record(d)
}

// auditRequest returns the fields of an audit event that identify a request.
func auditRequest(r *http.Request, v Caller, o authz.Operation) audit.Decision {
	if v.IsAdmin {
		v.Principal = adminPrincipal
	}
	return audit.Decision{Client: v.Client, Service: "HTTP", API: r.Method + " " + r.URL.Path, Operation: o}
}

// adminPrincipal represents admin token holders in the audit log.
var adminPrincipal = authz.Principal{Type: "Operator", Name: "token"}

func (g *Gate) authorizeChange(r *http.Request) (Caller, *Denial) {
	if r.TLS == nil || isLoopbackRequest(r) { // with TLS, the certificate authenticates the host name
		if reason := NonLocalReason(r); reason != "" {
			return anonymousCaller(r), newDenial(http.StatusForbidden, "change denied: %s", reason)
		}
	} else if reason := crossSiteReason(r); reason != "" {
		return anonymousCaller(r), newDenial(http.StatusForbidden, "change denied: %s", reason)
	}

	v, denial := g.Authenticate(r)
	switch {
	case denial != nil:
		return v, denial
	case v.IsAdmin: // An admin token grants all permissions.
	case g.hasNoAuthorizer() && g.options.Token != "":
		return v, newDenial(http.StatusUnauthorized,
			"changes require this node's admin.token; pass it with --token or TROUPE_ADMIN_TOKEN")
	case g.hasNoAuthorizer() && isRemoteOrProxied(r):
		return v, newDenial(http.StatusUnauthorized,
			"remote changes require admin.token; configure it on this node and pass it with "+
				"--token or TROUPE_ADMIN_TOKEN")
	case g.hasNoAuthorizer() && g.options.DistrustLocalChanges:
		return v, localTokenRequired
	case !g.Allows(v, authz.Alter, authz.ClusterResource):
		return v, g.permissionDenial(v, "change the cluster", authz.Alter)
	}

	// The rate limit comes last, so that denied requests cannot use up the allowance of operators.
	if !g.changeLimiter.AllowN(g.now(), 1) {
		return v, changeRateExceeded
	}
	return v, nil
}

// permissionDenial returns 401 for an anonymous caller and 403 for an authenticated caller.
func (g *Gate) permissionDenial(v Caller, action string, o authz.Operation) *Denial {
	if v.Principal == authz.Anonymous {
		return newDenial(http.StatusUnauthorized,
			"authentication required to %s: log in as a user with the %s permission on the "+
				"cluster, or pass the admin token (--token, TROUPE_ADMIN_TOKEN)", action, o)
	}
	return newDenial(http.StatusForbidden, "%s is not authorized to %s: requires the %s permission on the cluster",
		v.Principal, action, o)
}

// serveOrDeny calls next if denial is nil, and otherwise writes the error response.
func (g *Gate) serveOrDeny(w http.ResponseWriter, r *http.Request, denial *Denial, next http.HandlerFunc) {
	if denial == nil {
		next(w, r)
		return
	}

	switch denial.Code {
	case http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "1")
	case http.StatusUnauthorized:
		g.writeChallenge(w, r)
		if denial.needsToken {
			w.Header().Add("WWW-Authenticate", insufficientScopeChallenge)
		}
	}
	http.Error(w, denial.Reason, denial.Code)
}

// LocalTokenChallenge returns the WWW-Authenticate value that names the local token's file, or ""
// unless r is a direct request from this machine.
func (g *Gate) LocalTokenChallenge(r *http.Request) string {
	isLocal := !isRemoteOrProxied(r) && isLocalHostName(r.Host, g.options.HostAliases...) && crossSiteReason(r) == ""
	if g.options.LocalToken == nil || !isLocal {
		return ""
	}
	return fmt.Sprintf("%s%q", tokenFilePrefix, g.options.LocalToken.File)
}

// writeChallenge sets the WWW-Authenticate headers.
func (g *Gate) writeChallenge(w http.ResponseWriter, r *http.Request) {
	w.Header().Add("WWW-Authenticate", cmp.Or(g.LocalTokenChallenge(r), "Bearer"))

	if g.options.Users != nil && (g.rejectsAnonymous(r) || !g.hasNoAuthorizer()) {
		w.Header().Add("WWW-Authenticate", `Basic realm="troupe", charset="UTF-8"`)
	}
}
