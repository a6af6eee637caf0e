package combined

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var background = context.Background()

// Coordinator types of FindCoordinator.
const (
	groupCoordinator = 0
	txnCoordinator   = 1
)

const (
	serverTimeoutMS = 5000
	noOffset        = -1
)

func (c client) leader(k source.Key) broker {
	layout, err := source.ReadLayout(background, c, []string{k.Topic})
	if err != nil {
		return broker{err: err}
	}
	p, err := layout.Locate(k)
	return broker{client: c, id: metadata.NodeID(p.Leader), err: err}
}

func (c client) coordinator(ctx context.Context, kind int8, key string) broker {
	r := kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: kind, CoordinatorKey: key}
	resp, err := r.RequestWith(ctx, c)
	if err != nil {
		return broker{err: err}
	}
	return broker{client: c, id: metadata.NodeID(resp.NodeID), err: kerr.ErrorForCode(resp.ErrorCode)}
}

// createTopic succeeds if the topic exists.
func (c client) createTopic(name string, partitions, replicas int, configs map[string]string) error {
	t := kmsg.CreateTopicsRequestTopic{
		Topic: name, NumPartitions: int32(partitions), ReplicationFactor: int16(replicas),
	}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		t.Configs = append(t.Configs,
			kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: kmsg.StringPtr(configs[key])})
	}

	r := kmsg.CreateTopicsRequest{TimeoutMillis: serverTimeoutMS, Topics: []kmsg.CreateTopicsRequestTopic{t}}
	resp, err := r.RequestWith(background, c)
	if err != nil {
		return err
	}
	return errorUnless(resp.Topics[0].ErrorCode, kerr.TopicAlreadyExists)
}

// deleteTopic succeeds if the topic does not exist.
func (c client) deleteTopic(name string) error {
	r := kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: serverTimeoutMS, TopicNames: []string{name}}
	resp, err := r.RequestWith(background, c)
	if err != nil {
		return err
	}
	return errorUnless(resp.Topics[0].ErrorCode, kerr.UnknownTopicOrPartition)
}

func errorUnless(code int16, ignored *kerr.Error) error {
	if code == ignored.Code {
		return nil
	}
	return kerr.ErrorForCode(code)
}

// configure changes the settings of a topic, or the cluster defaults if topic is empty.
func (c client) configure(topic string, configs map[string]string) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic,
	}
	if topic == "" {
		resource.ResourceType = kmsg.ConfigResourceTypeBroker
	}
	for _, key := range slices.Sorted(maps.Keys(configs)) {
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: kmsg.StringPtr(configs[key])})
	}

	r := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	resp, err := r.RequestWith(background, c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

func (c client) createACL(a metadata.ACL) error {
	r := kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceType(a.Kind), ResourceName: a.Name,
		ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern), Principal: a.Principal, Host: a.Host,
		Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission),
	}}}
	resp, err := r.RequestWith(background, c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Results[0].ErrorCode)
}

func (c client) deleteACL(a metadata.ACL) error {
	r := kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceType(a.Kind), ResourceName: &a.Name,
		ResourcePatternType: kmsg.ACLResourcePatternType(a.Pattern), Principal: &a.Principal, Host: &a.Host,
		Operation: kmsg.ACLOperation(a.Operation), PermissionType: kmsg.ACLPermissionType(a.Permission),
	}}}
	resp, err := r.RequestWith(background, c)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Results[0].ErrorCode)
}

// permissions returns the client's Read and Write permissions for a topic, as a bit set.
func (c client) permissions(topic string) (int32, error) {
	r := kmsg.MetadataRequest{
		Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}, IncludeTopicAuthorizedOperations: true,
	}
	resp, err := r.RequestWith(background, c)
	if err != nil {
		return 0, err
	}
	if t := resp.Topics[0]; t.ErrorCode != 0 {
		return 0, errorUnless(t.ErrorCode, kerr.TopicAuthorizationFailed)
	}
	return resp.Topics[0].AuthorizedOperations & (1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationWrite), nil
}

// producer is the identity and the sequence numbers of a producer.
type producer struct {
	txnID     *string
	id        int64
	epoch     int16
	sequences map[*log]int32
}

func (c client) initProducer(txnID *string) (*producer, error) {
	var to kmsg.Requestor = c
	if txnID != nil {
		to = c.coordinator(background, txnCoordinator, *txnID)
	}

	r := kmsg.NewPtrInitProducerIDRequest()
	r.Version = 5
	r.TransactionalID = txnID
	r.TransactionTimeoutMillis = 15_000
	resp, err := r.RequestWith(background, to)
	if err != nil {
		return nil, err
	}
	p := &producer{txnID: txnID, id: resp.ProducerID, epoch: resp.ProducerEpoch, sequences: map[*log]int32{}}
	return p, kerr.ErrorForCode(resp.ErrorCode)
}

// produce returns the base offset of the batch. It uses transaction version 2.
func (c client) produce(k source.Key, txnID *string, b batch.Batch) (int64, error) {
	r := kmsg.ProduceRequest{
		Version: 12, Acks: -1, TimeoutMillis: serverTimeoutMS, TransactionID: txnID,
		Topics: []kmsg.ProduceRequestTopic{{
			Topic: k.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: k.Index, Records: b}},
		}},
	}
	resp, err := r.RequestWith(background, c.leader(k))
	if err != nil {
		return 0, err
	}
	p := resp.Topics[0].Partitions[0]
	return p.BaseOffset, kerr.ErrorForCode(p.ErrorCode)
}

func (c client) endTransaction(p *producer, commit bool) error {
	r := kmsg.EndTxnRequest{
		Version: 5, TransactionalID: *p.txnID, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit,
	}
	resp, err := r.RequestWith(background, c.coordinator(background, txnCoordinator, *p.txnID))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (c client) deleteRecords(k source.Key, before int64) error {
	r := kmsg.DeleteRecordsRequest{TimeoutMillis: serverTimeoutMS, Topics: []kmsg.DeleteRecordsRequestTopic{{
		Topic: k.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: k.Index, Offset: before}},
	}}}
	resp, err := r.RequestWith(background, c.leader(k))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// fetch reads with the isolation level read_committed.
func (b broker) fetch(k source.Key, offset int64, maxBytes int32) (p kmsg.FetchResponseTopicPartition, err error) {
	at := kmsg.NewFetchRequestTopicPartition()
	at.Partition = k.Index
	at.FetchOffset = offset
	at.PartitionMaxBytes = maxBytes
	r := kmsg.NewPtrFetchRequest()
	r.Version = 12
	r.IsolationLevel = 1
	r.MinBytes = 1
	r.MaxWaitMillis = 500
	r.Topics = []kmsg.FetchRequestTopic{{Topic: k.Topic, Partitions: []kmsg.FetchRequestTopicPartition{at}}}

	resp, err := r.RequestWith(background, b)
	switch {
	case err != nil:
		return p, err
	case len(resp.Topics) == 0:
		return p, source.ErrOmitted
	}
	p = resp.Topics[0].Partitions[0]
	return p, kerr.ErrorForCode(p.ErrorCode)
}

func (b broker) bound(k source.Key, bound source.Bound) (int64, error) {
	o := source.ListOffsets(background, b, []source.Partition{{Key: k, Epoch: -1}}, bound)[k]
	return o.Offset, o.Err
}

// commit sets the offset of a consumer group or the start offset of a share group.
func (c client) commit(g *group, k source.Key, offset int64) error {
	to := c.coordinator(background, groupCoordinator, g.name)
	if g.share {
		r := kmsg.AlterShareGroupOffsetsRequest{GroupID: g.name, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic:      k.Topic,
			Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{Partition: k.Index, StartOffset: offset}},
		}}}
		resp, err := r.RequestWith(background, to)
		if err != nil {
			return err
		}
		if resp.ErrorCode != 0 {
			return kerr.ErrorForCode(resp.ErrorCode)
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	}

	r := kmsg.OffsetCommitRequest{Version: 8, Group: g.name, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
		Topic:      k.Topic,
		Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: k.Index, Offset: offset, LeaderEpoch: -1}},
	}}}
	resp, err := r.RequestWith(background, to)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// committed returns the offset at which a group resumes, or noOffset.
func (c client) committed(g *group, k source.Key) (int64, error) {
	to := c.coordinator(background, groupCoordinator, g.name)
	if g.share {
		return to.shareStart(g.name, k)
	}

	r := kmsg.OffsetFetchRequest{
		Version: 7, Group: g.name, RequireStable: true,
		Topics: []kmsg.OffsetFetchRequestTopic{{Topic: k.Topic, Partitions: []int32{k.Index}}},
	}
	resp, err := r.RequestWith(background, to)
	if err != nil {
		return noOffset, err
	}
	if resp.ErrorCode != 0 {
		return noOffset, errorUnless(resp.ErrorCode, kerr.GroupIDNotFound)
	}

	p := resp.Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

func (b broker) shareStart(group string, k source.Key) (int64, error) {
	r := kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: group,
		Topics:  []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: k.Topic, Partitions: []int32{k.Index}}},
	}}}
	resp, err := r.RequestWith(background, b)
	if err != nil {
		return noOffset, err
	}
	if code := resp.Groups[0].ErrorCode; code != 0 {
		return noOffset, errorUnless(code, kerr.GroupIDNotFound)
	}
	p := resp.Groups[0].Topics[0].Partitions[0]
	return p.StartOffset, kerr.ErrorForCode(p.ErrorCode)
}

func (c client) deleteGroup(name string) error {
	r := kmsg.DeleteGroupsRequest{Groups: []string{name}}
	resp, err := r.RequestWith(background, c.coordinator(background, groupCoordinator, name))
	if err != nil {
		return err
	}
	return errorUnless(resp.Groups[0].ErrorCode, kerr.GroupIDNotFound)
}
