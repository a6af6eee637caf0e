package authz

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

var (
	alice = Client{Principal: Principal{"User", "alice"}, Host: netip.MustParseAddr("10.0.0.1")}
	foo   = Resource{Topic, "foo"}
)

// parseACL parses a topic ACL of the form "allow User:alice Read literal foo [host]".
func parseACL(t testing.TB, s string) metadata.ACL {
	t.Helper()
	words := strings.Fields(s)
	a := metadata.ACL{
		Kind:       int8(Topic),
		Permission: Allow,
		Principal:  words[1],
		Pattern:    Literal,
		Name:       words[4],
		Host:       Wildcard,
	}
	if words[0] == "deny" {
		a.Permission = Deny
	}
	if words[3] == "prefix" {
		a.Pattern = Prefixed
	}
	for o, name := range operationNames {
		if name == words[2] {
			a.Operation = int8(o)
		}
	}
	if a.Operation == 0 {
		t.Fatalf("%s: unknown operation", s)
	}
	if len(words) > 5 {
		a.Host = words[5]
	}
	return a
}

// buildACLs applies acls to a metadata state machine and returns the image's ACL set.
func buildACLs(t testing.TB, acls ...metadata.ACL) *metadata.ACLs {
	t.Helper()
	m := metadata.NewMachine()
	index := uint64(0)
	for _, c := range []metadata.Command{
		{
			FormCluster: &metadata.FormCluster{
				ClusterID:    "c",
				InitialNodes: map[metadata.NodeID]uint64{1: 1},
				Levels:       metadata.LatestLevels(),
			},
		},
		{CreateACLs: &metadata.CreateACLs{ACLs: acls}},
	} {
		data, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		index++
		if r, err := m.Apply(index, 1, data); err != nil || r.(metadata.Result).Err != nil {
			t.Fatal(r, err)
		}
	}
	return m.Image().ACLs
}

// The expected results were recorded from Kafka 4.4's StandardAuthorizer.
func TestTruthTable(t *testing.T) {
	for _, c := range []struct {
		acls          string // semicolon-separated
		operation     Operation
		allowEveryone bool // allow.everyone.if.no.acl.found
		allows        bool
	}{
		{"", Read, false, false},
		{"", Read, true, true},
		{"allow User:bob Read literal foo", Read, true, false},
		{"allow User:bob Read prefix f", Read, true, false},
		{"allow User:bob Read literal *", Read, true, false},
		{"allow User:alice Write literal foo", Read, true, false},
		{"allow User:alice Read literal bar", Read, true, true},
		{"allow User:alice Read prefix foob", Read, true, true},
		{"allow User:alice Read literal foo", Read, false, true},
		{"allow User:alice Read literal foo; deny User:alice Read prefix f", Read, false, false},
		{"allow User:alice Read literal foo; deny User:* Read literal *", Read, false, false},
		{"allow User:alice Read literal foo", Describe, false, true},
		{"allow User:alice Write literal foo", Describe, false, true},
		{"allow User:alice Delete literal foo", Describe, false, true},
		{"allow User:alice Alter literal foo", Describe, false, true},
		{"allow User:alice Create literal foo", Describe, false, false},
		{"allow User:alice AlterConfigs literal foo", DescribeConfigs, false, true},
		{"allow User:alice AlterConfigs literal foo", Describe, false, false},
		{"allow User:alice All literal foo; deny User:alice Read literal foo", Describe, false, true},
		{"allow User:alice All literal foo; deny User:alice Read literal foo", Read, false, false},
		{"allow User:alice Read literal foo; deny User:alice Describe literal foo", Read, false, true},
		{"allow User:alice Read prefix *", Read, false, false},
		{"allow User:alice Read literal *", Read, false, true},
		{"allow User:* Read prefix fo", Read, false, true},
		{"allow User:Alice Read literal foo", Read, false, false},
		{"allow Group:alice Read literal foo", Read, false, false},
		{"allow User:alice Read literal foo 10.0.0.1", Read, false, true},
		{"allow User:alice Read literal foo 10.0.0.2", Read, false, false},
		{"allow User:alice Read literal foo 10.0.0.0/8", Read, false, true},
		{"allow User:alice Read literal foo 11.0.0.0/8", Read, false, false},
		{"allow User:alice Read literal foo; deny User:alice All prefix foo 10.0.0.0/24", Read, false, false},
		{"allow User:alice Read literal foo client.example", Read, false, false},
	} {
		var acls []metadata.ACL
		for one := range strings.SplitSeq(c.acls, ";") {
			if one != "" {
				acls = append(acls, parseACL(t, one))
			}
		}
		r := NewRules(Settings{AllowEveryone: c.allowEveryone}).WithACLs(buildACLs(t, acls...))
		for _, host := range []string{"10.0.0.1", "::ffff:10.0.0.1"} {
			from := Client{Principal: alice.Principal, Host: netip.MustParseAddr(host)}
			if got := r.Allows(from, c.operation, foo); got != c.allows {
				t.Errorf("%q (allowEveryone=%v): %v foo from %s = %v, want %v",
					c.acls, c.allowEveryone, c.operation, host, got, c.allows)
			}
		}
	}
}

func TestSuperUsers(t *testing.T) {
	super, err := ParseSuperUsers(" User:CN=a,O=b ;User:alice;")
	if err != nil || !slices.Equal(super, []Principal{{"User", "CN=a,O=b"}, alice.Principal}) {
		t.Fatal(super, err)
	}
	r := NewRules(Settings{SuperUsers: super}).WithACLs(buildACLs(t, parseACL(t, "deny User:alice All literal *")))
	if !r.Allows(alice, Read, foo) || !r.AllowsAny(alice, Read, Topic) ||
		r.Allows(Client{Principal: Principal{"User", "bob"}}, Read, foo) {
		t.Error("want full access for super users only")
	}
	if _, err := ParseSuperUsers("alice"); err == nil {
		t.Error("principal without a type was accepted")
	}
}

// User:* in super.users grants no access.
func TestWildcardSuperUserIgnored(t *testing.T) {
	r := NewRules(Settings{SuperUsers: []Principal{wildcardPrincipal}}).WithACLs(buildACLs(t,
		parseACL(t, "allow User:alice Read literal foo")))
	for name, want := range map[string]bool{"alice": true, "bob": false} {
		if got := r.Allows(Client{Principal: Principal{Type: "User", Name: name}}, Read,
			Resource{Topic, "foo"}); got != want {
			t.Errorf("%s: unexpected Allows result %v", name, got)
		}
	}
}

// KIP-679: write access to any topic permits idempotent writes.
func TestAllowsAny(t *testing.T) {
	for acls, want := range map[string]bool{
		"allow User:alice Write literal foo":                                      true,
		"allow User:alice Read literal foo":                                       false,
		"allow User:alice Write literal foo 10.0.0.2":                             false,
		"allow User:alice Write literal foo; deny User:* All literal *":           false,
		"allow User:alice Write literal foo; deny User:* Write prefix fo":         false,
		"allow User:alice Write literal foo; deny User:* Write literal foo":       false,
		"allow User:alice Write prefix foo; deny User:* Write literal foo":        true,
		"allow User:alice Write literal foo; deny User:* Write prefix foob":       true,
		"allow User:alice Write literal *; deny User:* Write prefix hardcode":     true,
		"allow User:* Write prefix f; deny User:alice Write literal f 10.0.0.0/8": true,
	} {
		var all []metadata.ACL
		for one := range strings.SplitSeq(acls, ";") {
			all = append(all, parseACL(t, one))
		}
		if got := NewRules(Settings{}).WithACLs(buildACLs(t, all...)).AllowsAny(alice, Write, Topic); got != want {
			t.Errorf("%s: got %v, want %v", acls, got, want)
		}
	}
}

// referenceAllows implements Kafka's rules directly with a linear scan.
func referenceAllows(acls []metadata.ACL, allowEveryone bool, c Client, o Operation, r Resource) bool {
	allowed, denied, named := false, false, false
	for _, a := range acls {
		if Kind(a.Kind) != r.Kind || !(a.Pattern == Literal && (a.Name == r.Name || a.Name == "*") ||
			a.Pattern == Prefixed && strings.HasPrefix(r.Name, a.Name)) {
			continue
		}
		named = true
		if a.Principal != c.Principal.String() && a.Principal != "User:*" ||
			a.Host != "*" && a.Host != c.Host.String() {
			continue
		}
		op := Operation(a.Operation)
		same := op == o || op == All
		implies := o == Describe && slices.Contains([]Operation{Read, Write, Delete, Alter}, op) ||
			o == DescribeConfigs && op == AlterConfigs
		allowed = allowed || a.Permission == Allow && (same || implies)
		denied = denied || a.Permission == Deny && same
	}
	return !denied && (allowed || allowEveryone && !named)
}

// Incrementally updated Rules agree with the reference implementation.
func TestRandomRules(t *testing.T) {
	names := rapid.StringMatching(`[ab]{1,4}`)
	hosts := rapid.SampledFrom([]string{"10.0.0.1", "10.0.0.2"})
	users := rapid.SampledFrom([]string{"alice", "bob", "*"})
	operations := rapid.SampledFrom([]Operation{Read, Write, Create, Describe, DescribeConfigs, AlterConfigs})
	some := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) metadata.ACL {
		return metadata.ACL{
			Kind:       int8(rapid.SampledFrom([]Kind{Topic, Group}).Draw(t, "kind")),
			Pattern:    rapid.SampledFrom([]int8{Literal, Prefixed}).Draw(t, "pattern"),
			Name:       rapid.OneOf(names, rapid.Just("*")).Draw(t, "name"),
			Principal:  "User:" + users.Draw(t, "user"),
			Host:       rapid.OneOf(hosts, rapid.Just("*")).Draw(t, "host"),
			Operation:  int8(rapid.OneOf(operations, rapid.Just(All)).Draw(t, "operation")),
			Permission: rapid.SampledFrom([]int8{Deny, Allow, Allow}).Draw(t, "permission"),
		}
	}), 0, 12)
	proptest.Check(t, longtest.Size(25, 100), func(rt *rapid.T) {
		allowEveryone := rapid.Bool().Draw(rt, "open")
		r := NewRules(Settings{AllowEveryone: allowEveryone})
		for range 3 {
			acls := buildACLs(t, some.Draw(rt, "acls")...)
			r = r.WithACLs(acls)
			for range 20 {
				c := Client{Principal: Principal{"User", users.Draw(rt, "who")}}
				c.Host = netip.MustParseAddr(hosts.Draw(rt, "from"))
				o, to := operations.Draw(rt, "asked"), Resource{
					rapid.SampledFrom([]Kind{Topic, Group}).Draw(rt, "of"), names.Draw(rt, "to"),
				}
				if got, want := r.Allows(c, o, to), referenceAllows(acls.All(), allowEveryone, c, o, to); got != want {
					rt.Fatalf("Allows(%v, %v, %v) = %v, want %v with ACLs %+v", c, o, to, got, want, acls.All())
				}
			}
		}
	})
}

// generateACLs returns n ACLs with literal, prefixed and wildcard patterns.
func generateACLs(t testing.TB, n int) *metadata.ACLs {
	all := []metadata.ACL{
		parseACL(t, "allow User:* Describe literal *"), parseACL(t, "allow User:alice Write prefix team-7"),
		parseACL(t, "deny User:alice Delete prefix team"),
	}
	for i := range n - len(all) {
		principal, pattern := "User:alice", "literal"
		if i%2 == 0 {
			principal = fmt.Sprintf("User:u%d", i%100)
		}
		if i%4 == 1 && i%10 != 1 {
			pattern = "prefix"
		}
		all = append(all, parseACL(t, fmt.Sprintf("allow %s Write %s team-%d-orders", principal, pattern, i)))
	}
	return buildACLs(t, all...)
}

// BenchmarkAllows measures a decision with 10,000 ACLs, half of which belong to the client.
func BenchmarkAllows(b *testing.B) {
	r := NewRules(Settings{}).WithACLs(generateACLs(b, 10_000))
	for what, name := range map[string]string{"by name": "team-7771-orders", "by prefix": "team-7777-orders-eu"} {
		for _, o := range []Operation{Write, Delete} {
			b.Run(fmt.Sprint(what, " ", o), func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					if r.Allows(alice, o, Resource{Topic, name}) != (o == Write) {
						b.Fatal("unexpected decision")
					}
				}
			})
		}
	}
}

// BenchmarkChange measures a change to one principal among 10,000 ACLs and the next decision.
func BenchmarkChange(b *testing.B) {
	acls := [2]*metadata.ACLs{generateACLs(b, 10_000), nil}
	other := *acls[0]
	other.ByPrincipal = make(map[string][]metadata.ACL)
	for p, list := range acls[0].ByPrincipal {
		other.ByPrincipal[p] = list
	}
	other.ByPrincipal["User:u0"] = slices.Clone(other.ByPrincipal["User:u0"])
	acls[1] = &other
	g, n := NewRulesCache(Settings{}), 0
	for b.Loop() {
		n++
		g.RulesFor(acls[n%2]).Allows(Client{Principal: Principal{"User", "u0"}}, Write, foo)
	}
}

func TestAllowsDoesNotAllocate(t *testing.T) {
	g, acls := NewRulesCache(Settings{AllowEveryone: true}), generateACLs(t, 1000)
	from := Client{Principal: alice.Principal, Host: netip.MustParseAddr("::ffff:10.0.0.1")}
	if n := testing.AllocsPerRun(100, func() {
		g.RulesFor(acls).Allows(from, Write, Resource{Topic, "team-77-orders"})
		g.RulesFor(acls).Allows(from, Write, foo)
	}); n != 0 {
		t.Errorf("got %g allocations, want 0", n)
	}
}

// CIDR ranges are validated as in Kafka. An IPv4-mapped range is rejected because it could never
// match.
func TestCheckACLHosts(t *testing.T) {
	for host, want := range map[string]bool{
		"*": true, "10.0.0.1": true, "client.example": true, "10.0.0.0/8": true, "::/0": true,
		"": false, "10.0.0.0/33": false, "10.0.0/8": false, "/": false, "::ffff:10.0.0.0/104": false,
	} {
		a := parseACL(t, "allow User:alice Read literal foo")
		a.Host = host
		if err := CheckACL(a); (err == nil) != want {
			t.Errorf("%q: %v", host, err)
		}
	}
}

// A principal's version, which invalidates cached decisions, depends only on its own and the
// wildcard ACLs, unless AllowEveryone is set.
func TestRulesVersion(t *testing.T) {
	mine, others, all := []metadata.ACL{parseACL(t, "allow User:alice Read literal foo")},
		[]metadata.ACL{parseACL(t, "allow User:bob Read literal foo")},
		[]metadata.ACL{parseACL(t, "deny User:* Read literal foo")}
	for _, allowEveryone := range []bool{false, true} {
		r := NewRules(Settings{AllowEveryone: allowEveryone}).WithACLs(&metadata.ACLs{
			ByPrincipal: map[string][]metadata.ACL{"User:alice": mine},
		})
		for _, step := range []struct {
			what string
			of   map[string][]metadata.ACL
			same bool
		}{
			{"add ACLs for bob", map[string][]metadata.ACL{"User:alice": mine, "User:bob": others}, true},
			{"add wildcard ACLs", map[string][]metadata.ACL{"User:alice": mine, "User:*": all}, false},
			{"remove ACLs for alice", map[string][]metadata.ACL{"User:*": all}, false},
			{"remove wildcard ACLs", nil, false},
		} {
			before := r.Version(alice)
			r = r.WithACLs(&metadata.ACLs{ByPrincipal: step.of})
			after := r.Version(alice)
			if same := before.All == after.All || before.Own == after.Own; same != (step.same && !allowEveryone) {
				t.Errorf("%s, allowEveryone=%v: unexpected version %v after %v",
					step.what, allowEveryone, after, before)
			}
		}
	}
}
