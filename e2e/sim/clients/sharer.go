package clients

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// sharer is a member of the share group.
type sharer struct {
	*Client
	id          string
	epoch       int32 // of the member
	coordinator metadata.NodeID
	reads       map[metadata.TopicID][]int32
	session     map[metadata.NodeID]int32 // the next epoch there
	diligent    bool                      // it does all that it is given
}

// Sharer takes jobs, and says of each what became of it: most are done, some are released or
// rejected, and now and then it is gone before it has said anything.
func Sharer(c *Client) {
	for life := 0; !c.World.Quiet; life++ {
		s := &sharer{Client: c, id: fmt.Sprintf("%s-%d", c.name, life), session: make(map[metadata.NodeID]int32)}
		for rounds := 5 + c.World.RandIntN(40); rounds > 0 && !c.World.Quiet; rounds-- {
			if c.World.jobs.open && s.heartbeat() {
				s.round()
			}
			c.SleepUpTo(c.World.Think())
		}
		s.leave(c.World.OneIn(2))
	}
}

// leave ends a life in order, or in silence.
func (s *sharer) leave(order bool) {
	if s.epoch > 0 && order {
		s.epoch = -1
		s.heartbeat()
	}
	for _, k := range s.conns {
		k.close()
	}
}

// heartbeat keeps the member in its group; false if it has nothing to read.
func (s *sharer) heartbeat() bool {
	if s.coordinator == 0 {
		m := member{Client: s.Client, group: shareGroup}
		if !m.find() {
			return false
		}
		s.coordinator = m.coordinator
	}
	r := kmsg.NewPtrShareGroupHeartbeatRequest()
	r.Version, r.GroupID, r.MemberID, r.MemberEpoch = 1, shareGroup, s.id, s.epoch
	if s.epoch == 0 {
		r.SubscribedTopicNames = []string{jobsTopic}
	}
	resp, err := s.Request(s.coordinator, r)
	if err != nil {
		s.coordinator = 0
		return false
	}
	a := resp.(*kmsg.ShareGroupHeartbeatResponse)
	if a.ErrorCode != 0 {
		s.coordinator, s.epoch, s.reads = 0, 0, nil
		return false
	}
	if s.epoch = a.MemberEpoch; a.Assignment != nil {
		s.reads = make(map[metadata.TopicID][]int32)
		for _, t := range a.Assignment.TopicPartitions {
			s.reads[t.TopicID] = t.Partitions
		}
	}
	return len(s.reads) > 0
}

// round takes jobs of one partition, and reports on them.
func (s *sharer) round() {
	all := s.reads[s.TopicIDs[jobsTopic]]
	if len(all) == 0 {
		s.RefreshMetadata()
		return
	}
	p := Partition{jobsTopic, all[s.World.RandIntN(len(all))]}
	upper := 1 + s.World.RandIntN(6)
	if s.diligent {
		upper = 1000
	}
	if got := s.fetch(p, upper); len(got) > 0 {
		if !s.diligent {
			s.SleepUpTo(s.World.Think())
		}
		for n := range int32(jobsPartitions) {
			s.report(Partition{jobsTopic, n}, got)
		}
	}
}

// fetch takes up to so many jobs of a partition, in a session of their own.
func (s *sharer) fetch(p Partition, upper int) (got []taken) {
	leader, ok := s.findLeader(p)
	if !ok {
		return nil
	}
	r := kmsg.NewPtrShareFetchRequest()
	r.Version, r.GroupID, r.MemberID = 2, kmsg.StringPtr(shareGroup), &s.id
	r.ShareSessionEpoch, r.MaxWaitMillis, r.MinBytes, r.MaxBytes = s.session[leader], 300, 1, 1<<20
	r.MaxRecords, r.BatchSize, r.ShareAcquireMode = int32(upper), int32(upper), int8(s.World.RandIntN(2))
	t := kmsg.NewShareFetchRequestTopic()
	t.TopicID = s.TopicIDs[p.Topic]
	part := kmsg.NewShareFetchRequestTopicPartition()
	part.Partition = p.Number
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	books := &s.World.jobs.asked
	this := books.begin(s.World.Now)
	resp, err := s.Request(leader, r)
	if this.over = s.World.Now; err != nil {
		delete(s.Leaders, p)
		s.session[leader] = 0
		return nil
	}
	a := resp.(*kmsg.ShareFetchResponse)
	if s.session[leader]++; a.ErrorCode != 0 {
		s.session[leader] = 0
		return nil
	}
	whole := true
	for _, t := range a.Topics {
		for _, part := range t.Partitions {
			at := Partition{jobsTopic, part.Partition}
			if part.ErrorCode != 0 {
				delete(s.Leaders, at)
				whole = false
				continue
			}
			got = append(got, s.taken(at, this.asked, part)...)
		}
	}
	if whole {
		books.told(this)
	}
	return got
}

// taken notes what the member was given.
func (s *sharer) taken(p Partition, asked world.Instant, part kmsg.ShareFetchResponseTopicPartition) (got []taken) {
	for b, rest, ok := batch.Next(part.Records); ok; b, rest, ok = batch.Next(rest) {
		records, err := b.Records()
		if err != nil {
			s.World.ReportViolation(world.IdenticalReplicas, "%s-%d: a batch at offset %d cannot be read: %v", p.Topic, p.Number, b.BaseOffset(), err)
			return nil
		}
		for _, r := range records {
			for _, a := range part.AcquiredRecords {
				if a.FirstOffset <= r.Offset && r.Offset <= a.LastOffset {
					t := taken{by: s.id, at: p, offset: r.Offset, asked: asked, got: s.World.Now, count: a.DeliveryCount}
					s.World.jobs.counts(s.World, t, world.FromUnixMilli(r.Timestamp))
					s.World.jobs.took(s.World, t, string(r.Value))
					got = append(got, t)
				}
			}
		}
	}
	return got
}

// verdict is what becomes of a job.
func (s *sharer) verdict() sharedelivery.Verdict {
	switch n := s.World.RandIntN(8); {
	case s.diligent || n > 1:
		return sharedelivery.Accept
	case n == 1:
		return sharedelivery.Release
	}
	return sharedelivery.Reject
}

// report says what became of each job, all in one request to a leader.
func (s *sharer) report(p Partition, all []taken) {
	leader, ok := s.findLeader(p)
	if !ok || s.session[leader] == 0 {
		return
	}
	r := kmsg.NewPtrShareAcknowledgeRequest()
	r.Version, r.GroupID, r.MemberID, r.ShareSessionEpoch = 2, kmsg.StringPtr(shareGroup), &s.id, s.session[leader]
	t := kmsg.NewShareAcknowledgeRequestTopic()
	t.TopicID = s.TopicIDs[jobsTopic]
	part := kmsg.NewShareAcknowledgeRequestTopicPartition()
	part.Partition = p.Number
	var said []sharedelivery.Verdict
	var of []taken
	for _, one := range all {
		if one.at != p {
			continue
		}
		v := s.verdict()
		said, of = append(said, v), append(of, one)
		s.World.jobs.says(one, v)
		b := kmsg.NewShareAcknowledgeRequestTopicPartitionAcknowledgementBatch()
		b.FirstOffset, b.LastOffset, b.AcknowledgeTypes = one.offset, one.offset, []int8{int8(v)}
		part.AcknowledgementBatches = append(part.AcknowledgementBatches, b)
	}
	if len(of) == 0 {
		return
	}
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	asked := s.World.Now
	if !s.counts(leader, r) {
		return
	}
	for i, one := range of {
		s.World.jobs.judged(s.World, one, said[i], asked)
	}
}

// counts sends a report on a partition, and returns whether it is said to count.
func (s *sharer) counts(leader metadata.NodeID, r *kmsg.ShareAcknowledgeRequest) bool {
	resp, err := s.Request(leader, r)
	if err != nil || resp.(*kmsg.ShareAcknowledgeResponse).ErrorCode != 0 {
		s.session[leader] = 0
		return false
	}
	s.session[leader]++
	a := resp.(*kmsg.ShareAcknowledgeResponse)
	return len(a.Topics) == 1 && len(a.Topics[0].Partitions) == 1 && a.Topics[0].Partitions[0].ErrorCode == 0
}
