package clients

import (
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Parameters of the share group workload, which uses delayed delivery and a dead-letter topic.
const (
	shareGroup         = "sharers"
	jobsTopic          = "jobs"
	deadLetterTopic    = "dlq.jobs"
	deadLetterSetting  = "errors.deadletterqueue.group.enable"
	jobsPartitions     = 2
	maxDeliveryDelay   = 20 * time.Second // measured from the produce time
	recordLockDuration = 4 * time.Second
)

// JobsPlans lists the share group's topics.
var JobsPlans = []TopicPlan{
	{Name: jobsTopic, Partitions: jobsPartitions, Dedicated: true},
	{
		Name:       deadLetterTopic,
		Partitions: 1,
		Dedicated:  true,
		Configs:    map[string]string{deadLetterSetting: "true"},
	},
}

// JobsSettings sets a record lock duration comparable to the client think time.
var JobsSettings = map[string]string{
	"group.share.record.lock.duration.ms":     strconv.Itoa(int(recordLockDuration.Milliseconds())),
	"group.share.min.record.lock.duration.ms": "1000",
}

// shareGroupConfigs is the group-level configuration.
var shareGroupConfigs = map[string]string{
	"share.auto.offset.reset":                   "earliest",
	"troupe.share.delivery.time.enable":         "true",
	"errors.deadletterqueue.topic.name":         deadLetterTopic,
	"errors.deadletterqueue.copy.record.enable": "true",
}

// delivery is a record acquired by a share group member.
type delivery struct {
	memberID           string
	partition          Partition
	offset             int64
	sentAt, receivedAt world.Instant
	count              int16 // delivery count reported by the broker
}

// shareRecordState is the observed history of one record.
type shareRecordState struct {
	deliveries   []delivery
	terminalAcks map[string]bool // members that sent Accept or Reject
	completedAt  world.Instant   // time of the confirmed terminal acknowledgement, or 0
	accepted     bool            // the terminal acknowledgement was Accept
	// durableCount is the highest delivery count persisted by a release.
	durableCount int
	releasedAt   world.Instant
}

// recordKey identifies a record by partition and offset.
type recordKey struct {
	Partition
	offset int64
}

// shareGroupModel is the expected state of the share group.
type shareGroupModel struct {
	configured bool // shareGroupConfigs has been applied
	disrupted  bool // RunDeadLetterToggler may have disabled the dead-letter topic
	due        map[string]time.Time
	all        map[recordKey]*shareRecordState
	unresolved unresolvedFetches
}

func (m *shareGroupModel) recordState(p Partition, offset int64) *shareRecordState {
	key := recordKey{Partition: p, offset: offset}
	if m.all[key] == nil {
		m.all[key] = &shareRecordState{terminalAcks: make(map[string]bool)}
	}
	return m.all[key]
}

// checkDelivery records a delivery and verifies that the record is due and not yet completed.
func (m *shareGroupModel) checkDelivery(w *Load, d delivery, value string) {
	state := m.recordState(d.partition, d.offset)
	if due := m.due[value]; due.After(w.Now.Time().Add(w.maxClockSkew)) {
		w.ReportViolation(world.ExclusiveOwnership,
			"%s acquired %s-%d offset %d %s before its delivery time; maximum clock skew is %s",
			d.memberID, d.partition.Topic, d.partition.Number, d.offset,
			due.Sub(w.Now.Time()), w.maxClockSkew)
	}

	if state.completedAt > 0 && d.sentAt > state.completedAt {
		w.ReportViolation(world.ExclusiveOwnership,
			"%s acquired %s-%d offset %d, which was completed at %s (accepted: %v)", d.memberID, d.partition.Topic,
			d.partition.Number, d.offset, state.completedAt.Time(), state.accepted)
	}

	state.deliveries = append(state.deliveries, d)
}

// recordAckSent records that a member is about to acknowledge a record.
func (m *shareGroupModel) recordAckSent(d delivery, ackType sharedelivery.AckType) {
	if ackType != sharedelivery.Release {
		m.recordState(d.partition, d.offset).terminalAcks[d.memberID] = true
	}
}

// recordAckSucceeded records a successful acknowledgement and checks for overlapping acquisitions.
// After lock expiry, success may only mean that another member completed the record.
func (m *shareGroupModel) recordAckSucceeded(w *Load, d delivery, ackType sharedelivery.AckType, sentAt world.Instant) {
	state := m.recordState(d.partition, d.offset)
	if ackType == sharedelivery.Release {
		m.recordRelease(w, d)
	}
	lockMayHaveExpired := w.Now >= d.sentAt.Plus(recordLockDuration)
	if ackType == sharedelivery.Release || len(state.terminalAcks) > 1 || lockMayHaveExpired {
		return
	}

	for _, o := range state.deliveries {
		if o.memberID != d.memberID && o.sentAt > d.receivedAt && o.receivedAt < sentAt {
			w.ReportViolation(world.ExclusiveOwnership, "%s acquired %s-%d offset %d concurrently with %s",
				d.memberID, d.partition.Topic, d.partition.Number, d.offset, o.memberID)
		}
	}

	state.completedAt = w.Now
	state.accepted = ackType == sharedelivery.Accept
}

// RunJobProducer configures the share group and produces records, some with a delivery time.
func RunJobProducer(c *Client) {
	w := c.World
	for !w.Stopping && !c.configureShareGroup() {
		c.SleepUpTo(w.ThinkTime())
	}

	w.jobs.configured = true
	for ; !w.Stopping; c.SleepUpTo(w.ThinkTime()) {
		p := &pendingBatch{partition: Partition{Topic: jobsTopic, Number: int32(w.RandIntN(jobsPartitions))}}
		var records []batch.Record
		for range 1 + w.RandIntN(4) {
			w.values++
			r := batch.Record{Timestamp: w.Now.Time().UnixMilli(), Value: []byte(c.name + "-" + strconv.Itoa(w.values))}
			if w.OneIn(3) {
				due := w.Now.Time().Add(w.RandDuration(maxDeliveryDelay)).Truncate(time.Millisecond)
				w.jobs.due[string(r.Value)] = due
				r.Headers = []batch.Header{
					{Key: batch.DeliveryTimeHeader, Value: strconv.AppendInt(nil, due.UnixMilli(), 10)},
				}
			}
			records = append(records, r)
		}

		p.batch = w.maybeCompress(batch.Build(records))
		if c.SendBatch(p) {
			c.AwaitProduce(p)
		}
	}
}

// configureShareGroup applies shareGroupConfigs and reports whether it succeeded.
func (c *Client) configureShareGroup() bool {
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r.Version = 1
	resource := kmsg.NewIncrementalAlterConfigsRequestResource()
	resource.ResourceType = kmsg.ConfigResourceTypeGroupConfig
	resource.ResourceName = shareGroup
	for _, name := range SortedKeys(shareGroupConfigs) {
		s := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		s.Name = name
		s.Value = kmsg.StringPtr(shareGroupConfigs[name])
		resource.Configs = append(resource.Configs, s)
	}
	r.Resources = append(r.Resources, resource)

	resp, err := c.Request(c.RandomNode(), r)
	if err != nil {
		return false
	}
	return resp.(*kmsg.IncrementalAlterConfigsResponse).Resources[0].ErrorCode == 0
}

// RunDeadLetterToggler disables and enables the dead-letter topic, so that writes to it fail for a
// while. CheckShareGroup enables it again.
func RunDeadLetterToggler(c *Client) {
	for w := c.World; !w.Stopping; c.SleepUpTo(20 * time.Second) {
		if w.jobs.configured {
			w.jobs.disrupted = true
			c.setTopicConfig(c.RandomNode(), deadLetterTopic, deadLetterSetting, strconv.FormatBool(!w.OneIn(3)))
		}
	}
}

// CheckShareGroup consumes the remaining records and verifies that every record was accepted or
// written to the dead-letter topic.
func (ld *Load) CheckShareGroup() {
	if ld.jobs == nil || !ld.jobs.configured {
		return
	}

	reason := "final check did not complete"
	ld.After(time.Millisecond, func() {
		ld.Spawn("last", func(c *Client) {
			s := &shareConsumer{Client: c, id: c.name, session: make(map[metadata.NodeID]int32), acceptAll: true}
			for reason = s.describeUnprocessed(); reason != ""; reason = s.describeUnprocessed() {
				if ld.jobs.disrupted { // Repeated, because the toggler's last request may still be in flight.
					c.setTopicConfig(c.RandomNode(), deadLetterTopic, deadLetterSetting, "true")
				}
				s.drain()
				c.SleepUpTo(time.Second)
			}
			s.leave(true)
		})
	})

	timeout := ConvergenceTimeout + ld.maxClockSkew // delivery times use node clocks, which may lag
	for deadline := ld.Now.Plus(timeout); reason != "" && !ld.Stopped && ld.Now < deadline; {
		ld.Run(ld.Now.Plus(time.Second))
	}
	if reason != "" {
		ld.ReportViolation(world.ExclusiveOwnership, "%s after faults were healed: %s", timeout, reason)
	}
}

// describeUnprocessed describes a record that was neither accepted nor dead-lettered, or returns
// "". A record that was both is a violation.
func (s *shareConsumer) describeUnprocessed() (reason string) {
	w := s.World
	deadLetters := make(map[string]bool)
	for _, l := range s.readAllCommitted(Partition{Topic: deadLetterTopic, Number: 0}) {
		deadLetters[l.Value] = true
	}

	for n := range int32(jobsPartitions) {
		p := Partition{Topic: jobsTopic, Number: n}
		for _, r := range s.readAllCommitted(p) {
			switch state := w.jobs.recordState(p, r.Offset); {
			case deadLetters[r.Value] && state.accepted:
				w.ReportViolation(world.ExclusiveOwnership, "%s-%d offset %d was both accepted and dead-lettered",
					p.Topic, n, r.Offset)
			case !deadLetters[r.Value] && !state.accepted && (state.completedAt > 0 || len(state.terminalAcks) == 0):
				reason = "unprocessed record " + r.Value + " in " + p.Topic + "-" + strconv.Itoa(int(n)) +
					" at offset " + strconv.FormatInt(r.Offset, 10)
			}
		}
	}
	return reason
}
