package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

// reporting is a request by which a member says what became of records.
type reporting struct {
	call     *Call
	shares   Shares
	who      sharer
	settings sharepartition.Settings
	reports  []*shareReport
}

// shareReport is what is said of a partition's records, and what came of it.
type shareReport struct {
	at       sharedPartition
	verdicts []sharedelivery.Judged
	err      *protocol.Error
}

func (r *shareReport) failed() error {
	if r.err == nil {
		return nil
	}
	return r.err
}

// acknowledged is what both requests have of it.
type acknowledged = kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch

func (r *reporting) add(at sharedPartition, batches []acknowledged) {
	if len(batches) == 0 {
		return
	}
	report := &shareReport{at: at}
	for _, b := range batches {
		report.verdicts = append(report.verdicts, sharedelivery.Judged{First: b.FirstOffset, Last: b.LastOffset, Verdicts: b.AcknowledgeTypes})
	}
	r.reports = append(r.reports, report)
}

// check tells why a request is refused as a whole, nil if it is not.
func (r *reporting) check(group, id *string, renews bool) *protocol.Error {
	switch {
	case !r.call.Cluster.Image().AtLevelExtended():
		return errNoShares
	case group != nil && !r.call.authorize(authz.Read, authz.Group, *group):
		return errGroupDenied // whatever else is wrong
	case group == nil || id == nil:
		return protocol.Errorf(kerr.InvalidRequest, "a member of a share group names the group and itself")
	}
	if err := (member.Sender{Group: *group, ID: *id}).Refused(); err != nil {
		return err
	}
	r.who, r.settings = sharer{*group, *id}, sharingOf(r.call.Cluster, *group)
	renews = renews && groupValue(r.call.Cluster, *group, "share.renew.acknowledge.enable").Bool()
	for _, report := range r.reports {
		if err := sharedelivery.Check(report.verdicts, renews); err != nil {
			report.err = protocol.Errorf(err, "the acknowledgements are not ones")
		}
	}
	return nil
}

// report has the partitions take what is said, and waits until that is kept.
func (r *reporting) report() {
	var all []func(done func())
	for _, report := range r.reports {
		if report.err != nil {
			continue
		}
		at, _, err := r.place(report.at)
		if err != nil {
			report.err = err
			continue
		}
		all = append(all, func(done func()) {
			r.shares.Report(at, &sharepartition.Report{Member: r.who.member, Settings: r.settings, Verdicts: report.verdicts, Done: func(err *protocol.Error) {
				report.err = err
				done()
			}})
		})
	}
	actors.AwaitAll(r.call.Cluster.Runtime(), all...)
}

// hint tells a client where to go instead, if it is to go somewhere.
func (r *reporting) hint(at sharedPartition, err *protocol.Error, endpoints *[]kmsg.ShareFetchResponseNodeEndpoint) (leader, epoch int32) {
	if err.Kafka != kerr.NotLeaderForPartition {
		return -1, -1
	}
	_, l, _ := r.place(at)
	h := r.call.leaderHintFor(l.partition)
	if h.node >= 0 && !slices.ContainsFunc(*endpoints, func(e kmsg.ShareFetchResponseNodeEndpoint) bool { return e.NodeID == int32(h.node) }) {
		*endpoints = append(*endpoints, kmsg.ShareFetchResponseNodeEndpoint{NodeID: int32(h.node), Host: h.endpoint.Host, Port: h.endpoint.Port, Rack: h.rack})
	}
	return int32(h.node), h.epoch
}

// Version notes
//
//	1  the first that is stable
//	2  renewal (KIP-1222)

// acknowledge takes what a member says of records that it has.
func (s *shareSessions) acknowledge(c *Call) {
	request := c.Body.(*kmsg.ShareAcknowledgeRequest)
	r := request.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
	a := &reporting{call: c, shares: s.shares}
	for _, t := range request.Topics {
		for _, p := range t.Partitions {
			batches := make([]acknowledged, len(p.AcknowledgementBatches))
			for i, b := range p.AcknowledgementBatches {
				batches[i] = acknowledged(b)
			}
			a.add(sharedPartition{t.TopicID, p.Partition}, batches)
		}
	}
	session, err := s.acknowledging(a, request)
	if err != nil {
		r.ErrorCode, r.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		c.Respond(r)
		return
	}
	c.Go(func() {
		a.report()
		if request.ShareSessionEpoch == lastShareSession {
			s.end(session)
		}
		r.AcquisitionLockTimeoutMillis = int32(a.settings.LockMS)
		a.answer(r)
	})
}

// acknowledging finds the session of a request.
func (s *shareSessions) acknowledging(a *reporting, request *kmsg.ShareAcknowledgeRequest) (*shareSession, *protocol.Error) {
	if err := a.check(request.GroupID, request.MemberID, request.IsRenewAck); err != nil {
		return nil, err
	}
	if request.ShareSessionEpoch == newShareSession {
		return nil, protocol.Errorf(kerr.InvalidShareSessionEpoch, "a share session does not begin with acknowledgements")
	}
	return s.resume(a.who, request.ShareSessionEpoch, a.call.Connection.Closed)
}

func (r *reporting) answer(out *kmsg.ShareAcknowledgeResponse) {
	var endpoints []kmsg.ShareFetchResponseNodeEndpoint
	topics := make(map[[16]byte]int) // where in the answer
	for _, report := range r.reports {
		p := kmsg.NewShareAcknowledgeResponseTopicPartition()
		p.Partition = report.at.partition
		if report.err != nil {
			p.ErrorCode, p.ErrorMessage = report.err.Kafka.Code, protocol.Detail(report.err)
			p.CurrentLeader.LeaderID, p.CurrentLeader.LeaderEpoch = r.hint(report.at, report.err, &endpoints)
		}
		i, there := topics[report.at.topic]
		if !there {
			i = len(out.Topics)
			topics[report.at.topic] = i
			t := kmsg.NewShareAcknowledgeResponseTopic()
			t.TopicID = report.at.topic
			out.Topics = append(out.Topics, t)
		}
		out.Topics[i].Partitions = append(out.Topics[i].Partitions, p)
	}
	for _, e := range endpoints {
		out.NodeEndpoints = append(out.NodeEndpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint(e))
	}
	r.call.Respond(out)
}
