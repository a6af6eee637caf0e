package records

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/google/uuid"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/registry"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// schemaVersion is a version of a subject, with the versions that it references.
type schemaVersion struct {
	sr.SubjectSchema
	references  []*schemaVersion // in the order of SubjectSchema.References
	fingerprint string           // of the text and the references, so it is the same in every registry
}

func (v *schemaVersion) key() sr.SubjectVersion {
	return sr.SubjectVersion{Subject: v.Subject, Version: v.Version}
}

// schemaCatalog looks up and caches the versions in a registry. It connects on first use, so that
// data without schemas needs no access to the registry. It is not safe for concurrent use.
type schemaCatalog struct {
	tool    *cli.Tool
	address string // empty for the configured or the built-in registry

	client     *schema.Client
	connectErr error
	versions   map[sr.SubjectVersion]*schemaVersion // nil while its references are loading
	byID       map[subjectID]*schemaVersion         // nil for an unknown ID
}

// subjectID is a schema identifier in the records of one subject.
type subjectID struct{ subject, id string }

func newSchemaCatalog(t *cli.Tool, address string) *schemaCatalog {
	return &schemaCatalog{
		tool: t, address: address,
		versions: map[sr.SubjectVersion]*schemaVersion{}, byID: map[subjectID]*schemaVersion{},
	}
}

// registryError is the error of a registry request.
type registryError struct{ cause error }

func (e registryError) Error() string { return registry.DescribeError(e.cause) }

// hasStatus reports whether err is a registry response with an HTTP status.
func hasStatus(err error, status int) bool {
	failed, _ := errors.AsType[registryError](err)
	response, ok := errors.AsType[*sr.ResponseError](failed.cause)
	return ok && response.StatusCode == status
}

// isUnknown reports whether err means that a schema or the whole registry does not exist.
func isUnknown(err error) bool {
	return hasStatus(err, http.StatusNotFound) || errors.Is(err, cli.ErrNoRegistry)
}

// callRegistry calls request with the client of c and the command's timeout. It repeats the call
// after a closed connection, so request must be idempotent.
func callRegistry[T any](
	ctx context.Context, c *schemaCatalog, request func(context.Context, *schema.Client) (T, error),
) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.tool.Timeout)
	defer cancel()

	if c.client == nil && c.connectErr == nil {
		c.client, c.connectErr = c.tool.RegistryClient(ctx, c.address, 2*schema.MaxSchemaBytes)
	}
	if c.connectErr != nil {
		return result, c.connectErr
	}

	for attempt := 1; ; attempt++ {
		result, err = request(ctx, c.client)
		if err == nil {
			return result, nil
		}
		if !cli.IsConnectionClosed(err) || attempt == cli.MaxConnectAttempts {
			return result, registryError{err}
		}
	}
}

// close closes the idle connections.
func (c *schemaCatalog) close() {
	if c.client != nil {
		c.client.Close()
	}
}

// findByID returns a version with the identified schema, preferably of subject, or nil if there is
// no such schema or no registry.
func (c *schemaCatalog) findByID(
	ctx context.Context, id recordcodec.Identifier, subject string,
) (found *schemaVersion, err error) {
	key := subjectID{subject: subject, id: string(id)}
	if cached, ok := c.byID[key]; ok {
		return cached, nil
	}

	all, err := callRegistry(ctx, c, func(ctx context.Context, client *schema.Client) ([]sr.SubjectVersion, error) {
		return requestVersionsByID(sr.WithParams(ctx, sr.ShowDeleted), client, id)
	})
	if err != nil && !isUnknown(err) {
		return nil, err
	}

	if len(all) > 0 {
		preferred := max(slices.IndexFunc(all, func(v sr.SubjectVersion) bool { return v.Subject == subject }), 0)
		if found, err = c.findVersion(ctx, all[preferred]); err != nil {
			return nil, err
		}
	}
	c.byID[key] = found
	return found, nil
}

func requestVersionsByID(
	ctx context.Context, client *schema.Client, id recordcodec.Identifier,
) ([]sr.SubjectVersion, error) {
	if !id.IsGUID() {
		return client.SchemaVersionsByID(ctx, int(id.Number()))
	}

	ids, err := client.SchemaIDsByGUID(ctx, id.GUID().String())
	if len(ids) == 0 {
		return nil, err
	}
	if i := slices.IndexFunc(ids, func(id sr.ContextID) bool { return id.Context == "." }); i >= 0 {
		return client.SchemaVersionsByID(ctx, ids[i].ID)
	}
	return client.SchemaVersionsByID(sr.InContext(ctx, ids[0].Context), ids[0].ID)
}

// findVersion returns a version, which may be soft-deleted.
func (c *schemaCatalog) findVersion(ctx context.Context, key sr.SubjectVersion) (*schemaVersion, error) {
	if cached, ok := c.versions[key]; cached != nil {
		return cached, nil
	} else if ok {
		return nil, fmt.Errorf("subject %s references itself", cli.Sanitize(key.Subject))
	}

	s, err := callRegistry(ctx, c, func(ctx context.Context, client *schema.Client) (sr.SubjectSchema, error) {
		return client.SchemaByVersion(sr.WithParams(ctx, sr.ShowDeleted), key.Subject, key.Version)
	})
	if err != nil {
		return nil, fmt.Errorf("subject %s: %w", cli.Sanitize(key.Subject), err)
	}
	s.Subject = key.Subject

	v := &schemaVersion{SubjectSchema: s}
	content := fmt.Appendf(nil, "%s %q", s.Type, s.Schema.Schema)
	c.versions[key] = nil
	for _, r := range s.References {
		referenced, err := c.findVersion(ctx, referencedVersion(s.Subject, r))
		if err != nil {
			delete(c.versions, key)
			return nil, err
		}
		v.references = append(v.references, referenced)
		content = fmt.Appendf(content, " %q %s", r.Name, referenced.fingerprint)
	}

	sum := sha256.Sum256(content)
	v.fingerprint = fmt.Sprintf("%x", sum[:8])
	c.versions[key] = v
	return v, nil
}

func referencedVersion(parent string, r sr.SchemaReference) sr.SubjectVersion {
	return sr.SubjectVersion{Subject: schema.ReferencedSubject(parent, r), Version: r.Version}
}

// listVersions returns the version numbers of a subject, which need not exist.
func (c *schemaCatalog) listVersions(ctx context.Context, subject string) ([]int, error) {
	numbers, err := callRegistry(ctx, c, func(ctx context.Context, client *schema.Client) ([]int, error) {
		return client.SubjectVersions(ctx, subject)
	})
	if isUnknown(err) {
		return nil, nil
	}
	return numbers, err
}

// loadSubject returns the versions of a subject, and caches them for findByID.
func (c *schemaCatalog) loadSubject(ctx context.Context, subject string) (all []*schemaVersion, err error) {
	numbers, err := c.listVersions(ctx, subject)
	if err != nil {
		return nil, err
	}

	for _, n := range numbers {
		v, err := c.findVersion(ctx, sr.SubjectVersion{Subject: subject, Version: n})
		if err != nil {
			return nil, err
		}
		for _, asGUID := range []bool{false, true} {
			c.byID[subjectID{subject: subject, id: string(identifierOf(v.SubjectSchema, asGUID))}] = v
		}
		all = append(all, v)
	}
	return all, nil
}

// identifierOf returns the GUID of s if asGUID is true and its registry has GUIDs, or else its ID.
func identifierOf(s sr.SubjectSchema, asGUID bool) recordcodec.Identifier {
	if guid, err := uuid.Parse(s.GUID); asGUID && err == nil {
		return append([]byte{1}, guid[:]...)
	}
	return recordcodec.NewIdentifier(s.ID)
}

// schemaIdentifier returns the identifier in the schema header of f or at the start of its data, or
// nil. Other binary data can resemble an identifier.
func schemaIdentifier(f recordcodec.Field) recordcodec.Identifier {
	id, _ := recordcodec.CutIdentifier(f.Data)
	if f.Header != nil {
		id, _ = recordcodec.CutIdentifier(f.Header)
	}
	if id == nil || (!id.IsGUID() && id.Number() <= 0) {
		return nil
	}
	return id
}

func compareVersions(a, b sr.SubjectSchema) int {
	return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
}
