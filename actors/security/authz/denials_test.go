package authz

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestDeniesRequiresDenyACL(t *testing.T) {
	deny := func(pattern int8, name string) []metadata.ACL {
		return []metadata.ACL{{
			Kind: int8(Topic), Pattern: pattern, Name: name, Host: Wildcard, Operation: int8(Write), Permission: Deny,
		}}
	}
	user, root := Client{Principal: Principal{"User", "u"}}, Client{Principal: Principal{"User", "root"}}
	rules := NewRules(Settings{SuperUsers: []Principal{root.Principal}}).WithACLs(&metadata.ACLs{
		ByPrincipal: map[string][]metadata.ACL{
			"User:*": deny(Literal, "all"), "User:u": deny(Prefixed, "p"), "Group:g": deny(Literal, "members"),
		},
	})
	for _, c := range []struct {
		client            Client
		operation         Operation
		topic             string
		denied, literally bool
	}{
		{user, Write, "all", true, true},
		{user, Describe, "all", false, false},
		{root, Write, "all", false, false},
		{user, Write, "p1", true, false},
		{user, Write, "members", false, false},
		{Client{Principal: user.Principal, Groups: "g\n"}, Write, "members", true, true},
	} {
		denied := rules.Denies(c.client, c.operation, Resource{Topic, c.topic})
		literally := rules.DeniesLiterally(c.client, c.operation, Resource{Topic, c.topic})
		if denied != c.denied || literally != c.literally {
			t.Errorf("%+v: got denied=%t and literally=%t", c, denied, literally)
		}
	}
}
