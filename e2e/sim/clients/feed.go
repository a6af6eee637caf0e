package clients

import (
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// The members of a group of the consumer protocol (KIP-848) read a topic that grows.
const (
	feedGroup     = "subscribers"
	feedTopic     = "feed"
	feedMost      = 5 // partitions
	sessionFor    = 6 * time.Second
	lostAfter     = sessionFor / 3 // of a member whose connection is gone; protocol/group/member
	rebalancesFor = 8 * time.Second
)

// FeedPlan is that topic in the beginning.
var FeedPlan = TopicPlan{Name: feedTopic, Partitions: 2, Apart: true}

// FeedSettings have who is gone noticed soon.
var FeedSettings = map[string]string{
	"group.consumer.session.timeout.ms": strconv.Itoa(int(sessionFor.Milliseconds())), "group.consumer.min.session.timeout.ms": "1000",
	"group.consumer.heartbeat.interval.ms": "1000", "group.consumer.min.heartbeat.interval.ms": "500",
}

// feed are the books of a partition of that topic.
type feed struct {
	acked int64 // behind the last record that was acknowledged
	read  int64 // the group was given every record before this
	// the last offset that a member was told is committed, and when
	committed   int64
	committedAt world.Instant
	owner       owner
}

// owner is who may believe that a partition is its own: from the answer that gave it until it says
// that it has stopped, or its session is over.
type owner struct {
	by           string
	since, until world.Instant
}

// feedOf returns the books of a partition.
func (w *Load) feedOf(partition int32) *feed {
	for int(partition) >= len(w.feeds) {
		w.feeds = append(w.feeds, new(feed))
	}
	return w.feeds[partition]
}

// owns notes that a member is told that a partition is its own, or still is, in answer to what it
// asked at a moment.
func (w *Load) owns(partition int32, by string, asked world.Instant) {
	o := &w.feedOf(partition).owner
	if o.by != by && w.Now < o.until {
		w.ReportViolation(world.ExclusiveOwnership, "%s is to read %s-%d, which %s reads since %s", by, feedTopic, partition, o.by, o.since.Time().Sub(world.Instant(0).Time()))
	}
	if o.by != by || w.Now >= o.until {
		o.by, o.since = by, w.Now
	}
	o.until = asked.Plus(sessionFor)
}

// gaveUp notes that a member is about to say that it has a partition no more.
func (w *Load) gaveUp(partition int32, by string) {
	if o := &w.feedOf(partition).owner; o.by == by {
		o.until = 0
	}
}

// hasUntil notes that a member may lose what it has at a moment, if it is not heard of before.
func (w *Load) hasUntil(by string, deadline world.Instant) {
	for _, f := range w.feeds {
		if f.owner.by == by {
			f.owner.until = min(f.owner.until, deadline)
		}
	}
}

// counted notes that a member's commit is said to count: nobody else had the partition since before
// it was asked for, and it is not behind the one before.
func (w *Load) counted(partition int32, by string, offset int64, asked world.Instant) {
	f := w.feedOf(partition)
	if o := f.owner; o.by != by && o.since < asked && w.Now < o.until {
		w.ReportViolation(world.ExclusiveOwnership, "the commit of %s for %s-%d counts, which %s reads", by, feedTopic, partition, o.by)
	}
	if offset < f.committed && f.committedAt < asked {
		w.ReportViolation(world.NoDataLoss, "%s goes back from offset %d of %s-%d to %d", by, f.committed, feedTopic, partition, offset)
	}
	if offset >= f.committed {
		f.committed, f.committedAt = offset, w.Now
	}
}

// begins holds the offset from which a member is to read on against what was committed before it
// asked.
func (w *Load) begins(partition int32, by string, offset int64, asked world.Instant) {
	if f := w.feedOf(partition); offset < f.committed && f.committedAt < asked {
		w.ReportViolation(world.NoDataLoss, "%s is told that %s-%d is committed up to offset %d; it was up to %d", by, feedTopic, partition, offset, f.committed)
	}
}

// wasGiven notes that a member read from one offset to another.
func (w *Load) wasGiven(partition int32, by string, from, to int64) {
	f := w.feedOf(partition)
	if from > f.read {
		w.ReportViolation(world.NoDataLoss, "%s reads %s-%d from offset %d on, and nobody of its group was given what lies before from %d on", by, feedTopic, partition, from, f.read)
	}
	f.read = max(f.read, to)
}

// Feeder writes to the topic that the group reads, and has it grow.
func Feeder(c *Client) {
	w := c.World
	for partitions := FeedPlan.Partitions; !w.Quiet; c.SleepUpTo(w.Think()) {
		if partitions < feedMost && w.OneIn(60) {
			partitions++
			c.grow(feedTopic, partitions)
		}
		at := int32(w.RandIntN(int(partitions)))
		p := &sending{at: Partition{feedTopic, at}}
		var records []batch.Record
		for range 1 + w.RandIntN(4) {
			w.values++
			records = append(records, batch.Record{Timestamp: w.Now.Time().UnixMilli(), Value: []byte(c.name + "-" + strconv.Itoa(w.values))})
		}
		if p.batch = w.compressed(batch.Build(records)); !c.Ship(p) {
			c.grow(feedTopic, partitions) // that may not have worked
			continue
		}
		if o := c.Outcome(p); o.Noted == nil && o.Code == 0 {
			f := w.feedOf(at)
			f.acked = max(f.acked, o.Base+int64(len(records)))
		}
	}
}

// grow gives a topic so many partitions, if that works.
func (c *Client) grow(topic string, partitions int32) {
	r := kmsg.NewPtrCreatePartitionsRequest()
	r.Version, r.TimeoutMillis = 3, 5000
	t := kmsg.NewCreatePartitionsRequestTopic()
	t.Topic, t.Count = topic, partitions
	r.Topics = append(r.Topics, t)
	c.Request(c.RandomNode(), r)
}

// Followed sees that the group converges, once everything is at rest: each partition is read by one
// of its last members, as many by each, and every acknowledged record was given to somebody.
func (w *Load) Followed() {
	topic := w.Image().Topics[feedTopic]
	if !w.Topic || topic == nil {
		return
	}
	last := []*subscriber{newSubscriber(w.NewClient("last-a"), 0, false), newSubscriber(w.NewClient("last-b"), 0, false)}
	reason := w.behind(last, len(topic.Partitions))
	for _, s := range last {
		w.After(time.Millisecond, func() {
			w.Spawn(s.name, func(*Client) {
				for reason != "" {
					s.round()
					s.SleepUpTo(time.Second)
				}
				s.leave()
			})
		})
	}
	for deadline := w.Now.Plus(Resting); reason != "" && !w.Stopped && w.Now < deadline; reason = w.behind(last, len(topic.Partitions)) {
		w.Run(w.Now.Plus(time.Second))
	}
	if reason != "" {
		w.ReportViolation(world.Converges, "%s after everything is healed: %s", Resting, reason)
	}
	w.Run(w.Now.Plus(RequestTimeout))
}

// behind tells why the last members of the group are not done.
func (w *Load) behind(last []*subscriber, partitions int) string {
	for n := range int32(partitions) {
		if f := w.feedOf(n); f.read < f.acked {
			return fmt.Sprintf("%s-%d was read up to offset %d, and records up to %d were acknowledged", feedTopic, n, f.read, f.acked)
		}
	}
	for _, s := range last {
		if n := len(s.at); n < partitions/len(last) || n > (partitions+1)/len(last) {
			return fmt.Sprintf("%s reads %d of the %d partitions of %s", s.id, n, partitions, feedTopic)
		}
	}
	return ""
}
