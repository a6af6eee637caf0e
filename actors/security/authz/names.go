package authz

import (
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// names are the resources that ACLs name, whoever they are about.
type names struct {
	literal map[Resource]bool
	every   [kinds]bool
	// beginnings of names, in order, none of which begins with another
	prefixed [kinds][]string
}

func newNames(acls *metadata.ACLs) *names {
	n := &names{literal: make(map[Resource]bool)}
	for _, a := range acls.All() {
		if a.Kind < 0 || int(a.Kind) >= kinds {
			continue
		}
		switch all := n.prefixed[a.Kind]; {
		case a.Pattern == Prefixed:
			if len(all) == 0 || !strings.HasPrefix(a.Name, all[len(all)-1]) {
				n.prefixed[a.Kind] = append(all, a.Name)
			}
		case a.Name == Wildcard:
			n.every[a.Kind] = true
		default:
			n.literal[Resource{Kind(a.Kind), a.Name}] = true
		}
	}
	return n
}

// has reports whether an ACL names a resource.
func (n *names) has(r Resource) bool {
	if r.Kind < 0 || int(r.Kind) >= kinds || n.every[r.Kind] || n.literal[r] {
		return true
	}
	all := n.prefixed[r.Kind]
	at, found := slices.BinarySearch(all, r.Name)
	return found || at > 0 && strings.HasPrefix(r.Name, all[at-1])
}
