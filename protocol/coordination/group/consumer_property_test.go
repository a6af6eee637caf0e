package group

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// TestConsumerGroupInvariants runs random joins, crashes, lost responses, departures, topic changes
// and coordinator failovers. It checks that:
//   - a partition has a single owner until that member revokes it, leaves or is removed;
//   - a member cannot commit for a partition that it has not owned since its epoch;
//   - replaying the log always reproduces the live state;
//   - the group converges to a complete, balanced assignment.
func TestConsumerGroupInvariants(t *testing.T) {
	proptest.Check(t, longtest.Size(10, 100), func(t *rapid.T) {
		w := &consumerModel{t: t, script: newScript()}
		w.config.Consumer.AssignmentInterval = member.FixedInterval(rapid.SampledFrom([]int64{0, 1000}).Draw(t,
			"interval"))
		w.config.Offsets.MaxWriteBytes = rapid.SampledFrom([]int{0, 2000}).Draw(t, "write")
		w.config.Offsets.InitialEpoch = rapid.Int32Range(0, 1).Draw(t, "initial epoch")
		w.coordinator = New(w.config, w.newID)
		for _, topic := range subscribedTopics {
			w.partitionCounts[topic] = rapid.IntRange(0, 5).Draw(t, "partitions")
		}
		for i := range 4 {
			w.consumers = append(w.consumers, &modelConsumer{name: fmt.Sprint("r", i), static: i%2 == 1})
		}
		t.Repeat(map[string]func(*rapid.T){
			"heartbeat": func(t *rapid.T) { w.sendHeartbeat(w.drawConsumer(t), false) },
			"more":      func(t *rapid.T) { w.sendHeartbeat(w.drawConsumer(t), false) },
			"lost":      func(t *rapid.T) { w.sendHeartbeat(w.drawConsumer(t), true) },
			"choose": func(t *rapid.T) {
				w.drawConsumer(t).topics = rapid.SampledFrom([][]string{{"a"}, {"b"}, {"a", "b"}}).Draw(t, "topics")
			},
			"leave":  func(t *rapid.T) { w.leave(w.drawConsumer(t)) },
			"die":    func(t *rapid.T) { w.drawConsumer(t).crash() },
			"commit": func(t *rapid.T) { w.commit(w.drawConsumer(t)) },
			"grow": func(t *rapid.T) {
				topic := rapid.SampledFrom(subscribedTopics).Draw(t, "topic")
				w.partitionCounts[topic] += rapid.IntRange(1, 3).Draw(t, "by")
				w.version++
			},
			"recreate": func(t *rapid.T) {
				w.topics[rapid.SampledFrom(subscribedTopics).Draw(t, "topic")]++
				w.version++
			},
			"wait": func(t *rapid.T) {
				w.advanceTime(rapid.Int64Range(1, 20_000).Draw(t, "ms"))
				w.flushWrites()
			},
			"set": func(t *rapid.T) {
				ms := rapid.Int64Range(-9000, 9000).Draw(t, "ms")
				w.now += ms
				w.coordinator.ShiftDeadlines(ms)
			},
			"hold":      func(*rapid.T) { w.holdWrites = true },
			"write":     func(*rapid.T) { w.flush() },
			"read-only": func(t *rapid.T) { w.coordinator.SetReadOnly(rapid.Bool().Draw(t, "read-only")) },
			"fail": func(*rapid.T) {
				w.finishWrites(protocol.Errorf(kerr.RequestTimedOut, "injected failure"))
				w.flushWrites()
			},
			"move": func(t *rapid.T) { // fail over after a prefix of the pending writes commits
				w.commitWrites(rapid.IntRange(0, len(w.pendingWrites)).Draw(t, "written"))
				w.restart()
			},
			"": func(*rapid.T) { w.check() },
		})
		w.coordinator.SetReadOnly(false)
		w.flush()
		w.checkConvergence()
	})
}

var subscribedTopics = []string{"a", "b"}

// topicPartition identifies a partition by topic ID.
type topicPartition struct {
	topic [16]byte
	index int32
}

// modelConsumer models the client-side state of a member.
type modelConsumer struct {
	name            string
	static          bool
	incarnation     int // used to generate member IDs
	id              string
	epoch           int32
	topics          []string
	owned           []topicPartition
	sendFullRequest bool // the next heartbeat includes all fields
	requestSeq      int  // only the response to the latest heartbeat is processed
}

// GoString formats the consumer for failure reports.
func (c *modelConsumer) GoString() string {
	return fmt.Sprintf("%s at epoch %d with %d partitions of %v", c.id, c.epoch, len(c.owned), c.topics)
}

// crash discards the consumer's membership state.
func (c *modelConsumer) crash() { c.id, c.epoch, c.owned = "", 0, nil }

type consumerModel struct {
	*script
	t         *rapid.T
	consumers []*modelConsumer
}

func (c *consumerModel) drawConsumer(t *rapid.T) *modelConsumer {
	return rapid.SampledFrom(c.consumers).Draw(t, "consumer")
}

func (c *consumerModel) flush() {
	c.holdWrites = false
	c.finishWrites(nil)
	c.flushWrites()
}

// sendHeartbeat sends a heartbeat for r. After a lost response, the next heartbeat includes all
// fields.
func (c *consumerModel) sendHeartbeat(r *modelConsumer, dropResponse bool) {
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group = 1, "g"
	if r.id == "" {
		r.incarnation++
		r.id, r.epoch, r.owned = fmt.Sprint(r.name, "-", r.incarnation), 0, nil
	}
	if r.topics == nil {
		r.topics = subscribedTopics
	}
	q.MemberID, q.MemberEpoch = r.id, r.epoch
	if r.static {
		q.InstanceID = &r.name
	}
	if r.sendFullRequest || r.epoch == 0 {
		q.RebalanceTimeoutMillis, q.SubscribedTopicNames = 10_000, r.topics
	}
	q.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	for _, p := range r.owned {
		q.Topics = append(q.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{
			TopicID: p.topic, Partitions: []int32{p.index},
		})
	}
	r.requestSeq++
	id, seq := r.id, r.requestSeq
	r.sendFullRequest = true
	c.coordinator.Consumer.Heartbeat(c.now, member.Client{ID: r.name, Host: "/host"}, q, c.requestContext(),
		func(resp kmsg.Response) {
			if dropResponse || r.id != id || r.requestSeq != seq {
				return
			}
			c.handleResponse(r, resp.(*kmsg.ConsumerGroupHeartbeatResponse))
		})
	c.flushWrites()
}

// handleResponse applies a heartbeat response to r.
func (c *consumerModel) handleResponse(r *modelConsumer, o *kmsg.ConsumerGroupHeartbeatResponse) {
	switch kerr.ErrorForCode(o.ErrorCode) {
	case nil:
		r.sendFullRequest = false
	case kerr.UnknownMemberID, kerr.FencedInstanceID, kerr.GroupIDNotFound:
		r.crash()
		return
	case kerr.FencedMemberEpoch:
		r.epoch, r.owned = 0, nil // rejoin with the same ID
		return
	default:
		return // retry later
	}
	r.epoch = o.MemberEpoch
	if o.Assignment == nil {
		return
	}
	r.owned = nil
	for _, t := range o.Assignment.Topics {
		for _, i := range t.Partitions {
			p := topicPartition{t.TopicID, i}
			r.owned = append(r.owned, p)
			c.checkSoleOwner(r, p)
		}
	}
}

// checkSoleOwner fails if another current member owns p.
func (c *consumerModel) checkSoleOwner(r *modelConsumer, p topicPartition) {
	for _, other := range c.consumers {
		if other != r && slices.Contains(other.owned, p) && c.isMember(other) {
			c.t.Fatalf("%s was assigned %v, which %s still owns", r.id, p, other.id)
		}
	}
}

func (c *consumerModel) isMember(r *modelConsumer) bool {
	return slices.ContainsFunc(c.coordinator.Consumer.Describe("g", topicNameFromID).Members,
		func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
			return m.MemberID == r.id && m.MemberEpoch != member.StaticLeaveEpoch
		})
}

func (c *consumerModel) leave(r *modelConsumer) {
	if r.id == "" {
		return
	}
	q := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	q.Version, q.Group, q.MemberID, q.MemberEpoch = 1, "g", r.id, member.LeaveEpoch
	if r.static {
		q.InstanceID, q.MemberEpoch = &r.name, member.StaticLeaveEpoch
	}
	c.coordinator.Consumer.Heartbeat(c.now, member.Client{ID: r.name, Host: "/host"}, q, c.requestContext(),
		func(kmsg.Response) {})
	r.crash()
	c.flushWrites()
}

// commit commits an offset for r and checks that it is accepted only from the partition's owner.
func (c *consumerModel) commit(r *modelConsumer) {
	if r.id == "" || len(r.owned) == 0 || c.coordinator.Membership("g") == nil {
		return
	}
	p := r.owned[0]
	if id := c.topicID(topicNameFromID(p.topic)); id != p.topic {
		return // the topic was recreated
	}
	id, owns, empty := r.id, c.isOwnedBy(fmt.Sprint(p), r.id), c.coordinator.Membership("g").IsEmpty()
	c.coordinator.Commit(c.now, newCommitRequest(r.id, r.epoch, topicNameFromID(p.topic), p.index, 1), c.lookupTopic,
		func(resp kmsg.Response) {
			if resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0 && !owns && !empty {
				c.t.Fatalf("%s committed an offset for %v without owning it", id, p)
			}
		})
	c.flushWrites()
}

func (c *consumerModel) check() {
	c.coordinator.NextDeadline()
	if err := c.checkReplay(); err != nil {
		c.t.Fatal(err)
	}
}

// checkConvergence sends rounds of heartbeats and checks that the assignment is complete and
// balanced.
func (c *consumerModel) checkConvergence() {
	c.advanceTime(100_000) // expire crashed members
	c.flushWrites()
	for range 12 {
		for _, r := range c.consumers {
			r.topics = subscribedTopics
			r.sendFullRequest = true
			c.sendHeartbeat(r, false)
		}
		c.advanceTime(1500)
		c.flushWrites()
		c.check()
	}
	total, assigned := c.partitionCounts["a"]+c.partitionCounts["b"], 0
	d := c.coordinator.Consumer.Describe("g", topicNameFromID)
	for _, m := range d.Members {
		for _, t := range m.Assignment.TopicPartitions {
			assigned += len(t.Partitions)
		}
	}
	if d.State != member.StableState || assigned != total {
		c.t.Fatalf("want a stable group with %d assigned partitions, got %+v", total, d)
	}
	for _, r := range c.consumers {
		if n := len(r.owned); n < total/len(c.consumers) || n > total/len(c.consumers)+1 {
			c.t.Fatalf("unbalanced assignment: %s owns %d of %d partitions", r.id, n, total)
		}
	}
}
