package rulecheck

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// expect checks that err contains want, or that it is nil if want is empty.
func expect(t *testing.T, input any, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("%+v: got error %v, want %q", input, err, want)
	}
}

func topicACL() kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{
		Principal: "User:bob", Host: "*", ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "orders",
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
	}
}

func TestACLPrincipals(t *testing.T) {
	for name, want := range map[string]string{
		"bob": "", "*": "", "User:*": "", "Group:ops": "", "RedpandaRole:ops": "", "User:user:bob": "",
		"system:serviceaccount:shop:billing": "", "CN=*.example.com,O=Shop": "",

		"user:bob": `write "User:bob"`, "User: bob": `write "User:bob"`, " bob": `write "User:bob"`,
		"GROUP:ops": `write "Group:ops"`, "user:*": `write "User:*"`, "User:": "no name",
		"Group:*": "only wildcard", "team-*": "only wildcard",

		`CN=Doe\, John,O=Acme Inc`: "", `CN=a\ ,O=\ b`: "", "Doe, John": "", "Group:cn=ops, o=acme": "",
		"User:CN=bob, OU=Sales, O=Acme": "RFC 2253", "CN=bob ,O=Acme": "RFC 2253", "CN = bob": "RFC 2253",
		`CN=a\\, O=b`: "RFC 2253",
	} {
		a := topicACL()
		a.Principal = Principal(name)
		expect(t, name, ACL(a), want)
	}
}

func TestACLHosts(t *testing.T) {
	for host, want := range map[string]string{
		"10.0.0.1": "", "10.0.0.0/8": "", "::1": "", "2001:db8::/32": "",
		"example.com": "IP address", "10.0.*": "IP address", "10.0.0.0/33": "IP address",
		"10.0.0.1:9092": `write "10.0.0.1"`,
	} {
		a := topicACL()
		a.Host = host
		expect(t, host, ACL(a), want)
	}
}

func TestACLResources(t *testing.T) {
	const (
		topic, group, user = kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeUser
		literal, prefixed  = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	)
	for _, c := range []struct {
		kind       kmsg.ACLResourceType
		pattern    kmsg.ACLResourcePatternType
		name, want string
	}{
		{topic, literal, "*", ""},
		{topic, prefixed, "hr.", ""},
		{topic, prefixed, ".", ""},
		{group, literal, "billing till/1", ""},
		{user, literal, "User:bob", ""},
		{topic, literal, "hr.*", `write "hr.", and make it prefixed`},
		{group, prefixed, "app-*", `write "app-"`},
		{topic, prefixed, "*", `literal name "*"`},
		{topic, literal, ".*", `literal name "*"`},
		{topic, literal, "*.events", "one topic name"},
		{topic, literal, "a,b", "one topic name"},
		{group, literal, " app", `write "app"`},
		{user, literal, "bob", `write "User:bob"`},
	} {
		a := topicACL()
		a.ResourceType, a.ResourcePatternType, a.ResourceName = c.kind, c.pattern, c.name
		expect(t, c, ACL(a), c.want)
	}
}

func TestQuotaEntities(t *testing.T) {
	for _, c := range []struct{ entityType, name, want string }{
		{"user", "bob", ""},
		{"user", "system:serviceaccount:shop:billing", ""},
		{"client-id", "User:bob", ""},
		{"user", "User:bob", `write "bob"`},
		{"user", "user:bob", `write "bob"`},
		{"user", "Group:ops", "name each user"},
		{"user", "CN=bob, O=Acme", "RFC 2253"},
		{"user", "*", "default quota"},
		{"client-id", "app-*", "no wildcards"},
	} {
		change := kadm.AlterClientQuotaEntry{
			Entity: kadm.ClientQuotaEntity{{Type: c.entityType, Name: &c.name}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1}},
		}
		expect(t, c, Quota(change), c.want)

		change.Ops[0].Remove = true
		expect(t, c, Quota(change), "")
	}
}
