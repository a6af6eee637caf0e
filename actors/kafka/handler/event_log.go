package handler

import (
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// adminChange describes an administrative change for the node log (ADR 30) and the audit log. It
// must contain no secrets.
type adminChange struct {
	event, message string
	attrs          []any

	// The audit log receives these fields.
	operation authz.Operation // Create, Delete, Alter or AlterConfigs, regardless of the required ACL
	resources []authz.Resource
	settings  []configdef.Change
	isRoutine bool // see audit.Change
}

// newAdminChange returns a change that alters the cluster resource.
func newAdminChange(event, message string, attrs ...any) adminChange {
	return adminChange{event: event, message: message, attrs: attrs}.on(authz.Alter, authz.ClusterResource)
}

// on replaces the operation and the resources of a change.
func (c adminChange) on(o authz.Operation, resources ...authz.Resource) adminChange {
	c.operation, c.resources = o, resources
	return c
}

func topicResource(name string) authz.Resource { return authz.Resource{Kind: authz.Topic, Name: name} }

func groupResource(name string) authz.Resource { return authz.Resource{Kind: authz.Group, Name: name} }

// clusterPart names an object that has no ACLs of its own in the audit log.
func clusterPart(name string) authz.Resource { return authz.Resource{Kind: authz.Cluster, Name: name} }

// requester identifies the sender of a request in log records, without retaining the request.
type requester struct {
	log      *slog.Logger // nil disables logging
	auditLog *audit.Log
	request  audit.Decision // see auditRequest
	client   net.Addr
}

func (c *Call) requester() requester {
	return requester{log: c.log, auditLog: c.Cluster.Audit(), request: c.auditRequest(), client: c.Client}
}

func (r requester) attrs(event string, attrs ...any) []any {
	return slices.Concat([]any{"event", event}, attrs,
		[]any{"principal", logLabel(r.request.Client.Principal.String())},
		[]any{"client", fmt.Sprint(r.client), "client_id", logLabel(r.request.ClientID)})
}

// logChange records a completed change in the node log and the audit log.
func (r requester) logChange(change adminChange) {
	if r.log != nil {
		r.log.Info(change.message, r.attrs(change.event, change.attrs...)...)
	}
	r.auditChange(change, false)
}

// logUnconfirmed is like logChange for a change whose outcome is unknown because of err.
func (r requester) logUnconfirmed(change adminChange, err error) {
	r.log.Warn("administrative change was not confirmed and may still be applied",
		r.attrs("admin.unconfirmed", append(change.attrs, "change", change.event, "error", err)...)...)
	r.auditChange(change, true)
}

// auditChange names every resource of a change, in events of bounded size. The request's
// authorization has a separate event, because it precedes the validation.
func (r requester) auditChange(change adminChange, isUnconfirmed bool) {
	d := r.request
	d.Operation, d.Allowed, d.IsExempt = change.operation, true, true
	for resources := range slices.Chunk(change.resources, maxLoggedItems) {
		d.Change = &audit.Change{
			Event: change.event, Resources: resources, Settings: change.settings,
			IsUnconfirmed: isUnconfirmed, IsRoutine: change.isRoutine,
		}
		r.auditLog.Record(d)
	}
}

// logLabel returns a bounded copy of a client-supplied name, which a log handler may retain.
func logLabel(name string) string { return strings.Clone(protocol.SanitizeLabel(name)) }

// maxLoggedItems limits the length of each list in a log record.
const maxLoggedItems = 50

// logList formats and joins up to maxLoggedItems items.
func logList[T any](items []T, format func(T) string) string {
	var texts []string
	for _, item := range items[:min(len(items), maxLoggedItems)] {
		texts = append(texts, logLabel(format(item)))
	}
	if len(items) > maxLoggedItems {
		texts = append(texts, fmt.Sprintf("(%d more)", len(items)-maxLoggedItems))
	}
	return strings.Join(texts, ",")
}

// repeatInterval throttles the events that clients repeat continuously.
const repeatInterval = time.Minute

// logDenial logs a failed authorization, once per repeatInterval. The audit log records every denial.
func (c *Call) logDenial(o authz.Operation, k authz.Kind, name string) {
	key := [4]string{c.From.Principal.Name, o.String(), k.String(), name}
	if c.repeats == nil {
		return
	}
	shouldLog := c.repeats.Allow(c.Cluster.Runtime().Now(), key, repeatInterval)
	if !shouldLog {
		return
	}

	nameAttr := "resource"
	switch k {
	case authz.Topic:
		nameAttr = "topic"
	case authz.Group:
		nameAttr = "group"
	}

	c.log.Warn("request denied by ACLs", c.requester().attrs("access.denied", "api", kmsg.NameForKey(c.Body.Key()),
		"operation", o.String(), "resource_type", k.String(), nameAttr, logLabel(name))...)
}
