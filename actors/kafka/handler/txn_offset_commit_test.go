package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// aclRevokingCluster revokes all group permissions during the call to the transaction coordinator.
type aclRevokingCluster struct{ *stubCluster }

func (c *aclRevokingCluster) JoinTransaction(_ txn.JoinRequest, done func(*protocol.Error)) {
	c.authorizer = authorizerFunc(func(r Permission) bool { return r.Kind != authz.Group })
	done(nil)
}

// The request must return to the group coordinator, which holds its verification guard until then.
func TestTxnOffsetCommitCompletesAfterACLRevocation(t *testing.T) {
	c := &aclRevokingCluster{&stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 4), 1000}}}
	c.authorizer = authorizerFunc(func(Permission) bool { return true })
	c.Image().Topics[metadata.ConsumerOffsets] = &metadata.Topic{
		Name: metadata.ConsumerOffsets, Partitions: make([]*metadata.Partition, 1),
	}
	groups := &fakeGroups{
		coord: group.New(group.Config{Offsets: offsets.Config{MaxMetadataBytes: 10}}, func() string { return "m" }),
	}
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.TransactionalID, r.Group, r.ProducerID, r.Generation = 5, "x", "g", 1, -1
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.Partitions =
		"t", []kmsg.TxnOffsetCommitRequestTopicPartition{kmsg.NewTxnOffsetCommitRequestTopicPartition()}
	r.Topics = append(r.Topics, topic)
	got := callHandler[*kmsg.TxnOffsetCommitResponse](t, c, func(call *Call) {
		call.groups = groups
		txnOffsetCommit(call)
	}, r)
	if code := got.Topics[0].Partitions[0].ErrorCode; groups.calls != 2 || code != 0 {
		t.Errorf("got %d group coordinator calls and error %v, want 2 and nil", groups.calls, kerr.ErrorForCode(code))
	}
}
