package clients

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// GroupName is the consumer group of every world.
const GroupName = "group"

// member is a consumer in a group: it joins, is given partitions, reads them from where the group
// has got to, and commits how far it is.
type member struct {
	*Client
	group       string
	id          string
	generation  int32
	coordinator metadata.NodeID
	owned       []Partition
	position    map[Partition]int64
}

// GroupMember is a consumer that shares the main topic with others.
func GroupMember(c *Client) {
	m := &member{Client: c, group: GroupName}
	for !c.World.Quiet {
		if m.find() && m.join() && m.resume() {
			c.World.Assigned = c.World.Now
			m.consume()
		}
		c.SleepUpTo(c.World.Think())
	}
}

// find asks who coordinates the group.
func (m *member) find() bool {
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.Version, r.CoordinatorKey = 3, m.group
	resp, err := m.Request(m.RandomNode(), r)
	if err != nil || resp.(*kmsg.FindCoordinatorResponse).ErrorCode != 0 {
		return false
	}
	m.coordinator = metadata.NodeID(resp.(*kmsg.FindCoordinatorResponse).NodeID)
	return true
}

// join becomes a member of the next generation and learns what it owns.
func (m *member) join() bool {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.MemberID, r.ProtocolType = m.World.randomVersion(2, 9), m.group, m.id, "consumer"
	r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = 4000, 3000
	p := kmsg.NewJoinGroupRequestProtocol()
	p.Name, p.Metadata = "range", []byte{}
	r.Protocols = append(r.Protocols, p)
	resp, err := m.Request(m.coordinator, r)
	if err != nil {
		return false
	}
	a := resp.(*kmsg.JoinGroupResponse)
	switch {
	case a.ErrorCode == kerr.MemberIDRequired.Code:
		m.id = a.MemberID
		return m.join()
	case a.ErrorCode != 0:
		m.id = ""
		return false
	}
	m.id, m.generation = a.MemberID, a.Generation
	var all []string
	for _, other := range a.Members {
		all = append(all, other.MemberID)
	}
	return m.sync(all)
}

// sync gives the leader's assignment away and takes the own. An assignment is the numbers of
// partitions, a byte each.
func (m *member) sync(all []string) bool {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version, r.Group, r.MemberID, r.Generation = m.World.randomVersion(0, 4), m.group, m.id, m.generation
	slices.Sort(all)
	for i, id := range all {
		a := kmsg.NewSyncGroupRequestGroupAssignment()
		a.MemberID, a.MemberAssignment = id, []byte{}
		for n := i; n < MainPartitions; n += len(all) {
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
		m.owned = append(m.owned, Partition{MainTopic, int32(n)})
	}
	return true
}

// resume asks how far the group has got.
func (m *member) resume() bool {
	r := kmsg.NewPtrOffsetFetchRequest()
	r.Version, r.Group = m.World.randomVersion(2, 7), m.group
	t := kmsg.NewOffsetFetchRequestTopic()
	t.Topic = MainTopic
	for _, p := range m.owned {
		t.Partitions = append(t.Partitions, p.Number)
	}
	r.Topics = append(r.Topics, t)
	asked := m.World.Now.Time()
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
			p := Partition{MainTopic, got.Partition}
			m.position[p] = max(got.Offset, 0)
			m.noteOffset(m.World.History.Reads, p, got.Offset, asked)
		}
	}
	return true
}

func (m *member) noteOffset(of map[history.GroupPartition][]history.OffsetObservation, p Partition, offset int64, asked time.Time) {
	if m.group != GroupName {
		return // whoever has many keeps its own books
	}
	key := history.GroupPartition{Group: GroupName, Partition: p.History()}
	of[key] = append(of[key], history.OffsetObservation{Offset: offset, Invoked: asked, Returned: m.World.Now.Time()})
}

// consume reads and commits until the group rebalances or the member has had enough: it leaves, or
// is killed, and comes back as another one.
func (m *member) consume() {
	w := m.World
	for rounds := 5 + w.RandIntN(60); rounds > 0 && !w.Quiet && !w.Killing; rounds-- {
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
		m.SleepUpTo(w.Think())
	}
	if w.Killing || w.OneIn(3) {
		m.id = ""
		return
	}
	m.leave()
}

// read fetches once, and moves the member's position.
func (m *member) read(p Partition) {
	f, ok := m.fetch(p, m.position[p], 300*time.Millisecond)
	switch {
	case ok && f.code == 0 && f.any:
		m.position[p] = f.Next
	case ok && f.code == kerr.OffsetOutOfRange.Code:
		if at, ok := m.offsetOf(p, -2); ok {
			m.position[p] = max(at, m.position[p])
		}
	}
}

// commit tells how far the member is.
func (m *member) commit(p Partition) bool {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation, r.MemberID = m.World.randomVersion(2, 9), m.group, m.generation, m.id
	t := kmsg.NewOffsetCommitRequestTopic()
	t.Topic = p.Topic
	part := kmsg.NewOffsetCommitRequestTopicPartition()
	part.Partition, part.Offset, part.LeaderEpoch = p.Number, m.position[p], -1
	t.Partitions = append(t.Partitions, part)
	r.Topics = append(r.Topics, t)
	asked := m.World.Now.Time()
	resp, err := m.Request(m.coordinator, r)
	if err != nil || resp.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode != 0 {
		return false
	}
	m.noteOffset(m.World.History.Commits, p, part.Offset, asked)
	return true
}

func (m *member) heartbeat() bool {
	r := kmsg.NewPtrHeartbeatRequest()
	r.Version, r.Group, r.Generation, r.MemberID = m.World.randomVersion(0, 4), m.group, m.generation, m.id
	resp, err := m.Request(m.coordinator, r)
	return err == nil && resp.(*kmsg.HeartbeatResponse).ErrorCode == 0
}

func (m *member) leave() {
	r := kmsg.NewPtrLeaveGroupRequest()
	r.Version, r.Group, r.MemberID = 2, m.group, m.id
	m.Request(m.coordinator, r)
	m.id = ""
}
