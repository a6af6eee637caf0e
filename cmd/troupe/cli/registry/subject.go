package registry

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func (r *registry) subjects() *cobra.Command {
	c := &cobra.Command{Use: "subject", Aliases: []string{"subjects"}, Short: "List and delete subjects"}
	c.AddCommand(r.subjectList(), r.subjectDelete())
	return c
}

type subjectRow struct {
	Subject string `json:"subject"`
}

func (r *registry) subjectList() *cobra.Command {
	var deleted bool
	c := &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "All subjects", Args: cobra.NoArgs,
		RunE: r.ask(func(ctx context.Context, s *session, _ []string) error {
			all, err := s.allSubjects(withDeleted(ctx, deleted))
			if err != nil {
				return failure(err)
			}
			var rows []subjectRow
			for _, name := range all {
				rows = append(rows, subjectRow{name})
			}
			return s.PrintRows(rows)
		}),
	}
	deletedFlag(c, &deleted)
	return c
}

// allSubjects are the names of subjects, in order.
func (s *session) allSubjects(ctx context.Context) ([]string, error) {
	all, err := s.Subjects(ctx)
	if err != nil {
		return nil, err
	}
	slices.Sort(all)
	return all, s.keep(len(all), "")
}

// complete completes the names of subjects, but for those that a terminal would obey.
func (r *registry) complete(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	var names []string
	err := r.ask(func(ctx context.Context, s *session, _ []string) (err error) {
		if names, err = s.allSubjects(ctx); err != nil {
			return failure(err)
		}
		return nil
	})(c, nil)
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return slices.DeleteFunc(names, func(name string) bool { return cli.Sanitize(name) != name }), cobra.ShellCompDirectiveNoFileComp
}
