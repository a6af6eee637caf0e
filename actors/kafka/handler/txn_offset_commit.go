package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	3  member and generation (KIP-447)
//	4  TRANSACTION_ABORTABLE
//	5  the group's partition joins the transaction implicitly (KIP-890)
//	6  topic ids

// txnOffsetCommit commits a group's offsets in a producer's transaction.
func txnOffsetCommit(c *Call) {
	request := c.Body.(*kmsg.TxnOffsetCommitRequest)
	t := &txnOffsetCommitState{
		Call:      c,
		request:   request,
		allTopics: request.Topics,
		topics:    c.authorizedTopicLookup(authz.Read),
	}

	if request.Version >= 6 {
		t.resolveTopicNames()
	}
	t.denied = t.filterAuthorizedTopics()

	if err := c.AuthorizeTransactionalID(request.TransactionalID, authz.Write); err != nil {
		t.reject(err)
		return
	}
	allDenied := len(t.allTopics) > 0 && len(request.Topics) == 0
	if allDenied && c.isAllowed(authz.Read, authz.Group, request.Group) {
		t.respond(&kmsg.TxnOffsetCommitResponse{Version: request.Version, Topics: t.denied})
		return
	}

	t.group = c.Group(request.Group, authz.Read)
	t.group.Do(t.joinAndCommit, t.reject)
}

// txnOffsetCommitState tracks an in-flight TxnOffsetCommit request. It runs on the group
// coordinator, and may need a round trip to the transaction coordinator.
type txnOffsetCommitState struct {
	*Call
	request   *kmsg.TxnOffsetCommitRequest
	allTopics []kmsg.TxnOffsetCommitRequestTopic // original list; request retains only the authorized topics
	denied    []kmsg.TxnOffsetCommitResponseTopic
	topics    offsets.TopicLookup
	// group is authorized only once. An ACL change must not prevent the return to the group
	// coordinator, which would leak the verification guard.
	group GroupHandle
}

// joinAndCommit commits the offsets. If the group's partition is not yet in the transaction, it
// first contacts the transaction coordinator.
func (t *txnOffsetCommitState) joinAndCommit(now int64, coord *group.Coordinator) {
	guard, rejected := coord.BeginTxnCommit(t.request)
	switch {
	case rejected != nil:
		t.reject(protocol.Errorf(rejected,
			"the group coordinator cannot currently accept transactional offsets from producer %d",
			t.request.ProducerID))
	case guard.Joined():
		t.commit(now, coord, guard)
	default:
		join, err := t.newJoinRequest()
		if err != nil { // The offsets topic was deleted concurrently.
			coord.ReleaseGuard(guard)
			t.reject(err)
			return
		}

		t.Cluster.JoinTransaction(join, func(err *protocol.Error) {
			t.group.Do(func(now int64, coord *group.Coordinator) {
				if err != nil {
					coord.ReleaseGuard(guard)
					t.reject(err)
					return
				}
				t.commit(now, coord, guard)
			}, t.reject)
		})
	}
}

// newJoinRequest returns the request that adds the group's partition to the transaction. Before
// version 5 it only verifies the partition, which the client adds with AddOffsetsToTxn.
func (t *txnOffsetCommitState) newJoinRequest() (txn.JoinRequest, *protocol.Error) {
	offsets, err := topicByName(t.Cluster.Image(), metadata.ConsumerOffsets)
	if err != nil {
		return txn.JoinRequest{}, err
	}
	return txn.JoinRequest{
		TransactionalID: t.request.TransactionalID,
		ProducerID:      t.request.ProducerID,
		ProducerEpoch:   t.request.ProducerEpoch,
		Topic:           metadata.ConsumerOffsets,
		Partition:       coordination.PartitionOf(t.request.Group, len(offsets.Partitions)),
		VerifyOnly:      t.request.Version < 5,
	}, nil
}

func (t *txnOffsetCommitState) commit(now int64, coord *group.Coordinator, guard *offsets.VerificationGuard) {
	coord.CommitInTransaction(now, t.request, guard, t.topics, func(r kmsg.Response) {
		out := r.(*kmsg.TxnOffsetCommitResponse)
		out.Topics = append(out.Topics, t.denied...)
		t.respond(out)
	})
}

// reject responds with err for every partition.
func (t *txnOffsetCommitState) reject(err *protocol.Error) {
	r := t.request.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
	for _, topic := range t.allTopics {
		r.Topics = append(r.Topics, txnOffsetCommitTopicError(topic, err))
	}
	t.respond(r)
}

// respond sends r after converting error codes for the request version. Topics with unresolved IDs
// always get UNKNOWN_TOPIC_ID.
func (t *txnOffsetCommitState) respond(r *kmsg.TxnOffsetCommitResponse) {
	for _, topic := range r.Topics {
		for k := range topic.Partitions {
			code := &topic.Partitions[k].ErrorCode
			switch {
			case t.request.Version >= 6 && topic.Topic == "":
				*code = kerr.UnknownTopicID.Code
			case t.request.Version < 2 && *code == kerr.CoordinatorLoadInProgress.Code:
				// The original error crashes old clients (KAFKA-7296).
				*code = kerr.CoordinatorNotAvailable.Code
			case t.request.Version < 4 && *code == kerr.TransactionAbortable.Code:
				*code = kerr.InvalidTxnState.Code
			case *code == kerr.ProducerFenced.Code:
				*code = kerr.InvalidProducerEpoch.Code // Kafka does this for all versions.
			}
		}
	}

	t.Respond(r)
}

// resolveTopicNames fills in topic names from topic IDs. The name stays empty if the ID is unknown.
func (t *txnOffsetCommitState) resolveTopicNames() {
	for i := range t.request.Topics {
		if known, err := t.uncheckedTopic("", t.request.Topics[i].TopicID, true); err == nil {
			t.request.Topics[i].Topic = known.Name
		}
	}
}

// filterAuthorizedTopics removes the topics that fail checkOffsetCommitTopic from the request, and
// returns error entries for them.
func (t *txnOffsetCommitState) filterAuthorizedTopics() (denied []kmsg.TxnOffsetCommitResponseTopic) {
	var allowed []kmsg.TxnOffsetCommitRequestTopic
	for _, topic := range t.request.Topics {
		if unknown := t.request.Version >= 6 && topic.Topic == ""; unknown {
			allowed = append(allowed, topic)
		} else if err := t.checkOffsetCommitTopic(topic.Topic); err == nil {
			allowed = append(allowed, topic)
		} else {
			denied = append(denied, txnOffsetCommitTopicError(topic, err))
		}
	}
	t.request.Topics = allowed
	return denied
}

// txnOffsetCommitTopicError returns a response entry with err set on every partition of t.
func txnOffsetCommitTopicError(
	t kmsg.TxnOffsetCommitRequestTopic, err *protocol.Error,
) kmsg.TxnOffsetCommitResponseTopic {
	topic := kmsg.NewTxnOffsetCommitResponseTopic()
	topic.Topic = t.Topic
	topic.TopicID = t.TopicID
	for _, p := range t.Partitions {
		part := kmsg.NewTxnOffsetCommitResponseTopicPartition()
		part.Partition = p.Partition
		part.ErrorCode = err.Kafka.Code
		topic.Partitions = append(topic.Partitions, part)
	}
	return topic
}
