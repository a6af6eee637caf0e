package registry

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// mostReasons is how many reasons people are told why a schema is not compatible.
const mostReasons = 20

// verdict is whether a schema may follow a version of a subject.
type verdict struct {
	Subject    string   `json:"subject"`
	Version    string   `json:"version"`
	Compatible bool     `json:"compatible"`
	Reasons    []string `json:"reasons,omitempty" table:"-"`
}

func (r *registry) schemaCheck() *cobra.Command {
	var d draft
	against := versionOrAll{latest}
	c := &cobra.Command{
		Use: "check-compatibility SUBJECT --schema FILE", Aliases: []string{"check"}, Short: "Whether a schema may follow a version of a subject, and why not", Args: named(cobra.ExactArgs(1)), ValidArgsFunction: r.complete,
		Long:    "The registry judges by the subject's compatibility level, and registers nothing. If the schema is not compatible the exit code is 1.",
		Example: "  troupe registry schema check-compatibility orders-value --schema order.avsc",
		PreRunE: d.read,
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			v, err := s.judge(d.normalizing(ctx), args[0], against.version, d.schema)
			if err != nil {
				return failure(err)
			}
			return errors.Join(s.PrintRows([]verdict{v}), v.failure())
		}),
	}
	d.flags(c)
	c.Flags().VarP(&against, versionFlag, "v", "its number, latest, or all that the subject's level looks at")
	return c
}

func (s *session) judge(ctx context.Context, subject string, v version, schema sr.Schema) (verdict, error) {
	said, err := s.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, int(v), schema)
	return verdict{subject, v.String(), said.Is, said.Messages}, err
}

// failure says why a schema is not compatible; nil if it is.
func (v verdict) failure() error {
	if v.Compatible {
		return nil
	}
	text := fmt.Sprintf("the schema is not compatible with %s (`troupe registry compatibility-level get` shows what it has to keep to)", cli.Sanitize(v.Subject))
	for _, why := range v.Reasons[:min(len(v.Reasons), mostReasons)] {
		text += "\n  " + cli.Sanitize(why)
	}
	if more := len(v.Reasons) - mostReasons; more > 0 {
		text += fmt.Sprintf("\n  and %d more, which check-compatibility --format json has", more)
	}
	return cli.Failure{Err: errors.New(text)}
}
