package clients

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// ToggledPlan is the topic of RunTieringToggler. Its objects are verified, but its records are not.
var ToggledPlan = TopicPlan{
	Name: "toggled", Partitions: 1, Dedicated: true, Configs: map[string]string{"remote.log.delete.on.disable": "true"},
}

// RunTieringToggler produces to a topic while it disables and enables the topic's tiering.
func RunTieringToggler(c *Client) {
	for w := c.World; !w.Stopping; c.SleepUpTo(6 * w.ThinkTime()) {
		c.produceToSideTopic(ToggledPlan.Name)
		if !w.OneIn(4) {
			continue
		}
		c.setTopicConfig(c.RandomNode(), ToggledPlan.Name, "remote.storage.enable", strconv.FormatBool(w.OneIn(2)))
	}
}

// setTopicConfig requests a change of one topic setting from a node, and ignores the result.
func (c *Client) setTopicConfig(node metadata.NodeID, topic, name, value string) {
	c.Request(node, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
		}},
	})
}
