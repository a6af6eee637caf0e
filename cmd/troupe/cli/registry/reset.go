package registry

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func (r *registry) settingReset(k setting) *cobra.Command {
	var globalToo bool
	var a cli.Approval
	c := &cobra.Command{
		Use: "reset SUBJECT…", Short: "Have the global " + k.flag + " count for subjects again", Args: named(cobra.ArbitraryArgs), ValidArgsFunction: r.complete,
		RunE: r.ask(func(ctx context.Context, s *session, args []string) error {
			if len(args) == 0 && !globalToo {
				return cli.Usagef("say which: a SUBJECT, or --global")
			}
			var found []resetting
			for _, subject := range meant(args, globalToo) {
				found = append(found, k.look(ctx, s, subject))
			}
			if !slices.ContainsFunc(found, func(one resetting) bool { return one.others != "" }) {
				a.AutoApprove()
			}
			var all []cli.Result
			for _, one := range found {
				all = append(all, k.reset(ctx, s, one, a.PlanOnly()))
			}
			return s.end(a, all...)
		}),
	}
	if k.besides != "" {
		c.Long = fmt.Sprintf("The registry drops all that it keeps with the %s: %s.\n"+
			"If one of the subjects has any of that, the command is a plan until --yes.", k.flag, k.besides)
	}
	c.Flags().BoolVar(&globalToo, "global", false, "the global one, which becomes what the registry was started with")
	approvalFlags(c, &a, k.besides != "", "if more than the "+k.flag+" is dropped")
	return c
}

// resetting is what a reset would take from a subject. All are looked at before any is changed.
type resetting struct {
	subject, value, others string
	err                    error
}

func (k setting) look(ctx context.Context, s *session, subject string) resetting {
	own, err := k.ask(ctx, s, http.MethodGet, subject, nil)
	one := resetting{subject: subject, value: cmp.Or(own.value, "not set"), err: err}
	if own.others != nil {
		one.others = cli.Sanitize(strings.Join(own.others, ", "))
	}
	return one
}

// reset tells what it takes away, for who wants it back.
func (k setting) reset(ctx context.Context, s *session, one resetting, planned bool) cli.Result {
	name, err := nameOf(one.subject), one.err
	switch {
	case absent(err) && one.subject != global:
		_, err := s.SubjectVersions(ctx, one.subject)
		return resultOf(name, "has none of its own", err)
	case planned:
		return resultOf(name, "is "+one.value+", would be reset"+cli.IfElse(one.others != "", ", and lose "+one.others, ""), err)
	case err == nil:
		err = s.Do(ctx, http.MethodDelete, k.at(one.subject), nil, nil)
	}
	return resultOf(name, "reset, was "+one.value+cli.IfElse(one.others != "", ", has lost "+one.others, ""), err)
}
