package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

// The permissions used by apis, following Kafka 4.4's table of operations and resources per API.
var (
	alterOnCluster            = Permission{Operation: authz.Alter, Kind: authz.Cluster}
	alterConfigsOnCluster     = Permission{Operation: authz.AlterConfigs, Kind: authz.Cluster}
	clusterActionOnCluster    = Permission{Operation: authz.ClusterAction, Kind: authz.Cluster}
	createOnCluster           = Permission{Operation: authz.Create, Kind: authz.Cluster}
	deleteOnCluster           = Permission{Operation: authz.Delete, Kind: authz.Cluster}
	describeOnCluster         = Permission{Operation: authz.Describe, Kind: authz.Cluster}
	describeConfigsOnCluster  = Permission{Operation: authz.DescribeConfigs, Kind: authz.Cluster}
	idempotentWriteOnCluster  = Permission{Operation: authz.IdempotentWrite, Kind: authz.Cluster}
	alterConfigsOnGroup       = Permission{Operation: authz.AlterConfigs, Kind: authz.Group}
	describeConfigsOnGroup    = Permission{Operation: authz.DescribeConfigs, Kind: authz.Group}
	deleteOnGroup             = Permission{Operation: authz.Delete, Kind: authz.Group}
	describeOnGroup           = Permission{Operation: authz.Describe, Kind: authz.Group}
	readOnGroup               = Permission{Operation: authz.Read, Kind: authz.Group}
	alterOnTopic              = Permission{Operation: authz.Alter, Kind: authz.Topic}
	alterConfigsOnTopic       = Permission{Operation: authz.AlterConfigs, Kind: authz.Topic}
	createOnTopic             = Permission{Operation: authz.Create, Kind: authz.Topic}
	deleteOnTopic             = Permission{Operation: authz.Delete, Kind: authz.Topic}
	describeOnTopic           = Permission{Operation: authz.Describe, Kind: authz.Topic}
	describeConfigsOnTopic    = Permission{Operation: authz.DescribeConfigs, Kind: authz.Topic}
	readOnTopic               = Permission{Operation: authz.Read, Kind: authz.Topic}
	writeOnTopic              = Permission{Operation: authz.Write, Kind: authz.Topic}
	describeOnTransactionalID = Permission{Operation: authz.Describe, Kind: authz.TransactionalID}
	describeOnToken           = Permission{Operation: authz.Describe, Kind: authz.DelegationToken}
	createTokensOnUser        = Permission{Operation: authz.CreateTokens, Kind: authz.User}
	describeTokensOnUser      = Permission{Operation: authz.DescribeTokens, Kind: authz.User}
	writeOnTransactionalID    = Permission{Operation: authz.Write, Kind: authz.TransactionalID}
)

// apis lists the supported APIs. An API with no required permission is open to all clients or, as
// with delegation tokens, checks ownership.
var apis = []API{
	{Key: kmsg.Produce, Min: 3, Max: 13, Required: requireAll(writeOnTopic), bind: bindFunc(produce)},
	{
		Key:         kmsg.Fetch,
		Min:         4,
		Max:         18,
		Required:    requireAll(readOnTopic),
		Conditional: requireAll(clusterActionOnCluster),
		LongPoll:    true,
		bind:        func(t *Table) func(*Call) { return t.sessions.fetch },
	},
	{Key: kmsg.ListOffsets, Min: 1, Max: 11, Required: requireAll(describeOnTopic), bind: bindFunc(listOffsets)},
	{
		Key:         kmsg.Metadata,
		Max:         13,
		Required:    requireAll(describeOnTopic),
		Conditional: []Requirement{{createOnCluster, createOnTopic}, {describeOnCluster}},
		bind:        bindFunc(clusterMetadata),
	},
	{
		Key:      kmsg.OffsetCommit,
		Min:      2,
		Max:      10,
		Required: requireAll(readOnGroup, readOnTopic),
		bind:     bindFunc(offsetCommit),
	},
	{
		Key:      kmsg.OffsetFetch,
		Min:      1,
		Max:      10,
		Required: requireAll(describeOnGroup, describeOnTopic),
		bind:     bindFunc(offsetFetch),
	},
	{
		Key:         kmsg.FindCoordinator,
		Max:         6,
		Required:    requireAll(describeOnGroup),
		Conditional: requireAll(describeOnTransactionalID),
		bind:        bindFunc(findCoordinator),
	},
	{
		Key:      kmsg.JoinGroup,
		Max:      9,
		Required: requireAll(readOnGroup),
		LongPoll: true,
		bind:     bindWithTopicTracker(joinGroup),
	},
	{Key: kmsg.Heartbeat, Max: 4, Required: requireAll(readOnGroup), bind: bindWithTopicTracker(heartbeat)},
	{Key: kmsg.LeaveGroup, Max: 5, Required: requireAll(readOnGroup), bind: bindFunc(leaveGroup)},
	{Key: kmsg.SyncGroup, Max: 5, Required: requireAll(readOnGroup), LongPoll: true, bind: bindFunc(syncGroup)},
	{Key: kmsg.DescribeGroups, Max: 6, Required: requireAll(describeOnGroup), bind: bindFunc(describeGroups)},
	{
		Key:      kmsg.ListGroups,
		Max:      5,
		Required: []Requirement{{describeOnCluster, describeOnGroup}},
		bind:     bindListing(listGroups),
	},
	{Key: kmsg.SASLHandshake, Max: 1, bind: bindFunc(saslHandshake)},
	{Key: kmsg.ApiVersions, Max: 5, bind: func(t *Table) func(*Call) { return t.apiVersions }},
	{
		Key:         kmsg.CreateTopics,
		Min:         2,
		Max:         7,
		Required:    []Requirement{{createOnCluster, createOnTopic}},
		Conditional: requireAll(describeConfigsOnTopic),
		bind:        bindFunc(createTopics),
	},
	{
		Key:      kmsg.DeleteTopics,
		Min:      1,
		Max:      6,
		Required: []Requirement{{deleteOnCluster, deleteOnTopic}},
		bind:     bindFunc(deleteTopics),
	},
	{Key: kmsg.DeleteRecords, Max: 2, Required: requireAll(deleteOnTopic), bind: bindFunc(deleteRecords)},
	{
		Key:         kmsg.InitProducerID,
		Max:         5,
		Required:    []Requirement{{idempotentWriteOnCluster, writeOnTopic}},
		Conditional: requireAll(writeOnTransactionalID),
		bind:        bindFunc(initProducerID),
	},
	{
		Key:      kmsg.OffsetForLeaderEpoch,
		Min:      2,
		Max:      4,
		Required: []Requirement{{clusterActionOnCluster, describeOnTopic}},
		bind:     bindFunc(offsetForLeaderEpoch),
	},
	{
		Key:         kmsg.AddPartitionsToTxn,
		Max:         5,
		Required:    requireAll(writeOnTransactionalID, writeOnTopic),
		Conditional: requireAll(clusterActionOnCluster),
		bind:        bindFunc(addPartitionsToTxn),
	},
	{
		Key:      kmsg.AddOffsetsToTxn,
		Max:      4,
		Required: requireAll(writeOnTransactionalID, readOnGroup),
		bind:     bindFunc(addOffsetsToTxn),
	},
	{Key: kmsg.EndTxn, Max: 5, Required: requireAll(writeOnTransactionalID), bind: bindFunc(endTxn)},
	{
		Key:      kmsg.WriteTxnMarkers,
		Min:      1,
		Max:      2,
		Required: []Requirement{{alterOnCluster, clusterActionOnCluster}},
		bind:     bindFunc(writeTxnMarkers),
	},
	{
		Key:      kmsg.TxnOffsetCommit,
		Max:      6,
		Required: requireAll(writeOnTransactionalID, readOnGroup, readOnTopic),
		bind:     bindFunc(txnOffsetCommit),
	},
	{Key: kmsg.DescribeACLs, Min: 1, Max: 3, Required: requireAll(describeOnCluster), bind: bindFunc(describeACLs)},
	{Key: kmsg.CreateACLs, Min: 1, Max: 3, Required: requireAll(alterOnCluster), bind: bindFunc(createACLs)},
	{Key: kmsg.DeleteACLs, Min: 1, Max: 3, Required: requireAll(alterOnCluster), bind: bindFunc(deleteACLs)},
	{
		Key:         kmsg.DescribeConfigs,
		Min:         1,
		Max:         4,
		Required:    requireAll(describeConfigsOnCluster, describeConfigsOnTopic),
		Conditional: requireAll(describeConfigsOnGroup),
		bind:        bindFunc(describeConfigs),
	},
	{
		Key:         kmsg.AlterConfigs,
		Max:         2,
		Required:    requireAll(alterConfigsOnCluster, alterConfigsOnTopic),
		Conditional: requireAll(alterConfigsOnGroup),
		bind:        bindFunc(alterConfigs),
	},
	{
		Key:      kmsg.AlterReplicaLogDirs,
		Min:      1,
		Max:      2,
		Required: requireAll(alterOnCluster),
		bind:     bindFunc(alterReplicaLogDirs),
	},
	{
		Key:      kmsg.DescribeLogDirs,
		Min:      1,
		Max:      5,
		Required: requireAll(describeOnCluster),
		bind:     bindFunc(describeLogDirs),
	},
	{Key: kmsg.SASLAuthenticate, Max: 2, bind: bindFunc(saslAuthenticate)},
	{Key: kmsg.CreatePartitions, Max: 3, Required: requireAll(alterOnTopic), bind: bindFunc(createPartitions)},
	{
		Key:         kmsg.CreateDelegationToken,
		Min:         1,
		Max:         3,
		Conditional: requireAll(createTokensOnUser),
		bind:        bindFunc(createDelegationToken),
	},
	{Key: kmsg.RenewDelegationToken, Min: 1, Max: 2, bind: bindFunc(renewDelegationToken)},
	{
		Key:         kmsg.ExpireDelegationToken,
		Min:         1,
		Max:         2,
		Conditional: requireAll(alterOnCluster),
		bind:        bindFunc(expireDelegationToken),
	},
	{
		Key:         kmsg.DescribeDelegationToken,
		Min:         1,
		Max:         3,
		Conditional: []Requirement{{describeOnToken, describeTokensOnUser}},
		bind:        bindFunc(describeDelegationToken),
	},
	{Key: kmsg.DeleteGroups, Max: 3, Required: requireAll(deleteOnGroup), bind: bindFunc(deleteGroups)},
	{Key: kmsg.ElectLeaders, Max: 2, Required: requireAll(alterOnCluster), bind: bindFunc(electLeaders)},
	{
		Key:         kmsg.IncrementalAlterConfigs,
		Max:         1,
		Required:    requireAll(alterConfigsOnCluster, alterConfigsOnTopic),
		Conditional: requireAll(alterConfigsOnGroup),
		bind:        bindFunc(incrementalAlterConfigs),
	},
	{
		Key:      kmsg.AlterPartitionAssignments,
		Max:      1,
		Required: requireAll(alterOnCluster),
		bind:     bindFunc(alterPartitionAssignments),
	},
	{
		Key:      kmsg.ListPartitionReassignments,
		Required: requireAll(describeOnCluster),
		bind:     bindFunc(listPartitionReassignments),
	},
	{Key: kmsg.OffsetDelete, Required: requireAll(deleteOnGroup, readOnTopic), bind: bindFunc(offsetDelete)},
	{
		Key:      kmsg.DescribeClientQuotas,
		Max:      1,
		Required: requireAll(describeConfigsOnCluster),
		bind:     bindFunc(describeClientQuotas),
	},
	{
		Key:      kmsg.AlterClientQuotas,
		Max:      1,
		Required: requireAll(alterConfigsOnCluster),
		bind:     bindFunc(alterClientQuotas),
	},
	{
		Key:      kmsg.DescribeUserSCRAMCredentials,
		Required: requireAll(describeOnCluster),
		bind:     bindFunc(describeUserSCRAMCredentials),
	},
	{
		Key:      kmsg.AlterUserSCRAMCredentials,
		Required: requireAll(alterOnCluster),
		bind:     bindFunc(alterUserSCRAMCredentials),
	},
	{Key: kmsg.DescribeQuorum, Max: 2, Required: requireAll(describeOnCluster), bind: bindFunc(describeQuorum)},
	{Key: kmsg.UpdateFeatures, Max: 2, Required: requireAll(alterOnCluster), bind: bindFunc(updateFeatures)},
	{Key: kmsg.DescribeCluster, Max: 2, Conditional: requireAll(describeOnCluster), bind: bindFunc(describeCluster)},
	{Key: kmsg.DescribeProducers, Required: requireAll(readOnTopic), bind: bindFunc(describeProducers)},
	{Key: kmsg.UnregisterBroker, Required: requireAll(alterOnCluster), bind: bindFunc(unregisterBroker)},
	{
		Key:      kmsg.DescribeTransactions,
		Required: requireAll(describeOnTransactionalID),
		bind:     bindFunc(describeTransactions),
	},
	{
		Key:      kmsg.ListTransactions,
		Max:      2,
		Required: requireAll(describeOnTransactionalID),
		bind:     bindListing(listTransactions),
	},
	{
		Key:      kmsg.ConsumerGroupHeartbeat,
		Max:      1,
		Required: requireAll(readOnGroup, describeOnTopic),
		bind:     bindWithTopicTracker(consumerGroupHeartbeat),
	},
	{
		Key:         kmsg.ConsumerGroupDescribe,
		Max:         1,
		Required:    requireAll(describeOnGroup),
		Conditional: requireAll(describeOnTopic),
		bind:        bindFunc(consumerGroupDescribe),
	},
	{Key: kmsg.GetTelemetrySubscriptions, RequiresMetricsReceiver: true, bind: bindFunc(getTelemetrySubscriptions)},
	{Key: kmsg.PushTelemetry, RequiresMetricsReceiver: true, bind: bindFunc(pushTelemetry)},
	{
		Key:      kmsg.ListConfigResources,
		Max:      1,
		Required: requireAll(describeConfigsOnCluster),
		bind:     bindFunc(listConfigResources),
	},
	{Key: kmsg.DescribeTopicPartitions, Required: requireAll(describeOnTopic), bind: bindFunc(describeTopicPartitions)},
	{
		Key:      kmsg.ShareGroupHeartbeat,
		Min:      1,
		Max:      1,
		Required: requireAll(readOnGroup, describeOnTopic),
		bind:     bindWithTopicTracker(shareGroupHeartbeat),
	},
	{
		Key:         kmsg.ShareGroupDescribe,
		Min:         1,
		Max:         1,
		Required:    requireAll(describeOnGroup),
		Conditional: requireAll(describeOnTopic),
		bind:        bindFunc(shareGroupDescribe),
	},
	{
		Key:      kmsg.ShareFetch,
		Min:      1,
		Max:      2,
		Required: requireAll(readOnGroup, readOnTopic),
		LongPoll: true,
		bind:     func(t *Table) func(*Call) { return t.shareSessions.fetch },
	},
	{
		Key:      kmsg.ShareAcknowledge,
		Min:      1,
		Max:      2,
		Required: requireAll(readOnGroup, readOnTopic),
		bind:     func(t *Table) func(*Call) { return t.shareSessions.acknowledge },
	},
	{Key: kmsg.AddRaftVoter, Max: 1, Required: requireAll(alterOnCluster), bind: bindFunc(addRaftVoter)},
	{Key: kmsg.RemoveRaftVoter, Required: requireAll(alterOnCluster), bind: bindFunc(removeRaftVoter)},
	{
		Key:         kmsg.StreamsGroupHeartbeat,
		Max:         1,
		Required:    requireAll(readOnGroup, describeOnTopic),
		Conditional: []Requirement{{createOnCluster, createOnTopic}},
		bind:        bindWithTopicTracker(streamsGroupHeartbeat),
	},
	{
		Key:         kmsg.StreamsGroupDescribe,
		Max:         1,
		Required:    requireAll(describeOnGroup),
		Conditional: requireAll(describeOnTopic),
		bind:        bindFunc(streamsGroupDescribe),
	},
	{
		Key:      kmsg.DescribeShareGroupOffsets,
		Max:      1,
		Required: requireAll(describeOnGroup, describeOnTopic),
		bind:     bindFunc(describeShareGroupOffsets),
	},
	{
		Key:      kmsg.AlterShareGroupOffsets,
		Required: requireAll(readOnGroup, readOnTopic),
		bind:     bindFunc(alterShareGroupOffsets),
	},
	{
		Key:      kmsg.DeleteShareGroupOffsets,
		Required: requireAll(deleteOnGroup, readOnTopic),
		bind:     bindFunc(deleteShareGroupOffsets),
	},
	{
		Key:      kmsg.StreamsGroupTopologyDescriptionUpdate,
		Required: requireAll(readOnGroup),
		bind:     bindFunc(streamsGroupTopologyDescriptionUpdate),
	},
}
