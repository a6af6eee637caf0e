package clients

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	groupmember "github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// subscriber is a KIP-848 consumer group member. Like the Java client, it commits before revoking a
// partition and acknowledges the revocation in its next heartbeat.
type subscriber struct {
	*Client
	// groupClient has dedicated coordinator connections, because the coordinator reacts to
	// disconnects.
	groupClient    *Client
	coordinator    metadata.NodeID // -1 if unknown
	id             string
	instance       *string // set for a static member
	epoch          int32
	positions      map[int32]int64 // by assigned partition; -1 until fetched
	revoked        map[int32]bool  // revocations not yet acknowledged
	sendFullState  bool            // the next heartbeat includes all fields
	firstPendingAt world.Instant   // first heartbeat since the last success, or 0
}

func newSubscriber(c *Client, incarnation int, static bool) *subscriber {
	s := &subscriber{
		Client:      c,
		groupClient: c.World.NewClient(c.name),
		coordinator: -1,
		id:          fmt.Sprintf("%s-%d", c.name, incarnation),
		positions:   make(map[int32]int64),
		revoked:     make(map[int32]bool),
	}
	if static {
		s.instance = &c.name
	}
	return s
}

// RunSubscriber consumes the feed topic. It periodically leaves or crashes and rejoins with a new
// ID, and sometimes stalls past its session timeout.
func RunSubscriber(c *Client) { runSubscriberLoop(c, false) }

// RunStaticSubscriber is like RunSubscriber with static membership.
func RunStaticSubscriber(c *Client) { runSubscriberLoop(c, true) }

func runSubscriberLoop(c *Client, static bool) {
	w := c.World
	for incarnation := 0; !w.Stopping; incarnation++ {
		s := newSubscriber(c, incarnation, static)
		for rounds := 20 + w.RandIntN(100); rounds > 0 && !w.Stopping; rounds-- {
			s.poll()
			c.SleepUpTo(min(w.ThinkTime(), sessionTimeout/2))
			if w.OneIn(60) {
				s.stallAndCommit()
			}
		}

		if w.OneIn(3) {
			s.crash()
		} else {
			s.leave()
		}
	}
}

// stallAndCommit simulates a process pause, then commits before learning whether the member was
// fenced.
func (s *subscriber) stallAndCommit() {
	s.SleepUpTo(3 * sessionTimeout)
	for _, n := range s.assignedPartitions() {
		s.commit(n)
	}
}

// crash closes the coordinator connections without leaving the group.
func (s *subscriber) crash() {
	for _, k := range s.groupClient.conns {
		k.close()
	}
	s.onDisconnect()
}

// leave commits and leaves the group. A static member usually retains its assignment.
func (s *subscriber) leave() {
	if s.epoch <= 0 {
		return
	}

	for _, n := range s.assignedPartitions() {
		s.commit(n)
	}
	s.clearAssignment()

	s.epoch = groupmember.LeaveEpoch
	if s.instance != nil && !s.World.OneIn(4) {
		s.epoch = groupmember.StaticLeaveEpoch
	}
	s.requestCoordinator(s.newHeartbeatRequest())
}

// assignedPartitions returns the sorted assignment.
func (s *subscriber) assignedPartitions() []int32 { return slices.Sorted(maps.Keys(s.positions)) }

// clearAssignment releases all partitions.
func (s *subscriber) clearAssignment() {
	for n := range s.World.feeds {
		s.World.recordRevocation(int32(n), s.id)
	}
	clear(s.positions)
	clear(s.revoked)
}

// requestCoordinator sends r to the group coordinator, discovering it if necessary.
func (s *subscriber) requestCoordinator(r kmsg.Request) (kmsg.Response, bool) {
	if s.coordinator < 0 {
		n, ok := s.groupClient.lookupCoordinator(0, feedGroup)
		if !ok {
			return nil, false
		}
		s.coordinator = n
	}

	resp, err := s.groupClient.Request(s.coordinator, r)
	if err != nil {
		s.onDisconnect()
		return nil, false
	}
	return resp, true
}

// onDisconnect records a lost coordinator connection, which shortens the session of a non-static
// member.
func (s *subscriber) onDisconnect() {
	s.coordinator = -1
	if s.instance == nil {
		s.World.limitOwnership(s.id, s.World.Now.Plus(disconnectedTimeout))
	}
}

// poll sends a heartbeat, fetches once and sometimes commits.
func (s *subscriber) poll() {
	s.heartbeat()
	all := s.assignedPartitions()
	if len(all) == 0 {
		return
	}

	n := all[s.World.RandIntN(len(all))]
	if s.positions[n] < 0 && !s.fetchOffset(n) {
		return
	}

	f, ok := s.fetch(Partition{Topic: feedTopic, Number: n}, s.positions[n], 300*time.Millisecond)
	if ok && f.code == 0 && f.hasRecords {
		s.World.recordConsumedRange(n, s.id, s.positions[n], f.Next)
		s.positions[n] = f.Next
	}

	if s.World.OneIn(3) {
		s.commit(n)
	}
}

// newHeartbeatRequest builds the next heartbeat.
func (s *subscriber) newHeartbeatRequest() *kmsg.ConsumerGroupHeartbeatRequest {
	r := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	r.Version = 1
	r.Group = feedGroup
	r.MemberID = s.id
	r.MemberEpoch = s.epoch
	r.InstanceID = s.instance
	if r.MemberEpoch < 0 {
		return r
	}

	needsFullState := s.sendFullState || s.epoch == groupmember.JoinEpoch
	if needsFullState {
		r.RebalanceTimeoutMillis = int32(rebalanceTimeout.Milliseconds())
		r.SubscribedTopicNames = []string{feedTopic}
	}
	if needsFullState || len(s.revoked) > 0 {
		assigned := kmsg.ConsumerGroupHeartbeatRequestTopic{
			TopicID: s.TopicIDs[feedTopic], Partitions: s.assignedPartitions(),
		}
		r.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if len(assigned.Partitions) > 0 {
			r.Topics = append(r.Topics, assigned)
		}
	}
	return r
}

// heartbeat reports the owned partitions and applies the response.
func (s *subscriber) heartbeat() {
	if s.TopicIDs[feedTopic] == (metadata.TopicID{}) && !s.RefreshMetadata() {
		return
	}

	for n := range s.revoked {
		s.World.recordRevocation(n, s.id)
	}

	r := s.newHeartbeatRequest()
	sentAt := s.World.Now
	s.sendFullState = true
	if s.firstPendingAt == 0 {
		s.firstPendingAt = sentAt
	}
	resp, ok := s.requestCoordinator(r)
	if !ok {
		return
	}

	result := resp.(*kmsg.ConsumerGroupHeartbeatResponse)
	switch code := result.ErrorCode; {
	case code == 0:
		s.sendFullState = false
		s.epoch = result.MemberEpoch
		clear(s.revoked)
		s.applyAssignment(result, sentAt)
		s.firstPendingAt = 0
	case code == kerr.UnknownMemberID.Code, code == kerr.FencedMemberEpoch.Code, code == kerr.GroupIDNotFound.Code:
		s.clearAssignment()
		s.epoch = groupmember.JoinEpoch
	case code == kerr.UnreleasedInstanceID.Code: // retry until the previous session expires
	case isRetriable(code):
		s.coordinator = -1
	default:
		s.World.ReportViolation(world.Retriable, "unexpected heartbeat error for %s: %v", s.id, kerr.ErrorForCode(code))
	}
}

// applyAssignment applies a heartbeat response, committing revoked partitions in the current epoch.
func (s *subscriber) applyAssignment(a *kmsg.ConsumerGroupHeartbeatResponse, sentAt world.Instant) {
	assigned := s.positions
	if a.Assignment != nil {
		assigned = make(map[int32]int64)
		for _, t := range a.Assignment.Topics {
			for _, n := range t.Partitions {
				assigned[n] = -1
				if s.isAssigned(n) {
					assigned[n] = s.positions[n]
				}
			}
		}
	}

	for _, n := range slices.Sorted(maps.Keys(assigned)) {
		s.World.recordOwnership(n, s.id, sentAt)
	}

	for _, n := range s.assignedPartitions() {
		if _, keeps := assigned[n]; !keeps {
			s.revoked[n] = true
			s.World.limitOwnership(s.id, s.firstPendingAt.Plus(rebalanceTimeout))
			s.commit(n)
		}
	}
	s.positions = assigned
}

func (s *subscriber) isAssigned(n int32) bool {
	_, ok := s.positions[n]
	return ok
}

// fetchOffset sets the position in partition n to the committed offset.
func (s *subscriber) fetchOffset(n int32) bool {
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = 9
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group = feedGroup
	g.MemberID = &s.id
	g.MemberEpoch = s.epoch
	t := kmsg.NewOffsetFetchRequestGroupTopic()
	t.Topic = feedTopic
	t.Partitions = []int32{n}
	g.Topics = append(g.Topics, t)
	r.Groups = append(r.Groups, g)

	sentAt := s.World.Now
	resp, ok := s.requestCoordinator(r)
	if !ok {
		return false
	}

	got := resp.(*kmsg.OffsetFetchResponse).Groups[0]
	if got.ErrorCode != 0 || got.Topics[0].Partitions[0].ErrorCode != 0 {
		return false
	}

	s.positions[n] = max(0, got.Topics[0].Partitions[0].Offset)
	s.World.checkFetchedOffset(n, s.id, s.positions[n], sentAt)
	return true
}

// commit commits the position in partition n.
func (s *subscriber) commit(n int32) {
	offset := s.positions[n]
	if offset < 0 {
		return
	}

	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version = 9
	r.Group = feedGroup
	r.Generation = s.epoch
	r.MemberID = s.id
	r.InstanceID = s.instance
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = feedTopic
	part := kmsg.NewOffsetCommitRequestTopicPartition()
	part.Partition = n
	part.Offset = offset
	part.LeaderEpoch = -1
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)

	sentAt := s.World.Now
	resp, ok := s.requestCoordinator(r)
	if ok && resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == 0 {
		s.World.checkOffsetCommit(n, s.id, offset, sentAt)
	}
}
