package clients

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// RunAdmin repeatedly creates, writes to and deletes two side topics, and deletes records from the
// main topic.
func RunAdmin(c *Client) {
	w := c.World
	for !w.Stopping {
		switch w.RandIntN(7) {
		case 0:
			c.createTopic(fmt.Sprintf("side%d", w.RandIntN(2)))
		case 1:
			c.deleteTopic(fmt.Sprintf("side%d", w.RandIntN(2)))
		case 2:
			c.deleteRecords(w.randomMainPartition())
		case 3:
			c.querySideTopic(Partition{Topic: fmt.Sprintf("side%d", w.RandIntN(2)), Number: 0})
		default:
			c.produceToSideTopic(fmt.Sprintf("side%d", w.RandIntN(2)))
		}
		c.SleepUpTo(6 * w.ThinkTime())
	}
}

func (c *Client) createTopic(name string) {
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version = 7
	r.TimeoutMillis = 5000
	r.Topics = append(r.Topics, c.World.newTopicRequest(TopicPlan{Name: name, Partitions: 1}))
	c.Request(c.RandomNode(), r)
}

func (c *Client) deleteTopic(name string) {
	c.Request(c.RandomNode(), newDeleteTopicRequest(name))
}

func newDeleteTopicRequest(name string) *kmsg.DeleteTopicsRequest {
	r := kmsg.NewPtrDeleteTopicsRequest()
	r.Version = 5
	r.TimeoutMillis = 5000
	r.TopicNames = []string{name}
	return r
}

// produceToSideTopic writes to a topic that may be concurrently deleted or recreated. The records
// are not verified.
func (c *Client) produceToSideTopic(name string) {
	if !c.RefreshMetadata() || c.TopicIDs[name] == [16]byte{} {
		return
	}

	p := c.NewBatch(Partition{Topic: name, Number: 0}, false)
	acks := int16(c.World.RandIntN(3) - 1)
	if c.sendBatchWithAcks(p, acks) && acks != 0 {
		c.AwaitProduce(p)
	}
}

// querySideTopic sends a request without awaiting the response, and sometimes deletes the topic
// concurrently.
func (c *Client) querySideTopic(p Partition) {
	w := c.World
	leader, ok := c.findLeader(p)
	if !ok {
		return
	}

	c.Send(leader, c.randomSideRequest(p))
	if w.OneIn(2) {
		c.Wait(w.RandDuration(2 * time.Millisecond))
		c.Send(c.RandomNode(), newDeleteTopicRequest(p.Topic))
		c.produceDuringDeletion(p)
	}
}

// produceDuringDeletion sends a burst of acks=0 requests while the topic is being deleted.
func (c *Client) produceDuringDeletion(p Partition) {
	w := c.World
	for range 20 {
		c.sendBatchWithAcks(c.NewBatch(p, false), 0)
		c.Wait(w.RandDuration(2 * time.Millisecond))
	}
}

func (c *Client) randomSideRequest(p Partition) kmsg.Request {
	switch c.World.RandIntN(3) {
	case 0:
		return c.newDeleteRecordsRequest(p, 1)
	case 1:
		r := kmsg.NewPtrFetchRequest()
		r.Version = 12
		r.MaxWaitMillis = 20_000
		r.MinBytes = 1 << 20
		r.MaxBytes = 1 << 20
		r.SessionEpoch = -1
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition = p.Number
		part.PartitionMaxBytes = 1 << 20
		part.CurrentLeaderEpoch = -1
		r.Topics = append(r.Topics, kmsg.FetchRequestTopic{
			Topic: p.Topic, Partitions: []kmsg.FetchRequestTopicPartition{part},
		})
		return r
	default:
		r := kmsg.NewPtrListOffsetsRequest()
		r.Version = 7
		part := kmsg.NewListOffsetsRequestTopicPartition()
		part.Partition = p.Number
		part.Timestamp = maxTimestamp
		part.CurrentLeaderEpoch = -1
		r.Topics = append(r.Topics, kmsg.ListOffsetsRequestTopic{
			Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part},
		})
		return r
	}
}

// deleteRecords trims a partition to a previously observed offset.
func (c *Client) deleteRecords(p Partition) {
	w := c.World
	leader, ok := c.findLeader(p)
	if !ok {
		return
	}

	to := int64(len(w.Observed[p])) // approximates the end offset
	to = max(to-int64(w.RandIntN(60))-20, 0)
	if to == 0 {
		return
	}

	c.Request(leader, c.newDeleteRecordsRequest(p, to))
}

// newDeleteRecordsRequest builds a request and records that offsets below to may be deleted.
func (c *Client) newDeleteRecordsRequest(p Partition, to int64) *kmsg.DeleteRecordsRequest {
	c.World.Trimmed[p] = max(c.World.Trimmed[p], to)

	r := kmsg.NewPtrDeleteRecordsRequest()
	r.Version = 2
	r.TimeoutMillis = 5000
	t := kmsg.NewDeleteRecordsRequestTopic()
	t.Topic = p.Topic
	part := kmsg.NewDeleteRecordsRequestTopicPartition()
	part.Partition = p.Number
	part.Offset = to
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	return r
}
