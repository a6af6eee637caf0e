package registryapi

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"net/http"
	"unicode/utf8"

	"github.com/troupe-mq/troupe/actors/schemaregistry"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/console"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/actors/web/internal/httplimit"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/registry"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// NewConsole gives the web console access to s, which must have been created by schemaregistry.New.
func NewConsole(s host.Service, g *httpauth.Gate) console.OpenRegistry {
	h := &handler{service: s.(*schemaregistry.Service), gate: g, admission: httplimit.NewSlots()}
	return func(r *http.Request, caller httpauth.Caller) console.Registry {
		return &consoleView{handler: h, http: r, caller: caller}
	}
}

// consoleView implements console.Registry with the authorization rules of the REST API.
type consoleView struct {
	handler *handler
	http    *http.Request
	caller  httpauth.Caller
	state   *registry.State // set by the first call that needs the current state

	permissions *schemaregistry.Access // shared by all calls
}

// serve runs f as an admitted request whose path contains arg.
func (c *consoleView) serve(ctx context.Context, arg string, f func(*request) error) error {
	r := &request{handler: c.handler, ctx: ctx, http: c.http, caller: c.caller, args: []string{arg}, state: c.state}
	r.permissions = c.permissions
	defer r.releaseSlot()

	err := cmp.Or(r.service.CheckServing(), r.admit())
	if err == nil {
		err = f(r)
	}

	c.state = r.state
	c.permissions = r.permissions

	if e, ok := errors.AsType[*registry.Error](err); ok {
		return console.StatusError(e.Code.Status(), e.Message)
	}
	return err
}

func consoleVersion(v *registry.Version) console.SchemaVersion {
	out := console.SchemaVersion{
		Subject: v.Subject, Number: v.Number, ID: v.ID, Type: v.Type, Text: v.Text, Deleted: v.Deleted,
	}
	for _, ref := range v.References {
		out.References = append(out.References, console.SchemaReference{
			Name: ref.Name, Subject: ref.Subject, Version: ref.Version,
			QualifiedSubject: registry.Qualify(registry.ContextOf(v.Subject), ref.Subject),
		})
	}
	return out
}

// Subjects implements console.Registry.
func (c *consoleView) Subjects(ctx context.Context) (latest []console.SchemaVersion, err error) {
	err = c.serve(ctx, "", func(r *request) error {
		if err := r.sync(); err != nil {
			return err
		}
		for v := range r.withPrefix(registry.AllContexts) {
			if v == registry.First(r.state.NewestFirst(v.Subject, registry.Live)) {
				latest = append(latest, consoleVersion(v))
			}
		}
		return nil
	})
	return latest, err
}

// Subject implements console.Registry.
func (c *consoleView) Subject(ctx context.Context, name string) (s console.Subject, err error) {
	err = c.serve(ctx, name, func(r *request) error {
		latest, err := r.findReadable(func(subject string) (*registry.Version, error) {
			if v := registry.First(r.readableVersions(subject)); v != nil {
				return v, nil
			}
			return r.state.Version(subject, registry.Latest, registry.All) // reports the missing subject
		})
		if err != nil {
			return err
		}

		s.Name = latest.Subject
		s.IsWritable = r.access().Allows(authz.Write, s.Name)
		if r.access().Allows(authz.Describe, s.Name) {
			s.Level = r.state.EffectiveConfig(s.Name).Level
			s.Mode = string(r.state.EffectiveMode(s.Name))
		}

		for v := range r.readableVersions(s.Name) {
			s.Versions = append(s.Versions, consoleVersion(v))
		}
		return nil
	})
	return s, err
}

// proposedSchema converts a submitted version. It applies the limits of a request body to its text.
func proposedSchema(v console.SchemaVersion) (registry.Schema, error) {
	proposed := registry.Schema{Type: v.Type, Text: v.Text}
	if len(v.Text) > maxBodyBytes {
		return proposed, errBodyTooLarge
	}
	if !utf8.ValidString(v.Text) {
		return proposed, errBodyNotUTF8
	}

	for _, ref := range v.References {
		// Lookups compare references by spelling, so the qualified subject would not match them.
		proposed.References = append(proposed.References,
			registry.Reference{Name: ref.Name, Subject: ref.Subject, Version: ref.Version})
	}
	return proposed, nil
}

// Register implements console.Registry.
func (c *consoleView) Register(ctx context.Context, v console.SchemaVersion) (out console.SchemaVersion, err error) {
	err = c.serve(ctx, v.Subject, func(r *request) error {
		proposed, err := proposedSchema(v)
		if err != nil {
			return err
		}

		registered, err := r.registerVersion(registry.Command{Operation: registry.Register, Schema: proposed})
		if err == nil {
			out = consoleVersion(registered)
		}
		return err
	})
	return out, err
}

// Check implements console.Registry.
func (c *consoleView) Check(ctx context.Context, v console.SchemaVersion) (reasons []string, err error) {
	err = c.serve(ctx, v.Subject, func(r *request) error {
		proposed, err := proposedSchema(v)
		if err != nil {
			return err
		}

		reasons, err = r.incompatibilities(0, proposed)
		return err
	})
	return reasons, err
}

// Find implements recordcodec.Registry.
func (c *consoleView) Find(
	ctx context.Context, id recordcodec.Identifier, subject string,
) (s *recordcodec.Schema, err error) {
	err = c.serve(ctx, id.String(), func(r *request) error {
		if r.state == nil {
			r.syncIfPossible()
			r.state = cmp.Or(r.state, r.service.Cached())
		}

		versions := r.versionsOf(id, subject)
		if registry.First(versions) == nil && registry.First(r.state.NewestFirst(subject, registry.All)) == nil {
			return recordcodec.ErrNoSchema
		}

		v, err := r.firstReadable(versions)
		if err == nil {
			s, err = r.recordSchema(v)
		}
		return err
	})
	return s, err
}

// Latest implements recordcodec.Registry.
func (c *consoleView) Latest(ctx context.Context, subject string) (s *recordcodec.Schema, err error) {
	err = c.serve(ctx, subject, func(r *request) error {
		v, err := r.version(registry.Live)
		if e, ok := errors.AsType[*registry.Error](err); ok && e.Code == registry.SubjectNotFound {
			return recordcodec.ErrNoSchema
		}
		if err == nil {
			s, err = r.recordSchema(v)
		}
		return err
	})
	return s, err
}

// HasVersion implements recordcodec.Registry.
func (c *consoleView) HasVersion(ctx context.Context, subject string, id recordcodec.Identifier) (has bool, err error) {
	err = c.serve(ctx, subject, func(r *request) error {
		if _, err := r.version(registry.All); err != nil { // authorizes the request
			return err
		}
		for v := range r.versionsOf(id, subject) {
			has = has || v.Subject == subject
		}
		return nil
	})
	return has, err
}

// versionsOf yields the versions that have the identified schema. subject selects the context.
func (r *request) versionsOf(id recordcodec.Identifier, subject string) iter.Seq[*registry.Version] {
	if id.IsGUID() {
		return r.state.ByGUID(id.GUID())
	}
	return r.state.ByID(id.Number(), subject)
}

func (r *request) recordSchema(v *registry.Version) (*recordcodec.Schema, error) {
	if err := r.authorizeCompilation(v); err != nil {
		return nil, err
	}

	compiled, err := withFormats(r, func(f registry.Formats) (registry.Compiled, error) {
		return r.state.Compile(v.Subject, v.Schema, f)
	})
	if err != nil {
		return nil, err
	}
	return compiled.(*schema.Parsed).RecordSchema(int(v.ID)), nil
}
