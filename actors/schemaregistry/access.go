package schemaregistry

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Access defines a client's permissions on subjects and schemas for the REST API, the console and
// validation (ADR 34). It caches decisions, so it must not outlive a request. It is not safe for
// concurrent use.
type Access struct {
	authorizer authz.Authorizer
	client     authz.Client
	image      *metadata.Image

	routes   deadletter.Routes // of image; nil until needed
	state    *registry.State   // to which readable applies
	readable map[*registry.Version]bool
}

// NewAccess returns the permissions of a client for one request.
func (s *Service) NewAccess(a authz.Authorizer, c authz.Client) Access {
	return Access{authorizer: a, client: c, image: s.node.Image()}
}

func topicResource(name string) authz.Resource { return authz.Resource{Kind: authz.Topic, Name: name} }

// Decide reports whether the ACLs allow an operation on a whole subject, and returns the resource
// that determined the result. A subject has the ACLs of its topic, and the literal Deny ACLs of its
// own name. Prefixes of that name do not apply, because "orders-" is meant for other topics.
func (a *Access) Decide(o authz.Operation, subject string) (decisive authz.Resource, allowed bool) {
	if resource, denied := a.findDenial(a.client, o, subject); denied {
		return resource, false
	}
	topic := topicResource(registry.TopicOf(subject))
	return topic, a.authorizer.Allows(a.client, o, topic)
}

// Allows is like Decide, but omits the resource.
func (a *Access) Allows(o authz.Operation, subject string) bool {
	_, allowed := a.Decide(o, subject)
	return allowed
}

func (a *Access) findDenial(c authz.Client, o authz.Operation, subject string) (resource authz.Resource, denied bool) {
	rules, ok := a.authorizer.(*authz.Rules)
	if topic := topicResource(registry.TopicOf(subject)); ok && rules.Denies(c, o, topic) {
		return topic, true
	}
	return topicResource(subject), ok && rules.DeniesLiterally(c, o, topicResource(subject))
}

// isHidden reports whether a Deny ACL overrides every way for c to read the subject.
func (a *Access) isHidden(c authz.Client, subject string) bool {
	_, denied := a.findDenial(c, authz.Describe, subject)
	return denied
}

// CanRead reports whether the client may read a version of s. It must be able to describe the
// subject, to read a dead-letter topic of the subject's topic, or to read a version that references
// v. All calls together visit each reference of s at most once.
func (a *Access) CanRead(s *registry.State, v *registry.Version) bool {
	if a.Allows(authz.Describe, v.Subject) {
		return true
	}

	if a.state != s {
		a.state = s
		a.readable = map[*registry.Version]bool{}
	}
	if readable, ok := a.readable[v]; ok {
		return readable
	}

	a.readable[v] = false // Imported references can form a cycle.
	a.readable[v] = !a.isHidden(a.client, v.Subject) && (a.readsDeadLetters(v.Subject) || a.readsReferrer(s, v))
	return a.readable[v]
}

func (a *Access) readsReferrer(s *registry.State, v *registry.Version) bool {
	for referrer := range s.Referrers(v, registry.All) { // Soft-deleted schemas still decode records.
		if a.CanRead(s, referrer) {
			return true
		}
	}
	return false
}

func (a *Access) readsDeadLetters(subject string) bool {
	if a.routes == nil {
		a.routes = deadletter.RoutesOf(a.image)
	}

	topics := a.routes.Destinations(a.authorizer, registry.TopicOf(subject), func(owner authz.Client) bool {
		return a.isHidden(owner, subject)
	})
	return slices.ContainsFunc(topics, func(topic string) bool {
		return a.authorizer.Allows(a.client, authz.Read, topicResource(topic))
	})
}

// FindUnreadable returns a version that the client may not read among roots and their transitive
// references, or nil. The results and errors of a compiled schema can reveal any of these versions.
func (a *Access) FindUnreadable(s *registry.State, roots ...*registry.Version) *registry.Version {
	for _, v := range roots {
		if !a.CanRead(s, v) {
			return v
		}
	}

	// A readable version grants access to its references, so only a Deny ACL can hide one of them.
	return registry.First(registry.Where(s.WithReferences(roots...), func(v *registry.Version) bool {
		return a.isHidden(a.client, v.Subject)
	}))
}
