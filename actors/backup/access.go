package backup

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// requireConfirmation returns err unless the request is confirmed. A dry run only warns.
func (p *restorePlan) requireConfirmation(err error) error {
	switch {
	case p.Confirmed: // The operator has accepted the consequences.
	case p.DryRun:
		p.warnf("%v", err)
	default:
		return err
	}
	return nil
}

// checkExposure requires a confirmation if a topic that ACLs protected would be open to all users,
// or would lose a deny rule.
func (p *restorePlan) checkExposure() error {
	enforced := p.local.Setting(p.image, "authorizer.class.name").Text() != ""
	allowsEveryone := p.local.Setting(p.image, "allow.everyone.if.no.acl.found").Bool()

	current := slices.Concat(p.image.ACLs.All(), p.state.ACLs)
	original := slices.Concat(p.point.ACLs, p.image.ACLs.All()) // An ACL can be newer than the point.

	var exposed []string
	for _, t := range p.topics {
		before := topicRules(original, t.source.Name)
		after := topicRules(current, t.Name)
		unprotected := !enforced || (allowsEveryone && len(after) == 0)
		open := len(before) > 0 && unprotected
		for rule := range before {
			losesDenyRule := rule.Permission == int8(kmsg.ACLPermissionTypeDeny) && !after[rule]
			open = open || losesDenyRule
		}

		if open {
			exposed = append(exposed, strconv.Quote(t.Name))
		}
	}

	if exposed == nil {
		return nil
	}

	remedy := "create equivalent ACLs with `troupe acl create`"
	if !enforced {
		remedy = "set authorizer.class.name on every node"
	}
	return p.requireConfirmation(fmt.Errorf("the original ACLs would not protect the records restored to %s: "+
		"%s, or accept this with --yes", joinNames(exposed), remedy))
}

// topicRules returns the ACLs that apply to a topic, without their resource patterns.
func topicRules(acls []metadata.ACL, topic string) map[metadata.ACL]bool {
	rules := make(map[metadata.ACL]bool)
	for _, a := range acls {
		if appliesToTopic(a, topic) {
			a.Name, a.Pattern = "", 0
			rules[a] = true
		}
	}
	return rules
}

func appliesToTopic(a metadata.ACL, topic string) bool {
	switch {
	case a.Kind != int8(kmsg.ACLResourceTypeTopic):
		return false
	case a.Pattern == int8(kmsg.ACLResourcePatternTypePrefixed):
		return strings.HasPrefix(topic, a.Name)
	}
	return a.Name == topic || a.Name == "*"
}
