package handler

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Handlers must access topics and groups through this file, which checks ACLs and returns Kafka's
// authorization errors. e2e/archtest enforces this.

// Authorization errors, with Kafka's messages.
var (
	errTopicDenied         = protocol.Errorf(kerr.TopicAuthorizationFailed, "Topic authorization failed.")
	errGroupDenied         = protocol.Errorf(kerr.GroupAuthorizationFailed, "Group authorization failed.")
	errClusterDenied       = protocol.Errorf(kerr.ClusterAuthorizationFailed, "Cluster authorization failed.")
	errTransactionalDenied = protocol.Errorf(kerr.TransactionalIDAuthorizationFailed,
		"Transactional Id authorization failed.")
)

// Principal returns the principal that sent the request.
func (c *Call) Principal() authz.Principal { return c.From.Principal }

// authorize reports whether the client may perform o on a resource, and records the decision in the
// audit log. Use it when a denial fails the operation.
func (c *Call) authorize(o authz.Operation, k authz.Kind, name string) bool {
	ok := c.isAllowed(o, k, name)
	if !ok {
		c.logDenial(o, k, name)
	}

	c.auditDecision(o, k, name, ok)
	return ok
}

// authorizeGroupTopic is like authorize for a topic in a group's description, but logs no event.
// The client did not name the topic, so it cannot avoid the denial when it lists groups.
func (c *Call) authorizeGroupTopic(name string) bool {
	ok := c.isAllowed(authz.Describe, authz.Topic, name)
	c.auditDecision(authz.Describe, authz.Topic, name, ok)
	return ok
}

func (c *Call) auditDecision(o authz.Operation, k authz.Kind, name string, ok bool) {
	if log := c.Cluster.Audit(); log.ShouldRecord(o, ok) {
		d := c.auditRequest()
		d.Operation, d.Resource, d.Allowed = o, authz.Resource{Kind: k, Name: name}, ok
		log.Record(d)
	}
}

// auditRequest returns the fields of an audit event that identify the request.
func (c *Call) auditRequest() audit.Decision {
	return audit.Decision{Client: c.From, ClientID: c.ClientID, Service: "Kafka", API: kmsg.NameForKey(c.Body.Key())}
}

// isAllowed is like authorize, but is not audited. Use it to filter results or to select another
// check.
func (c *Call) isAllowed(o authz.Operation, k authz.Kind, name string) bool {
	return c.Cluster.Authorizer().Allows(c.From, o, authz.Resource{Kind: k, Name: name})
}

// authorizedOperations returns the bit set of operations that the client may perform on r, or
// operationsOmitted if it was not requested.
func (c *Call) authorizedOperations(requested bool, r authz.Resource) int32 {
	if !requested {
		return operationsOmitted
	}
	return authz.AuthorizedOperations(c.Cluster.Authorizer(), c.From, r)
}

// clusterOperations is authorizedOperations for the cluster resource. The set is empty if the
// client may not describe the cluster.
func (c *Call) clusterOperations(requested bool) int32 {
	if requested && !c.isAllowedOnCluster(authz.Describe) {
		return 0
	}
	return c.authorizedOperations(requested, authz.ClusterResource)
}

// Topic looks up a topic by ID or name and authorizes operation o on it. An unauthorized client
// cannot learn whether a name exists. The existence of an ID is not confidential.
func (c *Call) Topic(
	name string, id metadata.TopicID, byID bool, o authz.Operation,
) (*metadata.Topic, *protocol.Error) {
	return c.TopicInImage(c.Cluster.Image(), name, id, byID, o)
}

// TopicInImage is like Topic, but uses the given image so that several lookups are consistent.
func (c *Call) TopicInImage(
	i *metadata.Image, name string, id metadata.TopicID, byID bool, o authz.Operation,
) (*metadata.Topic, *protocol.Error) {
	t, err := topicByNameOrID(i, name, id, byID)
	if t == nil && byID {
		return nil, err
	}

	if t != nil {
		name = t.Name
	}
	if !c.authorize(o, authz.Topic, name) {
		return nil, errTopicDenied
	}
	return t, err
}

// describableTopic returns a topic that the client may describe, or nil. Unlike TopicInImage, it
// writes no audit record, so it can precede the lookup for the response.
func (c *Call) describableTopic(i *metadata.Image, name string, id metadata.TopicID) *metadata.Topic {
	t, missing := topicByNameOrID(i, name, id, id != metadata.TopicID{})
	if missing != nil || !c.isAllowed(authz.Describe, authz.Topic, t.Name) {
		return nil
	}
	return t
}

// uncheckedTopic is like Topic, but does not check ACLs. See topicByName.
func (c *Call) uncheckedTopic(name string, id metadata.TopicID, byID bool) (*metadata.Topic, *protocol.Error) {
	return topicByNameOrID(c.Cluster.Image(), name, id, byID)
}

// topicIDExists reports whether a topic has the given ID. This requires no permission.
func (c *Call) topicIDExists(id metadata.TopicID) bool { return c.Cluster.Image().ByID[id] != nil }

// isUnknownTopic reports whether a name on which the client may perform o has no topic.
func (c *Call) isUnknownTopic(name string, o authz.Operation) bool {
	return c.Cluster.Image().Topics[name] == nil && c.isAllowed(o, authz.Topic, name)
}

// isRestoring reports whether a topic that the client may describe or read is being restored.
func (c *Call) isRestoring(name string) bool {
	t := c.Cluster.Image().Topics[name]
	return t != nil && t.Restoring &&
		(c.isAllowed(authz.Describe, authz.Topic, name) || c.isAllowed(authz.Read, authz.Topic, name))
}

// isAnyTopicRestoring reports whether any topic that the client may describe is being restored.
func (c *Call) isAnyTopicRestoring() bool {
	for name, t := range c.Cluster.Image().Topics {
		if t.Restoring && c.isAllowed(authz.Describe, authz.Topic, name) {
			return true
		}
	}
	return false
}

// AuthorizedTopicNames returns the sorted names of the topics on which the client may perform o.
func (c *Call) AuthorizedTopicNames(i *metadata.Image, o authz.Operation) []string {
	return slices.DeleteFunc(topicNames(i), func(name string) bool { return !c.isAllowed(o, authz.Topic, name) })
}

// authorizedTopicLookup returns a function that maps a topic name to its ID and partition count.
// Topics on which the client may not perform o appear not to exist.
func (c *Call) authorizedTopicLookup(o authz.Operation) offsets.TopicLookup {
	all := coordinator.TopicLookup(c.Cluster.Image())
	return func(name string) ([16]byte, int) {
		if !c.isAllowed(o, authz.Topic, name) {
			return [16]byte{}, 0
		}
		return all(name)
	}
}

// isAllowedOnCluster calls isAllowed for the cluster resource.
func (c *Call) isAllowedOnCluster(o authz.Operation) bool {
	return c.isAllowed(o, authz.ClusterResource.Kind, authz.ClusterResource.Name)
}

// authorizeByCluster reports whether the permission for o on the cluster authorizes the request. It
// audits only that outcome, because the caller otherwise checks an alternative permission.
func (c *Call) authorizeByCluster(o authz.Operation) bool {
	return c.isAllowedOnCluster(o) && c.AuthorizeCluster(o) == nil
}

// AuthorizeCluster returns CLUSTER_AUTHORIZATION_FAILED unless the client may perform o on the
// cluster.
func (c *Call) AuthorizeCluster(o authz.Operation) *protocol.Error {
	if !c.authorize(o, authz.ClusterResource.Kind, authz.ClusterResource.Name) {
		return errClusterDenied
	}
	return nil
}

// AuthorizeTransactionalID returns TRANSACTIONAL_ID_AUTHORIZATION_FAILED unless the client may
// perform o on id.
func (c *Call) AuthorizeTransactionalID(id string, o authz.Operation) *protocol.Error {
	if !c.authorize(o, authz.TransactionalID, id) {
		return errTransactionalDenied
	}
	return nil
}

// Transaction authorizes operation o on a transactional ID and returns a handle to its coordinator.
func (c *Call) Transaction(id string, o authz.Operation) TxnHandle {
	if err := c.AuthorizeTransactionalID(id, o); err != nil {
		return TxnHandle{err: err}
	}
	return TxnHandle{id: id, coordinators: c.transactions, tenant: c.Tenant}
}

// txnPass returns a pass over the local transaction coordinators. The caller must filter the
// results by the client's permissions.
func (c *Call) txnPass(tags *kmsg.Tags) *coordinatorPass[*txn.Coordinator] {
	return newCoordinatorPass(c.Cluster, Coordinators[*txn.Coordinator](c.transactions), metadata.TransactionState, tags)
}

// Group authorizes operation o on a group and returns a handle to its coordinator.
func (c *Call) Group(id string, o authz.Operation) GroupHandle {
	if !c.authorize(o, authz.Group, id) {
		return GroupHandle{err: errGroupDenied}
	}
	return GroupHandle{id: id, coordinators: c.groups, tenant: c.Tenant}
}

// Handle provides access to the coordinator of one group or transactional ID. If err is set, it
// rejects every command.
type Handle[C tenantStateMachine] struct {
	id           string
	coordinators Coordinators[C]
	tenant       fairshare.Tenant
	err          *protocol.Error
}

// The handles of the two kinds of coordinator.
type (
	GroupHandle = Handle[*group.Coordinator]
	TxnHandle   = Handle[*txn.Coordinator]
)

// Do calls Coordinators.Do for the ID, or reject if access was denied.
func (h Handle[C]) Do(run coordinator.Command[C], reject func(*protocol.Error)) {
	if h.err != nil {
		reject(h.err)
		return
	}
	h.coordinators.Do(h.id, runAs(h.tenant, run), reject)
}

// DoLinearizable is like Do, but calls Coordinators.DoLinearizable.
func (h Handle[C]) DoLinearizable(run coordinator.Command[C], reject func(*protocol.Error)) {
	if h.err != nil {
		reject(h.err)
		return
	}
	h.coordinators.DoLinearizable(h.id, runAs(h.tenant, run), reject)
}

// groupPass is like txnPass for the group coordinators.
func (c *Call) groupPass(tags *kmsg.Tags) *coordinatorPass[*group.Coordinator] {
	return newCoordinatorPass(c.Cluster, c.groups, metadata.ConsumerOffsets, tags)
}

// topicByName looks up a topic without checking ACLs. Use it only for internal operations and for
// requests authorized on the cluster resource.
func topicByName(image *metadata.Image, name string) (*metadata.Topic, *protocol.Error) {
	if t := image.Topics[name]; t != nil {
		return t, nil
	}
	return nil, protocol.Errorf(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", name)
}

// topicByNameOrID looks up a topic by name or ID without checking ACLs. See topicByName.
func topicByNameOrID(
	image *metadata.Image, name string, id metadata.TopicID, byID bool,
) (*metadata.Topic, *protocol.Error) {
	if !byID {
		return topicByName(image, name)
	}
	if t := image.ByID[id]; t != nil {
		return t, nil
	}
	return nil, protocol.Errorf(kerr.UnknownTopicID, "unknown topic ID")
}

// partitionByName looks up a partition without checking ACLs. See topicByName.
func partitionByName(image *metadata.Image, topic string, n int32) (*metadata.Partition, *protocol.Error) {
	t, err := topicByName(image, topic)
	if err != nil {
		return nil, err
	}
	return partitionOf(t, n)
}

// allTopics returns all topics sorted by name, without checking ACLs. See topicByName.
func allTopics(image *metadata.Image) (all []*metadata.Topic) {
	for _, name := range topicNames(image) {
		all = append(all, image.Topics[name])
	}
	return all
}

// uncheckedTopicLookup is like authorizedTopicLookup, but does not check ACLs. See topicByName.
func uncheckedTopicLookup(image *metadata.Image) offsets.TopicLookup {
	return coordinator.TopicLookup(image)
}

// topicNameLookup returns a function that maps topic IDs to names. The caller must check ACLs
// before revealing a name.
func topicNameLookup(image *metadata.Image) member.TopicNameLookup {
	return func(id [16]byte) string {
		if t := image.ByID[id]; t != nil {
			return t.Name
		}
		return ""
	}
}

// topicNames returns the sorted names of all topics, without checking ACLs.
func topicNames(image *metadata.Image) []string {
	names := slices.AppendSeq(make([]string, 0, len(image.Topics)), maps.Keys(image.Topics))
	slices.Sort(names)
	return names
}
