package clients

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// shareConsumer is a member of the share group.
type shareConsumer struct {
	*Client
	id          string
	epoch       int32 // member epoch
	coordinator metadata.NodeID
	assignment  map[metadata.TopicID][]int32
	session     map[metadata.NodeID]int32 // next share session epoch per node
	acceptAll   bool                      // never release or reject records
}

// RunShareConsumer acquires records and accepts, releases or rejects them. It periodically
// restarts, sometimes without leaving the group.
func RunShareConsumer(c *Client) {
	for incarnation := 0; !c.World.Stopping; incarnation++ {
		s := &shareConsumer{
			Client:  c,
			id:      fmt.Sprintf("%s-%d", c.name, incarnation),
			session: make(map[metadata.NodeID]int32),
		}
		for rounds := 5 + c.World.RandIntN(40); rounds > 0 && !c.World.Stopping; rounds-- {
			if c.World.jobs.configured && s.heartbeat() {
				s.pollRandomPartition()
			}
			c.SleepUpTo(c.World.ThinkTime())
		}
		s.leave(c.World.OneIn(2))
	}
}

// leave closes all connections, after leaving the group if graceful is set.
func (s *shareConsumer) leave(graceful bool) {
	if s.epoch > 0 && graceful {
		s.epoch = -1
		s.heartbeat()
	}
	for _, k := range s.conns {
		k.close()
	}
}

// heartbeat maintains group membership and reports whether the member has an assignment.
func (s *shareConsumer) heartbeat() bool {
	if s.coordinator == 0 {
		m := member{Client: s.Client, group: shareGroup}
		if !m.findCoordinator() {
			return false
		}
		s.coordinator = m.coordinator
	}

	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version = 1
	r.GroupID = shareGroup
	r.MemberID = s.id
	r.MemberEpoch = s.epoch
	if s.epoch == 0 {
		r.SubscribedTopicNames = []string{jobsTopic}
	}

	resp, err := s.Request(s.coordinator, r)
	if err != nil {
		s.coordinator = 0
		return false
	}

	result := resp.(*kmsg.ShareGroupHeartbeatResponse)
	if result.ErrorCode != 0 {
		s.coordinator = 0
		s.epoch = 0
		s.assignment = nil
		return false
	}

	s.epoch = result.MemberEpoch
	if result.Assignment != nil {
		s.assignment = make(map[metadata.TopicID][]int32)
		for _, t := range result.Assignment.TopicPartitions {
			s.assignment[t.TopicID] = t.Partitions
		}
	}
	return len(s.assignment) > 0
}

// assignedPartitions returns the member's partitions of jobsTopic. If it finds none, it refreshes
// the metadata, because the topic ID may be unknown.
func (s *shareConsumer) assignedPartitions() []int32 {
	all := s.assignment[s.TopicIDs[jobsTopic]]
	if len(all) == 0 {
		s.RefreshMetadata()
	}
	return all
}

// pollRandomPartition polls one of the assigned partitions.
func (s *shareConsumer) pollRandomPartition() {
	if all := s.assignedPartitions(); len(all) > 0 {
		s.poll(Partition{Topic: jobsTopic, Number: all[s.World.RandIntN(len(all))]})
	}
}

// drain polls each assigned partition until it returns no records. A backlog can require hundreds
// of polls, because a remote fetch returns only one segment.
func (s *shareConsumer) drain() {
	if !s.heartbeat() {
		return
	}
	for _, n := range s.assignedPartitions() {
		for s.poll(Partition{Topic: jobsTopic, Number: n}) > 0 {
			if !s.heartbeat() {
				return
			}
		}
	}
}

// poll acquires records from the leader of p and acknowledges them. It returns the number of
// records.
func (s *shareConsumer) poll(p Partition) int {
	maxRecords := 1 + s.World.RandIntN(6)
	if s.acceptAll {
		maxRecords = 1000
	}

	got := s.fetch(p, maxRecords)
	if len(got) > 0 {
		if !s.acceptAll {
			s.SleepUpTo(s.World.ThinkTime())
		}
		for n := range int32(jobsPartitions) {
			s.acknowledge(Partition{Topic: jobsTopic, Number: n}, got)
		}
	}
	return len(got)
}

// fetch acquires records from a partition using the leader's share session.
func (s *shareConsumer) fetch(p Partition, maxRecords int) (got []delivery) {
	leader, ok := s.findLeader(p)
	if !ok {
		return nil
	}

	r := kmsg.NewPtrShareFetchRequest()
	r.Version = 2
	r.GroupID = kmsg.StringPtr(shareGroup)
	r.MemberID = &s.id
	r.ShareSessionEpoch = s.session[leader]
	r.MaxWaitMillis = 300
	r.MinBytes = 1
	r.MaxBytes = 1 << 20
	r.MaxRecords = int32(maxRecords)
	r.BatchSize = int32(maxRecords)
	r.ShareAcquireMode = int8(s.World.RandIntN(2))
	t := kmsg.NewShareFetchRequestTopic()
	t.TopicID = s.TopicIDs[p.Topic]
	part := kmsg.NewShareFetchRequestTopicPartition()
	part.Partition = p.Number
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)

	unresolved := &s.World.jobs.unresolved
	attempt := unresolved.begin(s.World.Now)
	resp, err := s.Request(leader, r)
	attempt.completedAt = s.World.Now
	if err != nil {
		delete(s.Leaders, p)
		s.session[leader] = 0
		return nil
	}

	fetched := resp.(*kmsg.ShareFetchResponse)
	s.session[leader]++
	if fetched.ErrorCode != 0 {
		s.session[leader] = 0
		return nil
	}

	// The broker may have counted deliveries for a partition that reports an error, so the request
	// then remains unresolved.
	complete := true
	for _, t := range fetched.Topics {
		for _, part := range t.Partitions {
			at := Partition{Topic: jobsTopic, Number: part.Partition}
			if part.ErrorCode != 0 {
				delete(s.Leaders, at)
				complete = false
				continue
			}
			got = append(got, s.recordDeliveries(at, attempt.sentAt, part)...)
		}
	}

	if complete {
		unresolved.resolve(attempt)
	}
	return got
}

// recordDeliveries validates and returns the acquired records in a response.
func (s *shareConsumer) recordDeliveries(
	p Partition, sentAt world.Instant, part kmsg.ShareFetchResponseTopicPartition,
) (got []delivery) {
	for b, rest, ok := batch.Next(part.Records); ok; b, rest, ok = batch.Next(rest) {
		records, err := b.Records()
		if err != nil {
			s.World.ReportViolation(world.IdenticalReplicas, "%s-%d: a batch at offset %d cannot be read: %v",
				p.Topic, p.Number, b.BaseOffset(), err)
			return nil
		}

		for _, r := range records {
			for _, acquired := range part.AcquiredRecords {
				if acquired.FirstOffset <= r.Offset && r.Offset <= acquired.LastOffset {
					d := delivery{
						memberID:   s.id,
						partition:  p,
						offset:     r.Offset,
						sentAt:     sentAt,
						receivedAt: s.World.Now,
						count:      acquired.DeliveryCount,
					}
					s.World.jobs.checkDeliveryCount(s.World, d, world.FromUnixMilli(r.Timestamp))
					s.World.jobs.checkDelivery(s.World, d, string(r.Value))
					got = append(got, d)
				}
			}
		}
	}
	return got
}

// randomAckType selects Accept, Release or Reject.
func (s *shareConsumer) randomAckType() sharedelivery.AckType {
	switch n := s.World.RandIntN(8); {
	case s.acceptAll || n > 1:
		return sharedelivery.Accept
	case n == 1:
		return sharedelivery.Release
	}
	return sharedelivery.Reject
}

// acknowledge acknowledges the deliveries of partition p in one request.
func (s *shareConsumer) acknowledge(p Partition, all []delivery) {
	leader, ok := s.findLeader(p)
	if !ok || s.session[leader] == 0 {
		return
	}

	r := kmsg.NewPtrShareAcknowledgeRequest()
	r.Version = 2
	r.GroupID = kmsg.StringPtr(shareGroup)
	r.MemberID = &s.id
	r.ShareSessionEpoch = s.session[leader]
	t := kmsg.NewShareAcknowledgeRequestTopic()
	t.TopicID = s.TopicIDs[jobsTopic]
	part := kmsg.NewShareAcknowledgeRequestTopicPartition()
	part.Partition = p.Number

	var ackTypes []sharedelivery.AckType
	var acked []delivery
	for _, d := range all {
		if d.partition != p {
			continue
		}
		ackType := s.randomAckType()
		ackTypes = append(ackTypes, ackType)
		acked = append(acked, d)
		s.World.jobs.recordAckSent(d, ackType)
		b := kmsg.NewShareAcknowledgeRequestTopicPartitionAcknowledgementBatch()
		b.FirstOffset = d.offset
		b.LastOffset = d.offset
		b.AcknowledgeTypes = []int8{int8(ackType)}
		part.AcknowledgementBatches = append(part.AcknowledgementBatches, b)
	}
	if len(acked) == 0 {
		return
	}

	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	sentAt := s.World.Now
	if !s.sendAcknowledge(leader, r) {
		return
	}

	for i, d := range acked {
		s.World.jobs.recordAckSucceeded(s.World, d, ackTypes[i], sentAt)
	}
}

// sendAcknowledge sends a single-partition request and reports whether it succeeded.
func (s *shareConsumer) sendAcknowledge(leader metadata.NodeID, r *kmsg.ShareAcknowledgeRequest) bool {
	resp, err := s.Request(leader, r)
	if err != nil || resp.(*kmsg.ShareAcknowledgeResponse).ErrorCode != 0 {
		s.session[leader] = 0
		return false
	}

	s.session[leader]++
	a := resp.(*kmsg.ShareAcknowledgeResponse)
	return len(a.Topics) == 1 && len(a.Topics[0].Partitions) == 1 && a.Topics[0].Partitions[0].ErrorCode == 0
}
