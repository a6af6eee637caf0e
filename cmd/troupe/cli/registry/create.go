package registry

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// creating is what the flags of create say.
type creating struct {
	draft
	id, version int // 0: the registry chooses
	dry         bool
}

func (r *registry) schemaCreate() *cobra.Command {
	var o creating
	c := &cobra.Command{
		Use: "create SUBJECT --schema FILE", Aliases: []string{"register"}, Short: "Register a schema as the next version of a subject", Args: named(cobra.ExactArgs(1)), ValidArgsFunction: r.complete,
		Long: "The first version makes the subject. A schema that the subject has already stays the version that it is, and that is no failure.\n" +
			"The registry refuses one that does not keep to the subject's compatibility level.",
		Example: `  troupe registry schema create orders-value --schema order.avsc
  troupe registry schema create orders-value --schema order.proto --references shop/money.proto:money:1
  troupe registry schema create orders-value --schema order.avsc --id 42 --schema-version 3   # in the mode IMPORT`,
		PreRunE: func(c *cobra.Command, args []string) error {
			if o.id < 0 || o.version < 0 || o.version > 0 && o.id == 0 {
				return errors.New("--id and --schema-version are numbers from 1 on, and the version needs the id")
			}
			return o.read(c, args)
		},
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			if ctx = o.normalizing(ctx); o.dry {
				return o.plan(ctx, s, args[0])
			}
			return o.create(ctx, s, args[0])
		}),
	}
	o.flags(c)
	c.Flags().IntVar(&o.id, "id", 0, "the id that it is to have, in the mode IMPORT")
	c.Flags().IntVar(&o.version, versionFlag, 0, "the version that it is to be, in the mode IMPORT")
	c.Flags().BoolVar(&o.dry, "dry-run", false, "only ask whether it is there already, or else compatible with what is")
	return c
}

func (o *creating) create(ctx context.Context, s *session, subject string) error {
	id, err := s.RegisterSchema(ctx, subject, o.schema, cmp.Or(o.id, -1), cmp.Or(o.version, -1))
	if err == nil && id < 1 {
		err = errNoRegistry
	}
	if err != nil {
		return failure(err)
	}
	made, err := s.lookUp(ctx, subject, o.schema)
	if err != nil {
		return cli.Failf("it is registered, with the id %d, but its version is not known: %s", id, inWords(err))
	}
	return errors.Join(s.PrintRows([]schemaRow{{subject, made.Version, id, o.schema.Type.String()}}), o.overlooked(id, made))
}

// overlooked fails if a registry has taken a schema, and passed over what else it was told.
func (o *creating) overlooked(id int, made sr.SubjectSchema) error {
	switch {
	case o.id != 0 && o.id != id, o.version != 0 && o.version != made.Version:
		return cli.Failf("it is registered, but the registry has chosen its id or version: they count in the mode IMPORT only (`troupe registry mode get`)")
	case o.schema.SchemaMetadata != nil && len(o.schema.SchemaMetadata.Properties) > 0 && made.SchemaMetadata == nil:
		return cli.Failf("it is registered, but without its properties: this registry keeps none")
	}
	return nil
}

// plan says what would become of the schema.
func (o *creating) plan(ctx context.Context, s *session, subject string) error {
	there, err := s.lookUp(ctx, subject, o.schema)
	switch {
	case says(err, sr.ErrSubjectNotFound):
		return s.PrintResults([]cli.Result{{Name: subject, Result: "would be made, with this as its first version"}})
	case !says(err, sr.ErrSchemaNotFound):
		return s.PrintResults([]cli.Result{resultOf(subject, fmt.Sprintf("has it already, as version %d", there.Version), err)})
	}
	v, err := s.judge(ctx, subject, every, o.schema)
	if absent(err) { // Karapace is asked about one version only
		v, err = s.judge(ctx, subject, latest, o.schema)
	}
	if err == nil && !v.Compatible {
		return v.failure()
	}
	return s.PrintResults([]cli.Result{resultOf(subject, "would have it as a new version", err)})
}
