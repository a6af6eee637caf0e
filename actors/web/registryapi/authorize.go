package registryapi

import (
	"iter"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/registry"
)

func resourceOf(subject string) authz.Resource {
	return authz.Resource{Kind: authz.Topic, Name: registry.TopicOf(subject)}
}

// authorize checks and audits an operation.
func (r *request) authorize(o authz.Operation, resource authz.Resource) error {
	if denial := r.gate.Authorize(r.http, r.caller, o, resource); denial != nil {
		return registry.Errorf(registry.Code(denial.Code*100+1), "%s", denial.Reason)
	}
	return nil
}

// subject returns the subject in the path, or the target of its alias, and sets r.state. The
// operation must be allowed on both.
func (r *request) subject(o authz.Operation) (string, error) {
	named := registry.Qualify(r.context, r.args[0])
	if err := r.authorize(o, resourceOf(named)); err != nil {
		return "", err
	}
	if err := r.sync(); err != nil {
		return "", err
	}
	if target := r.state.ResolveAlias(named); target != named {
		return target, r.authorize(o, resourceOf(target))
	}
	return named, nil
}

// scope returns the subject or context whose configuration or mode the request addresses. Every
// caller may read the settings of a context, because its subjects inherit them.
func (r *request) scope(o authz.Operation) (string, error) {
	scope := r.context
	if len(r.args) > 0 {
		scope = registry.Qualify(r.context, r.args[0])
	}
	switch {
	case scope != registry.ContextOf(scope):
		return scope, r.authorize(o, resourceOf(scope))
	case o == authz.Describe:
		return scope, nil
	}
	return scope, r.authorize(o, authz.ClusterResource)
}

// subjectFor is like subject, but also authorizes the references of a schema.
func (r *request) subjectFor(o authz.Operation, s registry.Schema) (string, error) {
	subject, err := r.subject(o)
	if err == nil {
		err = r.authorizeReferences(subject, s.References)
	}
	return subject, err
}

// authorizeReferences covers the transitive references, which error messages and the resolved
// format reveal.
func (r *request) authorizeReferences(subject string, references []registry.Reference) error {
	for _, target := range r.state.ReferencedSubjects(subject, references) {
		if err := r.authorize(authz.Describe, resourceOf(target)); err != nil {
			return err
		}
	}
	return nil
}

// visible yields the versions that the caller may read.
func (r *request) visible(all iter.Seq[*registry.Version]) iter.Seq[*registry.Version] {
	return registry.Where(all, func(v *registry.Version) bool {
		return r.gate.Allows(r.caller, authz.Describe, resourceOf(v.Subject))
	})
}

// firstVisible returns a readable version among those that share an ID or GUID. Its error does not
// name their subjects.
func (r *request) firstVisible(all iter.Seq[*registry.Version]) (*registry.Version, error) {
	if v := registry.First(r.visible(all)); v != nil {
		return v, r.authorize(authz.Describe, resourceOf(v.Subject)) // for the audit log
	}
	if registry.First(all) == nil {
		return nil, registry.Errorf(registry.SchemaNotFound, "Schema %s not found", r.args[0])
	}
	return nil, registry.Errorf(registry.Forbidden, "%s is not authorized to read schema %s: requires the "+
		"Describe permission for a subject that contains it", r.caller.Principal, r.args[0])
}
