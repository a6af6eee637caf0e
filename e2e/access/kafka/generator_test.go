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

func (d generator) name() string {
	if d.IntN(12) == 0 {
		return "*"
	}
	name := ""
	for range 1 + d.IntN(4) {
		name += pick(d, words[:2+d.IntN(len(words)-1)])
	}
	return name
}

func (d generator) kind() int8 {
	if d.IntN(3) > 0 {
		return int8(authz.Topic)
	}
	return int8(authz.Topic) + int8(d.IntN(6))
}

func (d generator) operation() int8 { return int8(authz.Read) + int8(d.IntN(13)) }

func (d generator) acl() acl {
	a := acl{
		Kind:       d.kind(),
		Pattern:    pick(d, []int8{authz.Literal, authz.Prefixed}),
		Name:       d.name(),
		Principal:  pick(d, principals),
		Host:       pick(d, hosts),
		Operation:  d.operation(),
		Permission: pick(d, []int8{authz.Deny, authz.Allow, authz.Allow}),
	}
	if a.Kind == int8(authz.Cluster) && d.IntN(4) > 0 {
		a.Name = authz.ClusterResource.Name
	}
	if d.IntN(4) == 0 {
		a.Operation = int8(authz.All)
	}
	if d.IntN(20) == 0 { // Generate a possibly invalid ACL.
		switch d.IntN(6) {
		case 0:
			a.Kind = int8(d.IntN(9))
		case 1:
			a.Pattern = int8(d.IntN(6))
		case 2:
			a.Operation = int8(d.IntN(17))
		case 3:
			a.Permission = int8(d.IntN(5))
		case 4:
			a.Name, a.Principal = "", pick(d, []string{"", "alice", ":", "User:"})
		case 5:
			a.Host = pick(d, unusualHosts)
		}
	}
	return a
}

// query returns a random authorization query that usually matches or nearly matches an ACL.
func (d generator) query(acls []acl) authzQuery {
	q := authzQuery{
		Principal: pick(d, queryPrincipals),
		Host:      pick(d, sourceAddresses),
		Operation: d.operation(),
		Kind:      d.kind(),
		Name:      d.name(),
		Any:       d.IntN(8) == 0,
	}
	if len(acls) > 0 && d.IntN(3) > 0 {
		base := pick(d, acls)
		if base.Kind >= int8(authz.Topic) && base.Kind <= int8(authz.User) && base.Name != "" {
			q.Kind, q.Name = base.Kind, base.Name
		}
		if base.Operation >= int8(authz.Read) && base.Operation <= int8(authz.TwoPhaseCommit) && d.IntN(2) == 0 {
			q.Operation = base.Operation
		}
		// Avoid longer names that start with *, which only groups and transactional IDs can have.
		// Kafka ignores wildcard ACLs for such names, including denials.
		if q.Name != authz.Wildcard && d.IntN(3) == 0 {
			q.Name += pick(d, words)
		}
	}
	return q
}

func (d generator) filter(acls []acl) filter {
	text := func(s string) *string {
		if d.IntN(2) == 0 {
			return nil
		}
		return &s
	}
	base := d.acl()
	if len(acls) > 0 && d.IntN(4) > 0 {
		base = pick(d, acls)
	}
	f := filter{
		Kind:       pick(d, []int8{1, base.Kind}),
		Pattern:    pick(d, []int8{1, 2, base.Pattern}),
		Name:       text(base.Name),
		Principal:  text(base.Principal),
		Host:       text(base.Host),
		Operation:  pick(d, []int8{1, base.Operation}),
		Permission: pick(d, []int8{1, base.Permission}),
	}
	if f.Name != nil && d.IntN(3) == 0 {
		*f.Name += pick(d, words)
	}
	return f
}

func (d generator) set() aclScenario {
	s := aclScenario{
		Super:         pick(d, []string{"", "", "User:bob", "User:CN=a,O=b; User:root"}),
		AllowEveryone: d.IntN(3) == 0,
		ACLs:          []acl{},
		Filters:       []filter{},
	}
	for range d.IntN(12) {
		s.ACLs = append(s.ACLs, d.acl())
	}
	for range 20 {
		s.Queries = append(s.Queries, d.query(s.ACLs))
	}
	for range 3 {
		s.Filters = append(s.Filters, d.filter(s.ACLs))
	}
	return s
}
