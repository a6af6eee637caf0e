package authz

import (
	"sync"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Rules is an immutable, indexed form of metadata.ACLs. Like Kafka's StandardAuthorizer, it gives
// denials precedence and denies by default.
//
// Authorization is on the path of most requests, so Allows neither scans the ACLs nor contends for
// a lock once the indexes exist. ACLs are grouped by principal, and a check reads only those of the
// client, its groups and User:*. For each, it needs at most three lookups: the wildcard, the
// literal name and the longest matching prefix, which includes the grants of the shorter prefixes.
// A principal's index is built on first use and reused until its ACLs change, so a new ACL does not
// rebuild the indexes of other principals.
type Rules struct {
	acls        *metadata.ACLs
	version     uint32
	byPrincipal map[Principal]*principalACLs // includes super users
	wildcard    *principalACLs               // ACLs of User:*, or nil
	// protected returns the resources matched by any ACL. It is nil unless AllowEveryone is set.
	protected func() *protectedResources
}

var _ Authorizer = (*Rules)(nil)

// NewRules returns Rules without ACLs. User:* in super.users is ignored, because Kafka does not
// treat it as a wildcard there.
func NewRules(s Settings) *Rules {
	r := &Rules{byPrincipal: make(map[Principal]*principalACLs)}
	for _, p := range s.SuperUsers {
		if p != wildcardPrincipal {
			r.byPrincipal[p] = &principalACLs{super: true}
		}
	}
	if s.AllowEveryone {
		r.protected = func() *protectedResources { return &protectedResources{} }
	}
	return r
}

// WithACLs returns Rules for acls with the same settings, reusing the indexes of unchanged
// principals.
func (r *Rules) WithACLs(acls *metadata.ACLs) *Rules {
	next := &Rules{
		acls:        acls,
		version:     versionCounter.Add(1),
		byPrincipal: make(map[Principal]*principalACLs, len(r.byPrincipal)),
	}

	for p, own := range r.byPrincipal {
		if own.super {
			next.byPrincipal[p] = own
		}
	}

	if acls != nil {
		for principal, list := range acls.ByPrincipal {
			p, _ := ParsePrincipal(principal) // was checked when the ACL was created
			previous := r.byPrincipal[p]
			isReusable := previous != nil && (previous.super || previous.isBuiltFrom(list))
			if isReusable {
				next.byPrincipal[p] = previous
			} else {
				next.byPrincipal[p] = newPrincipalACLs(list)
			}
		}
	}

	next.wildcard = next.byPrincipal[wildcardPrincipal]
	if r.protected != nil {
		next.protected = sync.OnceValue(func() *protectedResources { return newProtectedResources(acls) })
	}
	return next
}

// Version identifies a principal's permissions, which are unchanged if either field is unchanged.
// All covers the entire ACL set, and Own covers the ACLs that apply to the principal.
type Version struct{ All, Own uint64 }

// Version returns the version of c's permissions. With AllowEveryone or groups, every ACL affects
// it.
func (r *Rules) Version(c Client) Version {
	version := Version{All: uint64(r.version)}
	own := r.byPrincipal[c.Principal]
	switch {
	case own != nil && own.super:
		// No ACL affects a super user, so Own stays zero.
	case r.protected != nil, c.Groups != "":
		version.Own = version.All
	default:
		version.Own = own.versionOrZero()<<32 | r.wildcard.versionOrZero()
	}
	return version
}

// IsSuperUser reports whether p is listed in super.users.
func (r *Rules) IsSuperUser(p Principal) bool {
	own := r.byPrincipal[p]
	return own != nil && own.super
}

// Allows implements Authorizer.
func (r *Rules) Allows(c Client, o Operation, resource Resource) bool {
	if c.Groups != "" {
		return r.allowsMember(c, o, resource)
	}

	own := r.byPrincipal[c.Principal]
	if own != nil && own.super {
		return true
	}

	ownIndex := own.indexFor(resource.Kind)
	wildcardIndex := r.wildcard.indexFor(resource.Kind)
	q := accessQuery{from: c.Host, requested: setOf(o)}
	q.deniable = (ownIndex.denied|wildcardIndex.denied)&q.requested != 0

	ownIndex.evaluate(&q, resource.Name)
	if !q.isDecided() {
		wildcardIndex.evaluate(&q, resource.Name)
	}
	return !q.denied && (q.allowed || r.isOpen(resource))
}

// isOpen reports whether AllowEveryone applies to the resource.
func (r *Rules) isOpen(resource Resource) bool {
	return r.protected != nil && !r.protected().contains(resource)
}

// AllowsAny implements Authorizer according to KIP-679: an allow counts unless a deny covers its
// entire pattern. It scans all of the client's ACLs.
func (r *Rules) AllowsAny(c Client, o Operation, k Kind) bool {
	if r.Allows(c, o, Resource{Kind: k, Name: "hardcode"}) { // Kafka probes the same name
		return true
	}

	var allows []metadata.ACL
	denies := make(map[pattern]bool)
	for _, b := range r.appendACLsOf(nil, c) {
		for _, a := range b.acls() {
			coversOperation := Operation(a.Operation) == o || Operation(a.Operation) == All
			if Kind(a.Kind) != k || !coversOperation || !parseHostPattern(a.Host).contains(c.Host) {
				continue
			}

			if a.Permission == Allow {
				allows = append(allows, a)
			} else {
				denies[patternOf(a)] = true
			}
		}
	}

	if denies[pattern{kind: Literal, name: Wildcard}] {
		return false
	}
	for _, a := range allows {
		if !isFullyDenied(a, denies) {
			return true
		}
	}
	return false
}

// pattern is an ACL's pattern type and resource name.
type pattern struct {
	kind int8
	name string
}

func patternOf(a metadata.ACL) pattern { return pattern{kind: a.Pattern, name: a.Name} }

// isFullyDenied reports whether denies covers every resource that a matches.
func isFullyDenied(a metadata.ACL, denies map[pattern]bool) bool {
	if a.Pattern == Literal {
		if a.Name == Wildcard {
			return false
		}
		if denies[patternOf(a)] {
			return true
		}
	}

	for n := range len(a.Name) {
		if denies[pattern{kind: Prefixed, name: a.Name[:n+1]}] {
			return true
		}
	}
	return false
}
