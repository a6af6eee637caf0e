package clients

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// GroupName is the classic consumer group used in every scenario.
const GroupName = "group"

// member is a classic consumer group member. It consumes its assigned partitions from the committed
// offsets and commits its progress.
type member struct {
	*Client
	group       string
	id          string
	generation  int32
	coordinator metadata.NodeID
	owned       []Partition
	position    map[Partition]int64
}

// RunClassicGroupMember consumes the main topic as a member of GroupName.
func RunClassicGroupMember(c *Client) {
	m := &member{Client: c, group: GroupName}
	for !c.World.Stopping {
		if m.findCoordinator() && m.join() && m.fetchOffsets() {
			c.World.LastAssignedAt = c.World.Now
			m.consume()
		}
		c.SleepUpTo(c.World.ThinkTime())
	}
}

// findCoordinator looks up the group coordinator and reports whether it succeeded.
func (m *member) findCoordinator() bool {
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.Version = 3
	r.CoordinatorKey = m.group
	resp, err := m.Request(m.RandomNode(), r)
	if err != nil || resp.(*kmsg.FindCoordinatorResponse).ErrorCode != 0 {
		return false
	}

	m.coordinator = metadata.NodeID(resp.(*kmsg.FindCoordinatorResponse).NodeID)
	return true
}

// join joins the next generation and obtains an assignment.
func (m *member) join() bool {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version = m.World.randomVersion(2, 9)
	r.Group = m.group
	r.MemberID = m.id
	r.ProtocolType = "consumer"
	r.SessionTimeoutMillis = 4000
	r.RebalanceTimeoutMillis = 3000
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name = "range"
	p.Metadata = []byte{}
	r.Protocols = append(r.Protocols, p)

	resp, err := m.Request(m.coordinator, r)
	if err != nil {
		return false
	}

	joined := resp.(*kmsg.JoinGroupResponse)
	switch {
	case joined.ErrorCode == kerr.MemberIDRequired.Code:
		// The coordinator requires a second JoinGroup with the member ID that it has assigned.
		m.id = joined.MemberID
		return m.join()
	case joined.ErrorCode != 0:
		m.id = ""
		return false
	}

	m.id = joined.MemberID
	m.generation = joined.Generation
	var memberIDs []string
	for _, other := range joined.Members {
		memberIDs = append(memberIDs, other.MemberID)
	}
	return m.sync(memberIDs)
}

// sync sends SyncGroup, with assignments for memberIDs if this member is the leader. An assignment
// has one byte per partition number.
func (m *member) sync(memberIDs []string) bool {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version = m.World.randomVersion(0, 4)
	r.Group = m.group
	r.MemberID = m.id
	r.Generation = m.generation

	slices.Sort(memberIDs)
	for i, id := range memberIDs {
		a := kmsg.NewSyncGroupRequestGroupAssignment()
		a.MemberID = id
		a.MemberAssignment = []byte{}
		for n := i; n < MainPartitions; n += len(memberIDs) {
			a.MemberAssignment = append(a.MemberAssignment, byte(n))
		}
		r.GroupAssignment = append(r.GroupAssignment, a)
	}

	resp, err := m.Request(m.coordinator, r)
	if err != nil || resp.(*kmsg.SyncGroupResponse).ErrorCode != 0 {
		return false
	}

	m.owned = nil
	for _, n := range resp.(*kmsg.SyncGroupResponse).MemberAssignment {
		m.owned = append(m.owned, Partition{Topic: MainTopic, Number: int32(n)})
	}
	return true
}

// fetchOffsets initializes the positions from the group's committed offsets.
func (m *member) fetchOffsets() bool {
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version = m.World.randomVersion(2, 7)
	r.Group = m.group
	t := kmsg.NewOffsetFetchRequestTopic()
	t.Topic = MainTopic
	for _, p := range m.owned {
		t.Partitions = append(t.Partitions, p.Number)
	}
	r.Topics = append(r.Topics, t)

	sentAt := m.World.Now.Time()
	resp, err := m.Request(m.coordinator, r)
	if err != nil || resp.(*kmsg.OffsetFetchResponse).ErrorCode != 0 {
		return false
	}

	m.position = map[Partition]int64{}
	for _, t := range resp.(*kmsg.OffsetFetchResponse).Topics {
		for _, got := range t.Partitions {
			if got.ErrorCode != 0 {
				return false
			}
			p := Partition{Topic: MainTopic, Number: got.Partition}
			m.position[p] = max(got.Offset, 0)
			m.recordOffset(m.World.History.Reads, p, got.Offset, sentAt)
		}
	}
	return true
}

func (m *member) recordOffset(
	observations map[history.GroupPartition][]history.OffsetObservation, p Partition, offset int64, sentAt time.Time,
) {
	if m.group != GroupName {
		return // RunManyGroups maintains its own model
	}

	key := history.GroupPartition{Group: GroupName, Partition: p.History()}
	observations[key] = append(observations[key], history.OffsetObservation{
		Offset: offset, Invoked: sentAt, Returned: m.World.Now.Time(),
	})
}

// consume fetches and commits until a rebalance or for a random number of rounds. The member then
// leaves or crashes, and rejoins with a new ID.
func (m *member) consume() {
	w := m.World
	for rounds := 5 + w.RandIntN(60); rounds > 0 && !w.Stopping && !w.KillMembers; rounds-- {
		if len(m.owned) > 0 {
			p := m.owned[w.RandIntN(len(m.owned))]
			m.read(p)
			if w.OneIn(3) && !m.commit(p) {
				return
			}
		}

		if !m.heartbeat() {
			return
		}
		m.SleepUpTo(w.ThinkTime())
	}

	if w.KillMembers || w.OneIn(3) {
		m.id = ""
		return
	}
	m.leave()
}

// read fetches once, and moves the member's position.
func (m *member) read(p Partition) {
	f, ok := m.fetch(p, m.position[p], 300*time.Millisecond)
	switch {
	case ok && f.code == 0 && f.hasRecords:
		m.position[p] = f.Next
	case ok && f.code == kerr.OffsetOutOfRange.Code:
		if at, ok := m.listOffset(p, earliestTimestamp); ok {
			m.position[p] = max(at, m.position[p])
		}
	}
}

// commit commits the member's position in p.
func (m *member) commit(p Partition) bool {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version = m.World.randomVersion(2, 9)
	r.Group = m.group
	r.Generation = m.generation
	r.MemberID = m.id
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = p.Topic
	part := kmsg.NewOffsetCommitRequestTopicPartition()
	part.Partition = p.Number
	part.Offset = m.position[p]
	part.LeaderEpoch = -1
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)

	sentAt := m.World.Now.Time()
	resp, err := m.Request(m.coordinator, r)
	if err != nil || resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode != 0 {
		return false
	}

	m.recordOffset(m.World.History.Commits, p, part.Offset, sentAt)
	return true
}

func (m *member) heartbeat() bool {
	r := kmsg.NewPtrHeartbeatRequest()
	r.Version = m.World.randomVersion(0, 4)
	r.Group = m.group
	r.Generation = m.generation
	r.MemberID = m.id
	resp, err := m.Request(m.coordinator, r)
	return err == nil && resp.(*kmsg.HeartbeatResponse).ErrorCode == 0
}

func (m *member) leave() {
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Version = 2
	r.Group = m.group
	r.MemberID = m.id
	m.Request(m.coordinator, r)
	m.id = ""
}
