package registry

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/sync/errgroup"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/schema"
)

// What a registry may cost a command.
const (
	answerBytes = 4 << 20  // of one answer: the names of some 100,000 subjects
	keptBytes   = 32 << 20 // of all rows that are made of many answers
	rowBytes    = 100      // of a row besides its subject, about
	atOnce      = 8        // questions
)

// Command is the command for a registry of schemas.
func Command(t *cli.Tool) *cobra.Command {
	r := &registry{tool: t}
	c := &cobra.Command{
		Use: "registry", Aliases: []string{"sr"}, Short: "Subjects, schemas and their rules in a registry of schemas",
		Long: `A registry keeps the schemas that records name. Troupe has none of its own: these commands ask any that speaks as Confluent's does, at
--registry URL or the setting schema.registry.url. Its login and TLS are settings, too (troupe profile --help).

A subject, such as orders-value for the values of the topic orders, has versions. Each is a schema, whose id is what records name.
With --context NAME all of this is within a context, if the registry has contexts.`,
		Example: `  troupe profile set dev schema.registry.url=http://localhost:8081 && troupe profile use dev
  troupe registry schema create orders-value --schema order.avsc
  troupe registry schema get orders-value --print-schema
  troupe registry schema check-compatibility orders-value --schema order.avsc`,
	}
	t.AddFlags(c)
	f := c.PersistentFlags()
	_ = f.MarkHidden("brokers") // it is there
	f.Lookup("timeout").Usage = "how long the registry may take for all that the command asks"
	f.StringVarP(&r.url, "registry", "R", "", "URL of the registry (also the setting schema.registry.url)")
	f.StringVar(&r.context, "context", "", "a context of the registry, such as .staging")
	c.AddCommand(r.subjects(), r.schemas(), r.settings(level), r.settings(mode), r.contexts())
	c.SetGlobalNormalizationFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(otherNames[name], name))
	})
	return c
}

// otherNames are flags of rpk and kcl, where the two differ, with ours.
var otherNames = map[string]string{
	"schema-context": "context", "show-deleted": "deleted", "reference": "references", "version": versionFlag,
}

// registry is what the flags say of where a registry is.
type registry struct {
	tool         *cli.Tool
	url, context string
}

// session is one run of a command: a registry, and where the answer goes.
type session struct {
	*cli.Printer
	*schema.Client
	context string       // of subjects that say none
	kept    atomic.Int64 // bytes of rows
}

// ask makes what a command runs of what it asks the registry, within the time that the flags give
// it. What the registry's client fails with has to pass failure: a connection that broke would be
// taken for a reader of the output that has gone.
func (r *registry) ask(do func(ctx context.Context, s *session, args []string) error) func(*cobra.Command, []string) error {
	return func(c *cobra.Command, args []string) error {
		format, err := cli.OutputFormat(c)
		if err != nil {
			return err
		}
		if err := r.check(c); err != nil {
			return err
		}
		link, err := r.tool.RegistryClient(r.url, answerBytes)
		if err != nil {
			return err
		}
		defer link.Close()
		ctx, cancel := context.WithTimeout(cli.SignalContext(c), r.tool.Timeout)
		defer cancel()
		s := &session{Printer: cli.NewPrinter(c, format), Client: link, context: dotted(r.context)}
		return cli.CommandError(do(sr.InContext(ctx, r.context), s, args))
	}
}

// check refuses what is left of an empty variable: it would mean another registry, or the default
// context.
func (r *registry) check(c *cobra.Command) error {
	switch {
	case c.Flags().Changed("registry") && r.url == "":
		return cli.Usagef("--registry is empty: give it a URL, or leave it out for the setting schema.registry.url")
	case c.Flags().Changed("context") && !isContext(r.context):
		return cli.Usagef("--context %q is no context: name one such as .staging, or . for the default one", r.context)
	}
	return nil
}

var errTooMany = fmt.Errorf("the registry tells of more than a list may hold (%d MiB): name fewer subjects", keptBytes>>20)

// keep counts rows of a subject, before they are made.
func (s *session) keep(rows int, subject string) error {
	if s.kept.Add(int64(rows)*int64(rowBytes+len(subject))) > keptBytes {
		return errTooMany
	}
	return nil
}

// each asks about all items, some at a time, until one fails.
func each[T any](ctx context.Context, all []T, ask func(ctx context.Context, i int, one T) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	for i, one := range all {
		if err := ctx.Err(); err != nil {
			return cmp.Or(g.Wait(), err)
		}
		g.Go(func() error { return ask(ctx, i, one) })
	}
	return g.Wait()
}

// named has arguments be subjects. What is left of an empty variable would mean the whole registry
// in a URL, or a whole context, and so would dots.
func named(count cobra.PositionalArgs) cobra.PositionalArgs {
	return cobra.MatchAll(count, func(_ *cobra.Command, args []string) error {
		for _, name := range args {
			if !isSubject(name) {
				return fmt.Errorf("%q is no subject, which is NAME or :.CONTEXT:NAME: `troupe registry subject list` shows those that there are", name)
			}
		}
		return nil
	})
}

// versionPath is where a version of a subject is.
func versionPath(subject string, version int) string {
	return fmt.Sprintf("/subjects/%s/versions/%d", url.PathEscape(subject), version)
}

// withDeleted has questions be about what is deleted, too.
func withDeleted(ctx context.Context, yes bool) context.Context {
	if yes {
		return sr.WithParams(ctx, sr.ShowDeleted)
	}
	return ctx
}

func deletedFlag(c *cobra.Command, deleted *bool) {
	c.Flags().BoolVar(deleted, "deleted", false, "what is deleted, too, unless that was --permanent")
}
