package rebalance

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// classic implements the JoinGroup/SyncGroup protocol with eager rebalancing. The coordinator
// assigns a member ID that replaces the initial ID.
type classic struct{}

// classicHeartbeatInterval is the default heartbeat interval of Kafka's consumer.
const classicHeartbeatInterval = 3 * time.Second

func (classic) sharesPartitions() bool { return false }

func (classic) nextRequest(m *Member) kmsg.Request {
	switch {
	case m.epoch <= 0:
		return joinRequest(m)
	case !m.synced:
		return syncRequest(m)
	}

	r := kmsg.NewPtrHeartbeatRequest()
	r.Version = 4
	r.Group = m.group.Name
	r.MemberID = m.id
	r.Generation = m.epoch
	return r
}

func joinRequest(m *Member) kmsg.Request {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version = 9
	r.Group = m.group.Name
	r.ProtocolType = "consumer"
	if m.known {
		r.MemberID = m.id
	}
	r.SessionTimeoutMillis = int32(SessionTimeout.Milliseconds())
	r.RebalanceTimeoutMillis = rebalanceTimeoutMS

	subscription := kmsg.NewConsumerMemberMetadata()
	subscription.Topics = []string{m.group.topic.Name}

	protocol := kmsg.NewJoinGroupRequestProtocol()
	protocol.Name = "range"
	protocol.Metadata = subscription.AppendTo(nil)
	r.Protocols = append(r.Protocols, protocol)
	return r
}

// syncRequest returns a SyncGroup request. The group leader includes the assignments for all
// members.
func syncRequest(m *Member) kmsg.Request {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version = 5
	r.Group = m.group.Name
	r.MemberID = m.id
	r.Generation = m.epoch
	r.ProtocolType = kmsg.StringPtr("consumer")
	r.Protocol = kmsg.StringPtr("range")

	for i, id := range m.peers {
		assigned := kmsg.ConsumerMemberAssignmentTopic{Topic: m.group.topic.Name}
		for p := int32(i); p < m.group.topic.Partitions; p += int32(len(m.peers)) {
			assigned.Partitions = append(assigned.Partitions, p)
		}

		all := kmsg.NewConsumerMemberAssignment()
		all.Topics = append(all.Topics, assigned)
		r.GroupAssignment = append(r.GroupAssignment,
			kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: all.AppendTo(nil)})
	}
	return r
}

func (classic) leaveRequest(m *Member) kmsg.Request {
	leaving := kmsg.NewLeaveGroupRequestMember()
	leaving.MemberID = m.id

	r := kmsg.NewPtrLeaveGroupRequest()
	r.Version = 5
	r.Group = m.group.Name
	r.Members = append(r.Members, leaving)
	return r
}

// handleResponse implements groupProtocol.
func (c classic) handleResponse(m *Member, now time.Time, a kmsg.Response) time.Duration {
	switch r := a.(type) {
	case *kmsg.JoinGroupResponse:
		return c.handleJoin(m, now, r)
	case *kmsg.SyncGroupResponse:
		return c.handleSync(m, now, r)
	}

	if code := a.(*kmsg.HeartbeatResponse).ErrorCode; code != 0 {
		return c.handleError(m, now, code)
	}

	m.setAssignment(now, m.assignment)
	return classicHeartbeatInterval
}

func (c classic) handleJoin(m *Member, now time.Time, r *kmsg.JoinGroupResponse) time.Duration {
	// The coordinator rejects a JoinGroup request without a member ID and returns an ID, which the
	// member must send in a second request (KIP-394).
	if r.ErrorCode == kerr.MemberIDRequired.Code {
		m.id = r.MemberID
		m.known = true
		return 0
	}
	if r.ErrorCode != 0 {
		return c.handleError(m, now, r.ErrorCode)
	}

	m.id = r.MemberID
	m.known = true
	m.epoch = r.Generation
	m.synced = false

	m.peers = nil
	for _, other := range r.Members {
		m.peers = append(m.peers, other.MemberID)
	}
	slices.Sort(m.peers)
	return 0
}

func (c classic) handleSync(m *Member, now time.Time, r *kmsg.SyncGroupResponse) time.Duration {
	if r.ErrorCode != 0 {
		return c.handleError(m, now, r.ErrorCode)
	}

	var assigned kmsg.ConsumerMemberAssignment
	var all []int32
	if assigned.ReadFrom(r.MemberAssignment) == nil {
		for _, t := range assigned.Topics {
			all = append(all, t.Partitions...)
		}
	}

	m.synced = true
	m.setAssignment(now, all)
	return classicHeartbeatInterval
}

// handleError resets the member if it must rejoin and returns the delay before its next request.
func (classic) handleError(m *Member, now time.Time, code int16) time.Duration {
	switch kerr.TypedErrorForCode(code) {
	case kerr.RebalanceInProgress, kerr.IllegalGeneration:
		m.setAssignment(now, nil)
		m.epoch = 0
		return 0
	case kerr.UnknownMemberID:
		m.setAssignment(now, nil)
		m.epoch = 0
		m.known = false
	}
	return retryBackoff
}
