package cli

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
)

// LookupOffset returns a partition's offset, or nil if it is missing or has an error.
func LookupOffset(all kadm.ListedOffsets, topic string, partition int32) *int64 {
	o, ok := all.Lookup(topic, partition)
	if !ok || o.Err != nil {
		return nil
	}
	return &o.Offset
}

// CompleteTopics provides shell completion for topic names.
func (t *Tool) CompleteTopics(c *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
	return CompleteNames(t, c, func(ctx context.Context, s *Session) (kadm.TopicDetails, error) {
		return s.Admin.ListTopics(ctx)
	})
}

// CompleteNames returns the sorted keys that list fetches from the cluster, for shell completion.
func CompleteNames[M ~map[string]V, V any](
	t *Tool, c *cobra.Command, list func(context.Context, *Session) (M, error),
) ([]string, cobra.ShellCompDirective) {
	var names []string
	err := t.WithSession(func(ctx context.Context, s *Session, _ []string) error {
		all, err := list(ctx, s)
		names = slices.Sorted(maps.Keys(all))
		return err
	})(c, nil)
	return Completions(names, err)
}

// Completions returns the result of a lookup for shell completion. It omits names that are unsafe
// to print, because an escaped name would not select the original.
func Completions(names []string, err error) ([]string, cobra.ShellCompDirective) {
	if err != nil {
		return nil, cobra.ShellCompDirectiveError
	}
	return slices.DeleteFunc(names, func(name string) bool { return Sanitize(name) != name }),
		cobra.ShellCompDirectiveNoFileComp
}

// PartitionName returns "topic-partition", the form used in logs and metrics.
func PartitionName(topic string, partition int32) string {
	return topic + "-" + strconv.Itoa(int(partition))
}

// IfElse returns a if yes is true and b otherwise.
func IfElse(yes bool, a, b string) string {
	if yes {
		return a
	}
	return b
}
