package console

import (
	"cmp"
	"context"
	"slices"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
)

// maxGroupsSearched bounds the cost of a topic page. The Kafka API cannot list groups by topic.
const maxGroupsSearched = 500

// loadTopicGroups finds the groups that have committed offsets or assignments in the topic. Their Lag
// covers only this topic.
func (c *Console) loadTopicGroups(ctx context.Context, client *userClient, v *topicView, logs *logOffsets) error {
	ctx, cancel := context.WithTimeout(ctx, clientRetryTimeout)
	defer cancel()

	listed, err := client.ListGroups(ctx)
	var all []*group
	for _, g := range listed.Sorted()[:min(len(listed), maxGroupsSearched)] {
		all = append(all, newGroup(g))
	}
	v.GroupsNotSearched = len(listed) - len(all)

	err = cmp.Or(err, loadGroups(ctx, client, all...))
	bounds := adminclient.Bounds{Starts: logs.starts, Ends: logs.ends}
	inOtherTopic := func(p adminclient.PartitionLag) bool { return p.Topic != v.Name }
	for _, g := range all {
		g.Partitions = slices.DeleteFunc(g.Lags(bounds.Lookup), inOtherTopic)
		if g.CommittedErr == nil && len(g.Partitions) > 0 {
			v.Groups = append(v.Groups, g)
		}
	}

	c.sumOffsetLag(ctx, client, v.Groups)
	return err
}

// topicsOf returns the distinct topics of a sorted partition list.
func topicsOf(partitions []adminclient.PartitionLag) (topics []string) {
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(topics)
}
