package handler

import (
	"iter"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Version notes
//
//	1  coordinator types
//	4  several keys (KIP-699)
//	6  share groups (KIP-932)

// coordinatorType describes a type of coordinator and the internal topic that stores its state.
type coordinatorType struct {
	topic   string
	kind    authz.Kind
	keyName string
}

// The key types of a FindCoordinator request.
const (
	groupKeyType       = 0
	transactionKeyType = 1
)

// The coordinator types. The map is keyed by FindCoordinator's key type.
var (
	groupCoordinators       = coordinatorType{topic: metadata.ConsumerOffsets, kind: authz.Group, keyName: "group"}
	transactionCoordinators = coordinatorType{
		topic: metadata.TransactionState, kind: authz.TransactionalID, keyName: "transactional id",
	}
	coordinatorTypes = map[int8]*coordinatorType{
		groupKeyType:       &groupCoordinators,
		transactionKeyType: &transactionCoordinators,
	}
)

// internalTopicTimeoutMS limits the wait for the creation of an internal topic, in milliseconds.
const internalTopicTimeoutMS = 10_000

// findCoordinator returns the coordinator of each group or transactional ID. The first authorized
// request creates the internal topic.
func findCoordinator(c *Call) {
	request := c.Body.(*kmsg.FindCoordinatorRequest)
	kind := coordinatorTypes[request.CoordinatorType]
	if kind == nil || !c.canDescribeAnyKey(kind, request) {
		c.Respond(buildFindCoordinatorResponse(c, request))
		return
	}

	c.withCoordinatorTopic(*kind, func(t *metadata.Topic) {
		c.afterElections(coordinatorRaftGroups(t, request), clusterinfo.MaxElectionWait, func() {
			r := buildFindCoordinatorResponse(c, request)
			isMissing := func(e kmsg.FindCoordinatorResponseCoordinator) bool { return e.ErrorCode != 0 }
			if r.ErrorCode != 0 || slices.ContainsFunc(r.Coordinators, isMissing) {
				c.disconnectIfUnhealthy()
			}
			c.Respond(r)
		})
	})
}

// coordinatorRaftGroups returns the Raft group of each requested key in the internal topic t, which
// is nil if it does not exist.
func coordinatorRaftGroups(t *metadata.Topic, request *kmsg.FindCoordinatorRequest) iter.Seq[storage.RaftGroupID] {
	return func(yield func(storage.RaftGroupID) bool) {
		if t == nil {
			return
		}
		for _, key := range coordinatorKeys(request) {
			if !yield(t.Partitions[coordination.PartitionOf(key, len(t.Partitions))].RaftGroup) {
				return
			}
		}
	}
}

// coordinatorKeys returns the requested groups or transactional IDs.
func coordinatorKeys(request *kmsg.FindCoordinatorRequest) []string {
	if request.Version < 4 {
		return []string{request.CoordinatorKey}
	}
	return request.CoordinatorKeys
}

// withCoordinatorTopic calls then with the coordinator's internal topic, creating it if necessary.
// If creation fails, the topic is nil and the client should retry.
func (c *Call) withCoordinatorTopic(kind coordinatorType, then func(*metadata.Topic)) {
	if t, missing := topicByName(c.Cluster.Image(), kind.topic); missing == nil {
		then(t)
		return
	}

	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(internalTopicTimeoutMS)
		defer cancel()

		_ = topicadmin.EnsureInternal(ctx, c.Cluster, kind.topic)
		t, _ := topicByName(c.Cluster.Image(), kind.topic)
		then(t)
	})
}

// canDescribeAnyKey reports whether the client may describe at least one requested group or
// transactional ID.
func (c *Call) canDescribeAnyKey(kind *coordinatorType, request *kmsg.FindCoordinatorRequest) bool {
	canDescribe := func(key string) bool { return c.isAllowed(authz.Describe, kind.kind, key) }
	return slices.ContainsFunc(coordinatorKeys(request), canDescribe)
}

func buildFindCoordinatorResponse(c *Call, request *kmsg.FindCoordinatorRequest) *kmsg.FindCoordinatorResponse {
	r := request.ResponseKind().(*kmsg.FindCoordinatorResponse)
	if request.Version < 4 {
		entry := coordinatorEntry(c, request.CoordinatorType, request.CoordinatorKey)
		r.ErrorCode = entry.ErrorCode
		r.ErrorMessage = entry.ErrorMessage
		r.NodeID = entry.NodeID
		r.Host = entry.Host
		r.Port = entry.Port
		return r
	}

	for _, key := range request.CoordinatorKeys {
		r.Coordinators = append(r.Coordinators, coordinatorEntry(c, request.CoordinatorType, key))
	}
	return r
}

func coordinatorEntry(c *Call, kind int8, key string) kmsg.FindCoordinatorResponseCoordinator {
	out := kmsg.NewFindCoordinatorResponseCoordinator()
	out.Key = key
	out.NodeID = -1
	out.Port = -1
	addr, node, err := locateCoordinator(c, kind, key)
	if err != nil {
		out.ErrorCode = err.Kafka.Code
		out.ErrorMessage = protocol.Detail(err)
		return out
	}

	out.NodeID = int32(node)
	out.Host = addr.Host
	out.Port = addr.Port
	return out
}

// locateCoordinator returns the endpoint and ID of the node that leads the internal topic partition
// for a group or transactional ID.
func locateCoordinator(c *Call, keyType int8, key string) (metadata.Listener, metadata.NodeID, *protocol.Error) {
	kind := coordinatorTypes[keyType]
	image := c.Cluster.Image()
	switch {
	case keyType == groupKeyType && !c.authorize(authz.Describe, authz.Group, key):
		return metadata.Listener{}, -1, errGroupDenied
	case keyType == transactionKeyType && c.AuthorizeTransactionalID(key, authz.Describe) != nil:
		return metadata.Listener{}, -1, errTransactionalDenied
	case kind == nil:
		return metadata.Listener{}, -1, protocol.Errorf(kerr.InvalidRequest, "unsupported coordinator type %d", keyType)
	case key == "" && keyType == groupKeyType:
		return metadata.Listener{}, -1, protocol.Errorf(kerr.InvalidGroupID, "the group id is empty")
	}

	t, missing := topicByName(image, kind.topic)
	if missing != nil {
		return metadata.Listener{}, -1, protocol.Errorf(kerr.CoordinatorNotAvailable, "%s is being created", kind.topic)
	}

	partition := t.Partitions[coordination.PartitionOf(key, len(t.Partitions))]
	l := c.Cluster.Leadership(partition.RaftGroup)
	node := image.Nodes[l.Node]
	if !l.Known || node == nil || !acceptsClients(c.Cluster.Health().Of(l.Node)) {
		return metadata.Listener{}, -1, protocol.Errorf(kerr.CoordinatorNotAvailable,
			"the %s's partition of %s currently has no leader", kind.keyName, kind.topic)
	}

	addr, ok := clientEndpoint(node, c.Listener)
	if !ok {
		return metadata.Listener{}, -1, protocol.Errorf(kerr.CoordinatorNotAvailable,
			"node %d has not registered its listeners yet", l.Node)
	}
	return addr, l.Node, nil
}
