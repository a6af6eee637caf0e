package handler

import (
	"iter"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/security/audit"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// This file is the only way from a request to a topic or a group: what a client may not do is
// refused on it, with the error that Kafka has for it. e2e/archtest sees that there is no other.

// What clients are told who may not do what they ask for.
var (
	errTopicDenied         = protocol.Errorf(kerr.TopicAuthorizationFailed, "Topic authorization failed.")
	errGroupDenied         = protocol.Errorf(kerr.GroupAuthorizationFailed, "Group authorization failed.")
	errClusterDenied       = protocol.Errorf(kerr.ClusterAuthorizationFailed, "Cluster authorization failed.")
	errTransactionalDenied = protocol.Errorf(kerr.TransactionalIDAuthorizationFailed, "Transactional Id authorization failed.")
)

// Principal is who the call is from.
func (c *Call) Principal() authz.Principal { return c.From.Principal }

// decide reports whether the client may do something to a resource that its request stands or falls
// by. The audit log has it.
func (c *Call) decide(o authz.Operation, k authz.Kind, name string) bool {
	ok := c.may(o, k, name)
	if log := c.Cluster.Audit(); log.Wants(o, ok) {
		log.Note(audit.Decision{
			Client: c.From, ClientID: c.ClientID, Service: "Kafka", API: kmsg.NameForKey(c.Body.Key()),
			Operation: o, Resource: authz.Resource{Kind: k, Name: name}, Allowed: ok,
		})
	}
	return ok
}

// may reports whether the client may do something to a resource: to choose what it is told, or
// whether something else is needed. What a request is refused for is for decide.
func (c *Call) may(o authz.Operation, k authz.Kind, name string) bool {
	return c.Cluster.Authorizer().Allows(c.From, o, authz.Resource{Kind: k, Name: name})
}

// operations are what the client may do to a resource, if it asked to be told.
func (c *Call) operations(requested bool, r authz.Resource) int32 {
	if !requested {
		return operationsOmitted
	}
	return authz.Operations(c.Cluster.Authorizer(), c.From, r)
}

// clusterOperations are what the client may do to the cluster, if it asked to be told; nothing if
// it may not describe it.
func (c *Call) clusterOperations(requested bool) int32 {
	if requested && !c.mayAll(authz.Describe) {
		return 0
	}
	return c.operations(requested, authz.TheCluster)
}

// Topic finds a topic by id or by name to do something to it. Whoever may not is not told whether
// there is a topic of that name; ids are no secret.
func (c *Call) Topic(name string, id metadata.TopicID, byID bool, o authz.Operation) (*metadata.Topic, *protocol.Error) {
	return c.TopicOf(c.Cluster.Image(), name, id, byID, o)
}

// TopicOf is Topic in an image, for answers in which what is told of several topics belongs
// together.
func (c *Call) TopicOf(i *metadata.Image, name string, id metadata.TopicID, byID bool, o authz.Operation) (*metadata.Topic, *protocol.Error) {
	t, err := topicBy(i, name, id, byID)
	if t == nil && byID {
		return nil, err
	}
	if t != nil {
		name = t.Name
	}
	if !c.decide(o, authz.Topic, name) {
		return nil, errTopicDenied
	}
	return t, err
}

// anyTopic is Topic whatever the client may do; see topicNamed.
func (c *Call) anyTopic(name string, id metadata.TopicID, byID bool) (*metadata.Topic, *protocol.Error) {
	return topicBy(c.Cluster.Image(), name, id, byID)
}

// isThere reports whether there is a topic of an id, which is no secret.
func (c *Call) isThere(id metadata.TopicID) bool { return c.Cluster.Image().ByID[id] != nil }

// TopicsOf returns the names of all topics of an image that the client may do something to, in
// order.
func (c *Call) TopicsOf(i *metadata.Image, o authz.Operation) []string {
	return slices.DeleteFunc(topicNames(i), func(name string) bool { return !c.may(o, authz.Topic, name) })
}

// topics tells the coordinator of a group of topics' ids and sizes, of those that the client may do
// something to.
func (c *Call) topics(o authz.Operation) offsets.TopicLookup {
	all := coordinator.TopicLookup(c.Cluster.Image())
	return func(name string) ([16]byte, int) {
		if !c.may(o, authz.Topic, name) {
			return [16]byte{}, 0
		}
		return all(name)
	}
}

// mayAll is may for the cluster as a whole.
func (c *Call) mayAll(o authz.Operation) bool {
	return c.may(o, authz.TheCluster.Kind, authz.TheCluster.Name)
}

// ClusterWide tells why the client may not do something to the cluster as a whole; nil if it may.
func (c *Call) ClusterWide(o authz.Operation) *protocol.Error {
	if !c.decide(o, authz.TheCluster.Kind, authz.TheCluster.Name) {
		return errClusterDenied
	}
	return nil
}

// TransactionalID tells why the client may not do something to a transactional id; nil if it may.
func (c *Call) TransactionalID(id string, o authz.Operation) *protocol.Error {
	if !c.decide(o, authz.TransactionalID, id) {
		return errTransactionalDenied
	}
	return nil
}

// errNoTransactions is for clusters whose older builds would not understand what is written.
var errNoTransactions = protocol.Errorf(kerr.UnsupportedVersion,
	"the cluster does not work at level %d of %s yet, from which on it has transactions: upgrade every node, then raise it", metadata.LevelExtended, metadata.ClusterVersion)

// Transaction finds the coordinator of a transactional id to do something to the id.
func (c *Call) Transaction(id string, o authz.Operation) Transactional {
	if err := c.TransactionalID(id, o); err != nil {
		return Transactional{err: err}
	}
	if !c.Cluster.Image().AtLevelExtended() {
		return Transactional{err: errNoTransactions}
	}
	return Transactional{id: id, transactions: c.transactions}
}

// Transactional is a transactional id that the client may do something to, or why not.
type Transactional struct {
	id           string
	transactions Transactions
	err          *protocol.Error
}

// Do is Transactions.Do for the id.
func (t Transactional) Do(run TransactionCommand, reject func(*protocol.Error)) {
	if t.err != nil {
		reject(t.err)
		return
	}
	t.transactions.Do(t.id, run, reject)
}

// Sure is Transactions.Sure for the id.
func (t Transactional) Sure(run TransactionCommand, reject func(*protocol.Error)) {
	if t.err != nil {
		reject(t.err)
		return
	}
	t.transactions.DoLinearizable(t.id, run, reject)
}

// TransactionCoordinators is Transactions.Each. What it brings is still to be held against what the
// client may do.
func (c *Call) TransactionCoordinators(run TransactionCommand, reject func(*protocol.Error)) int {
	return c.transactions.DoAll(run, reject)
}

// Group finds the coordinator of a group to do something to the group.
func (c *Call) Group(id string, o authz.Operation) Coordinated {
	if !c.decide(o, authz.Group, id) {
		return Coordinated{err: errGroupDenied}
	}
	return Coordinated{id: id, groups: c.groups}
}

// Coordinated is a group that the client may do something to, or why not.
type Coordinated struct {
	id     string
	groups Groups
	err    *protocol.Error
}

// Do is Groups.Do for the group.
func (g Coordinated) Do(run Command, reject func(*protocol.Error)) {
	if g.err != nil {
		reject(g.err)
		return
	}
	g.groups.Do(g.id, run, reject)
}

// Sure is Groups.Sure for the group.
func (g Coordinated) Sure(run Command, reject func(*protocol.Error)) {
	if g.err != nil {
		reject(g.err)
		return
	}
	g.groups.DoLinearizable(g.id, run, reject)
}

// Coordinators is Groups.Each. What it brings is still to be held against what the client may do.
func (c *Call) Coordinators(run Command, reject func(*protocol.Error)) int {
	return c.groups.DoAll(run, reject)
}

// topicNamed finds a topic whatever the client may do: for what the node does for itself, and for
// what was allowed for the cluster as a whole.
func topicNamed(image *metadata.Image, name string) (*metadata.Topic, *protocol.Error) {
	if t := image.Topics[name]; t != nil {
		return t, nil
	}
	return nil, protocol.Errorf(kerr.UnknownTopicOrPartition, "The topic '%s' does not exist.", name)
}

// topicBy is topicNamed by id or by name.
func topicBy(image *metadata.Image, name string, id metadata.TopicID, byID bool) (*metadata.Topic, *protocol.Error) {
	if !byID {
		return topicNamed(image, name)
	}
	if t := image.ByID[id]; t != nil {
		return t, nil
	}
	return nil, protocol.Errorf(kerr.UnknownTopicID, "there is no topic with this id")
}

// partitionNamed is topicNamed for a partition.
func partitionNamed(image *metadata.Image, topic string, n int32) (*metadata.Partition, *protocol.Error) {
	t, err := topicNamed(image, topic)
	if err != nil {
		return nil, err
	}
	return partitionOf(t, n)
}

// allTopics are all topics in order of name, whatever the client may do; see topicNamed.
func allTopics(image *metadata.Image) (all []*metadata.Topic) {
	for _, name := range topicNames(image) {
		all = append(all, image.Topics[name])
	}
	return all
}

// eachTopic are all topics in any order, whatever the client may do; see topicNamed.
func eachTopic(image *metadata.Image) iter.Seq[*metadata.Topic] { return maps.Values(image.Topics) }

// anyTopics tells of topics whatever the client may do; see topicNamed.
func anyTopics(image *metadata.Image) offsets.TopicLookup { return coordinator.TopicLookup(image) }

// topicsByID returns the names of topics whatever the client may do: who shows them sees to that.
func topicsByID(image *metadata.Image) member.TopicNamed {
	return func(id [16]byte) string {
		if t := image.ByID[id]; t != nil {
			return t.Name
		}
		return ""
	}
}

// topicNames are the names of all topics, in order.
func topicNames(image *metadata.Image) []string {
	names := slices.AppendSeq(make([]string, 0, len(image.Topics)), maps.Keys(image.Topics))
	slices.Sort(names)
	return names
}
