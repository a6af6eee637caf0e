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

func (r *registry) settingResetCommand(k setting) *cobra.Command {
	var includeGlobal bool
	var a cli.Approval
	c := &cobra.Command{
		Use:               "reset SUBJECT…",
		Short:             "Reset subjects to the global " + k.flag,
		Args:              subjectArgs(cobra.ArbitraryArgs),
		ValidArgsFunction: r.completeSubjects,
		RunE: r.withSession(func(ctx context.Context, s *session, args []string) error {
			if len(args) == 0 && !includeGlobal {
				return cli.Usagef("specify a SUBJECT or --global")
			}

			found := mapSubjects(ctx, s, maxConcurrentRequests, targetSubjects(args, includeGlobal),
				func(ctx context.Context, subject string) resetPlan { return k.planReset(ctx, s, subject) })
			if !slices.ContainsFunc(found, func(item resetPlan) bool { return item.otherFields != "" }) {
				a.AutoApprove()
			}

			progress := s.NewProgress("processed", len(found), "subjects")
			all := cli.Map(ctx, concurrentChanges(includeGlobal), progress, found,
				func(ctx context.Context, item resetPlan) cli.Result { return k.applyReset(ctx, s, item, a.PlanOnly()) })
			return s.PrintOutcome(a, all...)
		}),
	}

	if k.relatedConfig != "" {
		c.Long = fmt.Sprintf("Resetting the %s also deletes the configuration stored with it: %s.\n"+
			"If any subject has such configuration, the command requires --yes.", k.flag, k.relatedConfig)
	}
	c.Flags().BoolVar(&includeGlobal, "global", false, "reset the global value to the registry's startup default")
	addApprovalFlags(c, &a, k.relatedConfig != "", "if more than the "+k.flag+" would be deleted")
	return c
}

// resetPlan describes the configuration that a reset removes from a subject. All subjects are
// planned before any is changed.
type resetPlan struct {
	subject, value, otherFields string
	err                         error
}

func (st setting) planReset(ctx context.Context, s *session, subject string) resetPlan {
	override, err := st.requestEntry(ctx, s, http.MethodGet, subject, nil)
	item := resetPlan{subject: subject, value: cmp.Or(override.value, "not set"), err: err}
	if override.otherFields != nil {
		item.otherFields = cli.Sanitize(strings.Join(override.otherFields, ", "))
	}
	return item
}

// applyReset resets a subject unless planOnly is set. The result includes the previous value so
// that the user can restore it.
func (st setting) applyReset(ctx context.Context, s *session, item resetPlan, planOnly bool) cli.Result {
	name, err := displayName(item.subject), item.err
	switch {
	case isNotFoundOrUnsupported(err) && item.subject != globalSubject:
		_, err := s.SubjectVersions(ctx, item.subject)
		return newResult(name, "has no override", err)
	case planOnly:
		if err == nil && st.needsWritableMode {
			err = s.checkWritable(ctx, item.subject)
		}
		return newResult(name, "is "+item.value+", would be reset"+
			cli.IfElse(item.otherFields != "", ", and lose "+item.otherFields, ""), err)
	case err == nil:
		err = s.Do(ctx, http.MethodDelete, st.pathFor(item.subject), nil, nil)
	}

	return newResult(name,
		"reset, was "+item.value+cli.IfElse(item.otherFields != "", ", also removed "+item.otherFields, ""), err)
}
