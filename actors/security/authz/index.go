package authz

import "github.com/troupe-mq/troupe/raft/metadata"

// Index groups ACLs by name, principal and host to evaluate many filters efficiently.
type Index struct {
	all                         []metadata.ACL
	byName, byPrincipal, byHost map[string][]metadata.ACL
}

// NewIndex indexes the given ACLs.
func NewIndex(all []metadata.ACL) *Index {
	x := &Index{
		all:         all,
		byName:      map[string][]metadata.ACL{},
		byPrincipal: map[string][]metadata.ACL{},
		byHost:      map[string][]metadata.ACL{},
	}

	for _, a := range all {
		x.byName[a.Name] = append(x.byName[a.Name], a)
		x.byPrincipal[a.Principal] = append(x.byPrincipal[a.Principal], a)
		x.byHost[a.Host] = append(x.byHost[a.Host], a)
	}
	return x
}

// Candidates returns an ordered superset of the ACLs that match f.
func (i *Index) Candidates(f Filter) []metadata.ACL {
	fewest := i.all
	narrow := func(by map[string][]metadata.ACL, named *string) {
		if named != nil && len(by[*named]) < len(fewest) {
			fewest = by[*named]
		}
	}

	if f.Pattern != patternMatch { // MATCH also selects prefixes and the wildcard
		narrow(i.byName, f.Name)
	}
	narrow(i.byPrincipal, f.Principal)
	narrow(i.byHost, f.Host)
	return fewest
}
