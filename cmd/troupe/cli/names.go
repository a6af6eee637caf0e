package cli

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
)

// OffsetOf is a listed offset, nil if it could not be had.
func OffsetOf(all kadm.ListedOffsets, topic string, partition int32) *int64 {
	o, ok := all.Lookup(topic, partition)
	if !ok || o.Err != nil {
		return nil
	}
	return &o.Offset
}

func (t *Tool) CompleteTopics(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return Complete(t, c, func(ctx context.Context, s *Session) (kadm.TopicDetails, error) { return s.Admin.ListTopics(ctx) })
}

// Complete completes names by the cluster that the flags name.
func Complete[M ~map[string]V, V any](t *Tool, c *cobra.Command, list func(context.Context, *Session) (M, error)) ([]string, cobra.ShellCompDirective) {
	var names []string
	err := t.Ask(func(ctx context.Context, s *Session, _ []string) error {
		all, err := list(ctx, s)
		names = slices.Sorted(maps.Keys(all))
		return err
	})(c, nil)
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return names, cobra.ShellCompDirectiveNoFileComp
}

// PartitionName is a partition in words, as logs and metrics name it.
func PartitionName(topic string, partition int32) string {
	return topic + "-" + strconv.Itoa(int(partition))
}

// Choose returns a if yes, else b.
func Choose(yes bool, a, b string) string {
	if yes {
		return a
	}
	return b
}
