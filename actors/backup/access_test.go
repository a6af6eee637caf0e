package backup

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestRestoreExposesProtectedRecordsOnlyIfConfirmed(t *testing.T) {
	const deny, allow, standard = 2, 3, configdef.StandardAuthorizer
	addACL := func(c *fakeCluster, topic string, permission int8) {
		a := metadata.ACL{Kind: 2, Pattern: 3, Name: topic, Principal: "User:app", Host: "*", Operation: 3}
		if a.Permission = permission; permission != 0 {
			c.apply(metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: []metadata.ACL{a}}})
		}
	}
	for name, test := range map[string]struct {
		topic, authorizer string
		source, target    int8
		everyone, exposed bool
	}{
		"unprotected topic":    {"t", standard, 0, 0, true, false},
		"open by default":      {"t", standard, allow, 0, true, true},
		"closed by default":    {"t", standard, allow, 0, false, false},
		"own ACL":              {"t", standard, allow, allow, true, false},
		"lost deny rule":       {"t", standard, deny, allow, false, true},
		"equivalent deny rule": {"t", standard, deny, deny, true, false},
		"restored ACLs":        {"", standard, deny, 0, true, false},
		"no authorizer":        {"", "", allow, 0, false, true},
	} {
		t.Run(name, func(t *testing.T) {
			c, _ := newSource(t, 1)
			target := newFakeCluster(t, "copy", c.Bucket)
			addACL(c, "t", test.source)
			addACL(target, "*", test.target)
			static, err := configdef.ParseBroker(map[string]string{
				"authorizer.class.name": test.authorizer, "allow.everyone.if.no.acl.found": fmt.Sprint(test.everyone),
			})
			noError(t, err)
			r := Restorer{Repository: c.Repository, Runtime: c, Target: target}
			r.Local.Static = static
			req := RestoreRequest{Selector: Selector{Point: c.create().ID, Topic: test.topic}}
			if _, err = r.Restore(t.Context(), req, new(Tracker)); test.exposed {
				if wantError(t, err, "would not protect"); len(target.meta.Image().Topics) > 0 {
					t.Error("the rejected restore created a topic")
				}
				req.Confirmed = true
				_, err = r.Restore(t.Context(), req, new(Tracker))
			}
			noError(t, err)
		})
	}
}
