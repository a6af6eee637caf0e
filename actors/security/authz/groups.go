package authz

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
)

// Groups is a set of group names, each followed by a newline. The ACLs of the principal Group:NAME
// apply to the members. It is a string so that a Client is comparable and immutable.
type Groups string

// Limits that bound the memory of a session and the cost of an access check.
const (
	maxGroups      = 200
	maxGroupsBytes = 8 << 10
)

// NewGroups validates and encodes names. It never omits a name, because a group can have denials.
func NewGroups(names []string) (Groups, error) {
	var b strings.Builder
	for _, name := range names {
		if strings.ContainsFunc(name, unicode.IsControl) {
			return "", errors.New("a group name contains a control character")
		}
		b.WriteString(name + "\n")
	}

	if len(names) > maxGroups || b.Len() > maxGroupsBytes {
		return "", fmt.Errorf("got %d groups in %d bytes, maximum is %d groups and %d bytes",
			len(names), b.Len(), maxGroups, maxGroupsBytes)
	}
	return Groups(b.String()), nil
}

// appendACLsOf appends the ACLs of c's principal, User:* and c's groups. Elements can be nil.
func (r *Rules) appendACLsOf(all []*principalACLs, c Client) []*principalACLs {
	all = append(all, r.byPrincipal[c.Principal], r.wildcard)
	for line := range strings.Lines(string(c.Groups)) {
		principal := Principal{Type: "Group", Name: strings.TrimSuffix(line, "\n")}
		if group := r.byPrincipal[principal]; group != nil {
			all = append(all, group)
		}
	}
	return all
}

// allowsMember implements Allows for a client with groups.
func (r *Rules) allowsMember(c Client, o Operation, resource Resource) bool {
	all := r.appendACLsOf(make([]*principalACLs, 0, 16), c)
	if slices.ContainsFunc(all, func(a *principalACLs) bool { return a != nil && a.super }) {
		return true
	}

	q := accessQuery{from: c.Host, requested: setOf(o), deniable: true}
	for _, a := range all {
		a.indexFor(resource.Kind).evaluate(&q, resource.Name)
	}
	return !q.denied && (q.allowed || r.isOpen(resource))
}
