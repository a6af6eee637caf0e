package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// API describes one supported Kafka API. The list of APIs drives request dispatch, ApiVersions
// responses, the compatibility documentation and tests. Unlisted APIs are neither advertised nor
// served.
type API struct {
	Key kmsg.Key
	// Min and Max are the supported versions, from the oldest that Kafka 4 accepts to the latest
	// stable version.
	Min, Max int16
	// Required lists the requirements that a client must meet for each resource in the request.
	// Otherwise it receives Kafka's authorization error for the resource type.
	Required []Requirement
	// Conditional lists the requirements for optional behavior, such as auto-creating topics or
	// returning settings and authorized operations.
	Conditional []Requirement
	// LongPoll is set if requests wait for an event by design, up to a timeout that the client
	// chooses.
	LongPoll bool
	// RequiresMetricsReceiver advertises the API only if a client metrics receiver is configured.
	// As in Kafka, requests are served regardless.
	RequiresMetricsReceiver bool

	// bind returns the API's handler for a Table. The handler runs on the connection's reader
	// goroutine and must not block (see server.Handler).
	bind func(*Table) func(*Call)
}

// Requirement is a set of alternative permissions, any one of which is sufficient.
type Requirement []Permission

// Permission is an ACL operation on a resource type.
type Permission struct {
	Operation authz.Operation
	Kind      authz.Kind
}

// String formats the permission as in Kafka's documentation.
func (p Permission) String() string { return p.Operation.String() + " " + p.Kind.String() }

// MinAdvertisedVersion returns the minimum version listed in ApiVersions. It differs from Min only
// for Produce, because librdkafka disables compression unless the broker advertises Produce v0
// (KAFKA-18659).
func (a *API) MinAdvertisedVersion() int16 {
	if a.Key == kmsg.Produce {
		return 0
	}
	return a.Min
}

// APIs returns the supported APIs, sorted by key. The caller must not modify the result.
func APIs() []API { return apis }

// LookupAPI returns the API with the given key, or nil if it is not supported.
func LookupAPI(key kmsg.Key) *API {
	for i := range apis {
		if apis[i].Key == key {
			return &apis[i]
		}
	}
	return nil
}

// requireAll returns a separate Requirement for each permission.
func requireAll(all ...Permission) (list []Requirement) {
	for _, r := range all {
		list = append(list, Requirement{r})
	}
	return list
}

// bindFunc adapts a handler that uses no Table state to API.bind.
func bindFunc(h func(*Call)) func(*Table) func(*Call) {
	return func(*Table) func(*Call) { return h }
}

// bindWithTopicTracker adapts a handler that needs the Table's TopicTracker to API.bind.
func bindWithTopicTracker(h func(*Call, *coordinator.TopicTracker)) func(*Table) func(*Call) {
	return func(t *Table) func(*Call) { return func(c *Call) { h(c, &t.topics) } }
}
