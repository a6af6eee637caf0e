package topics

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
)

// trimRow is what becomes of the log of a partition.
type trimRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"`     // as it is
	NewStart  int64  `json:"new_start"` // as it will be, or has become
	Records   int64  `json:"offsets"`   // that go
	Error     string `json:"error,omitempty" table:"-"`
}

func topicTrim(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	var to string
	var partitions []int32
	c := &cobra.Command{
		Use: "trim TOPIC… --to WHERE", Aliases: []string{"trim-prefix"}, Short: "Delete the oldest records of topics",
		Long: "Deletes all records before a place in the log: " + records.PositionHelp + ".",
		Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Example: "  troupe topic trim orders --to @2026-01-31\n  troupe topic trim orders --to end --yes    # all there is",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			if to == "" {
				return cli.Usagef("say up to where: --to end, --to @2026-01-31 or --to OFFSET")
			}
			p, err := records.ParsePosition(to, time.Now())
			if err != nil {
				return cli.UsageError(err)
			}
			b, err := records.ListBounds(ctx, s, false, args...)
			if err != nil {
				return err
			}
			places, err := records.ResolveOffsets(ctx, s, partitions, p, b, args)
			if err != nil {
				return err
			}
			if err := noneBeyond(p, places, b); err != nil {
				return err
			}
			rows := trimRows(places, b)
			if a.PlanOnly() {
				return errors.Join(s.PrintRows(rows), a.FinishPlan())
			}
			return trim(ctx, s, places, rows)
		}),
	}
	c.Flags().StringVar(&to, "to", "", "up to where")
	c.Flags().Int32SliceVarP(&partitions, "partition", "p", nil, "only these partitions")
	a.AddFlags(c)
	return c
}

// noneBeyond refuses an offset that a partition does not have: a digit too many would delete all.
func noneBeyond(p records.Position, places kadm.Offsets, b records.Bounds) error {
	var failed []cli.Result
	places.Each(func(o kadm.Offset) {
		if end, _ := b.Ends.Lookup(o.Topic, o.Partition); p.IsAfter(end.Offset) {
			failed = append(failed, cli.Result{Name: cli.PartitionName(o.Topic, o.Partition),
				Error: fmt.Sprintf("it ends at %d: --partition says which partitions are meant, and --to end deletes all there is", end.Offset)})
		}
	})
	return cli.JoinFailures(failed)
}

func trimRows(places kadm.Offsets, b records.Bounds) (rows []trimRow) {
	for _, o := range places.Sorted() {
		start, _ := b.Starts.Lookup(o.Topic, o.Partition)
		rows = append(rows, trimRow{Topic: o.Topic, Partition: o.Partition, Start: start.Offset, NewStart: o.At, Records: o.At - start.Offset})
	}
	return rows
}

func trim(ctx context.Context, s *cli.Session, places kadm.Offsets, rows []trimRow) error {
	trimmed, err := s.Admin.DeleteRecords(ctx, places)
	if err != nil {
		return err
	}
	var failed []cli.Result
	for i := range rows {
		r := &rows[i]
		done, _ := trimmed.Lookup(r.Topic, r.Partition)
		if done.Err != nil {
			r.NewStart, r.Records, r.Error = r.Start, 0, cli.DescribeError(done.Err, "")
			failed = append(failed, cli.Result{Name: cli.PartitionName(r.Topic, r.Partition), Error: r.Error})
		} else {
			r.NewStart = done.LowWatermark
		}
	}
	return errors.Join(s.PrintRows(rows), cli.JoinFailures(failed))
}
