package apply

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/acls"
	"github.com/troupe-mq/troupe/raft/metadata"
)

type authorizerSettings struct {
	authz.Settings
	hidden bool // AllowEveryone is unknown
}

// aclDiff determines the risks of a set of ACL changes.
type aclDiff struct {
	current, added, removed []acls.ACL

	settings authorizerSettings
	caller   string // user name; empty if unknown
}

// changes returns one change for each added and each removed ACL.
func (d aclDiff) changes(f *file) (creations, deletions []change) {
	endangered := d.endangeredResources(f)
	before, after := patternsOf(d.current), patternsOf(d.result())
	isOpen := func(protected patternSet, a acls.ACL) bool {
		mayAllowEveryone := d.settings.AllowEveryone || d.settings.hidden
		return mayAllowEveryone && !protected.covers(pattern{Resource: a.Resource, match: a.Pattern})
	}
	risks := func(a acls.ACL, affectsCaller bool) []string {
		selected := patternSet{{Resource: a.Resource, match: a.Pattern}: true}
		if affectsCaller && slices.ContainsFunc(endangered, selected.covers) {
			return []string{accessLoss, lockout}
		}
		return []string{accessLoss}
	}

	for _, a := range d.added {
		c := newChange("create", "acl", a.Principal, describeACL(a))
		if isOpen(before, a) {
			c.Detail += " (first ACL: denies all other access)"
			c.Requires = risks(a, true)
		} else if a.Permission == kmsg.ACLPermissionTypeDeny {
			c.Requires = risks(a, d.mayApplyToCaller(a))
		}
		creations = append(creations, c)
	}

	for _, a := range d.removed {
		required := risks(a, a.Permission == kmsg.ACLPermissionTypeAllow && d.mayApplyToCaller(a))
		c := newChange("delete", "acl", a.Principal, describeACL(a), required...)
		if isOpen(after, a) {
			c.Detail += " (last ACL: allows all access)"
		}
		if isOpen(after, a) || a.Permission == kmsg.ACLPermissionTypeDeny {
			c.Requires = append(c.Requires, accessGain)
		}
		deletions = append(deletions, c)
	}
	return creations, deletions
}

// result returns the ACLs after the changes.
func (d aclDiff) result() []acls.ACL { return append(subtract(d.current, d.removed), d.added...) }

func (d aclDiff) mayApplyToCaller(a acls.ACL) bool {
	return d.caller == "" || a.Principal == "User:*" || a.Principal == "User:"+d.caller ||
		strings.HasPrefix(a.Principal, "Group:")
}

// endangeredResources returns the resources on which the caller may lose a permission that applying
// f requires. The caller's address and groups are unknown, so it compares the best case before the
// change with the worst case afterward.
func (d aclDiff) endangeredResources(f *file) (all []pattern) {
	before := d.rules(d.current, kmsg.ACLPermissionTypeAllow)
	after := d.rules(d.result(), kmsg.ACLPermissionTypeDeny)
	client := authz.Client{Principal: authz.Principal{Type: "User", Name: d.caller}}

	check := func(r acls.Resource, operations ...authz.Operation) {
		resource := authz.Resource{Kind: authz.Kind(r.Kind), Name: r.Name}
		isLost := func(o authz.Operation) bool {
			return before.Allows(client, o, resource) && !after.Allows(client, o, resource)
		}
		if slices.ContainsFunc(operations, isLost) {
			all = append(all, pattern{Resource: r, match: kmsg.ACLResourcePatternTypeLiteral})
		}
	}

	check(acls.ClusterResource, authz.Alter, authz.Describe)
	if len(f.quotas) > 0 {
		check(acls.ClusterResource, authz.DescribeConfigs)
	}
	if d.caller != "" { // Otherwise, almost every change of a topic's ACLs would be a possible lockout.
		for _, t := range f.Topics {
			check(acls.Resource{Kind: kmsg.ACLResourceTypeTopic, Name: t.Name}, authz.Describe, authz.DescribeConfigs)
		}
	}
	return all
}

// rules returns the broker's authorizer for a set of ACLs, with every uncertainty about the caller
// resolved in favor of the given permission type.
func (d aclDiff) rules(all []acls.ACL, favored kmsg.ACLPermissionType) *authz.Rules {
	set := &metadata.ACLs{ByPrincipal: map[string][]metadata.ACL{}, Count: len(all)}
	for _, a := range all {
		if a.Permission == favored && d.mayApplyToCaller(a) {
			a.Principal, a.Host = "User:*", authz.Wildcard
		}
		set.ByPrincipal[a.Principal] = append(set.ByPrincipal[a.Principal], toMetadataACL(a))
	}

	for _, list := range set.ByPrincipal {
		slices.SortFunc(list, func(a, b metadata.ACL) int {
			return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name), cmp.Compare(a.Pattern, b.Pattern))
		})
	}

	settings := d.settings.Settings
	if d.settings.hidden {
		settings.AllowEveryone = favored == kmsg.ACLPermissionTypeAllow
	}
	return authz.NewRules(settings).WithACLs(set)
}

func toMetadataACL(a acls.ACL) metadata.ACL {
	return metadata.ACL{
		Kind: int8(a.Kind), Pattern: int8(a.Pattern), Name: a.Name, Principal: a.Principal, Host: a.Host,
		Operation: int8(a.Operation), Permission: int8(a.Permission),
	}
}

// pattern selects resources by name or prefix.
type pattern struct {
	acls.Resource
	match kmsg.ACLResourcePatternType
}

type patternSet map[pattern]bool

func patternsOf(all []acls.ACL) patternSet {
	s := patternSet{}
	for _, a := range all {
		s[pattern{Resource: a.Resource, match: a.Pattern}] = true
	}
	return s
}

// covers reports whether one pattern in s selects every resource that p selects.
func (s patternSet) covers(p pattern) bool {
	has := func(name string, match kmsg.ACLResourcePatternType) bool {
		return s[pattern{Resource: acls.Resource{Kind: p.Kind, Name: name}, match: match}]
	}

	// No prefix covers the wildcard, which selects every name.
	for n := range len(cli.IfElse(p.Name == authz.Wildcard, "", p.Name)) {
		if has(p.Name[:n+1], kmsg.ACLResourcePatternTypePrefixed) {
			return true
		}
	}

	return s[p] || has(authz.Wildcard, kmsg.ACLResourcePatternTypeLiteral)
}
