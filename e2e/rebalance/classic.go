package rebalance

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// classic is the protocol of JoinGroup and SyncGroup, whose members give up everything before they
// join again. Ids are the coordinator's: the one that a member is made with is its client's.
type classic struct{}

// heartbeatEvery is how often Kafka's consumer sends a heartbeat of the classic protocol.
const heartbeatEvery = 3 * time.Second

func (classic) shares() bool { return false }

func (classic) ask(m *Member) kmsg.Request {
	switch {
	case m.epoch <= 0:
		return join(m)
	case !m.synced:
		return synchronise(m)
	}
	r := kmsg.NewPtrHeartbeatRequest()
	r.Version, r.Group, r.MemberID, r.Generation = 4, m.group.Name, m.id, m.epoch
	return r
}

func join(m *Member) kmsg.Request {
	r := kmsg.NewPtrJoinGroupRequest()
	r.Version, r.Group, r.ProtocolType = 9, m.group.Name, "consumer"
	if m.known {
		r.MemberID = m.id
	}
	r.SessionTimeoutMillis, r.RebalanceTimeoutMillis = int32(Session.Milliseconds()), rebalanceMS
	p, reads := kmsg.NewJoinGroupRequestProtocol(), kmsg.NewConsumerMemberMetadata()
	reads.Topics = []string{m.group.topic.Name}
	p.Name, p.Metadata = "range", reads.AppendTo(nil)
	r.Protocols = append(r.Protocols, p)
	return r
}

// synchronise asks for what a member is to have; who leads says what that is, for all.
func synchronise(m *Member) kmsg.Request {
	r := kmsg.NewPtrSyncGroupRequest()
	r.Version, r.Group, r.MemberID, r.Generation = 5, m.group.Name, m.id, m.epoch
	r.ProtocolType, r.Protocol = kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
	for i, id := range m.leads {
		gets := kmsg.ConsumerMemberAssignmentTopic{Topic: m.group.topic.Name}
		for p := int32(i); p < m.group.topic.Partitions; p += int32(len(m.leads)) {
			gets.Partitions = append(gets.Partitions, p)
		}
		all := kmsg.NewConsumerMemberAssignment()
		all.Topics = append(all.Topics, gets)
		r.GroupAssignment = append(r.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: id, MemberAssignment: all.AppendTo(nil)})
	}
	return r
}

func (classic) leave(m *Member) kmsg.Request {
	r, who := kmsg.NewPtrLeaveGroupRequest(), kmsg.NewLeaveGroupRequestMember()
	who.MemberID = m.id
	r.Version, r.Group, r.Members = 5, m.group.Name, append(r.Members, who)
	return r
}

// told implements kind.
func (k classic) told(m *Member, now time.Time, a kmsg.Response) time.Duration {
	switch r := a.(type) {
	case *kmsg.JoinGroupResponse:
		return k.joined(m, now, r)
	case *kmsg.SyncGroupResponse:
		return k.assigned(m, now, r)
	}
	if code := a.(*kmsg.HeartbeatResponse).ErrorCode; code != 0 {
		return k.refused(m, now, code)
	}
	m.have(now, m.has)
	return heartbeatEvery
}

func (k classic) joined(m *Member, now time.Time, r *kmsg.JoinGroupResponse) time.Duration {
	if r.ErrorCode == kerr.MemberIDRequired.Code {
		m.id, m.known = r.MemberID, true
		return 0
	}
	if r.ErrorCode != 0 {
		return k.refused(m, now, r.ErrorCode)
	}
	m.id, m.known, m.epoch, m.synced, m.leads = r.MemberID, true, r.Generation, false, nil
	for _, other := range r.Members {
		m.leads = append(m.leads, other.MemberID)
	}
	slices.Sort(m.leads)
	return 0
}

func (k classic) assigned(m *Member, now time.Time, r *kmsg.SyncGroupResponse) time.Duration {
	if r.ErrorCode != 0 {
		return k.refused(m, now, r.ErrorCode)
	}
	var gets kmsg.ConsumerMemberAssignment
	var all []int32
	if gets.ReadFrom(r.MemberAssignment) == nil {
		for _, t := range gets.Topics {
			all = append(all, t.Partitions...)
		}
	}
	m.synced = true
	m.have(now, all)
	return heartbeatEvery
}

// refused has a member join again, or ask again.
func (classic) refused(m *Member, now time.Time, code int16) time.Duration {
	switch kerr.TypedErrorForCode(code) {
	case kerr.RebalanceInProgress, kerr.IllegalGeneration:
		m.have(now, nil)
		m.epoch = 0
		return 0
	case kerr.UnknownMemberID:
		m.have(now, nil)
		m.epoch, m.known = 0, false
	}
	return Again
}
