package httpauth

import (
	"errors"
	"net/http"
	"strings"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// Tokens verifies the tokens of applications. Implementations must be safe for concurrent use.
type Tokens interface {
	// AuthenticateBearer returns the principal and groups of an OAuth token.
	AuthenticateBearer(token string) (authz.Principal, authz.Groups, error)
	// DelegationOwner returns the owner of a delegation token, and whether the token is valid.
	DelegationOwner(id, secret string) (authz.Principal, bool)
}

// AuthenticateClient identifies the caller of an API for applications, such as the schema registry.
// Unlike the admin API, such an API accepts changes from every caller that a Kafka listener would
// accept. It still rejects changes that a website sends through a browser.
func (g *Gate) AuthenticateClient(r *http.Request) (Caller, *Denial) {
	if reason := crossSiteReason(r); reason != "" && r.Method != http.MethodGet {
		return anonymousCaller(r), newDenial(http.StatusForbidden, "%s", reason)
	}

	v, denial := g.identifyClient(r)
	if denial == nil && !v.IsAdmin && v.Principal == authz.Anonymous {
		denial = g.checkAnonymousClient(r)
	}

	if denial == nil {
		reqmem.SetTenant(r.Context(), g.TenantOf(v))
	}
	SetAuditCaller(r, v)
	return v, denial
}

// checkAnonymousClient denies requests that a website can send by DNS rebinding. A browser adds an
// Origin header to every change, so its changes are recognizable even if they are remote, as they
// are from a container's host. Applications send no Origin, and can use any service name.
func (g *Gate) checkAnonymousClient(r *http.Request) *Denial {
	isBrowserChange := r.Method != http.MethodGet && r.Header.Get("Origin") != ""
	if isBrowserChange {
		return g.checkHost(r)
	}
	return g.checkDNSRebinding(r)
}

// identifyClient is like Authenticate, but also accepts delegation tokens and OAuth tokens.
func (g *Gate) identifyClient(r *http.Request) (Caller, *Denial) {
	isUnencryptedRemote := r.TLS == nil && !isLoopbackRequest(r)
	if g.options.Tokens == nil || isUnencryptedRemote {
		return g.Authenticate(r)
	}

	v := anonymousCaller(r)
	if id, secret, ok := r.BasicAuth(); ok {
		v.Principal, ok = g.options.Tokens.DelegationOwner(id, secret)
		if ok {
			return v, nil
		}
	}

	// Admin tokens use the Bearer scheme too. A JWT has three parts, and its header is a JSON
	// object, whose base64 encoding normally starts with "ey".
	token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	isJWT := ok && strings.HasPrefix(token, "ey") && strings.Count(token, ".") == 2
	if !isJWT {
		return g.Authenticate(r)
	}

	var err error
	v.Principal, v.Groups, err = g.options.Tokens.AuthenticateBearer(token)
	if errors.Is(err, sasl.ErrUnavailable) {
		return v, newDenial(http.StatusServiceUnavailable, "%v; retry later", err)
	}
	if err != nil {
		denial := newDenial(http.StatusUnauthorized, "invalid OAuth token: %v", err)
		g.logFailedLogin(r, denial)
		return v, denial
	}
	return v, nil
}

// AuthorizerFor returns the authorizer that currently applies to the caller.
func (g *Gate) AuthorizerFor(v Caller) authz.Authorizer {
	if v.IsAdmin {
		return authz.AllowAll{}
	}
	return g.options.Access()
}

// Enforce records an authorization decision in the audit log, and returns a denial unless allowed
// is set.
func (g *Gate) Enforce(r *http.Request, v Caller, o authz.Operation, resource authz.Resource, allowed bool) *Denial {
	var denial *Denial
	if !allowed {
		denial = newDenial(http.StatusForbidden, "%s is not authorized: requires the %s permission on %s %.200q",
			v.Principal, o, resource.Kind, resource.Name)
		if v.Principal == authz.Anonymous {
			denial.Code = http.StatusUnauthorized
		}
	}

	g.auditResource(r, v, o, resource, denial)
	return denial
}

// TenantOf returns the tenant to which the caller's requests and stored objects are charged.
func (g *Gate) TenantOf(v Caller) fairshare.Tenant {
	if v.IsAdmin {
		return fairshare.Tenant{ID: fairshare.IDOf(adminPrincipal.String()), Admin: true}
	}
	if v.Principal == authz.Anonymous {
		return fairshare.Tenant{}
	}

	rules, ok := g.options.Access().(*authz.Rules)
	isSuperUser := ok && rules.IsSuperUser(v.Principal)
	return fairshare.Tenant{ID: fairshare.IDOf(v.Principal.String()), Admin: isSuperUser}
}
