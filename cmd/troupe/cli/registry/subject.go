package registry

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func (r *registry) subjectCommand() *cobra.Command {
	c := &cobra.Command{Use: "subject", Aliases: []string{"subjects"}, Short: "List and delete subjects"}
	c.AddCommand(r.subjectListCommand(), r.subjectDeleteCommand())
	return c
}

type subjectRow struct {
	Subject string `json:"subject"`
}

func (r *registry) subjectListCommand() *cobra.Command {
	var deleted bool
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List subjects", Args: cobra.NoArgs,
		RunE: r.withSession(func(ctx context.Context, s *session, _ []string) error {
			all, err := s.allSubjects(withDeleted(ctx, deleted))
			if err != nil {
				return requestFailure(err)
			}

			var rows []subjectRow
			for _, name := range all {
				rows = append(rows, subjectRow{name})
			}
			return s.PrintRows(rows)
		}),
	}
	addDeletedFlag(c, &deleted)
	return c
}

// allSubjects returns the sorted subject names.
func (s *session) allSubjects(ctx context.Context) ([]string, error) {
	all, err := listSubjects(ctx, s.Subjects)
	if err != nil {
		return nil, err
	}
	slices.Sort(all)
	return all, s.reserveRows(len(all), "")
}

// completeSubjects provides shell completion for subjects.
func (r *registry) completeSubjects(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	var names []string
	err := r.withSession(func(ctx context.Context, s *session, _ []string) (err error) {
		if names, err = s.allSubjects(ctx); err != nil {
			return requestFailure(err)
		}
		return nil
	})(c, nil)
	return cli.Completions(names, err)
}
