package adminlog

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// Change describes an administrative change. It must contain no secrets.
type Change struct {
	event, message string
	attrs          []any

	// The audit log receives these fields.
	operation  authz.Operation // Create, Delete, Alter or AlterConfigs, regardless of the required ACL
	resources  []authz.Resource
	settings   []configdef.Change
	Parameters map[string][]string // see audit.Change
	IsRoutine  bool                // see audit.Change
}

// NewChange returns a change that alters the cluster resource. attrs are for the node log.
func NewChange(event, message string, attrs ...any) Change {
	return Change{event: event, message: message, attrs: attrs}.On(authz.Alter, authz.ClusterResource)
}

// On replaces the operation and the resources of a change.
func (c Change) On(o authz.Operation, resources ...authz.Resource) Change {
	c.operation, c.resources = o, resources
	return c
}

// WithTopics returns a copy of a change with further resources and log attributes.
func (c Change) WithTopics(topics []string, attrs ...any) Change {
	c.attrs = slices.Concat(c.attrs, attrs)
	c.resources = slices.Clone(c.resources)
	for _, name := range topics {
		c.resources = append(c.resources, Topic(name))
	}
	return c
}

// GroupChanged returns a change of one group.
func GroupChanged(event, message string, o authz.Operation, group string) Change {
	return NewChange(event, message, "group", Label(group)).On(o, groupResource(group))
}

// OffsetsSet returns the change of a group's offsets by a client that is not a member.
func OffsetsSet(group string) Change {
	return GroupChanged("group.offsets_set", "group offsets set by a non-member", authz.Alter, group)
}

// RegistryChanged returns a change of the schema registry. The node log names the registry's
// operation, and the audit log classifies it as o.
func RegistryChanged(o authz.Operation, operation, subject string) Change {
	change := NewChange("registry.changed", "schema registry changed", "operation", operation, "subject", Label(subject))
	return change.On(o, ClusterPart("subject "+subject))
}

// Topic names a topic in the audit log.
func Topic(name string) authz.Resource { return authz.Resource{Kind: authz.Topic, Name: name} }

func groupResource(name string) authz.Resource { return authz.Resource{Kind: authz.Group, Name: name} }

// ClusterPart names an object that has no ACLs of its own in the audit log.
func ClusterPart(name string) authz.Resource { return authz.Resource{Kind: authz.Cluster, Name: name} }

// Label returns a bounded copy of a client-supplied name, which a log handler may retain.
func Label(name string) string { return strings.Clone(protocol.SanitizeLabel(name)) }

// maxLoggedItems limits the length of each list in a log record.
const maxLoggedItems = 50

// List formats and joins a bounded number of items.
func List[T any](items []T, format func(T) string) string {
	var texts []string
	for _, item := range items[:min(len(items), maxLoggedItems)] {
		texts = append(texts, Label(format(item)))
	}
	if len(items) > maxLoggedItems {
		texts = append(texts, fmt.Sprintf("(%d more)", len(items)-maxLoggedItems))
	}
	return strings.Join(texts, ",")
}
