package topics

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// epochRow is the end offset of a leader epoch in one partition.
type epochRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Leader    int32  `json:"leader"` // broker that responded
	Epoch     *int32 `json:"epoch"`  // Epoch and End are nil if the epoch is unknown
	End       *int64 `json:"end"`
}

func epochCommand(t *cli.Tool) *cobra.Command {
	var epoch int32
	var partitions []int32
	c := &cobra.Command{
		Use:     "epoch TOPIC…",
		Aliases: []string{"offset-for-leader-epoch"},
		Short:   "Show the end offset of a leader epoch",
		Long: `Query partition leaders for the end offset of a leader epoch. Records from that epoch at or after this offset were truncated.
EPOCH is the latest epoch in the log that does not exceed the requested epoch, or a dash if the leader has none.`,
		Args:              cobra.MinimumNArgs(1),
		ValidArgsFunction: t.CompleteTopics,
		Example:           "  troupe topic epoch orders\n  troupe topic epoch orders --partition 0 --epoch 3",
	}

	c.RunE = t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
		if epoch < 0 {
			return cli.Usagef("--epoch must be non-negative: `troupe topic describe` shows the current epoch")
		}

		topics, err := s.DescribeTopics(ctx, args...)
		if err != nil {
			return err
		}

		request, failed := currentEpochs(topics, partitions)
		if c.Flags().Changed("epoch") {
			for topic, all := range request {
				for p := range all {
					request.Add(topic, p, epoch)
				}
			}
		}
		return printEpochEndOffsets(ctx, s, request, failed)
	})

	c.Flags().Int32VarP(&epoch, "epoch", "e", 0, "leader epoch to query (default: each partition's current epoch)")
	c.Flags().Int32SliceVarP(&partitions, "partition", "p", nil, "partitions to query (default: all)")
	return c
}

// currentEpochs returns the current leader epochs of the given partitions, or of all partitions if
// only is nil.
func currentEpochs(
	topics kadm.TopicDetails, only []int32,
) (epochs kadm.OffsetForLeaderEpochRequest, failed []cli.Result) {
	for _, d := range topics.Sorted() {
		if d.Err != nil {
			failed = append(failed, cli.NewResult(d.Topic, "", d.Err, ""))
			continue
		}

		numbers := only
		if only == nil {
			numbers = d.Partitions.Numbers()
		}
		for _, n := range numbers {
			if p, ok := d.Partitions[n]; ok {
				epochs.Add(d.Topic, n, p.LeaderEpoch)
			} else {
				failed = append(failed, cli.Result{
					Name:  cli.PartitionName(d.Topic, n),
					Error: "partition not found (run `troupe topic describe` to list partitions)",
				})
			}
		}
	}
	return epochs, failed
}

// printEpochEndOffsets queries and prints epoch end offsets. The returned error includes the
// earlier failures in failed.
func printEpochEndOffsets(
	ctx context.Context, s *cli.Session, request kadm.OffsetForLeaderEpochRequest, failed []cli.Result,
) error {
	if len(request) == 0 {
		return cli.JoinFailures(failed)
	}

	ends, err := s.Admin.OffsetForLeaderEpoch(ctx, request)
	var rows []epochRow
	for _, topic := range slices.Sorted(maps.Keys(ends)) {
		for _, p := range slices.Sorted(maps.Keys(ends[topic])) {
			end := ends[topic][p]
			switch {
			case end.Err != nil:
				failed = append(failed, cli.NewResult(cli.PartitionName(topic, p), "", end.Err, ""))
			case end.EndOffset < 0:
				rows = append(rows, epochRow{Topic: topic, Partition: p, Leader: end.NodeID})
			default:
				rows = append(rows, epochRow{
					Topic: topic, Partition: p, Leader: end.NodeID, Epoch: &end.LeaderEpoch, End: &end.EndOffset,
				})
			}
		}
	}
	return errors.Join(s.PrintRows(rows), cli.CommandError(err), cli.JoinFailures(failed))
}
