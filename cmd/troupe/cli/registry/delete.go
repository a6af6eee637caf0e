package registry

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

const deleteHelp = `By default, this is a soft delete: schemas disappear from listings, but consumers can still look them up by ID. --permanent
removes active or soft-deleted schemas irreversibly, which can make records that use their IDs unreadable. The registry
rejects the deletion of referenced schemas; the plan does not check for references.`

// deleteOptions holds the flags of the delete commands.
type deleteOptions struct {
	cli.Approval
	permanent bool
}

func (d *deleteOptions) addDeleteFlags(c *cobra.Command) {
	d.AddFlags(c)
	c.Flags().BoolVar(&d.permanent, "permanent", false, "delete permanently instead of soft-deleting")
}

// resultText describes the performed or planned deletion.
func (d *deleteOptions) resultText() string {
	return cli.IfElse(d.PlanOnly(), "would be deleted", "deleted") + cli.IfElse(d.permanent, " permanently", "")
}

// execute performs a deletion in subject, or checks it if only a plan is requested. Registries
// require a soft delete before a permanent delete.
func (d *deleteOptions) execute(ctx context.Context, s *session, subject string, remove func(sr.DeleteHow) error) error {
	if d.PlanOnly() {
		return s.checkWritable(ctx, subject)
	}

	// The soft delete reports "not found" for an item that is already soft-deleted, which must not
	// prevent its permanent deletion.
	err := remove(sr.SoftDelete)
	failed := err != nil && !isNotFoundOrUnsupported(err)
	if !d.permanent || failed {
		return err
	}

	deleted := err == nil || hasErrorCode(err, sr.ErrSubjectSoftDeleted, sr.ErrSchemaVersionSoftDeleted)
	if err = remove(sr.HardDelete); err != nil && deleted {
		return errors.New("soft-deleted, but permanent deletion failed: " + DescribeError(err))
	}
	return err
}

func (r *registry) subjectDeleteCommand() *cobra.Command {
	var d deleteOptions
	c := &cobra.Command{
		Use:               "delete SUBJECT…",
		Aliases:           []string{"rm"},
		Short:             "Delete subjects with all their versions",
		Args:              subjectArgs(cobra.MinimumNArgs(1)),
		ValidArgsFunction: r.completeSubjects,
		Long:              deleteHelp,
		Example:           "  troupe registry subject delete old-orders-key old-orders-value --yes",
		RunE: r.withSession(func(ctx context.Context, s *session, args []string) error {
			// The order matters, because a subject can be deleted only after those that reference it.
			all := mapSubjects(ctx, s, 1, args, func(ctx context.Context, subject string) cli.Result {
				versions, err := s.versionNumbers(withDeleted(ctx, d.permanent), subject)
				if err == nil {
					err = d.execute(ctx, s, subject, func(how sr.DeleteHow) error {
						_, err := s.DeleteSubject(ctx, subject, how)
						return err
					})
				}
				action := fmt.Sprintf("%s, with %d %s",
					d.resultText(), len(versions), cli.IfElse(len(versions) == 1, "version", "versions"))
				return newResult(subject, action, err)
			})
			return s.PrintOutcome(d.Approval, all...)
		}),
	}
	d.addDeleteFlags(c)
	return c
}

func (r *registry) schemaDeleteCommand() *cobra.Command {
	var d deleteOptions
	var v version
	c := &cobra.Command{
		Use:               "delete SUBJECT --schema-version N",
		Aliases:           []string{"rm"},
		Short:             "Delete one version of a subject",
		Args:              subjectArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: r.completeSubjects,
		Long:              deleteHelp,
		Example:           "  troupe registry schema delete orders-value --schema-version 3 --yes",
		RunE: r.withSession(func(ctx context.Context, s *session, args []string) error {
			if v == latestVersion && d.permanent {
				return cli.Usagef("--permanent requires a version number, because latest refers to another version " +
					"after the soft delete")
			}

			found, err := s.fetchVersion(withDeleted(ctx, d.permanent), args[0], v)
			if err == nil {
				err = d.execute(ctx, s, args[0], func(how sr.DeleteHow) error {
					return s.DeleteSchema(ctx, args[0], found.Version, how)
				})
			}
			return s.PrintOutcome(d.Approval,
				newResult(args[0], fmt.Sprintf("version %d (id %d) %s", found.Version, found.ID, d.resultText()), err))
		}),
	}

	v.addFlag(c, "version number, or latest")
	_ = c.MarkFlagRequired(versionFlag) // The flag is defined above.
	d.addDeleteFlags(c)
	return c
}
