package authz

import (
	"net/netip"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// HasHostACLs reports whether p's permissions can depend on its source address.
func (r *Rules) HasHostACLs(p Principal) bool {
	if own := r.byPrincipal[p]; own != nil && own.super {
		return false
	}

	isHostSpecific := func(a metadata.ACL) bool { return a.Host != Wildcard }
	return slices.ContainsFunc(r.byPrincipal[p].acls(), isHostSpecific) ||
		slices.ContainsFunc(r.wildcard.acls(), isHostSpecific)
}

// GainsAccessVia reports whether c could gain permissions if its requests came from one of proxies.
// That is the case if an allow applies to a proxy but not to c, or a deny applies to c but not to a
// proxy. ACLs that differ only by host are treated as one, and a client without a host may be at
// any address. The check can return false positives and scans all of the client's ACLs.
func (r *Rules) GainsAccessVia(c Client, proxies []netip.Addr) bool {
	if !r.HasHostACLs(c.Principal) {
		return false
	}

	type rule struct {
		pattern
		kind, operation, permission int8
	}
	rules := make(map[rule][]hostPattern)
	for _, a := range slices.Concat(r.byPrincipal[c.Principal].acls(), r.wildcard.acls()) {
		key := rule{
			pattern:    patternOf(a),
			kind:       a.Kind,
			operation:  a.Operation,
			permission: a.Permission,
		}
		rules[key] = append(rules[key], parseHostPattern(a.Host))
	}

	for key, all := range rules {
		applies := func(at netip.Addr) bool {
			return slices.ContainsFunc(all, func(h hostPattern) bool { return h.contains(at) })
		}
		doesNotApply := func(at netip.Addr) bool { return !applies(at) }

		if key.permission == Allow {
			if !applies(c.Host) && slices.ContainsFunc(proxies, applies) {
				return true
			}
		} else if (applies(c.Host) || !c.Host.IsValid()) && slices.ContainsFunc(proxies, doesNotApply) {
			return true
		}
	}
	return false
}
