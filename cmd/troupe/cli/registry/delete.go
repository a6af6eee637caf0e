package registry

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

const deletingHelp = `What is deleted is in no list, but consumers still find its schemas by their ids, and read old records. With --permanent the
registry forgets it, whether it was deleted before or not: records that name those ids may never be read again. The registry refuses
what other schemas refer to; the plan does not look for that.`

// deletion is what the flags say of how something is deleted.
type deletion struct {
	cli.Approval
	permanent bool
}

func (d *deletion) flags(c *cobra.Command) {
	d.AddFlags(c)
	c.Flags().BoolVar(&d.permanent, "permanent", false, "for good: the registry forgets the schemas")
}

// did says what becomes of what is deleted.
func (d *deletion) did() string {
	return cli.IfElse(d.PlanOnly(), "would be deleted", "deleted") + cli.IfElse(d.permanent, " for good", "")
}

// carryOut deletes something, unless a plan is all that is wanted. A registry forgets only what
// has been deleted before.
func (d *deletion) carryOut(remove func(sr.DeleteHow) error) error {
	if d.PlanOnly() {
		return nil
	}
	err := remove(sr.SoftDelete)
	if !d.permanent || err != nil && !absent(err) {
		return err
	}
	deleted := err == nil || says(err, sr.ErrSubjectSoftDeleted, sr.ErrSchemaVersionSoftDeleted)
	if err = remove(sr.HardDelete); err != nil && deleted {
		return errors.New("it is deleted, but not for good: " + inWords(err))
	}
	return err
}

// end prints what became of all items, or would.
func (s *session) end(a cli.Approval, all ...cli.Result) error {
	if a.PlanOnly() {
		return errors.Join(s.PrintResults(all), a.FinishPlan())
	}
	return s.PrintResults(all)
}

func (r *registry) subjectDelete() *cobra.Command {
	var d deletion
	c := &cobra.Command{
		Use: "delete SUBJECT…", Aliases: []string{"rm"}, Short: "Delete subjects with all their versions", Args: named(cobra.MinimumNArgs(1)), ValidArgsFunction: r.complete,
		Long:    deletingHelp,
		Example: "  troupe registry subject delete old-orders-key old-orders-value --yes",
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			var all []cli.Result
			for _, subject := range args {
				versions, err := s.SubjectVersions(withDeleted(ctx, d.permanent), subject)
				if err == nil {
					err = d.carryOut(func(how sr.DeleteHow) error {
						_, err := s.DeleteSubject(ctx, subject, how)
						return err
					})
				}
				did := fmt.Sprintf("%s, with %d %s", d.did(), len(versions), cli.IfElse(len(versions) == 1, "version", "versions"))
				all = append(all, resultOf(subject, did, err))
			}
			return s.end(d.Approval, all...)
		}),
	}
	d.flags(c)
	return c
}

func (r *registry) schemaDelete() *cobra.Command {
	var d deletion
	var v version
	c := &cobra.Command{
		Use: "delete SUBJECT --schema-version N", Aliases: []string{"rm"}, Short: "Delete one version of a subject", Args: named(cobra.ExactArgs(1)), ValidArgsFunction: r.complete,
		Long:    deletingHelp,
		Example: "  troupe registry schema delete orders-value --schema-version 3 --yes",
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			if v == latest && d.permanent {
				return cli.Usagef("--permanent needs the number of the version: once the latest is deleted, another one is the latest")
			}
			found, err := s.version(withDeleted(ctx, d.permanent), args[0], v)
			if err == nil {
				err = d.carryOut(func(how sr.DeleteHow) error { return s.DeleteSchema(ctx, args[0], found.Version, how) })
			}
			return s.end(d.Approval, resultOf(args[0], fmt.Sprintf("version %d (id %d) %s", found.Version, found.ID, d.did()), err))
		}),
	}
	v.flag(c, "its number, or latest")
	_ = c.MarkFlagRequired(versionFlag) // it is there
	d.flags(c)
	return c
}
