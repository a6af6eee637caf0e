package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// logRecord is a record with the producer of its batch.
type logRecord struct {
	coordination.Record
	producer coordination.Producer
}

func toLogRecords(w *coordination.Write, timestamp int64) (all []logRecord) {
	for _, r := range w.Records {
		r.Timestamp = timestamp
		all = append(all, logRecord{r, w.Producer})
	}
	return all
}

func unstableSuffix(f offsets.FetchedOffset) string {
	if f.Unstable {
		return " unstable"
	}
	return ""
}

// pendingTxnCommit is a request awaiting transaction verification.
type pendingTxnCommit struct {
	request *kmsg.TxnOffsetCommitRequest
	guard   *offsets.VerificationGuard
}

func (s *script) commitInTransaction(a args, group string) {
	if a.HasArg("answer") {
		s.finishTxnCommit(s.pendingCommit)
		return
	}
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.Group, r.MemberID, r.Generation =
		int16(a.number("version", 5)), group, a.text("id", ""), int32(a.number("gen", -1))
	r.ProducerID, r.ProducerEpoch = a.number("producer", 1), int16(a.number("epoch", 0))
	r.TransactionalID = a.text("txn", "")
	t, p := kmsg.NewTxnOffsetCommitRequestTopic(), kmsg.NewTxnOffsetCommitRequestTopicPartition()
	t.Topic, p.Partition, p.Offset = a.text("topic", "t"), int32(a.number("partition", 0)), a.number("at", 0)
	t.Partitions = append(t.Partitions, p)
	r.Topics = append(r.Topics, t)
	guard, err := s.coordinator.BeginTxnCommit(r)
	switch {
	case err != nil:
		s.printf("%s", errorName(err))
	case a.HasArg("ask"):
		s.pendingCommit = pendingTxnCommit{r, guard}
		s.printf("joined=%t", guard.Joined())
	default:
		s.finishTxnCommit(pendingTxnCommit{r, guard})
	}
}

// finishTxnCommit continues a request after successful verification.
func (s *script) finishTxnCommit(a pendingTxnCommit) {
	s.coordinator.CommitInTransaction(s.now, a.request, a.guard, s.lookupTopic, func(r kmsg.Response) {
		s.printf("%s", errorCodeName(r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode))
	})
}

func (s *script) endTransaction(a args) {
	s.coordinator.EndTransaction(batch.Marker{
		ProducerID: a.number("producer", 1), ProducerEpoch: int16(a.number("epoch", 0)),
		CoordinatorEpoch: int32(a.number("coordinator", 1)), Commit: a.HasArg("commit"),
	}, int8(a.number("version", 1)), func(err *kerr.Error) { s.printf("%s", errorName(err)) })
}
