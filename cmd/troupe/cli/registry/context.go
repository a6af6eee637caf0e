package registry

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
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

// dotted is a context as registries name it; they take it without its dot, too.
func dotted(name string) string { return "." + strings.TrimPrefix(name, ".") }

// isContext reports whether a name is that of a context. Registries drop colons around it.
func isContext(name string) bool {
	return strings.TrimSpace(name) != "" && name != ".." && !strings.Contains(name, ":")
}

// isSubject reports whether a name is that of one subject. To a registry :.staging is a context,
// with or without a colon behind it, and :*: is all of them.
func isSubject(subject string) bool {
	in, name := splitSubject(subject)
	return (in == "" || isContext(in)) && !slices.Contains([]string{"", ".", ".."}, strings.TrimSpace(name)) &&
		!strings.HasPrefix(name, ":.") && !strings.HasPrefix(name, ":*:")
}

// elsewhere reports whether an answer names a subject of another context than was asked about:
// what the default context does not have, registries look for in all others.
func (s *session) elsewhere(asked, answered string) bool {
	want, _ := splitSubject(asked)
	got, _ := splitSubject(answered)
	return got != "" && got != cmp.Or(want, s.context)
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
			return s.PrintRows(rows)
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
			var all []cli.Result
			for _, name := range args {
				switch name = dotted(name); {
				case name == defaultContext:
					err = errors.New("the default context stays")
				case !slices.Contains(there, name):
					err = errors.New("there is no such context (`troupe registry context list` shows those that there are)")
				default:
					err = d.carryOut(func(sr.DeleteHow) error { return s.DeleteContext(ctx, name) })
				}
				all = append(all, resultOf(name, d.did(), err))
			}
			return s.end(d.Approval, all...)
		}),
	}
	d.AddFlags(c)
	return c
}
