//go:build kafka

package kafka

import (
	"math/rand/v2"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

// The value pools are small so that ACLs and queries often match, and include edge cases. IPv6
// addresses use Kafka's format because Kafka compares text while Troupe compares addresses.
// Networks that only Kafka parses (10.0.0.0/08, fe80::%1/64) are omitted.
var (
	words      = []string{"a", "b", "é", "-", "😀", "\uffee", "kafka-cluster", "hardcode"}
	principals = []string{
		"User:alice", "User:alice", "User:bob", "User:*", "Group:alice", "User:CN=a,O=b", "User:a:b", "User:",
	}
	queryPrincipals = []string{
		"User:alice", "User:alice", "User:alice", "User:bob", "Group:alice", "User:CN=a,O=b", "User:a:b",
		"User:ANONYMOUS",
	}
	hosts = []string{
		"*", "*", "*", "10.0.0.1", "10.0.0.2", "10.0.0.0/8", "10.0.0.0/31", "10.0.0.1/32", "10.0.0.9/0",
		"0:0:0:0:0:0:0:1", "::/0", "2001:db8::/32", "::1/128",
		"client.example",
	}
	unusualHosts = []string{
		"", "10.0.0.0/33", "10.0.0/8", "/", "10.0.0.1/", "x/8", "::/129", "::ffff:10.0.0.0/104", " 10.0.0.0/8",
		"10.0.0.0/8/8", "10.0.0.0/+8",
	}
	sourceAddresses = []string{"10.0.0.1", "10.0.0.1", "10.0.0.2", "11.0.0.1", "::1", "2001:db8::7", "::ffff:10.0.0.1"}
)

type generator struct{ *rand.Rand }

func pick[T any](d generator, all []T) T { return all[d.IntN(len(all))] }

func (g generator) name() string {
	if g.IntN(12) == 0 {
		return "*"
	}
	name := ""
	for range 1 + g.IntN(4) {
		name += pick(g, words[:2+g.IntN(len(words)-1)])
	}
	return name
}

func (g generator) kind() int8 {
	if g.IntN(3) > 0 {
		return int8(authz.Topic)
	}
	return int8(authz.Topic) + int8(g.IntN(6))
}

func (g generator) operation() int8 { return int8(authz.Read) + int8(g.IntN(13)) }

func (g generator) acl() acl {
	a := acl{
		Kind:       g.kind(),
		Pattern:    pick(g, []int8{authz.Literal, authz.Prefixed}),
		Name:       g.name(),
		Principal:  pick(g, principals),
		Host:       pick(g, hosts),
		Operation:  g.operation(),
		Permission: pick(g, []int8{authz.Deny, authz.Allow, authz.Allow}),
	}
	if a.Kind == int8(authz.Cluster) && g.IntN(4) > 0 {
		a.Name = authz.ClusterResource.Name
	}
	if g.IntN(4) == 0 {
		a.Operation = int8(authz.All)
	}
	if g.IntN(20) == 0 { // Generate a possibly invalid ACL.
		switch g.IntN(6) {
		case 0:
			a.Kind = int8(g.IntN(9))
		case 1:
			a.Pattern = int8(g.IntN(6))
		case 2:
			a.Operation = int8(g.IntN(17))
		case 3:
			a.Permission = int8(g.IntN(5))
		case 4:
			a.Name, a.Principal = "", pick(g, []string{"", "alice", ":", "User:"})
		case 5:
			a.Host = pick(g, unusualHosts)
		}
	}
	return a
}

// query returns a random authorization query that usually matches or nearly matches an ACL.
func (g generator) query(acls []acl) authzQuery {
	q := authzQuery{
		Principal: pick(g, queryPrincipals),
		Host:      pick(g, sourceAddresses),
		Operation: g.operation(),
		Kind:      g.kind(),
		Name:      g.name(),
		Any:       g.IntN(8) == 0,
	}
	if len(acls) > 0 && g.IntN(3) > 0 {
		base := pick(g, acls)
		if base.Kind >= int8(authz.Topic) && base.Kind <= int8(authz.User) && base.Name != "" {
			q.Kind, q.Name = base.Kind, base.Name
		}
		if base.Operation >= int8(authz.Read) && base.Operation <= int8(authz.TwoPhaseCommit) && g.IntN(2) == 0 {
			q.Operation = base.Operation
		}
		// Avoid longer names that start with *, which only groups and transactional IDs can have.
		// Kafka ignores wildcard ACLs for such names, including denials.
		if q.Name != authz.Wildcard && g.IntN(3) == 0 {
			q.Name += pick(g, words)
		}
	}
	return q
}

func (g generator) filter(acls []acl) filter {
	text := func(s string) *string {
		if g.IntN(2) == 0 {
			return nil
		}
		return &s
	}
	base := g.acl()
	if len(acls) > 0 && g.IntN(4) > 0 {
		base = pick(g, acls)
	}
	f := filter{
		Kind:       pick(g, []int8{1, base.Kind}),
		Pattern:    pick(g, []int8{1, 2, base.Pattern}),
		Name:       text(base.Name),
		Principal:  text(base.Principal),
		Host:       text(base.Host),
		Operation:  pick(g, []int8{1, base.Operation}),
		Permission: pick(g, []int8{1, base.Permission}),
	}
	if f.Name != nil && g.IntN(3) == 0 {
		*f.Name += pick(g, words)
	}
	return f
}

func (g generator) set() aclScenario {
	s := aclScenario{
		Super:         pick(g, []string{"", "", "User:bob", "User:CN=a,O=b; User:root"}),
		AllowEveryone: g.IntN(3) == 0,
		ACLs:          []acl{},
		Filters:       []filter{},
	}
	for range g.IntN(12) {
		s.ACLs = append(s.ACLs, g.acl())
	}
	for range 20 {
		s.Queries = append(s.Queries, g.query(s.ACLs))
	}
	for range 3 {
		s.Filters = append(s.Filters, g.filter(s.ACLs))
	}
	return s
}
