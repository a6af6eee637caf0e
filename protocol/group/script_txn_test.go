package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// logged is a record as the log has it.
type logged struct {
	coordination.Record
	by coordination.Producer
}

func inLog(w *coordination.Write, at int64) (all []logged) {
	for _, r := range w.Records {
		r.Timestamp = at
		all = append(all, logged{r, w.Producer})
	}
	return all
}

func unstable(f offsets.FetchedOffset) string {
	if f.Unstable {
		return " unstable"
	}
	return ""
}

// asked is a request whose transaction's coordinator is being asked.
type asked struct {
	request   *kmsg.TxnOffsetCommitRequest
	admission *offsets.VerificationGuard
}

func (s *script) commitInTransaction(a args, group string) {
	if a.HasArg("answer") {
		s.inTransaction(s.asked)
		return
	}
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.Group, r.MemberID, r.Generation = int16(a.number("version", 5)), group, a.text("id", ""), int32(a.number("gen", -1))
	r.ProducerID, r.ProducerEpoch = a.number("producer", 1), int16(a.number("epoch", 0))
	t, p := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	t.Topic, p.Partition, p.Offset = a.text("topic", "t"), int32(a.number("partition", 0)), a.number("at", 0)
	t.Partitions = append(t.Partitions, p)
	r.Topics = append(r.Topics, t)
	admission, err := s.core.BeginTxnCommit(r)
	switch {
	case err != nil:
		s.say("%s", name(err))
	case a.HasArg("ask"):
		s.asked = asked{r, admission}
		s.say("joined=%t", admission.Joined())
	default:
		s.inTransaction(asked{r, admission})
	}
}

// inTransaction goes on with a request whose transaction the partition is part of.
func (s *script) inTransaction(a asked) {
	s.core.CommitInTransaction(s.now, a.request, a.admission, s.known, func(r kmsg.Response) {
		s.say("%s", code(r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
	})
}

func (s *script) end(a args) {
	s.core.EndTransaction(batch.Marker{
		ProducerID: a.number("producer", 1), ProducerEpoch: int16(a.number("epoch", 0)),
		CoordinatorEpoch: int32(a.number("coordinator", 1)), Commit: a.HasArg("commit"),
	}, int8(a.number("version", 1)), func(err *kerr.Error) { s.say("%s", name(err)) })
}
