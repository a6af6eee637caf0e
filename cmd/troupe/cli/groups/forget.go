package groups

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

func groupForget(t *cli.Tool) *cobra.Command {
	var a cli.Approval
	var topics []string
	c := &cobra.Command{
		Use: "offset-delete GROUP --topic TOPIC", Aliases: []string{"forget"}, Short: "Forget how far a group has read some topics", Args: cobra.ExactArgs(1), ValidArgsFunction: Complete(t),
		Long:    "Takes away what a group has committed for topics that it reads no more, so that it is not behind in them for ever. A topic that a member\nstill reads is refused.",
		Example: "  troupe group offset-delete billing --topic old-orders --yes",
		RunE: t.Ask(func(ctx context.Context, s *cli.Session, args []string) error {
			if len(topics) == 0 {
				return cli.Usagef("say which: --topic TOPIC")
			}
			group, err := DescribeGroup(ctx, s, args[0])
			if err != nil {
				return cli.JoinFailures([]cli.Result{cli.NewResult(args[0], "", err, "")})
			}
			committed, err := committed(ctx, s, group)
			if err != nil {
				return err
			}
			set, all := kadm.TopicsSet{}, []cli.Result{}
			for _, topic := range topics {
				for partition := range committed[topic] {
					set.Add(topic, partition)
				}
				if len(committed[topic]) == 0 {
					all = append(all, cli.Result{Name: topic, Result: "failed", Error: "the group has committed nothing there"})
				}
			}
			if a.PlanOnly() {
				set.Each(func(topic string, partition int32) {
					all = append(all, cli.Result{Name: cli.PartitionName(topic, partition), Result: "would be forgotten"})
				})
				return errors.Join(s.PrintResults(all), a.FinishPlan())
			}
			if len(set) == 0 {
				return s.PrintResults(all)
			}
			gone, err := forget(ctx, s, group, set)
			if err != nil {
				return err
			}
			return s.PrintResults(append(all, gone...))
		}),
	}
	c.Flags().StringSliceVarP(&topics, "topic", "t", nil, "topics")
	a.AddFlags(c)
	return c
}

// forget takes away what a group has committed; a share group forgets whole topics.
func forget(ctx context.Context, s *cli.Session, g *GroupDescription, set kadm.TopicsSet) (all []cli.Result, err error) {
	if g.Type == shareType {
		gone, err := s.Admin.DeleteShareGroupOffsets(ctx, g.Group, set.Topics()...)
		for topic, err := range gone {
			all = append(all, cli.NewResult(topic, "forgotten", err, ""))
		}
		return all, err
	}
	gone, err := s.Admin.DeleteOffsets(ctx, g.Group, set)
	for topic, partitions := range gone {
		for partition, err := range partitions {
			all = append(all, cli.NewResult(cli.PartitionName(topic, partition), "forgotten", err, ""))
		}
	}
	return all, err
}
