package registryapi

import (
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/registry"
)

// merge adds a version of another registry for `troupe mirror failback`. It needs the permissions
// of an import, because the caller chooses the ID.
func merge(r *request) (any, error) {
	if err := r.authorizeCluster(authz.AlterConfigs); err != nil {
		return nil, err
	}

	var body registry.Command
	if err := r.readBody(&body); err != nil {
		return nil, err
	}

	subject, err := r.subject(authz.Write)
	if err == nil {
		err = r.authorizeReferences(subject, body.Schema.References)
	}
	if err != nil {
		return nil, err
	}
	if subject != registry.Qualify(r.context, r.args[0]) { // References do not follow aliases.
		return nil, registry.Errorf(registry.InvalidSubject, "The subject is an alias in this registry")
	}

	return r.execute(registry.Command{
		Operation: registry.Merge, Subject: subject, Version: body.Version, ID: body.ID, GUID: body.GUID,
		Schema: body.Schema, Merge: body.Merge,
		ReferenceDigest: r.state.ReferenceDigest(subject, body.Schema.References),
	})
}
