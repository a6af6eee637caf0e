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

// defaultContext contains all unqualified subjects.
const defaultContext = "."

// splitSubject parses :.context:name. The context is empty for an unqualified subject.
func splitSubject(subject string) (context, name string) {
	if rest, ok := strings.CutPrefix(subject, ":."); ok {
		if context, name, ok := strings.Cut(rest, ":"); ok {
			return "." + context, name
		}
	}
	return "", subject
}

// canonicalContext adds the leading dot that registries return but do not require.
func canonicalContext(name string) string { return "." + strings.TrimPrefix(name, ".") }

// isContext reports whether name is a valid context name. Colons are invalid because registries
// strip them.
func isContext(name string) bool {
	return strings.TrimSpace(name) != "" && name != ".." && !strings.Contains(name, ":")
}

// isSubject reports whether subject identifies a single subject. Registries treat :.staging and
// :.staging: as a whole context, and :*: as all contexts.
func isSubject(subject string) bool {
	in, name := splitSubject(subject)
	hasValidContext := in == "" || isContext(in)
	isEmptyOrDots := slices.Contains([]string{"", ".", ".."}, strings.TrimSpace(name))
	selectsContexts := strings.HasPrefix(name, ":.") || strings.HasPrefix(name, ":*:")
	return hasValidContext && !isEmptyOrDots && !selectsContexts
}

// isOtherContext reports whether the returned subject is in a different context from the requested
// subject. Registries search other contexts after a miss in the default context.
func (s *session) isOtherContext(requested, returned string) bool {
	want, _ := splitSubject(requested)
	got, _ := splitSubject(returned)
	return got != "" && got != cmp.Or(want, s.context)
}

// withSubjectContext scopes schema ID lookups to the subject's context if the subject is qualified.
func withSubjectContext(ctx context.Context, subject string) context.Context {
	if name, _ := splitSubject(subject); name != "" {
		return sr.InContext(ctx, name)
	}
	return ctx
}

func (r *registry) contextCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "context", Aliases: []string{"contexts"}, Short: "List and delete contexts",
		Long: "Manage contexts, which are namespaces for subjects and schema IDs. To create a " +
			"context, register a schema with\n" +
			"--context .NAME or the subject :.NAME:SUBJECT. Not all registries support contexts.",
	}
	c.AddCommand(r.contextListCommand(), r.contextDeleteCommand())
	return c
}

type contextRow struct {
	Context string `json:"context"`
	Level   string `json:"level"`
	Mode    string `json:"mode"`
}

func (r *registry) contextListCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "list",
		Aliases: []string{"ls"},
		Short:   "List contexts with their compatibility levels and modes",
		Args:    cobra.NoArgs,
		RunE: r.withSession(func(ctx context.Context, s *session, _ []string) error {
			all, _, err := listAll(ctx, s.Contexts)
			if err := cmp.Or(err, s.reserveRows(len(all), "")); err != nil {
				return requestFailure(err)
			}

			slices.Sort(all)
			rows := make([]contextRow, len(all))
			err = cli.ForEach(ctx, maxConcurrentRequests, nil, all,
				func(ctx context.Context, i int, name string) (err error) {
					rows[i], err = s.describeContext(sr.InContext(ctx, name), name)
					return err
				})
			if err != nil {
				return requestFailure(err)
			}
			return s.PrintRows(rows)
		}),
	}
}

// describeContext returns a context's compatibility level and mode, leaving unavailable values
// empty.
func (s *session) describeContext(ctx context.Context, name string) (row contextRow, err error) {
	row.Context = name
	row.Level, err = compatibilitySetting.effectiveValue(ctx, s, globalSubject)
	if err != nil && !isNotFoundOrUnsupported(err) {
		return row, err
	}

	row.Mode, err = modeSetting.effectiveValue(ctx, s, globalSubject)
	if err != nil && !isNotFoundOrUnsupported(err) {
		return row, err
	}
	return row, nil
}

func (r *registry) contextDeleteCommand() *cobra.Command {
	var d deleteOptions
	c := &cobra.Command{
		Use:     "delete CONTEXT…",
		Aliases: []string{"rm"},
		Short:   "Delete contexts that contain no active or soft-deleted subjects",
		Args:    cobra.MinimumNArgs(1),
		Example: "  troupe registry context delete .staging --yes",
		RunE: r.withSession(func(ctx context.Context, s *session, args []string) error {
			existing, _, err := listAll(ctx, s.Contexts)
			if err != nil {
				return requestFailure(err)
			}

			var all []cli.Result
			for _, name := range args {
				name = canonicalContext(name)
				switch {
				case name == defaultContext:
					err = errors.New("the default context cannot be deleted")
				case !slices.Contains(existing, name):
					err = errors.New("context not found (run `troupe registry context list` to list contexts)")
				case d.PlanOnly():
					err = s.checkContextEmpty(ctx, name)
				default:
					err = s.DeleteContext(ctx, name)
				}
				all = append(all, newResult(name, d.resultText(), err))
			}
			return s.PrintOutcome(d.Approval, all...)
		}),
	}
	d.AddFlags(c)
	return c
}
