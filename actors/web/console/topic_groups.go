package console

import (
	"cmp"
	"context"
	"slices"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
)

// maxGroupsSearched bounds the cost of a topic page. The Kafka API cannot list groups by topic.
const maxGroupsSearched = 500

// loadGroups finds the groups that have committed offsets or assignments in the topic. Their Lag
// covers only this topic.
func (v *topicView) loadGroups(ctx context.Context, client *userClient, logs *logOffsets) error {
	ctx, cancel := context.WithTimeout(ctx, clientRetryTimeout)
	defer cancel()
	listed, err := client.ListGroups(ctx)
	var all []*group
	for _, g := range listed.Sorted()[:min(len(listed), maxGroupsSearched)] {
		all = append(all, newGroup(g))
	}
	v.GroupsNotSearched = len(listed) - len(all)
	err = cmp.Or(err, loadGroups(ctx, client, all...))
	for _, g := range all {
		if g.CommittedErr == nil && g.setTopicLag(v.Name, logs) {
			v.Groups = append(v.Groups, g)
		}
	}
	return err
}

// setTopicLag sets g.Lag to the lag in one topic and reports whether the group consumes that topic.
func (g *group) setTopicLag(topic string, logs *logOffsets) bool {
	partitions := slices.DeleteFunc(g.Progress(), func(p adminclient.Progress) bool { return p.Topic != topic })
	g.Lag = 0
	for _, p := range partitions {
		stats := logs.statsFor(topicPartition{topic, p.Partition})
		if stats.offsetCount() < 0 {
			g.Lag = -1
			break
		}
		g.Lag += max(stats.End-max(p.Committed, stats.Start), 0)
	}
	return len(partitions) > 0
}

// topicsOf returns the distinct topics of a sorted partition list.
func topicsOf(partitions []groupPartition) (topics []string) {
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(topics)
}
