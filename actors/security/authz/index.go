package authz

import "github.com/troupe-mq/troupe/raft/metadata"

// Index has ACLs by what filters name, for who holds many filters against them.
type Index struct {
	all                         []metadata.ACL
	byName, byPrincipal, byHost map[string][]metadata.ACL
}

// NewIndex makes the index of some ACLs.
func NewIndex(all []metadata.ACL) *Index {
	x := &Index{all, map[string][]metadata.ACL{}, map[string][]metadata.ACL{}, map[string][]metadata.ACL{}}
	for _, a := range all {
		x.byName[a.Name] = append(x.byName[a.Name], a)
		x.byPrincipal[a.Principal] = append(x.byPrincipal[a.Principal], a)
		x.byHost[a.Host] = append(x.byHost[a.Host], a)
	}
	return x
}

// Candidates returns ACLs among which are all that a filter matches, in order.
func (x *Index) Candidates(f Filter) []metadata.ACL {
	fewest := x.all
	narrow := func(by map[string][]metadata.ACL, named *string) {
		if named != nil && len(by[*named]) < len(fewest) {
			fewest = by[*named]
		}
	}
	if f.Pattern != matches { // else prefixes of the name match too, and the wildcard
		narrow(x.byName, f.Name)
	}
	narrow(x.byPrincipal, f.Principal)
	narrow(x.byHost, f.Host)
	return fewest
}
