package console

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
)

// maxGroupsSearched bounds the cost of a topic page. The Kafka API cannot list groups by topic.
const maxGroupsSearched = 500

// loadTopicGroups finds the groups that have committed offsets or assignments in the topic, and
// that cutoffs affects. Their Lag covers only this topic.
func (c *Console) loadTopicGroups(
	ctx context.Context, client *userClient, v *topicView, logs *logOffsets, cutoffs adminclient.Cutoffs,
) error {
	timeout := c.options.PageTimeout / 3 // the rest of the page must not wait long for unrelated groups
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	listed, err := client.ListGroups(ctx)
	total := len(listed)
	maps.DeleteFunc(listed, func(name string, _ kadm.ListedGroup) bool {
		return !client.permissions.Group(name).Describe()
	})
	v.mayHideGroups = len(listed) < total || !client.permissions.Cluster().Describe()

	var all []*group
	for _, g := range listed.Sorted()[:min(len(listed), maxGroupsSearched)] {
		all = append(all, newGroup(g))
	}

	// Searches only refine the lag, so they must leave time for the later batches.
	searchCtx, cancelSearches := context.WithTimeout(ctx, timeout/2)
	defer cancelSearches()

	bounds := adminclient.Bounds{Starts: logs.starts, Ends: logs.ends}
	usesTopic := map[*group]bool{}
	omitted, loadErr := summarizeGroups(ctx, client, all, func(batch []*group) error {
		for _, g := range batch {
			g.retainTopic(v.Name)
			if err := g.setPartitions(client, bounds); err != nil {
				return err
			}
			usesTopic[g] = g.CommittedErr == nil && len(g.Partitions) > 0 && cutoffs.Affects(&g.Group, v.Name)
		}
		c.sumOffsetLag(searchCtx, client, batch)
		return nil
	})

	v.GroupsNotSearched = len(listed) - len(all) + omitted
	v.Groups = slices.DeleteFunc(all, func(g *group) bool { return !usesTopic[g] })
	return cmp.Or(err, loadErr)
}

// retainTopic removes the group's offsets and assignments in all other topics.
func (g *group) retainTopic(topic string) {
	maps.DeleteFunc(g.Committed, func(name string, _ map[int32]kadm.OffsetResponse) bool { return name != topic })
	for _, m := range g.Members {
		maps.DeleteFunc(m.Assigned, func(name string, _ map[int32]struct{}) bool { return name != topic })
	}
}

// topicsOf returns the distinct topics of a sorted partition list.
func topicsOf(partitions []adminclient.PartitionLag) (topics []string) {
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(topics)
}
