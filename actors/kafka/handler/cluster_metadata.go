package handler

import (
	"context"
	"encoding/binary"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Version notes
//
//	 1  an empty topic list means no topics, null means all; rack, controller, internal flag
//	 2  cluster ID
//	 4  clients can disable auto-creation
//	 5  offline replicas
//	 7  leader epoch
//	 8  authorized operations
//	10  topic IDs
//	12  topic lookup by ID
//	13  top-level error code

// operationsOmitted is the value of AuthorizedOperations when the client did not request it.
const operationsOmitted = math.MinInt32

// autoCreateTimeoutMS is the timeout for auto-creating all topics of one request, in milliseconds.
const autoCreateTimeoutMS = 10_000

// clusterMetadata handles Metadata. It returns the brokers and partition leaders. Topic
// auto-creation blocks, so it runs on a separate goroutine.
func clusterMetadata(c *Call) {
	request := c.Body.(*kmsg.MetadataRequest)
	missing, denied := topicsToAutoCreate(c, request)
	if len(missing) == 0 {
		c.respondWithMetadata(request, denied)
		return
	}

	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(autoCreateTimeoutMS)
		defer cancel()

		rejected := denied
		budget := &topicadmin.Budget{Caller: c.Tenant}
		for _, name := range missing {
			if topicadmin.IsInternal(name) {
				rejected[name] = autoCreateError(topicadmin.EnsureInternal(ctx, c.Cluster, name))
				continue
			}
			n := &topicadmin.NewTopic{Name: name, Partitions: -1, Replicas: -1, Budget: budget}
			rejected[name] = c.autoCreateTopic(ctx, n)
		}

		c.respondWithMetadata(request, rejected)
	})
}

// respondWithMetadata builds and sends the response after any elections of the requested partitions.
func (c *Call) respondWithMetadata(request *kmsg.MetadataRequest, rejected map[string]error) {
	respond := func() {
		r := buildMetadataResponse(c, request, rejected)
		if slices.ContainsFunc(r.Topics, lacksLeader) {
			c.disconnectIfUnhealthy()
		}
		c.Respond(r)
	}

	raftGroups := c.describedRaftGroups(request)
	c.afterConfirmingLeaders(raftGroups, func() {
		c.afterElections(raftGroups, clusterinfo.MaxElectionWait, respond)
	})
}

// describedRaftGroups returns the Raft groups of the requested topics that the client may describe.
// A delay for any other topic would reveal that it exists.
func (c *Call) describedRaftGroups(request *kmsg.MetadataRequest) iter.Seq[storage.RaftGroupID] {
	return func(yield func(storage.RaftGroupID) bool) {
		image := c.Cluster.Image()
		for _, want := range c.requestedMetadataTopics(image, request) {
			t := c.describableTopic(image, metadataTopicName(want), want.TopicID)
			if t == nil {
				continue
			}

			for _, p := range t.Partitions {
				if !yield(p.RaftGroup) {
					return
				}
			}
		}
	}
}

// autoCreateTopic creates a topic that a request refers to. It returns nil if the topic already
// exists, and LEADER_NOT_AVAILABLE for transient failures.
func (c *Call) autoCreateTopic(ctx context.Context, n *topicadmin.NewTopic) error {
	// With default settings, the topic could delete records that the file's settings would retain.
	if c.Cluster.IsTopicPending(n.Name) {
		return protocol.Errorf(kerr.UnknownTopicOrPartition,
			"topic %s is not created automatically, because a startup file that is not applied yet declares it", n.Name)
	}

	err := c.Cluster.AwaitBootstrap(ctx)
	if err == nil {
		err = ctx.Err() // After a timeout, the client's retry creates the remaining topics.
	}
	if err != nil {
		return protocol.Errorf(kerr.LeaderNotAvailable, "%v", err) // Clients retry this error.
	}

	err = n.Plan(c.Cluster)
	if err == nil && !n.Budget.ReservePartitions(n.Partitions) {
		err = topicadmin.ErrTooManyPartitions
	}
	if err == nil {
		// Throttle only: clients do not expect a quota error here.
		err = c.chargeMutationQuota(n.Partitions, math.MaxInt16)
	}
	if err == nil {
		_, err = n.Commit(ctx, c.Cluster)
		c.warnIfTwoReplicas(n.Name, max(n.Replicas, n.TargetReplicas))
	}
	return autoCreateError(err)
}

// autoCreateError converts the result of an automatic topic creation to the error for the client.
func autoCreateError(err error) error {
	switch protocol.Code(err) {
	case kerr.TopicAlreadyExists.Code:
		return nil
	case kerr.RequestTimedOut.Code, kerr.CoordinatorNotAvailable.Code, kerr.ThrottlingQuotaExceeded.Code:
		// Some clients treat these codes as fatal topic errors.
		return protocol.Errorf(kerr.LeaderNotAvailable, "%v", err)
	}
	return err
}

// topicsToAutoCreate returns the missing topics that should be auto-created, and an error for each
// missing topic that the client is not authorized to create.
func topicsToAutoCreate(c *Call, request *kmsg.MetadataRequest) (names []string, denied map[string]error) {
	denied = make(map[string]error)
	clientAllows := request.Version < 4 || request.AllowAutoTopicCreation
	if !c.Cluster.Setting("auto.create.topics.enable").Bool() || !clientAllows {
		return nil, denied
	}

	for _, t := range request.Topics {
		byName := t.Topic != nil && t.TopicID == [16]byte{}
		if !byName || metadata.ValidateTopicName(*t.Topic) != nil || c.Cluster.Image().RegistryOwns(*t.Topic) {
			continue
		}
		if _, err := c.Topic(*t.Topic, t.TopicID, false, authz.Describe); err == nil || err == errTopicDenied {
			continue
		}

		if c.authorizeByCluster(authz.Create) || c.authorize(authz.Create, authz.Topic, *t.Topic) {
			names = append(names, *t.Topic)
		} else {
			denied[*t.Topic] = errTopicDenied
		}
	}
	return distinct(names, func(name string) string { return name }), denied
}

func buildMetadataResponse(c *Call, request *kmsg.MetadataRequest, rejected map[string]error) *kmsg.MetadataResponse {
	image := c.Cluster.Image()
	r := request.ResponseKind().(*kmsg.MetadataResponse)
	r.AuthorizedOperations = c.clusterOperations(request.IncludeClusterAuthorizedOperations)
	if image.ClusterID != "" {
		r.ClusterID = &image.ClusterID
	}
	r.ControllerID = int32(c.selectController())

	_, diagnostic := clusterinfo.FindDiagnosisTag(&request.UnknownTags)
	health := c.Cluster.Health()
	for _, id := range slices.Sorted(maps.Keys(image.Nodes)) {
		addr, ok := clientEndpoint(image.Nodes[id], c.Listener)
		if !ok || !isListedBroker(c.Cluster, health, id) {
			continue
		}

		b := kmsg.NewMetadataResponseBroker()
		b.NodeID = int32(id)
		b.Host = addr.Host
		b.Port = addr.Port
		b.Rack = rackOrNil(image.Nodes[id])
		if url := image.Nodes[id].RegistryURL; diagnostic && url != "" {
			b.UnknownTags.Set(clusterinfo.DiagnosisTag, []byte(url))
		}
		r.Brokers = append(r.Brokers, b)
	}

	wanted := c.requestedMetadataTopics(image, request)
	r.Topics = slices.Grow(r.Topics, len(wanted))
	for _, t := range wanted {
		r.Topics = append(r.Topics, c.describeTopic(image, t, request, rejected, diagnostic))
	}
	return r
}

// selectController returns the controller for a response, which is the metadata leader. If the leader
// is unknown, it returns this node so that clients can still send admin requests. An unhealthy node
// then also closes the connection, because another node may know the leader.
func (c *Call) selectController() metadata.NodeID {
	if n := c.Cluster.MetaLeader(); n >= 0 {
		return n
	}

	c.disconnectIfUnhealthy()
	return c.Cluster.Self()
}

func rackOrNil(n *metadata.Node) *string {
	if n.Rack == "" {
		return nil
	}
	return &n.Rack
}

// requestedMetadataTopics returns the requested topics without duplicates. A null list, or an empty
// list in version 0, selects all topics that the client may describe.
func (c *Call) requestedMetadataTopics(
	image *metadata.Image, request *kmsg.MetadataRequest,
) []kmsg.MetadataRequestTopic {
	wantsAll := request.Topics == nil || (request.Version == 0 && len(request.Topics) == 0)
	if !wantsAll {
		return distinct(request.Topics, newMetadataTopicKey)
	}

	names := c.AuthorizedTopicNames(image, authz.Describe)
	all := make([]kmsg.MetadataRequestTopic, len(names))
	for i := range names {
		all[i].Topic = &names[i]
	}
	return all
}

// metadataTopicKey identifies a requested topic by ID, or by name if the ID is zero.
type metadataTopicKey struct {
	id   metadata.TopicID
	name string
}

// newMetadataTopicKey returns the deduplication key of t. It ignores the name if an ID is set.
// Otherwise a client could inflate the response by repeating one ID with different names.
func newMetadataTopicKey(t kmsg.MetadataRequestTopic) metadataTopicKey {
	if t.TopicID != [16]byte{} {
		return metadataTopicKey{id: t.TopicID}
	}
	return metadataTopicKey{name: metadataTopicName(t)}
}

func metadataTopicName(t kmsg.MetadataRequestTopic) string {
	if t.Topic == nil {
		return ""
	}
	return *t.Topic
}

func (c *Call) describeTopic(
	image *metadata.Image, want kmsg.MetadataRequestTopic, request *kmsg.MetadataRequest, rejected map[string]error,
	diagnostic bool,
) kmsg.MetadataResponseTopic {
	out := kmsg.NewMetadataResponseTopic()
	out.Topic = want.Topic
	out.TopicID = want.TopicID
	out.AuthorizedOperations = operationsOmitted
	byID := want.TopicID != [16]byte{}
	if byID {
		out.Topic = nil // Reveal the name only after authorization.
	}

	name := metadataTopicName(want)
	t, err := c.TopicInImage(image, name, want.TopicID, byID, authz.Describe)
	if err != nil {
		out.ErrorCode = err.Kafka.Code
		if err == errTopicDenied {
			return out
		}

		if !byID {
			if invalid := metadata.ValidateTopicName(name); invalid != nil {
				out.ErrorCode = invalid.Kafka.Code
			}
		}
		if createErr := rejected[name]; createErr != nil {
			out.ErrorCode = protocol.Code(createErr)
		}
		if out.Topic != nil {
			out.AuthorizedOperations = c.authorizedOperations(request.IncludeTopicAuthorizedOperations,
				authz.Resource{Kind: authz.Topic, Name: name})
		}
		return out
	}

	out.Topic = &t.Name
	out.TopicID = t.ID
	out.IsInternal = t.Internal
	out.AuthorizedOperations = c.authorizedOperations(request.IncludeTopicAuthorizedOperations,
		authz.Resource{Kind: authz.Topic, Name: t.Name})

	out.Partitions = make([]kmsg.MetadataResponseTopicPartition, 0, len(t.Partitions))
	for _, p := range t.Partitions {
		described := describePartition(c.Cluster, p)
		if request.Version == 0 {
			omitOfflineReplicas(&described)
		}
		if diagnostic {
			tagReadReplicas(&described, p)
		}
		out.Partitions = append(out.Partitions, described)
	}
	return out
}

// tagReadReplicas adds clusterinfo.DiagnosisTag to out if p has read replicas.
func tagReadReplicas(out *kmsg.MetadataResponseTopicPartition, p *metadata.Partition) {
	if n := len(p.ReadOnlyNodes(p.Reassignment().Replicas)); n > 0 {
		out.UnknownTags.Set(clusterinfo.DiagnosisTag, binary.AppendUvarint(nil, uint64(n)))
	}
}

// omitOfflineReplicas adapts p to Metadata version 0, whose clients expect every replica to be in the broker list.
func omitOfflineReplicas(p *kmsg.MetadataResponseTopicPartition) {
	isOffline := func(id int32) bool { return slices.Contains(p.OfflineReplicas, id) }
	p.Replicas = slices.DeleteFunc(p.Replicas, isOffline)
	p.ISR = slices.DeleteFunc(p.ISR, isOffline)
	if p.ErrorCode == 0 && len(p.OfflineReplicas) > 0 {
		p.ErrorCode = kerr.ReplicaNotAvailable.Code
	}
}

// brokerIDs converts node IDs to Kafka broker IDs. It preserves nil.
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

// nodeIDs converts Kafka broker IDs to node IDs. It preserves nil.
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

// describePartition returns the Metadata entry for p. Like a voter, a read replica is listed as
// offline while its node does not accept clients.
func describePartition(c Topology, p *metadata.Partition) kmsg.MetadataResponseTopicPartition {
	out := kmsg.NewMetadataResponseTopicPartition()
	out.Partition = p.Index
	out.Leader = -1
	out.LeaderEpoch = -1
	out.OfflineReplicas = []int32{}

	voters := p.Reassignment().Replicas
	readers := p.ReadOnlyNodes(voters) // Clients fetch only from listed replicas.
	out.Replicas = brokerIDs(append(voters, readers...))

	health := c.Health()
	for _, n := range out.Replicas {
		if !acceptsClients(health.Of(metadata.NodeID(n))) {
			out.OfflineReplicas = append(out.OfflineReplicas, n)
		}
	}

	leader := c.Leadership(p.RaftGroup)
	if !leader.Known || !acceptsClients(health.Of(leader.Node)) {
		out.ErrorCode = kerr.LeaderNotAvailable.Code
		out.ISR = []int32{}
		return out
	}

	out.Leader = int32(leader.Node)
	out.LeaderEpoch = leader.Epoch
	out.ISR = brokerIDs(leader.InSync)

	// List read-only replicas only if all voters are in sync. Otherwise they would appear to count
	// toward min.insync.replicas.
	allVotersInSync := len(leader.InSync)+len(readers) == len(out.Replicas)
	if len(readers) > 0 && allVotersInSync {
		liveReaders := slices.DeleteFunc(readers, func(n metadata.NodeID) bool { return !c.Alive(n) })
		out.ISR = brokerIDs(slices.Concat(leader.InSync, liveReaders))
	}
	return out
}
