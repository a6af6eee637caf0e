package authz

import (
	"net/netip"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// NamesHosts reports whether it may matter where a principal asks from.
func (r *Rules) NamesHosts(p Principal) bool {
	if own := r.books[p]; own != nil && own.super {
		return false
	}
	some := func(a metadata.ACL) bool { return a.Host != Wildcard }
	return slices.ContainsFunc(r.books[p].acls(), some) || slices.ContainsFunc(r.everyone.acls(), some)
}

// Gains reports whether a client might be allowed more if somebody asked in its name from one of
// some other addresses: an allow holds there and not for the client, or a deny holds for the client
// and not there. ACLs that differ in their hosts alone count as one. A client without a host may be
// anywhere. It errs towards true, and looks at each ACL of the client.
func (r *Rules) Gains(c Client, others []netip.Addr) bool {
	if !r.NamesHosts(c.Principal) {
		return false
	}
	type rule struct {
		pattern
		kind, operation, permission int8
	}
	rules := make(map[rule][]hosts)
	for _, a := range slices.Concat(r.books[c.Principal].acls(), r.everyone.acls()) {
		of := rule{pattern{a.Pattern, a.Name}, a.Kind, a.Operation, a.Permission}
		rules[of] = append(rules[of], hostsOf(a.Host))
	}
	for of, all := range rules {
		holds := func(at netip.Addr) bool {
			return slices.ContainsFunc(all, func(h hosts) bool { return h.have(at) })
		}
		lifted := func(at netip.Addr) bool { return !holds(at) }
		if of.permission == Allow {
			if !holds(c.Host) && slices.ContainsFunc(others, holds) {
				return true
			}
		} else if (holds(c.Host) || !c.Host.IsValid()) && slices.ContainsFunc(others, lifted) {
			return true
		}
	}
	return false
}
