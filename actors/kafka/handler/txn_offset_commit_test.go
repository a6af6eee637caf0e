package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// revoking takes the right to read groups away while the transaction's coordinator is asked.
type revoking struct{ *stubCluster }

func (c *revoking) JoinTransaction(_ txn.JoinRequest, done func(*protocol.Error)) {
	c.authorizer = authorizerFunc(func(r Permission) bool { return r.Kind != authz.Group })
	done(nil)
}

// What the group's coordinator has admitted comes back to it: it is kept until then.
func TestWhatWasAdmittedComesBack(t *testing.T) {
	c := &revoking{&stubCluster{limitedCluster: &limitedCluster{newFakeCluster(t, 4), 1000}}}
	c.authorizer = authorizerFunc(func(Permission) bool { return true })
	c.Image().Topics[metadata.ConsumerOffsets] = &metadata.Topic{Name: metadata.ConsumerOffsets, Partitions: make([]*metadata.Partition, 1)}
	groups := &fakeGroups{coord: group.New(group.Config{Offsets: offsets.Config{MaxMetadataBytes: 10}}, func() string { return "m" })}
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.TransactionalID, r.Group, r.ProducerID, r.Generation = 5, "x", "g", 1, -1
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.Partitions = "t", []kmsg.TxnOffsetCommitRequestTopicPartition{kmsg.NewTxnOffsetCommitRequestTopicPartition()}
	r.Topics = append(r.Topics, topic)
	got := callHandler[*kmsg.TxnOffsetCommitResponse](t, c, func(call *Call) {
		call.groups = groups
		txnOffsetCommit(call)
	}, r)
	if code := got.Topics[0].Partitions[0].ErrorCode; groups.calls != 2 || code != 0 {
		t.Errorf("the group's coordinator was asked %d times, want 2; the answer is %v", groups.calls, kerr.ErrorForCode(code))
	}
}
