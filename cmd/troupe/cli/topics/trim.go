package topics

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
	"github.com/troupe-mq/troupe/protocol/timetext"
)

// trimRow describes the trimming of one partition.
type trimRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"`     // log start offset before trimming
	NewStart  int64  `json:"new_start"` // planned or resulting log start offset
	Records   int64  `json:"offsets"`   // number of offsets deleted
	Error     string `json:"error,omitempty" table:"-"`
}

func trimCommand(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	var to string
	var partitions []int32
	c := &cobra.Command{
		Use:     "trim TOPIC… --to POSITION",
		Aliases: []string{"trim-prefix"},
		Short:   "Delete the oldest records of topics",
		Long: "Permanently delete all records before a position.\n\n--to accepts " +
			records.PositionHelp + ".",
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: t.CompleteTopics,
		Example:           "  troupe topic trim orders --to @2026-01-31\n  troupe topic trim orders --to end --yes    # delete all records",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			if to == "" {
				return cli.Usagef("--to is required: use --to end, --to @2026-01-31 or --to OFFSET")
			}
			p, err := records.ParsePosition(to, time.Now())
			if err != nil {
				return cli.UsageError(err)
			}

			b, err := records.ListBounds(ctx, s, false, partitions, args)
			if err != nil {
				return err
			}
			plan, err := s.Admin.PlanTrim(ctx, p, b)
			if errors.Is(err, timetext.ErrFuture) {
				return cli.Usagef("%w; to delete all records, use --to end", err)
			}
			if err != nil {
				return err
			}
			if err := checkTrim(ctx, s, plan, a.PlanOnly()); err != nil {
				return err
			}

			records.NoteTime(s.Printer, "selecting records before", p)
			if p.From == adminclient.AtTime {
				s.Notef("older records remain if they follow a newer record; troupe consume --until finds them")
			}
			rows, err := trimRows(plan)
			if err != nil {
				return err
			}
			if a.PlanOnly() {
				noteUnread(ctx, s, adminclient.TrimCutoffs(plan))
				return errors.Join(s.PrintRows(rows), a.FinishPlan())
			}

			if err := s.Admin.ApplyTrim(ctx, plan); err != nil {
				return err
			}

			rows, err = trimRows(plan)
			deletedAny := slices.ContainsFunc(rows, func(r trimRow) bool { return r.Records > 0 })
			if deletedAny && s.Admin.MayBeTiered(ctx, args...) {
				s.Notef("%s", adminclient.TieredDeletionNotice)
			}
			return errors.Join(s.PrintRows(rows), err)
		}),
	}

	c.Flags().StringVar(&to, "to", "", "position before which all records are deleted")
	c.Flags().Int32SliceVarP(&partitions, "partition", "p", nil, "partitions to trim (default: all)")
	a.AddFlags(c)
	return c
}

// checkTrim fails if any topic would reject the trim, before another topic loses its records.
func checkTrim(ctx context.Context, s *cli.Session, plan []adminclient.Target, planOnly bool) error {
	verdicts := s.Admin.CheckTrim(ctx, plan)

	var failed []cli.Result
	for _, topic := range slices.Sorted(maps.Keys(verdicts)) {
		// The broker must receive an unauthorized trim, because it audits the denial.
		if v := verdicts[topic]; planOnly || v.Code != kerr.TopicAuthorizationFailed.Code {
			failed = append(failed, cli.NewResult(topic, "", kerr.ErrorForCode(v.Code), v.Message))
		}
	}
	return cli.JoinFailures(failed)
}

// trimRows returns the rows of a planned or applied trim, and a Failure that lists the partitions
// with an error.
func trimRows(plan []adminclient.Target) ([]trimRow, error) {
	var rows []trimRow
	var failed []cli.Result
	for _, t := range plan {
		row := trimRow{Topic: t.Topic, Partition: t.Partition, Start: t.Start, NewStart: t.Offset}
		if t.Err != nil {
			row.NewStart = t.Start
			row.Error = cli.DescribeError(t.Err, "")
			if errors.Is(t.Err, adminclient.ErrBeyondLogEnd) {
				row.Error += ": select partitions with --partition, or use --to end to delete all records"
			}
			failed = append(failed, cli.Result{Name: cli.PartitionName(t.Topic, t.Partition), Error: row.Error})
		}

		row.Records = row.NewStart - row.Start
		rows = append(rows, row)
	}
	return rows, cli.JoinFailures(failed)
}
