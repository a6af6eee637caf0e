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

// createOptions holds the flags of `registry schema create`.
type createOptions struct {
	schemaInput
	id, version int // 0 lets the registry assign the value
	dryRun      bool
}

func (r *registry) schemaCreateCommand() *cobra.Command {
	var o createOptions
	c := &cobra.Command{
		Use:               "create SUBJECT --schema FILE",
		Aliases:           []string{"register"},
		Short:             "Register a schema as the next version of a subject",
		Args:              subjectArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: r.completeSubjects,
		Long: "Register a schema, creating the subject if necessary. Registering an existing schema " +
			"succeeds and returns its version.\n" +
			"The registry rejects schemas that violate the subject's compatibility level.",
		Example: `  troupe registry schema create orders-value --schema order.avsc
  troupe registry schema create orders-value --schema order.proto --references shop/money.proto:money:1
  troupe registry schema create orders-value --schema order.avsc --id 42 --schema-version 3   # requires IMPORT mode`,
		PreRunE: func(c *cobra.Command, args []string) error {
			hasVersionWithoutID := o.version > 0 && o.id == 0
			if o.id < 0 || o.version < 0 || hasVersionWithoutID {
				return errors.New("--id and --schema-version must be positive, and --schema-version requires --id")
			}
			return o.loadSchema(c, args)
		},
		RunE: r.withSession(func(ctx context.Context, s *session, args []string) error {
			ctx = o.withNormalize(ctx)
			if o.dryRun {
				return o.printPlan(ctx, s, args[0])
			}
			return o.registerSchema(ctx, s, args[0])
		}),
	}

	o.addFlags(c)
	c.Flags().IntVar(&o.id, "id", 0, "schema ID to assign (IMPORT mode only)")
	c.Flags().IntVar(&o.version, versionFlag, 0, "version to assign (IMPORT mode only)")
	c.Flags().BoolVar(&o.dryRun, "dry-run", false, "only check whether the schema already exists or is compatible")
	return c
}

func (o *createOptions) registerSchema(ctx context.Context, s *session, subject string) error {
	id, err := s.RegisterSchema(ctx, subject, o.schema, cmp.Or(o.id, -1), cmp.Or(o.version, -1))
	if err == nil && id < 1 {
		err = errInvalidResponse
	}
	if err != nil {
		return requestFailure(err)
	}

	registered, err := s.findByContent(ctx, subject, o.schema)
	if err != nil {
		return cli.Failf("schema registered with ID %d, but its version lookup failed: %s", id, DescribeError(err))
	}

	row := schemaRow{Subject: subject, Version: registered.Version, ID: id, Type: o.schema.Type.String()}
	return errors.Join(s.PrintRows([]schemaRow{row}), o.checkOptionsApplied(id, registered))
}

// checkOptionsApplied returns an error if the registry accepted the schema but ignored the
// requested ID, version or metadata.
func (o *createOptions) checkOptionsApplied(id int, registered sr.SubjectSchema) error {
	switch {
	case o.id != 0 && o.id != id, o.version != 0 && o.version != registered.Version:
		return cli.Failf("schema registered, but the registry ignored the requested ID or version, which " +
			"require IMPORT mode (`troupe registry mode get`)")
	case o.schema.SchemaMetadata != nil && len(o.schema.SchemaMetadata.Properties) > 0 &&
		registered.SchemaMetadata == nil:
		return cli.Failf("schema registered without its properties: this registry does not store them")
	}
	return nil
}

// printPlan reports the effect of registering the schema without registering it.
func (o *createOptions) printPlan(ctx context.Context, s *session, subject string) error {
	existing, err := s.findByContent(ctx, subject, o.schema)
	if hasErrorCode(err, sr.ErrSubjectNotFound, sr.ErrSchemaNotFound) {
		if err := cmp.Or(s.checkWritable(ctx, subject), s.checkReferences(ctx, subject, o.schema)); err != nil {
			return s.PrintResults([]cli.Result{newResult(subject, "", err)})
		}
	}

	switch {
	case hasErrorCode(err, sr.ErrSubjectNotFound):
		return s.PrintResults([]cli.Result{
			{Name: subject, Result: "would be created with this schema as its first version"},
		})
	case !hasErrorCode(err, sr.ErrSchemaNotFound):
		return s.PrintResults([]cli.Result{
			newResult(subject, fmt.Sprintf("schema already registered as version %d", existing.Version), err),
		})
	}

	v, err := s.testCompatibility(ctx, subject, allVersions, o.schema)
	if isNotFoundOrUnsupported(err) { // Karapace can only check against a single version.
		v, err = s.testCompatibility(ctx, subject, latestVersion, o.schema)
	}
	if err == nil && !v.Compatible {
		return v.asError()
	}
	return s.PrintResults([]cli.Result{newResult(subject, "schema would be registered as a new version", err)})
}
