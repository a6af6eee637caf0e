package clients

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	groupmember "github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// subscriber is a member of a group by the consumer protocol (KIP-848). As Java's does, it commits
// how far it is before it gives a partition up, and says so with its next heartbeat.
type subscriber struct {
	*Client
	// group is how the coordinator is spoken to: by connections of its own, as it takes note when they
	// are gone.
	group       *Client
	coordinator metadata.NodeID // -1 if it is to be looked for
	id          string
	instance    *string // of a static member
	epoch       int32
	at          map[int32]int64 // how far it is in the partitions that it reads
	lost        map[int32]bool  // what it was told to give up, and has not said yet that it did
	full        bool            // the next heartbeat says everything
	unanswered  world.Instant   // since when its heartbeats have no answer, 0 if they have
}

func newSubscriber(c *Client, life int, static bool) *subscriber {
	s := &subscriber{
		Client: c, group: c.World.NewClient(c.name), coordinator: -1, id: fmt.Sprintf("%s-%d", c.name, life), at: make(map[int32]int64), lost: make(map[int32]bool),
	}
	if static {
		s.instance = &c.name
	}
	return s
}

// Subscriber reads what the group is given. Now and then it leaves, or vanishes, and comes back as
// another one; now and then it is away for so long that its group goes on without it.
func Subscriber(c *Client) { subscribe(c, false) }

// StaticSubscriber is one whose partitions wait for it when it leaves for a while.
func StaticSubscriber(c *Client) { subscribe(c, true) }

func subscribe(c *Client, static bool) {
	w := c.World
	for life := 0; !w.Stopping; life++ {
		s := newSubscriber(c, life, static)
		for rounds := 20 + w.RandIntN(100); rounds > 0 && !w.Stopping; rounds-- {
			s.round()
			c.SleepUpTo(min(w.ThinkTime(), sessionTimeout/2))
			if w.OneIn(60) {
				s.dawdle()
			}
		}
		if w.OneIn(3) {
			s.vanish()
		} else {
			s.leave()
		}
	}
}

// dawdle is what a member does whose process stands still: it goes on with what it was at before it
// hears that it is a member no more.
func (s *subscriber) dawdle() {
	s.SleepUpTo(3 * sessionTimeout)
	for _, n := range s.reads() {
		s.commit(n)
	}
}

// vanish ends a life in silence.
func (s *subscriber) vanish() {
	for _, k := range s.group.conns {
		k.close()
	}
	s.unheard()
}

// leave ends a life in order. The partitions of a static member wait for it as a rule.
func (s *subscriber) leave() {
	if s.epoch <= 0 {
		return
	}
	for _, n := range s.reads() {
		s.commit(n)
	}
	s.drop()
	if s.epoch = groupmember.LeaveEpoch; s.instance != nil && !s.World.OneIn(4) {
		s.epoch = groupmember.StaticLeaveEpoch
	}
	s.ask(s.beat())
}

// reads are the partitions that it reads, in order.
func (s *subscriber) reads() []int32 { return slices.Sorted(maps.Keys(s.at)) }

// drop has the member read nothing any more.
func (s *subscriber) drop() {
	for n := range s.World.feeds {
		s.World.recordRevocation(int32(n), s.id)
	}
	clear(s.at)
	clear(s.lost)
}

// ask asks the group's coordinator.
func (s *subscriber) ask(r kmsg.Request) (kmsg.Response, bool) {
	if s.coordinator < 0 {
		n, ok := s.group.coordinates(0, feedGroup)
		if !ok {
			return nil, false
		}
		s.coordinator = n
	}
	resp, err := s.group.Request(s.coordinator, r)
	if err != nil {
		s.unheard()
		return nil, false
	}
	return resp, true
}

// unheard takes note that its connection is gone: the coordinator may think that it is, too, unless
// it is a static member.
func (s *subscriber) unheard() {
	if s.coordinator = -1; s.instance == nil {
		s.World.limitOwnership(s.id, s.World.Now.Plus(disconnectedTimeout))
	}
}

// round is a heartbeat and a fetch, and now and then a commit.
func (s *subscriber) round() {
	s.heartbeat()
	all := s.reads()
	if len(all) == 0 {
		return
	}
	n := all[s.World.RandIntN(len(all))]
	if s.at[n] < 0 && !s.resume(n) {
		return
	}
	if f, ok := s.fetch(Partition{feedTopic, n}, s.at[n], 300*time.Millisecond); ok && f.code == 0 && f.hasRecords {
		s.World.recordConsumedRange(n, s.id, s.at[n], f.Next)
		s.at[n] = f.Next
	}
	if s.World.OneIn(3) {
		s.commit(n)
	}
}

// beat is its next heartbeat.
func (s *subscriber) beat() *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.MemberEpoch, r.InstanceID = 1, feedGroup, s.id, s.epoch, s.instance
	if r.MemberEpoch < 0 {
		return r
	}
	if s.full || s.epoch == groupmember.JoinEpoch {
		r.RebalanceTimeoutMillis, r.SubscribedTopicNames = int32(rebalanceTimeout.Milliseconds()), []string{feedTopic}
	}
	if s.full || s.epoch == groupmember.JoinEpoch || len(s.lost) > 0 {
		has := kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: s.TopicIDs[feedTopic], Partitions: s.reads()}
		if r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}; len(has.Partitions) > 0 {
			r.Topics = append(r.Topics, has)
		}
	}
	return r
}

// heartbeat tells the coordinator what the member has, and takes what it is told.
func (s *subscriber) heartbeat() {
	if s.TopicIDs[feedTopic] == (metadata.TopicID{}) && !s.RefreshMetadata() {
		return
	}
	for n := range s.lost {
		s.World.recordRevocation(n, s.id)
	}
	r, asked := s.beat(), s.World.Now
	s.full = true
	if s.unanswered == 0 {
		s.unanswered = asked
	}
	resp, ok := s.ask(r)
	if !ok {
		return
	}
	a := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	switch code := a.ErrorCode; {
	case code == 0:
		s.full, s.epoch = false, a.MemberEpoch
		clear(s.lost)
		s.told(a, asked)
		s.unanswered = 0
	case code == kerr.UnknownMemberID.Code, code == kerr.FencedMemberEpoch.Code, code == kerr.GroupIDNotFound.Code:
		s.drop()
		s.epoch = groupmember.JoinEpoch
	case code == kerr.UnreleasedInstanceID.Code: // until the session of its last life is over
	case code == kerr.UnsupportedVersion.Code:
		s.upgradeFeatureLevel()
	case isRetriable(code):
		s.coordinator = -1
	default:
		s.World.ReportViolation(world.Retriable, "a heartbeat of %s was answered with %v", s.id, kerr.ErrorForCode(code))
	}
}

// told takes an answer: what it is to give up it commits first, in the epoch that it has now.
func (s *subscriber) told(a *kmsg.ConsumerGroupHeartbeatResponse, asked world.Instant) {
	has := s.at
	if a.Assignment != nil {
		has = make(map[int32]int64)
		for _, t := range a.Assignment.Topics {
			for _, n := range t.Partitions {
				if has[n] = -1; s.reading(n) {
					has[n] = s.at[n]
				}
			}
		}
	}
	for _, n := range slices.Sorted(maps.Keys(has)) {
		s.World.recordOwnership(n, s.id, asked)
	}
	for _, n := range s.reads() {
		if _, keeps := has[n]; !keeps {
			s.lost[n] = true
			s.World.limitOwnership(s.id, s.unanswered.Plus(rebalanceTimeout))
			s.commit(n)
		}
	}
	s.at = has
}

func (s *subscriber) reading(n int32) bool {
	_, is := s.at[n]
	return is
}

// resume asks how far the group has got in a partition.
func (s *subscriber) resume(n int32) bool {
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = 9
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.MemberID, g.MemberEpoch = feedGroup, &s.id, s.epoch
	t := kmsg.NewOffsetFetchRequestGroupTopic()
	t.Topic, t.Partitions = feedTopic, []int32{n}
	g.Topics = append(g.Topics, t)
	r.Groups = append(r.Groups, g)
	asked := s.World.Now
	resp, ok := s.ask(r)
	if !ok {
		return false
	}
	got := resp.(*kmsg.OffsetFetchResponse).Groups[0]
	if got.ErrorCode != 0 || got.Topics[0].Partitions[0].ErrorCode != 0 {
		return false
	}
	s.at[n] = max(0, got.Topics[0].Partitions[0].Offset)
	s.World.checkFetchedOffset(n, s.id, s.at[n], asked)
	return true
}

// commit tells how far the member is in a partition.
func (s *subscriber) commit(n int32) {
	offset := s.at[n]
	if offset < 0 {
		return
	}
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation, r.MemberID, r.InstanceID = 9, feedGroup, s.epoch, s.id, s.instance
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = feedTopic
	part := kmsg.NewOffsetCommitRequestTopicPartition()
	part.Partition, part.Offset, part.LeaderEpoch = n, offset, -1
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	asked := s.World.Now
	if resp, ok := s.ask(r); ok && resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0 {
		s.World.checkOffsetCommit(n, s.id, offset, asked)
	}
}
