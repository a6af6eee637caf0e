package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	1  kinds of coordinators
//	4  several keys (KIP-699)
//	6  share groups (KIP-932)

// coordinators are what is coordinated on the partitions of an internal topic.
type coordinators struct {
	topic                string
	partitions, replicas string // the settings of them
	kind                 authz.Kind
	what                 string
}

// The kinds of coordinators, by Kafka's numbers.
var (
	groupCoordinators       = coordinators{metadata.ConsumerOffsets, "offsets.topic.num.partitions", "offsets.topic.replication.factor", authz.Group, "group"}
	transactionCoordinators = coordinators{
		metadata.TransactionState, "transaction.state.log.num.partitions", "transaction.state.log.replication.factor", authz.TransactionalID, "transactional id",
	}
	kindsOfCoordinators = map[int8]*coordinators{0: &groupCoordinators, 1: &transactionCoordinators}
)

// internalTimeoutMS bounds the creation of an internal topic.
const internalTimeoutMS = 10_000

// findCoordinator tells which node coordinates something. The first who asks has the internal topic
// created.
func findCoordinator(c *Call) {
	request := c.Body.(*kmsg.FindCoordinatorRequest)
	kind := kindsOfCoordinators[request.CoordinatorType]
	if kind == nil || !c.seesSome(kind, request) || kind == &transactionCoordinators && !c.Cluster.Image().AtLevelExtended() {
		c.Answer(found(c, request))
		return
	}
	c.withTopicOf(*kind, func(*metadata.Topic) { c.Answer(found(c, request)) })
}

// withTopicOf goes on with the topic of coordinators, which is created if it is not there; nil if
// that fails: then the client is to ask again.
func (c *Call) withTopicOf(kind coordinators, then func(*metadata.Topic)) {
	if t, missing := topicNamed(c.Cluster.Image(), kind.topic); missing == nil {
		then(t)
		return
	}
	c.Go(func() {
		ctx, cancel := c.timeout(internalTimeoutMS)
		defer cancel()
		_ = internalTopic(ctx, c.Cluster, kind.topic, kind.partitions, kind.replicas)
		t, _ := topicNamed(c.Cluster.Image(), kind.topic)
		then(t)
	})
}

// seesSome reports whether a client may be told the coordinator of something that it asks for.
func (c *Call) seesSome(kind *coordinators, request *kmsg.FindCoordinatorRequest) bool {
	keys := request.CoordinatorKeys
	if request.Version < 4 {
		keys = []string{request.CoordinatorKey}
	}
	return slices.ContainsFunc(keys, func(key string) bool { return c.may(authz.Describe, kind.kind, key) })
}

func found(c *Call, request *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	r := request.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if request.Version < 4 {
		one := coordinatorOf(c, request.CoordinatorType, request.CoordinatorKey)
		r.ErrorCode, r.ErrorMessage, r.NodeID, r.Host, r.Port = one.ErrorCode, one.ErrorMessage, one.NodeID, one.Host, one.Port
		return r
	}
	for _, key := range request.CoordinatorKeys {
		r.Coordinators = append(r.Coordinators, coordinatorOf(c, request.CoordinatorType, key))
	}
	return r
}

func coordinatorOf(c *Call, kind int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	out := kmsg.NewFindCoordinatorResponseCoordinator()
	out.Key, out.NodeID, out.Port = key, -1, -1
	at, node, err := locate(c, kind, key)
	if err != nil {
		out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		return out
	}
	out.NodeID, out.Host, out.Port = int32(node), at.Host, at.Port
	return out
}

// locate finds the node that leads the partition of a group or a transactional id.
func locate(c *Call, number int8, key string) (metadata.Listener, metadata.NodeID, *protocol.Error) {
	kind, image := kindsOfCoordinators[number], c.Cluster.Image()
	switch {
	case number == 0 && !c.decide(authz.Describe, authz.Group, key):
		return metadata.Listener{}, -1, errGroupDenied
	case number == 1 && c.TransactionalID(key, authz.Describe) != nil:
		return metadata.Listener{}, -1, errTransactionalDenied
	case number == 1 && !image.AtLevelExtended():
		return metadata.Listener{}, -1, errNoTransactions
	case kind == nil:
		return metadata.Listener{}, -1, protocol.Errorf(kerr.InvalidRequest, "coordinators of type %d are not kept", number)
	case key == "" && number == 0:
		return metadata.Listener{}, -1, protocol.Errorf(kerr.InvalidGroupID, "the group id is empty")
	}
	t, missing := topicNamed(image, kind.topic)
	if missing != nil {
		return metadata.Listener{}, -1, protocol.Errorf(kerr.CoordinatorNotAvailable, "%s is being created", kind.topic)
	}
	l := c.Cluster.Leadership(t.Partitions[coordination.PartitionOf(key, len(t.Partitions))].RaftGroup)
	node := image.Nodes[l.Node]
	if !l.Known || node == nil {
		return metadata.Listener{}, -1, protocol.Errorf(kerr.CoordinatorNotAvailable, "the %s's partition of %s has no leader now", kind.what, kind.topic)
	}
	at, _ := endpoint(node, c.Listener)
	return at, l.Node, nil
}
