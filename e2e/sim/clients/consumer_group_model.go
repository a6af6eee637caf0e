package clients

import (
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// Parameters of the KIP-848 consumer group workload, which reads a topic with a growing partition
// count.
const (
	feedGroup           = "subscribers"
	feedTopic           = "feed"
	maxFeedPartitions   = 5
	sessionTimeout      = 6 * time.Second
	disconnectedTimeout = sessionTimeout / 3 // see protocol/coordination/group/member
	rebalanceTimeout    = 8 * time.Second
)

// FeedPlan is the initial configuration of the feed topic.
var FeedPlan = TopicPlan{Name: feedTopic, Partitions: 2, Dedicated: true}

// FeedSettings shortens consumer failure detection.
var FeedSettings = map[string]string{
	"group.consumer.session.timeout.ms":     strconv.Itoa(int(sessionTimeout.Milliseconds())),
	"group.consumer.min.session.timeout.ms": "1000",
	"group.consumer.heartbeat.interval.ms":  "1000", "group.consumer.min.heartbeat.interval.ms": "500",
}

// feedPartition is the expected state of a feed partition.
type feedPartition struct {
	acked int64 // offset after the last acknowledged record
	read  int64 // the group has consumed all lower offsets
	// committed is the latest acknowledged offset commit.
	committed   int64
	committedAt world.Instant
	owner       ownership
}

// ownership is the interval in which a member may consider an assignment valid: from the assignment
// response until revocation or session expiry.
type ownership struct {
	memberID     string
	since, until world.Instant
}

// feedState returns a partition's state, creating it if necessary.
func (ld *Load) feedState(partition int32) *feedPartition {
	for int(partition) >= len(ld.feeds) {
		ld.feeds = append(ld.feeds, new(feedPartition))
	}
	return ld.feeds[partition]
}

// recordOwnership records an assignment or renewal from a heartbeat sent at sentAt, and verifies
// that it is exclusive.
func (ld *Load) recordOwnership(partition int32, memberID string, sentAt world.Instant) {
	o := &ld.feedState(partition).owner
	if o.memberID != memberID && ld.Now < o.until {
		ld.ReportViolation(world.ExclusiveOwnership, "%s was assigned %s-%d, which %s has owned since %s",
			memberID, feedTopic, partition, o.memberID, o.since.Time().Sub(world.Instant(0).Time()))
	}

	if o.memberID != memberID || ld.Now >= o.until {
		o.memberID = memberID
		o.since = ld.Now
	}

	// Count from the send time, because the coordinator cannot have renewed the session earlier.
	o.until = sentAt.Plus(sessionTimeout)
}

// recordRevocation records that a member is about to acknowledge a revocation.
func (ld *Load) recordRevocation(partition int32, memberID string) {
	if o := &ld.feedState(partition).owner; o.memberID == memberID {
		o.until = 0
	}
}

// limitOwnership expires a member's assignments by deadline unless they are renewed.
func (ld *Load) limitOwnership(memberID string, deadline world.Instant) {
	for _, f := range ld.feeds {
		if f.owner.memberID == memberID {
			f.owner.until = min(f.owner.until, deadline)
		}
	}
}

// checkOffsetCommit validates a successful commit: no other member owned the partition throughout
// the request, and the offset did not regress.
func (ld *Load) checkOffsetCommit(partition int32, memberID string, offset int64, sentAt world.Instant) {
	f := ld.feedState(partition)
	if o := f.owner; o.memberID != memberID && o.since < sentAt && ld.Now < o.until {
		ld.ReportViolation(world.ExclusiveOwnership, "commit by %s for %s-%d succeeded while %s owned the partition",
			memberID, feedTopic, partition, o.memberID)
	}
	if offset < f.committed && f.committedAt < sentAt {
		ld.ReportViolation(world.NoDataLoss, "%s moved committed offset %d of %s-%d backward to %d",
			memberID, f.committed, feedTopic, partition, offset)
	}

	if offset >= f.committed {
		f.committed = offset
		f.committedAt = ld.Now
	}
}

// checkFetchedOffset verifies that an OffsetFetch result reflects all earlier commits.
func (ld *Load) checkFetchedOffset(partition int32, memberID string, offset int64, sentAt world.Instant) {
	if f := ld.feedState(partition); offset < f.committed && f.committedAt < sentAt {
		ld.ReportViolation(world.NoDataLoss, "%s: %s-%d: got committed offset %d, want at least %d",
			memberID, feedTopic, partition, offset, f.committed)
	}
}

// recordConsumedRange records that a member consumed [from, to) and verifies that the group skipped
// no records.
func (ld *Load) recordConsumedRange(partition int32, memberID string, from, to int64) {
	f := ld.feedState(partition)
	if from > f.read {
		ld.ReportViolation(world.NoDataLoss,
			"%s consumed %s-%d from offset %d, but the group had only consumed up to %d",
			memberID, feedTopic, partition, from, f.read)
	}
	f.read = max(f.read, to)
}

// RunFeedProducer writes to the feed topic and occasionally adds a partition.
func RunFeedProducer(c *Client) {
	w := c.World
	for partitions := FeedPlan.Partitions; !w.Stopping; c.SleepUpTo(w.ThinkTime()) {
		if partitions < maxFeedPartitions && w.OneIn(60) {
			partitions++
			c.createPartitions(feedTopic, partitions)
		}

		at := int32(w.RandIntN(int(partitions)))
		p := &pendingBatch{partition: Partition{Topic: feedTopic, Number: at}}
		var records []batch.Record
		for range 1 + w.RandIntN(4) {
			w.values++
			records = append(records, batch.Record{
				Timestamp: w.Now.Time().UnixMilli(),
				Value:     []byte(c.name + "-" + strconv.Itoa(w.values)),
			})
		}
		p.batch = w.maybeCompress(batch.Build(records))

		if !c.SendBatch(p) {
			c.createPartitions(feedTopic, partitions) // the previous request may have failed
			continue
		}
		if o := c.AwaitProduce(p); o.Err == nil && o.Code == 0 {
			f := w.feedState(at)
			f.acked = max(f.acked, o.Base+int64(len(records)))
		}
	}
}

// createPartitions requests a new partition count and ignores errors.
func (c *Client) createPartitions(topic string, partitions int32) {
	r := kmsg.NewPtrCreatePartitionsRequest()
	r.Version = 3
	r.TimeoutMillis = 5000
	t := kmsg.NewCreatePartitionsRequestTopic()
	t.Topic = topic
	t.Count = partitions
	r.Topics = append(r.Topics, t)
	c.Request(c.RandomNode(), r)
}

// CheckConsumerGroup starts two final members and verifies that the assignment becomes balanced and
// every acknowledged record is consumed.
func (ld *Load) CheckConsumerGroup() {
	topic := ld.Image().Topics[feedTopic]
	if !ld.TopicsCreated || topic == nil {
		return
	}

	members := []*subscriber{
		newSubscriber(ld.NewClient("last-a"), 0, false), newSubscriber(ld.NewClient("last-b"), 0, false),
	}
	reason := ld.describeGroupLag(members, len(topic.Partitions))
	for _, s := range members {
		ld.After(time.Millisecond, func() {
			ld.Spawn(s.name, func(*Client) {
				for reason != "" {
					s.poll()
					s.SleepUpTo(time.Second)
				}
				s.leave()
			})
		})
	}

	deadline := ld.Now.Plus(ConvergenceTimeout)
	for reason != "" && !ld.Stopped && ld.Now < deadline {
		ld.Run(ld.Now.Plus(time.Second))
		reason = ld.describeGroupLag(members, len(topic.Partitions))
	}

	if reason != "" {
		ld.ReportViolation(world.Converges, "%s after faults were healed: %s", ConvergenceTimeout, reason)
	}
	ld.Run(ld.Now.Plus(RequestTimeout))
}

// describeGroupLag describes unconsumed records or an unbalanced assignment, or returns "".
func (ld *Load) describeGroupLag(members []*subscriber, partitions int) string {
	for n := range int32(partitions) {
		if f := ld.feedState(n); f.read < f.acked {
			return fmt.Sprintf("%s-%d was read up to offset %d, and records up to %d were acknowledged",
				feedTopic, n, f.read, f.acked)
		}
	}

	for _, s := range members {
		if n := len(s.positions); n < partitions/len(members) || n > (partitions+1)/len(members) {
			return fmt.Sprintf("%s reads %d of the %d partitions of %s", s.id, n, partitions, feedTopic)
		}
	}
	return ""
}
