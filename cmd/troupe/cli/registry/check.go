package registry

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// maxPrintedReasons limits the incompatibility reasons included in an error message.
const maxPrintedReasons = 20

// compatibilityResult is the result of checking a schema against a subject version.
type compatibilityResult struct {
	Subject    string   `json:"subject"`
	Version    string   `json:"version"`
	Compatible bool     `json:"compatible"`
	Reasons    []string `json:"reasons,omitempty" table:"-"`
}

func (r *registry) schemaCheckCommand() *cobra.Command {
	var d schemaInput
	against := versionOrAll{latestVersion}
	c := &cobra.Command{
		Use:               "check-compatibility SUBJECT --schema FILE",
		Aliases:           []string{"check"},
		Short:             "Check whether a schema is compatible with a subject version",
		Args:              subjectArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: r.completeSubjects,
		Long: "Check a schema using the subject's compatibility level, without registering it. Exit " +
			"with code 1 if it is not compatible.",
		Example: "  troupe registry schema check-compatibility orders-value --schema order.avsc",
		PreRunE: d.loadSchema,
		RunE: r.withSession(func(ctx context.Context, s *session, args []string) error {
			v, err := s.testCompatibility(d.withNormalize(ctx), args[0], against.version, d.schema)
			if err != nil {
				return requestFailure(err)
			}
			return errors.Join(s.PrintRows([]compatibilityResult{v}), v.asError())
		}),
	}

	d.addFlags(c)
	c.Flags().VarP(&against, versionFlag,
		"v", "version to check against: a number, latest, or all (the versions that the "+
			"compatibility level covers)")
	return c
}

func (s *session) testCompatibility(
	ctx context.Context, subject string, v version, schema sr.Schema,
) (compatibilityResult, error) {
	resp, err := s.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), subject, int(v), schema)
	return compatibilityResult{Subject: subject, Version: v.String(), Compatible: resp.Is, Reasons: resp.Messages}, err
}

// asError returns an error that lists the incompatibilities, or nil if the schema is compatible.
func (r compatibilityResult) asError() error {
	if r.Compatible {
		return nil
	}

	text := fmt.Sprintf("the schema is not compatible with %s (`troupe registry compatibility-level get` "+
		"shows the required level)", cli.Sanitize(r.Subject))
	for _, reason := range r.Reasons[:min(len(r.Reasons), maxPrintedReasons)] {
		text += "\n  " + cli.Sanitize(reason)
	}
	if more := len(r.Reasons) - maxPrintedReasons; more > 0 {
		text += fmt.Sprintf("\n  and %d more; use check-compatibility --format json to see all", more)
	}
	return cli.Failure{Err: errors.New(text)}
}
