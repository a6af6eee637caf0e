package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	3  member and generation (KIP-447)
//	4  TRANSACTION_ABORTABLE
//	5  the group's partition joins the transaction by itself (KIP-890)
//	6  topic ids

// txnOffsetCommit commits a group's offsets in a producer's transaction.
func txnOffsetCommit(c *Call) {
	request := c.Body.(*kmsg.TxnOffsetCommitRequest)
	t := &txnCommit{Call: c, request: request, all: request.Topics, topics: c.authorizedTopicLookup(authz.Read)}
	if request.Version >= 6 {
		t.name()
	}
	t.denied = t.keepReadable()
	if err := c.AuthorizeTransactionalID(request.TransactionalID, authz.Write); err != nil {
		t.refuse(err)
		return
	}
	if len(t.all) > 0 && len(request.Topics) == 0 && c.isAllowed(authz.Read, authz.Group, request.Group) {
		t.answer(&kmsg.TxnOffsetCommitResponse{Version: request.Version, Topics: t.denied})
		return // nothing is left to be committed
	}
	t.at = c.Group(request.Group, authz.Read)
	t.at.Do(t.admit, t.refuse)
}

// txnCommit is such a request on its way: to the group's coordinator, who may have the
// transaction's asked, and back.
type txnCommit struct {
	*Call
	request *kmsg.TxnOffsetCommitRequest
	all     []kmsg.TxnOffsetCommitRequestTopic // request has those that the client may read
	denied  []kmsg.TxnOffsetCommitResponseTopic
	topics  offsets.TopicLookup
	// at is decided on once, as the way back has to be open: the group's coordinator keeps what it
	// admitted until then.
	at GroupHandle
}

// admit goes on if the group's partition is part of the transaction, or else has it asked for.
func (t *txnCommit) admit(now int64, coord *group.Coordinator) {
	if !t.Cluster.Image().AtLevelExtended() {
		t.refuse(errNoTransactions)
		return
	}
	admission, rejected := coord.BeginTxnCommit(t.request)
	switch {
	case rejected != nil:
		t.refuse(protocol.Errorf(rejected, "the group's coordinator takes no offsets of producer %d now", t.request.ProducerID))
	case admission.Joined():
		t.commit(now, coord, admission)
	default:
		join, err := t.join()
		if err != nil { // the topic was deleted a moment ago
			coord.ReleaseGuard(admission)
			t.refuse(err)
			return
		}
		t.Cluster.JoinTransaction(join, func(err *protocol.Error) {
			t.at.Do(func(now int64, coord *group.Coordinator) {
				if err != nil {
					coord.ReleaseGuard(admission)
					t.refuse(err)
					return
				}
				t.commit(now, coord, admission)
			}, t.refuse)
		})
	}
}

// join is what the transaction's coordinator is asked. Clients of older versions have told it of
// the partition themselves (AddOffsetsToTxn).
func (t *txnCommit) join() (txn.JoinRequest, *protocol.Error) {
	offsets, err := topicByName(t.Cluster.Image(), metadata.ConsumerOffsets)
	if err != nil {
		return txn.JoinRequest{}, err
	}
	return txn.JoinRequest{
		TransactionalID: t.request.TransactionalID, ProducerID: t.request.ProducerID, ProducerEpoch: t.request.ProducerEpoch,
		Topic: metadata.ConsumerOffsets, Partition: coordination.PartitionOf(t.request.Group, len(offsets.Partitions)),
		VerifyOnly: t.request.Version < 5,
	}, nil
}

func (t *txnCommit) commit(now int64, coord *group.Coordinator, a *offsets.VerificationGuard) {
	coord.CommitInTransaction(now, t.request, a, t.topics, func(r kmsg.Response) {
		out := r.(*kmsg.TxnOffsetCommitResponse)
		out.Topics = append(out.Topics, t.denied...)
		t.answer(out)
	})
}

// refuse answers for all topics with one error.
func (t *txnCommit) refuse(err *protocol.Error) {
	r := t.request.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	for _, topic := range t.all {
		r.Topics = append(r.Topics, notPending(topic, err))
	}
	t.answer(r)
}

// answer tells of topics that are known by no name that their id is unknown, whatever else became
// of the request.
func (t *txnCommit) answer(r *kmsg.TxnOffsetCommitResponse) {
	for _, topic := range r.Topics {
		for k := range topic.Partitions {
			code := &topic.Partitions[k].ErrorCode
			switch {
			case t.request.Version >= 6 && topic.Topic == "":
				*code = kerr.UnknownTopicID.Code
			case t.request.Version < 2 && *code == kerr.CoordinatorLoadInProgress.Code:
				*code = kerr.CoordinatorNotAvailable.Code // by the other error old clients crash (KAFKA-7296)
			case t.request.Version < 4 && *code == kerr.TransactionAbortable.Code:
				*code = kerr.InvalidTxnState.Code
			case *code == kerr.ProducerFenced.Code:
				*code = kerr.InvalidProducerEpoch.Code // as Kafka, whichever the version
			}
		}
	}
	t.Respond(r)
}

// name gives topics that are known by id their names.
func (t *txnCommit) name() {
	for i := range t.request.Topics {
		if known, err := t.uncheckedTopic("", t.request.Topics[i].TopicID, true); err == nil {
			t.request.Topics[i].Topic = known.Name
		}
	}
}

// keepReadable leaves of the request the topics that the client may read, and returns the answers
// for the others.
func (t *txnCommit) keepReadable() (denied []kmsg.TxnOffsetCommitResponseTopic) {
	var kept []kmsg.TxnOffsetCommitRequestTopic
	for _, topic := range t.request.Topics {
		if unknown := t.request.Version >= 6 && topic.Topic == ""; unknown || t.authorize(authz.Read, authz.Topic, topic.Topic) {
			kept = append(kept, topic)
		} else {
			denied = append(denied, notPending(topic, errTopicDenied))
		}
	}
	t.request.Topics = kept
	return denied
}

// notPending answers for a topic of which nothing is committed.
func notPending(t kmsg.TxnOffsetCommitRequestTopic, err *protocol.Error) kmsg.TxnOffsetCommitResponseTopic {
	topic := kmsg.NewTxnOffsetCommitResponseTopic()
	topic.Topic, topic.TopicID = t.Topic, t.TopicID
	for _, p := range t.Partitions {
		part := kmsg.NewTxnOffsetCommitResponseTopicPartition()
		part.Partition, part.ErrorCode = p.Partition, err.Kafka.Code
		topic.Partitions = append(topic.Partitions, part)
	}
	return topic
}
