package groups

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func offsetDeleteCommand(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	var topics []string
	c := &cobra.Command{
		Use:               "offset-delete GROUP --topic TOPIC",
		Short:             "Delete a group's committed offsets for selected topics",
		Args:              cobra.ExactArgs(1),
		ValidArgsFunction: CompleteGroups(t),
		Long: "Delete a group's committed offsets for topics that it no longer consumes, so that " +
			"they stop contributing to its lag.\n" +
			"The request is rejected for topics to which a member is still subscribed.",
		Example: "  troupe group offset-delete billing --topic old-orders --yes",
		RunE: t.WithSession(func(ctx context.Context, s *cli.Session, args []string) error {
			if len(topics) == 0 {
				return cli.Usagef("--topic is required")
			}
			group, err := DescribeGroup(ctx, s, args[0])
			if err != nil {
				return cli.JoinFailures([]cli.Result{cli.NewResult(args[0], "", err, "")})
			}
			committed, err := fetchCommitted(ctx, s, group)
			if err != nil {
				return err
			}
			set, all := kadm.TopicsSet{}, []cli.Result{}
			for _, topic := range topics {
				for partition := range committed[topic] {
					set.Add(topic, partition)
				}
				if len(committed[topic]) == 0 {
					all = append(all, cli.Result{
						Name:   topic,
						Result: "failed",
						Error:  "the group has no committed offsets for this topic",
					})
				}
			}
			if a.PlanOnly() {
				set.Each(func(topic string, partition int32) {
					all = append(all, cli.Result{Name: cli.PartitionName(topic, partition), Result: "would be deleted"})
				})
				return errors.Join(s.PrintResults(all), a.FinishPlan())
			}
			if len(set) == 0 {
				return s.PrintResults(all)
			}
			deleted, err := deleteOffsets(ctx, s, group, set)
			if err != nil {
				return err
			}
			return s.PrintResults(append(all, deleted...))
		}),
	}
	c.Flags().StringSliceVarP(&topics, "topic", "t", nil, "topics whose offsets to delete")
	a.AddFlags(c)
	return c
}

// deleteOffsets deletes the group's committed offsets for set. For a share group, it deletes the
// offsets of entire topics.
func deleteOffsets(
	ctx context.Context, s *cli.Session, g *GroupDescription, set kadm.TopicsSet,
) (all []cli.Result, err error) {
	if g.Type == shareType {
		deleted, err := s.Admin.DeleteShareGroupOffsets(ctx, g.Group, set.Topics()...)
		for topic, err := range deleted {
			all = append(all, cli.NewResult(topic, "deleted", err, ""))
		}
		return all, err
	}
	deleted, err := s.Admin.DeleteOffsets(ctx, g.Group, set)
	for topic, partitions := range deleted {
		for partition, err := range partitions {
			all = append(all, cli.NewResult(cli.PartitionName(topic, partition), "deleted", err, ""))
		}
	}
	return all, err
}
