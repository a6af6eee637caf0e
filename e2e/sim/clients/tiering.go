package clients

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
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
		c.Request(c.RandomNode(), &kmsg.IncrementalAlterConfigsRequest{
			Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: ToggledPlan.Name,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
					{Name: "remote.storage.enable", Value: new(strconv.FormatBool(w.OneIn(2)))},
				},
			}},
		})
	}
}
