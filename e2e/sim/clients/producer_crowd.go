package clients

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/raft/partition"
)

// CrowdPlan is the topic of RunProducerCrowd. No other workload may write to it.
var CrowdPlan = TopicPlan{Name: "crowd", Partitions: 2}

const (
	// crowdSize exceeds the number of rejections that a replica tracks.
	crowdSize = partition.MaxRejectedBatches * 5 / 4
	// crowdResponseDelay is the time for which most producers have not seen their first response.
	crowdResponseDelay = 8 * time.Second
	// promptProducerOneIn is the rate of producers without that delay.
	promptProducerOneIn = 50
)

// RunProducerCrowd starts waves of new idempotent producers that write to one partition
// simultaneously. Every second wave starts above sequence 0, like the producers of a recreated
// topic, which an empty partition rejects. The faults reject the other waves.
func RunProducerCrowd(c *Client) {
	w := c.World
	for wave := int32(0); !w.Healed; wave++ {
		var ids []int64
		for len(ids) < crowdSize && !w.Healed {
			if id, ok := c.initProducerID(); ok {
				ids = append(ids, id)
			} else {
				c.SleepUpTo(200 * time.Millisecond)
			}
		}

		at := Partition{Topic: CrowdPlan.Name, Number: wave / 2 % CrowdPlan.Partitions}
		firstSequence := 5 * ((wave + 1) % 2)
		for _, id := range ids {
			w.Spawn(fmt.Sprintf("%s-%d", c.name, id), func(c *Client) { c.runCrowdProducer(id, at, firstSequence) })
		}
		c.Wait(3 * crowdResponseDelay)
	}
}

// runCrowdProducer writes two batches. It sends the second before it reads the response to the
// first, so that the cause of a rejection can end in between.
func (c *Client) runCrowdProducer(id int64, at Partition, sequence int32) {
	p := c.newIdempotentProducer(id)
	p.next[at] = sequence
	first := p.nextBatch(at)
	second := p.nextBatch(at)
	window := []*pendingBatch{first, second}

	if c.SendBatch(first) {
		if !c.World.OneIn(promptProducerOneIn) {
			c.Wait(crowdResponseDelay)
		}
		p.sendAfter(window[:1], second)
		window = p.awaitAcks(window)
	}

	p.sendUntilAcked(window)
	for _, node := range c.World.NodeIDs {
		if conn := c.conns[node]; conn != nil {
			conn.close()
		}
	}
}
