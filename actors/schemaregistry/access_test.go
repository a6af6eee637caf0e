package schemaregistry

import (
	"fmt"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var aliceClient = authz.Client{Principal: authz.Principal{Type: "User", Name: "alice"}}

// topicACL returns an ACL for a topic, or for a prefix that is followed by *.
func topicACL(permission int8, o authz.Operation, name string) metadata.ACL {
	acl := metadata.ACL{
		Kind: int8(authz.Topic), Pattern: authz.Literal, Name: strings.TrimSuffix(name, "*"), Host: authz.Wildcard,
		Operation: int8(o), Permission: permission,
	}
	if acl.Name != name {
		acl.Pattern = authz.Prefixed
	}
	return acl
}

// rulesOf returns an authorizer with the ACLs of alice.
func rulesOf(acls ...metadata.ACL) *authz.Rules {
	byPrincipal := map[string][]metadata.ACL{aliceClient.Principal.String(): acls}
	return authz.NewRules(authz.Settings{}).WithACLs(&metadata.ACLs{ByPrincipal: byPrincipal})
}

// addReferrer adds a JSON Schema that consists of a reference. Its version number is its ID.
func addReferrer(t *testing.T, s *Service, subject string, id int, target string, version int) {
	state := s.Cached().Snapshot()
	if err := state.Apply(registry.Record{
		Key: fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d,"magic":1}`, subject, id),
		Value: fmt.Appendf(nil, `{"id":%d,"schemaType":"JSON","schema":%q,`+
			`"references":[{"name":"r","subject":%q,"version":%d}]}`, id, `{"$ref":"r"}`, target, version),
	}); err != nil {
		t.Fatal(err)
	}
	s.published.Store(&snapshot{state: state})
}

func TestAccessFollowsReferences(t *testing.T) {
	s := newValidationService(t)
	addReferrer(t, s, "own-value", 10, ":.c:middle-value", 11)
	addReferrer(t, s, ":.c:middle-value", 11, "leaf", 12)
	addSchema(t, s, ":.c:leaf", 12, registry.JSON, "{}")
	addSchema(t, s, ":.c:leaf", 13, registry.JSON, "true")
	addSchema(t, s, "leaf", 12, registry.JSON, "{}")
	addReferrer(t, s, "own-value", 14, "leaf", registry.Latest)
	addReferrer(t, s, "cycle", 15, "cycle", 15)
	const own = "own-value/10 own-value/14"
	for denied, want := range map[string]string{
		"own-*":            ":.c:leaf/12 :.c:middle-value/11 " + own,
		":.c:le*":          ":.c:middle-value/11 " + own,
		":.c:middle":       own,
		":.c:middle-value": own,
		"own-value":        "",
	} {
		rules := rulesOf(topicACL(authz.Allow, authz.Read, "own"), topicACL(authz.Deny, authz.All, denied))
		access := s.NewAccess(rules, aliceClient)
		var got []string
		for v := range s.Cached().WithPrefix(registry.AllContexts, registry.All) {
			if access.CanRead(s.Cached(), v) {
				got = append(got, fmt.Sprint(v.Subject, "/", v.Number))
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("with a denial of %s: got %v, want %s", denied, got, want)
		}
	}
}

func TestValidatorHidesUnreadableReferences(t *testing.T) {
	s := newValidationService(t)
	addSchema(t, s, "shared", 10, registry.JSON, `{"required":["secret"]}`)
	addReferrer(t, s, "t-value", 11, "shared", 10)
	addReferrer(t, s, "t-value", 12, "shared", registry.Latest)
	records := batch.Build([]batch.Record{prefixed(10, "{}"), prefixed(11, "{}"), prefixed(12, "{}")})
	for denied, want := range map[string]int{"other": 2, "shared": 0} {
		rules := rulesOf(topicACL(authz.Allow, authz.Write, "t"), topicACL(authz.Deny, authz.Describe, denied))
		v := validate(t, s.NewValidator(alice, rules, aliceClient), valuePolicy("full", "*", "reject"), records)
		if v.Invalid != 3 || strings.Count(fmt.Sprint(v.Violations), "secret") != want {
			t.Errorf("with a denial of %s: got %+v, want 3 violations, %d with details", denied, v, want)
		}
	}
}
