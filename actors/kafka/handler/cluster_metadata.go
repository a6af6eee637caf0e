package handler

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	 1  no topics means none, null means all; rack, controller, internal
//	 2  cluster id
//	 4  auto creation can be forbidden
//	 5  offline replicas
//	 7  leader epoch
//	 8  authorized operations
//	10  topic ids
//	12  topics by id
//	13  an error for the whole answer

// noOperations says that authorized operations were not asked for.
const noOperations = math.MinInt32

// autoCreateTimeoutMS bounds the creation of topics that a client asked for.
const autoCreateTimeoutMS = 10_000

// clusterMetadata tells who is there and who leads what. Topics that are created on the way leave
// the reader goroutine.
func clusterMetadata(c *Call) {
	request := c.Body.(*kmsg.MetadataRequest)
	missing, denied := creatable(c, request)
	if len(missing) == 0 {
		c.Answer(describeMetadata(c, request, denied))
		return
	}
	c.Go(func() {
		ctx, cancel := c.timeout(autoCreateTimeoutMS)
		defer cancel()
		refused := denied
		for _, name := range missing {
			if err := c.createOnTheWay(ctx, &newTopic{name: name, partitions: -1, replicas: -1}); err != nil {
				refused[name] = err
			}
		}
		c.Answer(describeMetadata(c, request, refused))
	})
}

// createOnTheWay creates a topic that a client needs for what it asks; it may be there by now.
func (c *Call) createOnTheWay(ctx context.Context, n *newTopic) error {
	err := c.Cluster.AwaitFormed(ctx)
	if err == nil {
		err = ctx.Err() // a request may need any number: the rest is created when the client asks again
	}
	if err != nil {
		return protocol.Errorf(kerr.LeaderNotAvailable, "%v", err) // which clients ask again for
	}
	if err = n.plan(c.Cluster); err == nil {
		err = c.mutate(n.partitions, math.MaxInt16) // whatever the version: no client knows of it here
	}
	if err == nil {
		_, err = n.createAgain(ctx, c.Cluster)
		c.warnOfTwo(n.name, max(n.replicas, n.wanted))
	}
	switch protocol.Code(err) {
	case kerr.TopicAlreadyExists.Code:
		return nil
	case kerr.RequestTimedOut.Code, kerr.CoordinatorNotAvailable.Code, kerr.ThrottlingQuotaExceeded.Code:
		// as a topic's error some clients give up over these
		return protocol.Errorf(kerr.LeaderNotAvailable, "%v", err)
	}
	return err
}

// creatable returns the topics asked for that are not there and may be created, and those that the
// client may not create.
func creatable(c *Call, request *kmsg.MetadataRequest) (names []string, denied map[string]error) {
	denied = make(map[string]error)
	if !c.Cluster.Setting("auto.create.topics.enable").Bool() || request.Version >= 4 && !request.AllowAutoTopicCreation {
		return nil, denied
	}
	anyTopic := c.mayAll(authz.Create)
	for _, t := range request.Topics {
		if t.Topic == nil || t.TopicID != [16]byte{} || metadata.ValidateTopicName(*t.Topic) != nil || reserved(*t.Topic) {
			continue
		}
		if _, err := c.Topic(*t.Topic, t.TopicID, false, authz.Describe); err == nil || err == errTopicDenied {
			continue
		}
		if anyTopic || c.decide(authz.Create, authz.Topic, *t.Topic) {
			names = append(names, *t.Topic)
		} else {
			denied[*t.Topic] = errTopicDenied
		}
	}
	return distinct(names, func(name string) string { return name }), denied
}

// reserved reports whether a name is one that Troupe creates itself.
func reserved(name string) bool {
	return name == metadata.ConsumerOffsets || name == metadata.TransactionState || name == metadata.ShareGroupState
}

// cutOff reports whether this node reaches no majority of the cluster's nodes. It then names all of
// them to clients: whom it does not reach they may well, and a client that is told of this node
// alone forgets the others and asks nobody else until the cut is healed.
func cutOff(c Topology, image *metadata.Image) bool {
	alive := 0
	for id := range image.Nodes {
		if c.Alive(id) {
			alive++
		}
	}
	return 2*alive <= len(image.Nodes)
}

func describeMetadata(c *Call, request *kmsg.MetadataRequest, refused map[string]error) *kmsg.MetadataResponse {
	image := c.Cluster.Image()
	r := request.ResponseKind().(*kmsg.MetadataResponse)
	r.AuthorizedOperations = c.clusterOperations(request.IncludeClusterAuthorizedOperations)
	if image.ClusterID != "" {
		r.ClusterID = &image.ClusterID
	}
	r.ControllerID = int32(controller(c.Cluster))
	cut := cutOff(c.Cluster, image)
	for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
		at, ok := endpoint(image.Nodes[id], c.Listener)
		if !ok || !cut && !c.Cluster.Alive(id) {
			continue
		}
		b := kmsg.NewMetadataResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = int32(id), at.Host, at.Port, rack(image.Nodes[id])
		r.Brokers = append(r.Brokers, b)
	}
	wanted := c.wanted(image, request)
	r.Topics = slices.Grow(r.Topics, len(wanted))
	for _, t := range wanted {
		r.Topics = append(r.Topics, c.describeTopic(image, t, request, refused))
	}
	return r
}

// controller is the node that leads __meta; this node if that is not known, so that clients have
// somewhere to ask.
func controller(c Cluster) metadata.NodeID {
	if n := c.MetaLeader(); n >= 0 {
		return n
	}
	return c.Self()
}

func rack(n *metadata.Node) *string {
	if n.Rack == "" {
		return nil
	}
	return &n.Rack
}

// wanted returns the topics that a request names; all that the client may describe for null, or for
// none in version 0.
func (c *Call) wanted(image *metadata.Image, request *kmsg.MetadataRequest) []kmsg.MetadataRequestTopic {
	if request.Topics != nil && (request.Version > 0 || len(request.Topics) > 0) {
		return distinct(request.Topics, topicAskedBy)
	}
	names := c.TopicsOf(image, authz.Describe)
	all := make([]kmsg.MetadataRequestTopic, len(names))
	for i := range names {
		all[i].Topic = &names[i]
	}
	return all
}

// topicAsked is how a request names a topic: by its id, or by its name if that is zero.
type topicAsked struct {
	id   metadata.TopicID
	name string
}

// topicAskedBy leaves out the name that is beside an id: it counts for nothing, and one topic would
// be described as often as a client thinks of another name.
func topicAskedBy(t kmsg.MetadataRequestTopic) topicAsked {
	if t.TopicID != [16]byte{} {
		return topicAsked{id: t.TopicID}
	}
	return topicAsked{name: nameOf(t)}
}

func nameOf(t kmsg.MetadataRequestTopic) string {
	if t.Topic == nil {
		return ""
	}
	return *t.Topic
}

func (c *Call) describeTopic(image *metadata.Image, want kmsg.MetadataRequestTopic, request *kmsg.MetadataRequest, refused map[string]error) kmsg.MetadataResponseTopic {
	out := kmsg.NewMetadataResponseTopic()
	out.Topic, out.TopicID, out.AuthorizedOperations = want.Topic, want.TopicID, noOperations
	if want.TopicID != [16]byte{} {
		out.Topic = nil // its name is for who may describe it
	}
	name := nameOf(want)
	t, err := c.TopicOf(image, name, want.TopicID, want.TopicID != [16]byte{}, authz.Describe)
	if err != nil {
		out.ErrorCode = err.Kafka.Code
		if err == errTopicDenied {
			return out
		}
		if want.TopicID == [16]byte{} {
			if invalid := metadata.ValidateTopicName(name); invalid != nil {
				out.ErrorCode = invalid.Kafka.Code
			}
		}
		if because := refused[name]; because != nil {
			out.ErrorCode = protocol.Code(because)
		}
		if out.Topic != nil {
			out.AuthorizedOperations = c.operations(request.IncludeTopicAuthorizedOperations, authz.Resource{Kind: authz.Topic, Name: name})
		}
		return out
	}
	out.Topic, out.TopicID, out.IsInternal = &t.Name, t.ID, t.Internal
	out.AuthorizedOperations = c.operations(request.IncludeTopicAuthorizedOperations, authz.Resource{Kind: authz.Topic, Name: t.Name})
	out.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(t.Partitions))
	for _, p := range t.Partitions {
		out.Partitions = append(out.Partitions, describePartition(c.Cluster, p))
	}
	return out
}

// brokerIDs are nodes as Kafka's protocol has them.
func brokerIDs(nodes []metadata.NodeID) []int32 {
	if nodes == nil {
		return nil
	}
	ids := make([]int32, len(nodes))
	for i, n := range nodes {
		ids[i] = int32(n)
	}
	return ids
}

// nodeIDs is the reverse of brokerIDs.
func nodeIDs(ids []int32) []metadata.NodeID {
	if ids == nil {
		return nil
	}
	nodes := make([]metadata.NodeID, len(ids))
	for i, id := range ids {
		nodes[i] = metadata.NodeID(id)
	}
	return nodes
}

func describePartition(c Topology, p *metadata.Partition) kmsg.MetadataResponseTopicPartition {
	out := kmsg.NewMetadataResponseTopicPartition()
	out.Partition, out.Leader, out.LeaderEpoch = p.Index, -1, -1
	out.OfflineReplicas = []int32{}
	voters := p.Reassignment().Replicas
	readers := readersOf(p, voters)
	out.Replicas = brokerIDs(append(voters, readers...))
	for _, n := range out.Replicas {
		if !c.Alive(metadata.NodeID(n)) {
			out.OfflineReplicas = append(out.OfflineReplicas, n)
		}
	}
	l := c.Leadership(p.RaftGroup)
	if !l.Known {
		out.ErrorCode = kerr.LeaderNotAvailable.Code
		out.ISR = []int32{}
		return out
	}
	out.Leader, out.LeaderEpoch, out.ISR = int32(l.Node), l.Epoch, brokerIDs(l.InSync)
	// else the ISR would seem to have more that count for min.insync.replicas
	if len(readers) > 0 && len(l.InSync)+len(readers) == len(out.Replicas) {
		out.ISR = brokerIDs(slices.Concat(l.InSync, slices.DeleteFunc(readers, func(n metadata.NodeID) bool { return !c.Alive(n) })))
	}
	return out
}

// readersOf returns the nodes with read-only replicas of a partition that hold none of its voters.
// Clients go to no node to read that is not among a partition's replicas.
func readersOf(p *metadata.Partition, voters []metadata.NodeID) (nodes []metadata.NodeID) {
	for _, r := range p.Replicas {
		if r.Role == metadata.Reader && !slices.Contains(voters, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}
