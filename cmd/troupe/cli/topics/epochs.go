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

// epochRow is where the time of one leader ends in the log of a partition.
type epochRow struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Leader    int32  `json:"leader"` // who answered
	Epoch     *int32 `json:"epoch"`  // nil, as End: the log knows no such epoch
	End       *int64 `json:"end"`
}

func topicEpoch(t *cli.Tool) *cobra.Command {
	var epoch int32
	var partitions []int32
	c := &cobra.Command{
		Use: "epoch TOPIC…", Aliases: []string{"offset-for-leader-epoch"}, Short: "Where the records of a leader's epoch end",
		Long: `Asks the leaders of partitions at which offset an epoch ends: who has read further in that epoch has read what is no longer there.
EPOCH is the newest one that the log has, up to the one that was asked for; a dash says that the leader knows none.`,
		Args: cobra.MinimumNArgs(1), ValidArgsFunction: t.CompleteTopics,
		Example: "  troupe topic epoch orders\n  troupe topic epoch orders --partition 0 --epoch 3",
	}
	c.RunE = t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
		if epoch < 0 {
			return cli.Usagef("--epoch is 0 or more: `troupe topic describe` shows the one that counts")
		}
		topics, err := s.DescribeTopics(ctx, args...)
		if err != nil {
			return err
		}
		asked, failed := currentEpochs(topics, partitions)
		if c.Flags().Changed("epoch") {
			for topic, all := range asked {
				for p := range all {
					asked.Add(topic, p, epoch)
				}
			}
		}
		return epochEnds(ctx, s, asked, failed)
	})
	c.Flags().Int32VarP(&epoch, "epoch", "e", 0, "which one (default: that of each partition's leader)")
	c.Flags().Int32SliceVarP(&partitions, "partition", "p", nil, "only these partitions")
	return c
}

// currentEpochs are those of the leaders of some partitions, or of all.
func currentEpochs(topics kadm.TopicDetails, only []int32) (epochs kadm.OffsetForLeaderEpochRequest, failed []cli.Result) {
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
				failed = append(failed, cli.Result{Name: cli.PartitionName(d.Topic, n), Error: "there is no such partition (`troupe topic describe` shows those that there are)"})
			}
		}
	}
	return epochs, failed
}

// epochEnds prints where epochs end, and fails if a partition did not tell or something has before.
func epochEnds(ctx context.Context, s *cli.Session, asked kadm.OffsetForLeaderEpochRequest, failed []cli.Result) error {
	if len(asked) == 0 {
		return cli.JoinFailures(failed)
	}
	ends, err := s.Admin.OffsetForLeaderEpoch(ctx, asked)
	var rows []epochRow
	for _, topic := range slices.Sorted(maps.Keys(ends)) {
		for _, p := range slices.Sorted(maps.Keys(ends[topic])) {
			end := ends[topic][p]
			switch {
			case end.Err != nil:
				failed = append(failed, cli.NewResult(cli.PartitionName(topic, p), "", end.Err, ""))
			case end.EndOffset < 0:
				rows = append(rows, epochRow{topic, p, end.NodeID, nil, nil})
			default:
				rows = append(rows, epochRow{topic, p, end.NodeID, &end.LeaderEpoch, &end.EndOffset})
			}
		}
	}
	return errors.Join(s.PrintRows(rows), cli.CommandError(err), cli.JoinFailures(failed))
}
