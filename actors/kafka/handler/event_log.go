package handler

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// requester identifies the sender of the request in the node log and the audit log.
func (c *Call) requester() adminlog.Requester {
	return adminlog.Requester{
		Log: c.log, Audit: c.Cluster.Audit(), Request: c.auditRequest(), Address: fmt.Sprint(c.Client),
	}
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

	c.log.Warn("request denied by ACLs", c.requester().Attrs("access.denied", "api", kmsg.NameForKey(c.Body.Key()),
		"operation", o.String(), "resource_type", k.String(), nameAttr, adminlog.Label(name))...)
}
