package console

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
)

// maxGroupsSearched bounds the cost of a topic page. The Kafka API cannot list groups by topic.
const maxGroupsSearched = 500

// loadGroups finds the groups that have committed offsets or assignments in the topic. Their Lag
// covers only this topic.
func (p *topicView) loadGroups(ctx context.Context, client *userClient, logs *logOffsets) error {
	ctx, cancel := context.WithTimeout(ctx, clientRetryTimeout)
	defer cancel()
	listed, err := client.ListGroups(ctx)
	var all []*group
	for _, g := range listed.Sorted()[:min(len(listed), maxGroupsSearched)] {
		all = append(all, &group{Name: g.Group, State: g.State, Kind: g.ProtocolType})
	}
	p.GroupsNotSearched = len(listed) - len(all)
	describeGroups(ctx, client, all)
	committed := fetchCommittedOffsets(ctx, client, all)
	for _, g := range all {
		c := committed[g.Name]
		if err = cmp.Or(err, c.Err); c.Err == nil && g.setTopicLag(p.Name, c.Fetched, logs) {
			p.Groups = append(p.Groups, g)
		}
	}
	return err
}

// setTopicLag sets g.Lag to the lag in one topic and reports whether the group consumes that topic.
func (g *group) setTopicLag(topic string, committed kadm.OffsetResponses, logs *logOffsets) bool {
	offsets := map[int32]int64{}
	for tp := range g.owners {
		if tp.Topic == topic {
			offsets[tp.Partition] = -1
		}
	}
	for partition, o := range committed[topic] {
		if o.Err == nil {
			offsets[partition] = o.At
		}
	}
	for partition, offset := range offsets {
		stats := logs.statsFor(topicPartition{topic, partition})
		if stats.offsetCount() < 0 {
			g.Lag = -1
			break
		}
		g.Lag += max(stats.End-max(offset, stats.Start), 0)
	}
	return len(offsets) > 0
}

// topicsOf returns the distinct topics of a sorted partition list.
func topicsOf(partitions []groupPartition) (topics []string) {
	for _, p := range partitions {
		topics = append(topics, p.Topic)
	}
	return slices.Compact(topics)
}
