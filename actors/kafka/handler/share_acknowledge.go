package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// shareAckState holds the acknowledgements of an in-flight ShareFetch or ShareAcknowledge request.
type shareAckState struct {
	call     *Call
	shares   Shares
	member   shareMember
	settings sharepartition.Settings
	acks     []*partitionAcks
}

// partitionAcks holds the acknowledgements for one partition and their result.
type partitionAcks struct {
	key     topicIDPartition
	batches []sharedelivery.AckBatch
	err     *protocol.Error
}

func (a *partitionAcks) asError() error {
	if a.err == nil {
		return nil
	}
	return a.err
}

// ackBatch is an acknowledgement batch. ShareFetch and ShareAcknowledge use the same fields.
type ackBatch = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

func (s *shareAckState) addAcks(key topicIDPartition, batches []ackBatch) {
	if len(batches) == 0 {
		return
	}

	ack := &partitionAcks{key: key}
	for _, b := range batches {
		ack.batches = append(ack.batches, sharedelivery.AckBatch{
			First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes,
		})
	}
	s.acks = append(s.acks, ack)
}

// validate authorizes the request, loads the group's settings and returns any request-level error.
// Invalid acknowledgements fail only their partition.
func (s *shareAckState) validate(group, id *string, allowRenew bool) *protocol.Error {
	switch {
	case group != nil && !s.call.authorize(authz.Read, authz.Group, *group):
		return errGroupDenied // Takes precedence over validation errors.
	case group == nil || id == nil:
		return protocol.Errorf(kerr.InvalidRequest, "the request must specify a share group ID and a member ID")
	}
	if err := (member.Identity{Group: *group, ID: *id}).Validate(); err != nil {
		return err
	}

	s.member = shareMember{group: *group, member: sharepartition.MemberKey(s.call.Principal(), *id)}
	s.settings = ShareGroupSettings(s.call.Cluster, *group)
	renewEnabled := groupValue(s.call.Cluster, *group, "share.renew.acknowledge.enable").Bool()

	for _, ack := range s.acks {
		if err := sharedelivery.ValidateAcks(ack.batches, allowRenew); err != nil {
			ack.err = protocol.Errorf(err, "invalid acknowledgement batches")
		} else if !renewEnabled && slices.ContainsFunc(ack.batches, hasRenewal) {
			ack.err = protocol.Errorf(kerr.InvalidRecordState,
				"cannot renew acquisition locks: share.renew.acknowledge.enable is false for this group")
		}
	}
	return nil
}

func hasRenewal(b sharedelivery.AckBatch) bool {
	return slices.Contains(b.Types, int8(sharedelivery.Renew))
}

// applyAcks sends the acknowledgements to their share partitions and blocks until all are persisted
// or have failed.
func (s *shareAckState) applyAcks() {
	var all []func(done func())
	for _, ack := range s.acks {
		if ack.err != nil {
			continue
		}
		key, _, err := s.resolvePartition(ack.key)
		if err != nil {
			ack.err = err
			continue
		}

		all = append(all, func(done func()) {
			s.shares.Acknowledge(key, &sharepartition.AckRequest{
				Member:   s.member.member,
				Settings: s.settings,
				Acks:     ack.batches,
				Done: func(err *protocol.Error) {
					ack.err = err
					done()
				},
			})
		})
	}

	actors.AwaitAll(s.call.Cluster.Runtime(), all...)
}

// addLeaderHint returns the current leader and epoch for a NOT_LEADER_OR_FOLLOWER error, and adds
// the leader to endpoints. For other errors it returns -1, -1.
func (s *shareAckState) addLeaderHint(
	key topicIDPartition, err *protocol.Error, endpoints *[]kmsg.ShareFetchResponseNodeEndpoint,
) (leader, epoch int32) {
	if err.Kafka != kerr.NotLeaderForPartition {
		return -1, -1
	}

	_, l, _ := s.resolvePartition(key)
	h := s.call.leaderHintFor(l.partition)
	isLeader := func(e kmsg.ShareFetchResponseNodeEndpoint) bool { return e.NodeID == int32(h.node) }
	if h.node >= 0 && !slices.ContainsFunc(*endpoints, isLeader) {
		*endpoints = append(*endpoints, kmsg.ShareFetchResponseNodeEndpoint{
			NodeID: int32(h.node), Host: h.endpoint.Host, Port: h.endpoint.Port, Rack: h.rack,
		})
	}
	return int32(h.node), h.epoch
}

// Version notes
//
//	1  first stable version
//	2  renewal (KIP-1222)

// acknowledge handles ShareAcknowledge. It applies a member's acknowledgements of acquired records.
func (s *shareSessions) acknowledge(c *Call) {
	request := c.Body.(*kmsg.ShareAcknowledgeRequest)
	r := request.ResponseKind().(*kmsg.ShareAcknowledgeResponse)

	a := &shareAckState{call: c, shares: s.shares}
	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			batches := make([]ackBatch, len(p.AcknowledgementBatches))
			for i, b := range p.AcknowledgementBatches {
				batches[i] = ackBatch(b)
			}
			a.addAcks(topicIDPartition{topic: t.TopicID, partition: p.Partition}, batches)
		}
	}

	session, err := s.resumeForAcknowledge(a, request)
	if err != nil {
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
		return
	}

	c.Go(func() {
		a.applyAcks()
		if request.ShareSessionEpoch == finalShareEpoch {
			s.closeSession(session)
		}

		r.AcquisitionLockTimeoutMillis = int32(a.settings.LockMS)
		a.respond(r)
	})
}

// resumeForAcknowledge validates a ShareAcknowledge request and advances its session.
func (s *shareSessions) resumeForAcknowledge(
	a *shareAckState, request *kmsg.ShareAcknowledgeRequest,
) (*shareSession, *protocol.Error) {
	if err := a.validate(request.GroupID, request.MemberID, request.IsRenewAck); err != nil {
		return nil, err
	}
	if request.ShareSessionEpoch == initialShareEpoch {
		return nil, protocol.Errorf(kerr.InvalidShareSessionEpoch,
			"the first request of a share session must not contain acknowledgements")
	}
	return s.resume(a.member, request.ShareSessionEpoch, a.call.Connection.Closed)
}

func (s *shareAckState) respond(out *kmsg.ShareAcknowledgeResponse) {
	var endpoints []kmsg.ShareFetchResponseNodeEndpoint
	topics := make(map[[16]byte]int) // index in out.Topics
	for _, ack := range s.acks {
		p := kmsg.NewShareAcknowledgeResponseTopicPartition()
		p.Partition = ack.key.partition
		if ack.err != nil {
			p.ErrorCode = ack.err.Kafka.Code
			p.ErrorMessage = protocol.Detail(ack.err)
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = s.addLeaderHint(ack.key, ack.err, &endpoints)
		}

		i, ok := topics[ack.key.topic]
		if !ok {
			i = len(out.Topics)
			topics[ack.key.topic] = i
			t := kmsg.NewShareAcknowledgeResponseTopic()
			t.TopicID = ack.key.topic
			out.Topics = append(out.Topics, t)
		}
		out.Topics[i].Partitions = append(out.Topics[i].Partitions, p)
	}

	for _, e := range endpoints {
		out.NodeEndpoints = append(out.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint(e))
	}
	s.call.Respond(out)
}
