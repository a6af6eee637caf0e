package topics

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/records"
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
			targets, err := records.ResolveOffsets(ctx, s, p, b)
			if err != nil {
				return err
			}
			if err := checkWithinLogEnd(p, targets, b); err != nil {
				return err
			}
			rows := trimRows(targets, b)
			if a.PlanOnly() {
				return errors.Join(s.PrintRows(rows), a.FinishPlan())
			}
			return deleteRecords(ctx, s, targets, rows)
		}),
	}
	c.Flags().StringVar(&to, "to", "", "position before which all records are deleted")
	c.Flags().Int32SliceVarP(&partitions, "partition", "p", nil, "partitions to trim (default: all)")
	a.AddFlags(c)
	return c
}

// checkWithinLogEnd rejects an offset after the log end, so that a typo cannot delete all records.
func checkWithinLogEnd(p records.Position, targets kadm.Offsets, b adminclient.Bounds) error {
	var failed []cli.Result
	targets.Each(func(o kadm.Offset) {
		if end, _ := b.Ends.Lookup(o.Topic, o.Partition); p.From == adminclient.AtOffset && p.N > end.Offset {
			failed = append(failed, cli.Result{Name: cli.PartitionName(o.Topic, o.Partition),
				Error: fmt.Sprintf("offset exceeds the log end offset %d: select partitions with --partition, or use "+
					"--to end to delete all records", end.Offset)})
		}
	})
	return cli.JoinFailures(failed)
}

func trimRows(targets kadm.Offsets, b adminclient.Bounds) (rows []trimRow) {
	for _, o := range targets.Sorted() {
		start, _ := b.Starts.Lookup(o.Topic, o.Partition)
		rows = append(rows, trimRow{
			Topic:     o.Topic,
			Partition: o.Partition,
			Start:     start.Offset,
			NewStart:  o.At,
			Records:   o.At - start.Offset,
		})
	}
	return rows
}

func deleteRecords(ctx context.Context, s *cli.Session, targets kadm.Offsets, rows []trimRow) error {
	trimmed, err := s.Admin.DeleteRecords(ctx, targets)
	if err != nil {
		return err
	}
	var failed []cli.Result
	for i := range rows {
		r := &rows[i]
		result, _ := trimmed.Lookup(r.Topic, r.Partition)
		if result.Err != nil {
			r.NewStart, r.Records, r.Error = r.Start, 0, cli.DescribeError(result.Err, "")
			failed = append(failed, cli.Result{Name: cli.PartitionName(r.Topic, r.Partition), Error: r.Error})
		} else {
			r.NewStart = result.LowWatermark
		}
	}
	return errors.Join(s.PrintRows(rows), cli.JoinFailures(failed))
}
