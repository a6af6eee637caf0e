package clients

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Admin creates, grows and deletes topics under few names, writes to them, and deletes records of
// the main topic.
func Admin(c *Client) {
	w := c.World
	for !w.Quiet {
		switch w.Pick(7) {
		case 0:
			c.createTopic(fmt.Sprintf("side%d", w.Pick(2)))
		case 1:
			c.deleteTopic(fmt.Sprintf("side%d", w.Pick(2)))
		case 2:
			c.deleteRecords(w.aMain())
		case 3:
			c.askSide(Partition{fmt.Sprintf("side%d", w.Pick(2)), 0})
		default:
			c.writeSide(fmt.Sprintf("side%d", w.Pick(2)))
		}
		c.Rest(6 * w.Think())
	}
}

func (c *Client) createTopic(name string) {
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version, r.TimeoutMillis = 7, 5000
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, 1, int16(c.World.Replicas)
	r.Topics = append(r.Topics, t)
	c.Ask(c.Anyone(), r)
}

func (c *Client) deleteTopic(name string) {
	c.Ask(c.Anyone(), deletionOf(name))
}

func deletionOf(name string) *kmsg.DeleteTopicsRequest {
	r := kmsg.NewPtrDeleteTopicsRequest()
	r.Version, r.TimeoutMillis, r.TopicNames = 5, 5000, []string{name}
	return r
}

// writeSide writes to a topic that may be gone or another one meanwhile: only that nothing breaks
// is looked at.
func (c *Client) writeSide(name string) {
	if !c.Refresh() || c.IDs[name] == [16]byte{} {
		return
	}
	p := c.Pack(Partition{name, 0}, false)
	acks := int16(c.World.Pick(3) - 1)
	if c.shipWith(p, acks) && acks != 0 {
		c.Outcome(p)
	}
}

// askSide asks about a topic that may be deleted at this moment, without waiting for what becomes
// of it.
func (c *Client) askSide(p Partition) {
	w := c.World
	leader, ok := c.leader(p)
	if !ok {
		return
	}
	c.Send(leader, c.aSideRequest(p))
	if w.Chance(2) {
		c.Wait(w.UpTo(2 * time.Millisecond))
		c.Send(c.Anyone(), deletionOf(p.Topic))
		c.writeOn(p)
	}
}

// writeOn writes to a topic while its deletion is under way, for as long as that takes, without
// acknowledgements.
func (c *Client) writeOn(p Partition) {
	w := c.World
	for range 20 {
		c.shipWith(c.Pack(p, false), 0)
		c.Wait(w.UpTo(2 * time.Millisecond))
	}
}

func (c *Client) aSideRequest(p Partition) kmsg.Request {
	switch c.World.Pick(3) {
	case 0:
		return c.trimming(p, 1)
	case 1:
		r := kmsg.NewPtrFetchRequest()
		r.Version, r.MaxWaitMillis, r.MinBytes, r.MaxBytes, r.SessionEpoch = 12, 20_000, 1<<20, 1<<20, -1
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.PartitionMaxBytes, part.CurrentLeaderEpoch = p.Number, 1<<20, -1
		r.Topics = append(r.Topics, kmsg.FetchRequestTopic{Topic: p.Topic, Partitions: []kmsg.FetchRequestTopicPartition{part}})
		return r
	default:
		r := kmsg.NewPtrListOffsetsRequest()
		r.Version = 7
		part := kmsg.NewListOffsetsRequestTopicPartition()
		part.Partition, part.Timestamp, part.CurrentLeaderEpoch = p.Number, -3, -1
		r.Topics = append(r.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{part}})
		return r
	}
}

// deleteRecords trims a log to a place that was seen.
func (c *Client) deleteRecords(p Partition) {
	w := c.World
	leader, ok := c.leader(p)
	if !ok {
		return
	}
	to := int64(len(w.At[p])) // about as many as were seen
	to = max(to-int64(w.Pick(60))-20, 0)
	if to == 0 {
		return
	}
	c.Ask(leader, c.trimming(p, to))
}

// trimming is the request that deletes a partition's records below an offset, and notes that it
// may.
func (c *Client) trimming(p Partition, to int64) *kmsg.DeleteRecordsRequest {
	c.World.Trimmed[p] = max(c.World.Trimmed[p], to)
	r := kmsg.NewPtrDeleteRecordsRequest()
	r.Version, r.TimeoutMillis = 2, 5000
	t := kmsg.NewDeleteRecordsRequestTopic()
	t.Topic = p.Topic
	part := kmsg.NewDeleteRecordsRequestTopicPartition()
	part.Partition, part.Offset = p.Number, to
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	return r
}

// raise does what an operator has to after a cluster was formed while one of its founders was
// silent: it begins at the level of the first builds, and refuses what they do not know.
func (c *Client) raise() {
	r := kmsg.NewPtrUpdateFeaturesRequest()
	r.Version, r.TimeoutMillis = 1, 5000
	u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
	u.Feature, u.MaxVersionLevel, u.UpgradeType = metadata.ClusterVersion, metadata.LevelExtended, 1
	r.FeatureUpdates = append(r.FeatureUpdates, u)
	c.Ask(c.Anyone(), r)
}
