package metadata

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// ACL says that a principal may, or may not, do an operation to the resources that a pattern names.
// Kinds, patterns, operations and permissions have the numbers of Kafka's protocol; what they mean
// is the business of who decides (actors/security/authz). Comparable: two ACLs that say the same are one.
type ACL struct {
	Kind       int8   `json:"Kind"`      // of the resource, e.g. 2 for topics
	Pattern    int8   `json:"Pattern"`   // how Name is meant: 3 literal, 4 prefixed
	Name       string `json:"Name"`      // of the resource, or how it begins; a literal * is every one
	Principal  string `json:"Principal"` // Type:name; User:* is everybody
	Host       string `json:"Host"`      // an IP address, a network such as 10.0.0.0/8, or * for any
	Operation  int8   `json:"Operation"`
	Permission int8   `json:"Permission"` // 2 deny, 3 allow

	Unknown Unknown `json:"-"`
}

// Bounds of what every node holds of ACLs in memory and in snapshots of the metadata.
const (
	MaxACLs      = 50_000   // in the cluster
	MaxACLBytes  = 4 << 10  // of the names in one ACL
	maxACLsBytes = 16 << 20 // of the names in all of them
)

// ACLs are those of an image. Immutable: a change makes others, which share the lists that did not
// change, so that who derives something of a list knows by its identity whether it has to again.
type ACLs struct {
	Of    map[string][]ACL `json:"Of"` // by principal, in order, none of them empty
	Count int              `json:"Count"`
	bytes int              // of all names
}

func (a ACL) bytes() int { return len(a.Name) + len(a.Principal) + len(a.Host) }

// TooLong tells why an ACL with its names is not to be made; nil if it may be.
func (a ACL) TooLong() *protocol.Error {
	return tooLong("an ACL", MaxACLBytes, a.Name, a.Principal, a.Host)
}

// compare orders ACLs by resource, so that what is told of one stands together.
func (a ACL) compare(b ACL) int {
	return cmp.Or(
		cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern), cmp.Compare(a.Principal, b.Principal), cmp.Compare(a.Host, b.Host),
		cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission), cmp.Compare(a.Unknown, b.Unknown))
}

// All returns every ACL in order; those of a nil ACLs are none.
func (a *ACLs) All() []ACL {
	if a == nil {
		return nil
	}
	all := make([]ACL, 0, a.Count)
	for _, list := range a.Of {
		all = append(all, list...)
	}
	slices.SortFunc(all, ACL.compare)
	return all
}

// with returns the ACLs with others, and without some; nil if none are left.
func (a *ACLs) with(added, removed []ACL) *ACLs {
	if len(added)+len(removed) == 0 {
		return a
	}
	next := &ACLs{Of: map[string][]ACL{}}
	if a != nil {
		next.Of, next.Count, next.bytes = maps.Clone(a.Of), a.Count, a.bytes
	}
	changed := make(map[string][]ACL) // what is added, by principal
	for _, acl := range added {
		changed[acl.Principal] = append(changed[acl.Principal], acl)
	}
	gone := make(map[ACL]bool, len(removed))
	for _, acl := range removed {
		gone[acl] = true
		if _, also := changed[acl.Principal]; !also {
			changed[acl.Principal] = nil
		}
	}
	for principal, list := range changed {
		next.set(principal, slices.DeleteFunc(slices.Concat(next.Of[principal], list), func(acl ACL) bool { return gone[acl] }))
	}
	if next.Count == 0 {
		return nil
	}
	return next
}

// set replaces the list of a principal, which may name an ACL several times.
func (a *ACLs) set(principal string, list []ACL) {
	slices.SortFunc(list, ACL.compare)
	list = slices.Clip(slices.Compact(list))
	before := a.Of[principal]
	if slices.Equal(before, list) {
		return
	}
	a.count(before, -1)
	a.count(list, 1)
	a.Of[principal] = list
	if len(list) == 0 {
		delete(a.Of, principal)
	}
}

func (a *ACLs) count(list []ACL, sign int) {
	for _, acl := range list {
		a.Count += sign
		a.bytes += sign * acl.bytes()
	}
}

// CreateACLs adds ACLs, all or none; those that are there already stay. Needs a cluster that is
// Extended.
type CreateACLs struct {
	ACLs []ACL `json:"ACLs"`
}

// DeleteACLs removes ACLs; those that are not there any more do not matter. Needs a cluster that is
// Extended.
type DeleteACLs struct {
	ACLs []ACL `json:"ACLs"`
}

// NotExtended tells who wants something that needs an Extended cluster what to do; nil if it is
// one.
func (i *Image) NotExtended(what string) *protocol.Error { return i.notAt(Extended, what) }

func (c *CreateACLs) apply(i *Image, _ *Result) *protocol.Error {
	if err := i.NotExtended("ACLs"); err != nil {
		return err
	}
	for _, acl := range c.ACLs {
		if n := acl.bytes(); n > MaxACLBytes {
			return protocol.Errorf(kerr.PolicyViolation, "The names in an ACL have %d bytes, more than %d", n, MaxACLBytes)
		}
	}
	next := i.ACLs.with(c.ACLs, nil)
	if next != nil && (next.Count > MaxACLs || next.bytes > maxACLsBytes) {
		return protocol.Errorf(kerr.PolicyViolation, "The cluster would have %d ACLs with %d bytes of names; %d with %d are the most: prefixed patterns and User:* take fewer",
			next.Count, next.bytes, MaxACLs, maxACLsBytes)
	}
	i.ACLs = next
	return nil
}

func (c *DeleteACLs) apply(i *Image, _ *Result) *protocol.Error {
	if err := i.NotExtended("ACLs"); err != nil {
		return err
	}
	i.ACLs = i.ACLs.with(nil, c.ACLs)
	return nil
}
