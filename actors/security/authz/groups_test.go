package authz

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestGroupACLs(t *testing.T) {
	member := alice
	member.Groups = "a\nb\n"
	rules := NewRules(Settings{SuperUsers: []Principal{{"Group", "root"}}})
	for text, want := range map[string]bool{
		"allow Group:b Write literal foo":                                     true,
		"allow Group:c Write literal foo":                                     false,
		"allow Group:alice Write literal foo; allow User:a Write literal foo": false,
		"allow User:alice Write literal foo; deny Group:b Write prefix f":     false,
		"allow Group:a Write literal foo; deny Group:b Write literal foo":     false,
		"allow Group:a Write literal foo; deny User:* Write literal foo":      false,
		"allow User:alice Write literal foo; deny Group:c Write literal foo":  true,
	} {
		var acls []metadata.ACL
		for line := range strings.SplitSeq(text, ";") {
			acls = append(acls, parseACL(t, line))
		}
		r := rules.WithACLs(buildACLs(t, acls...))
		if r.Allows(member, Write, foo) != want || r.AllowsAny(member, Write, Topic) != want {
			t.Errorf("%s: want allowed = %t", text, want)
		}
		if r.Version(member).Own == rules.Version(member).Own {
			t.Errorf("%s: version is unchanged", text)
		}
		if !r.Allows(Client{Groups: "b\nroot\n"}, Write, foo) {
			t.Errorf("%s: member of a super user group is denied", text)
		}
	}
}
