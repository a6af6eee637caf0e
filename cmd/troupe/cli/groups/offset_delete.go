package groups

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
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
			for _, value := range topics {
				if topic, _, hasPartitions := strings.Cut(value, ":"); hasPartitions {
					return cli.Usagef("--topic selects partitions in rpk, but only whole topics in Troupe: use "+
						"--topic %s to delete the offsets of all its partitions", cli.Sanitize(topic))
				}
			}

			all, err := DeleteOffsets(ctx, s, args[0], topics, a.PlanOnly())
			if err != nil {
				return err
			}
			warnIfRedriveGroup(s, args[0], diagnosis.RedriveWarning)
			return s.PrintOutcome(a, all...)
		}),
	}

	c.Flags().StringSliceVarP(&topics, "topic", "t", nil, "topics whose offsets to delete")
	a.AddFlags(c)
	return c
}

// DeleteOffsets deletes a group's committed offsets for topics, unless planOnly is set. It returns a
// result for each partition or, after deleting the offsets of a share group, for each topic.
func DeleteOffsets(
	ctx context.Context, s *cli.Session, name string, topics []string, planOnly bool,
) (all []cli.Result, err error) {
	g, err := s.Admin.DescribeAnyGroup(ctx, name)
	if err != nil {
		return nil, cli.ItemError(name, err)
	}
	if err := s.Admin.LoadCommitted(ctx, g); err != nil {
		return nil, err
	}

	set := kadm.TopicsSet{}
	for _, topic := range topics {
		if len(g.Committed[topic]) == 0 {
			all = append(all, cli.NewResult(topic, "", errNoCommittedOffsets, ""))
			continue
		}
		set.Add(topic, slices.Collect(maps.Keys(g.Committed[topic]))...)
	}

	if planOnly || len(set) == 0 {
		denied := s.Admin.CheckTopicPermissions(ctx, kadm.OpRead, set.Topics()...)
		for topic, partitions := range set {
			rejection := cmp.Or(denied[topic], g.CheckOffsetDeletion(topic))
			for partition := range partitions {
				all = append(all, cli.NewResult(cli.PartitionName(topic, partition), "would be deleted", rejection, ""))
			}
		}
		return all, nil
	}

	if g.Type == adminclient.ShareGroup {
		deleted, err := s.Admin.DeleteShareGroupOffsets(ctx, name, set.Topics()...)
		for topic, err := range deleted {
			all = append(all, cli.NewResult(topic, "deleted", err, ""))
		}
		return all, err
	}

	deleted, err := s.Admin.DeleteOffsets(ctx, name, set)
	for topic, partitions := range deleted {
		for partition, err := range partitions {
			all = append(all, cli.NewResult(cli.PartitionName(topic, partition), "deleted", err, ""))
		}
	}
	return all, err
}

var errNoCommittedOffsets = errors.New("the group has no committed offsets for this topic")
