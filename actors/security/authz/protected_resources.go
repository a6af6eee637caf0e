package authz

import (
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// protectedResources is the set of resources matched by any principal's ACLs.
type protectedResources struct {
	literal  map[Resource]bool
	wildcard [numKinds]bool
	// prefixed holds sorted prefixes, none of which extends another.
	prefixed [numKinds][]string
}

func newProtectedResources(acls *metadata.ACLs) *protectedResources {
	protected := &protectedResources{literal: make(map[Resource]bool)}
	for _, a := range acls.All() {
		if a.Kind < 0 || int(a.Kind) >= numKinds {
			continue
		}

		switch all := protected.prefixed[a.Kind]; {
		case a.Pattern == Prefixed:
			if len(all) == 0 || !strings.HasPrefix(a.Name, all[len(all)-1]) {
				protected.prefixed[a.Kind] = append(all, a.Name)
			}
		case a.Name == Wildcard:
			protected.wildcard[a.Kind] = true
		default:
			protected.literal[Resource{Kind: Kind(a.Kind), Name: a.Name}] = true
		}
	}
	return protected
}

// contains reports whether any ACL matches r. Unknown resource types count as protected.
func (p *protectedResources) contains(r Resource) bool {
	if r.Kind < 0 || int(r.Kind) >= numKinds || p.wildcard[r.Kind] || p.literal[r] {
		return true
	}

	// No prefix extends another, so only the name itself or its predecessor can match.
	all := p.prefixed[r.Kind]
	at, found := slices.BinarySearch(all, r.Name)
	return found || (at > 0 && strings.HasPrefix(r.Name, all[at-1]))
}
