package deadletter

import (
	"bytes"
	"errors"
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// denyOperation denies one operation to one client.
type denyOperation struct {
	authz.AllowAll
	client    authz.Client
	operation authz.Operation
}

func (d denyOperation) Allows(c authz.Client, o authz.Operation, _ authz.Resource) bool {
	return c != d.client || o != d.operation
}

func TestWriterAuthorizesOwners(t *testing.T) {
	admin := &authz.Client{Principal: authz.Principal{Type: "User", Name: "admin"}}
	user := &authz.Client{Principal: authz.Principal{Type: "User", Name: "CN=a b"}, Host: netip.MustParseAddr("::1")}
	for name, c := range map[string]struct {
		topic                 string
		topicOwner, copyOwner *authz.Client
		denied                authz.Operation // for user
		written, copied       bool
	}{
		"authorized":                {target, user, user, authz.Create, true, true},
		"no Read on source":         {target, user, admin, authz.Read, false, false},
		"no Write on destination":   {target, user, admin, authz.Write, false, false},
		"copy enabled without Read": {target, admin, user, authz.Read, true, false},
		"created":                   {"dlq.new", user, user, 0, true, true},
		"no Create":                 {"dlq.new", user, admin, authz.Create, false, false},
		"unknown topic owner":       {target, nil, admin, 0, true, false},
		"unknown copy owner":        {target, admin, nil, 0, true, false},
		"unknown owner, new topic":  {"dlq.new", nil, nil, 0, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			d, configs := newWriterFixture(t), map[string]string{}
			d.settings[createSetting] = "true"
			d.w.options.Authorizer = func() authz.Authorizer {
				return denyOperation{client: *user, operation: c.denied}
			}
			setAs(configs, configdef.DeadLetterTopic, c.topic, c.topicOwner)
			setAs(configs, copySetting, "true", c.copyOwner)
			d.image.GroupConfigs = map[string]map[string]string{group: configs}
			result := d.write(rejectedRange(0, 0))
			written := len(d.appended) > 0
			copied := written && bytes.Contains(d.appended[0], []byte("job 0"))
			if written != c.written || copied != c.copied {
				t.Errorf("got written=%t and copied=%t, want %t and %t", written, copied, c.written, c.copied)
			}
			if routes := RoutesOf(d.image); (len(routes) > 0) != c.copied {
				t.Errorf("got routes %v, want a route only for copied records", routes)
			}
			if !written && (!errors.Is(result.Err, kerr.TopicAuthorizationFailed) || len(d.image.Topics) != 2) {
				t.Errorf("got %v and %d topics, want a denial and no new topic", result.Err, len(d.image.Topics))
			}
		})
	}
}

// setAs adds a setting and its owner to configs.
func setAs(configs map[string]string, name, value string, owner *authz.Client) {
	set := map[string]*string{name: &value}
	RecordOwner(set, owner)
	for key, text := range set {
		if text != nil {
			configs[key] = *text
		}
	}
}

func TestOwnerNotInheritedByAnotherValue(t *testing.T) {
	configs := map[string]string{}
	setAs(configs, configdef.DeadLetterTopic, target, &authz.Client{Principal: authz.Anonymous})
	configs[configdef.DeadLetterTopic] = "dlq.other"
	if got := ownerOf(configs, configdef.DeadLetterTopic); got != nil {
		t.Errorf("got owner %v, want none", got)
	}
}

func TestOwnerGroupsOnlyDeny(t *testing.T) {
	member, configs := authz.Client{Principal: authz.Anonymous, Groups: "a b,c\n"}, map[string]string{}
	setAs(configs, configdef.DeadLetterTopic, target, &member)
	d := Destination{Topic: target, topicOwner: ownerOf(configs, configdef.DeadLetterTopic)}
	for denied, want := range map[authz.Client]bool{member: false, {Principal: member.Principal}: false, {}: true} {
		if _, err := d.authorize(denyOperation{client: denied, operation: authz.Read}, "t"); (err == nil) != want {
			t.Errorf("denying %+v: got %v, want allowed = %t", denied, err, want)
		}
	}
}
