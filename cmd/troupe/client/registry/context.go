package registry

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/client"
)

// defaultContext has the subjects that name no other.
const defaultContext = "."

// splitSubject takes :.context:name apart; the context is "" if a subject says none.
func splitSubject(subject string) (context, name string) {
	if rest, ok := strings.CutPrefix(subject, ":."); ok {
		if context, name, ok := strings.Cut(rest, ":"); ok {
			return "." + context, name
		}
	}
	return "", subject
}

// inContextOf has ids be those of the context that a subject says, if it says one.
func inContextOf(ctx context.Context, subject string) context.Context {
	if name, _ := splitSubject(subject); name != "" {
		return sr.InContext(ctx, name)
	}
	return ctx
}

func (r *registry) contexts() *cobra.Command {
	c := &cobra.Command{
		Use: "context", Aliases: []string{"contexts"}, Short: "List and delete contexts",
		Long: "A context has subjects and ids of its own. It is made with its first schema: by --context .NAME, or as the subject :.NAME:SUBJECT.\nNot every registry has contexts.",
	}
	c.AddCommand(r.contextList(), r.contextDelete())
	return c
}

type contextRow struct {
	Context string `json:"context"`
	Level   string `json:"level"`
	Mode    string `json:"mode"`
}

func (r *registry) contextList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "All contexts, with their compatibility levels and modes", Args: cobra.NoArgs,
		RunE: r.ask(func(ctx context.Context, s *session, _ []string) error {
			all, err := s.Contexts(ctx)
			if err := cmp.Or(err, s.keep(len(all), "")); err != nil {
				return failure(err)
			}
			slices.Sort(all)
			rows := make([]contextRow, len(all))
			err = each(ctx, all, func(ctx context.Context, i int, name string) (err error) {
				rows[i], err = s.contextRow(sr.InContext(ctx, name), name)
				return err
			})
			if err != nil {
				return failure(err)
			}
			return s.Rows(rows)
		}),
	}
}

// contextRow leaves out what the registry does not have for a context.
func (s *session) contextRow(ctx context.Context, name string) (row contextRow, err error) {
	row.Context = name
	if row.Level, err = level.counts(ctx, s, global); err != nil && !absent(err) {
		return row, err
	}
	if row.Mode, err = mode.counts(ctx, s, global); err != nil && !absent(err) {
		return row, err
	}
	return row, nil
}

func (r *registry) contextDelete() *cobra.Command {
	var d deletion
	c := &cobra.Command{
		Use: "delete CONTEXT…", Aliases: []string{"rm"}, Short: "Delete contexts that have no subjects, not even deleted ones", Args: cobra.MinimumNArgs(1),
		Example: "  troupe registry context delete .staging --yes",
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			there, err := s.Contexts(ctx)
			if err != nil {
				return failure(err)
			}
			var all []client.Result
			for _, name := range args {
				switch name = "." + strings.TrimPrefix(name, "."); {
				case name == defaultContext:
					err = errors.New("the default context stays")
				case !slices.Contains(there, name):
					err = errors.New("there is no such context (`troupe registry context list` shows those that there are)")
				default:
					err = d.carryOut(func(sr.DeleteHow) error { return s.DeleteContext(ctx, name) })
				}
				all = append(all, resultOf(name, d.did(), err))
			}
			return d.end(s, all...)
		}),
	}
	d.Flags(c)
	return c
}
