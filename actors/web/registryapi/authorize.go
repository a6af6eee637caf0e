package registryapi

import (
	"errors"
	"iter"
	"slices"

	"github.com/troupe-mq/troupe/actors/schemaregistry"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/registry"
)

func (r *request) access() *schemaregistry.Access {
	if r.permissions == nil {
		r.permissions = new(r.service.NewAccess(r.gate.AuthorizerFor(r.caller), r.caller.Client))
	}
	return r.permissions
}

// authorize checks and audits an operation on a whole subject.
func (r *request) authorize(o authz.Operation, subject string) error {
	resource, allowed := r.access().Decide(o, subject)
	return r.enforce(o, resource, allowed)
}

func (r *request) authorizeCluster(o authz.Operation) error {
	return r.enforce(o, authz.ClusterResource, r.gate.Allows(r.caller, o, authz.ClusterResource))
}

// enforceRead audits the decision about a version of subject, and fails unless it is allowed.
func (r *request) enforceRead(subject string, allowed bool) error {
	resource, _ := r.access().Decide(authz.Describe, subject)
	return r.enforce(authz.Describe, resource, allowed)
}

func (r *request) enforce(o authz.Operation, resource authz.Resource, allowed bool) error {
	if denial := r.gate.Enforce(r.http, r.caller, o, resource, allowed); denial != nil {
		// Confluent's error codes append two digits to the HTTP status, as in 40301.
		return registry.Errorf(registry.Code(denial.Code*100+1), "%s", denial.Reason)
	}
	return nil
}

// subject returns the subject in the path, or the target of its alias, and sets r.state. The
// operation must be allowed on both.
func (r *request) subject(o authz.Operation) (string, error) {
	named := registry.Qualify(r.context, r.args[0])
	if err := r.authorize(o, named); err != nil {
		return "", err
	}

	if err := r.sync(); err != nil {
		return "", err
	}

	if target := r.state.ResolveAlias(named); target != named {
		return target, r.authorize(o, target)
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
		return scope, r.authorize(o, scope)
	case o == authz.Describe:
		return scope, nil
	}
	return scope, r.authorizeCluster(o)
}

// findReadable calls find with the subject in the path or the target of its alias, and authorizes
// the result. A caller that may read only some versions receives the same denial for an unreadable
// version as for a missing version.
func (r *request) findReadable(find func(subject string) (*registry.Version, error)) (*registry.Version, error) {
	if err := r.sync(); err != nil {
		return nil, err
	}

	named := registry.Qualify(r.context, r.args[0])
	subject := r.state.ResolveAlias(named)
	if subject != named {
		if err := r.authorize(authz.Describe, named); err != nil {
			return nil, err
		}
	}

	if err := r.authorizeAny(subject); err != nil {
		return nil, err
	}

	v, err := find(subject)
	if r.access().Allows(authz.Describe, subject) || isTemporary(err) || (v != nil && r.canRead(v)) {
		return v, err
	}
	return nil, r.enforceRead(subject, false)
}

// authorizeAny requires that the caller may read the subject or at least one of its versions.
func (r *request) authorizeAny(subject string) error {
	if r.access().Allows(authz.Describe, subject) {
		return r.enforceRead(subject, true)
	}

	// Reading a single version can depend on a search of all references; see canRead.
	if err := r.admit(); err != nil {
		return err
	}
	return r.enforceRead(subject, registry.First(r.readableVersions(subject)) != nil)
}

func isTemporary(err error) bool {
	e, ok := errors.AsType[*registry.Error](err)
	return ok && (e.Code == registry.Timeout || e.Code == registry.Unavailable)
}

// canRead can search all references, so the request must have been admitted.
func (r *request) canRead(v *registry.Version) bool { return r.access().CanRead(r.state, v) }

func (r *request) readableVersions(subject string) iter.Seq[*registry.Version] {
	return registry.Where(r.state.NewestFirst(subject, registry.All), r.canRead)
}

// authorizeReferences requires that the caller may read everything that a submitted schema
// references. A reference therefore passes on only versions that its author could have copied.
func (r *request) authorizeReferences(subject string, references []registry.Reference) error {
	var all []*registry.Version
	for _, ref := range references {
		target := registry.Qualify(registry.ContextOf(subject), ref.Subject)
		versions := r.state.Targets(subject, ref)

		isUnreadable := func(v *registry.Version) bool { return !r.canRead(v) }
		allowed := r.access().Allows(authz.Describe, target) ||
			(len(versions) > 0 && !slices.ContainsFunc(versions, isUnreadable))
		if err := r.enforceRead(target, allowed); err != nil {
			return err
		}

		all = append(all, versions...)
	}

	return r.authorizeCompilation(all...)
}

// authorizeCompilation requires that the caller may read versions and their transitive references.
func (r *request) authorizeCompilation(versions ...*registry.Version) error {
	if v := r.access().FindUnreadable(r.state, versions...); v != nil {
		return r.enforceRead(v.Subject, false)
	}
	return nil
}

const redactedReason = "the details require the Describe permission for the subject and its references"

// redactComparison hides the reasons and the error of a comparison with the subject's versions if
// they can quote a reference that the caller may not read.
func (r *request) redactComparison(subject string, reasons []string, err error) ([]string, error) {
	e, ok := errors.AsType[*registry.Error](err)
	errQuotesSchema := ok && (e.Code == registry.Incompatible || e.Code == registry.InvalidSchema)
	switch {
	case len(reasons) == 0 && !errQuotesSchema,
		r.access().FindUnreadable(r.state, r.state.Versions(subject, registry.Live)...) == nil:
		return reasons, err
	case errQuotesSchema:
		return nil, registry.Errorf(e.Code, "The schema is invalid or incompatible: %s", redactedReason)
	}
	return []string{redactedReason}, err
}

// visible yields the versions whose subjects the caller may list.
func (r *request) visible(all iter.Seq[*registry.Version]) iter.Seq[*registry.Version] {
	return registry.Where(all, func(v *registry.Version) bool { return r.access().Allows(authz.Describe, v.Subject) })
}

// firstReadable returns a readable version among those that share an ID or GUID. Its error does not
// name their subjects.
func (r *request) firstReadable(all iter.Seq[*registry.Version]) (*registry.Version, error) {
	if v := registry.First(r.visible(all)); v != nil {
		return v, r.enforceRead(v.Subject, true)
	}

	if registry.First(all) == nil {
		if err := r.service.CheckComplete(); err != nil {
			return nil, err
		}
		return nil, registry.Errorf(registry.SchemaNotFound, "Schema %s not found", r.args[0])
	}

	// The caller can list none of the subjects, but may read a version through a reference to it.
	if err := r.admit(); err != nil {
		return nil, err
	}
	if v := registry.First(registry.Where(all, r.canRead)); v != nil {
		return v, r.enforceRead(v.Subject, true)
	}
	return nil, registry.Errorf(registry.Forbidden, "%s is not authorized to read schema %s: requires the "+
		"Describe permission for a subject that contains or references it", r.caller.Principal, r.args[0])
}
