package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

// Rights of the table, by Kafka 4.4's list of operations and resources on protocols.
var (
	alterOnCluster            = Right{authz.Alter, authz.Cluster}
	alterConfigsOnCluster     = Right{authz.AlterConfigs, authz.Cluster}
	clusterActionOnCluster    = Right{authz.ClusterAction, authz.Cluster}
	createOnCluster           = Right{authz.Create, authz.Cluster}
	deleteOnCluster           = Right{authz.Delete, authz.Cluster}
	describeOnCluster         = Right{authz.Describe, authz.Cluster}
	describeConfigsOnCluster  = Right{authz.DescribeConfigs, authz.Cluster}
	idempotentWriteOnCluster  = Right{authz.IdempotentWrite, authz.Cluster}
	alterConfigsOnGroup       = Right{authz.AlterConfigs, authz.Group}
	describeConfigsOnGroup    = Right{authz.DescribeConfigs, authz.Group}
	deleteOnGroup             = Right{authz.Delete, authz.Group}
	describeOnGroup           = Right{authz.Describe, authz.Group}
	readOnGroup               = Right{authz.Read, authz.Group}
	alterOnTopic              = Right{authz.Alter, authz.Topic}
	alterConfigsOnTopic       = Right{authz.AlterConfigs, authz.Topic}
	createOnTopic             = Right{authz.Create, authz.Topic}
	deleteOnTopic             = Right{authz.Delete, authz.Topic}
	describeOnTopic           = Right{authz.Describe, authz.Topic}
	describeConfigsOnTopic    = Right{authz.DescribeConfigs, authz.Topic}
	readOnTopic               = Right{authz.Read, authz.Topic}
	writeOnTopic              = Right{authz.Write, authz.Topic}
	describeOnTransactionalID = Right{authz.Describe, authz.TransactionalID}
	describeOnToken           = Right{authz.Describe, authz.DelegationToken}
	createTokensOnUser        = Right{authz.CreateTokens, authz.User}
	describeTokensOnUser      = Right{authz.DescribeTokens, authz.User}
	writeOnTransactionalID    = Right{authz.Write, authz.TransactionalID}
)

// apis is the table. What no right is named for is for everybody, or, as delegation tokens, for
// whom they belong to.
var apis = []API{
	{Key: kmsg.Produce, Min: 3, Max: 13, Needs: needs(writeOnTopic), bind: plain(produce)},
	{Key: kmsg.Fetch, Min: 4, Max: 18, Needs: needs(readOnTopic), Also: needs(clusterActionOnCluster), Waits: true, bind: func(t *Table) func(*Call) { return t.sessions.fetch }},
	{Key: kmsg.ListOffsets, Min: 1, Max: 11, Needs: needs(describeOnTopic), bind: plain(listOffsets)},
	{Key: kmsg.Metadata, Max: 13, Needs: needs(describeOnTopic), Also: []Need{{createOnCluster, createOnTopic}, {describeOnCluster}}, bind: plain(clusterMetadata)},
	{Key: kmsg.OffsetCommit, Min: 2, Max: 10, Needs: needs(readOnGroup, readOnTopic), bind: plain(offsetCommit)},
	{Key: kmsg.OffsetFetch, Min: 1, Max: 10, Needs: needs(describeOnGroup, describeOnTopic), bind: plain(offsetFetch)},
	{Key: kmsg.FindCoordinator, Max: 6, Needs: needs(describeOnGroup), Also: needs(describeOnTransactionalID), bind: plain(findCoordinator)},
	{Key: kmsg.JoinGroup, Max: 9, Needs: needs(readOnGroup), Waits: true, bind: seeing(joinGroup)},
	{Key: kmsg.Heartbeat, Max: 4, Needs: needs(readOnGroup), bind: seeing(heartbeat)},
	{Key: kmsg.LeaveGroup, Max: 5, Needs: needs(readOnGroup), bind: plain(leaveGroup)},
	{Key: kmsg.SyncGroup, Max: 5, Needs: needs(readOnGroup), Waits: true, bind: plain(syncGroup)},
	{Key: kmsg.DescribeGroups, Max: 6, Needs: needs(describeOnGroup), bind: plain(describeGroups)},
	{Key: kmsg.ListGroups, Max: 5, Needs: []Need{{describeOnCluster, describeOnGroup}}, bind: plain(listGroups)},
	{Key: kmsg.SASLHandshake, Max: 1, bind: plain(saslHandshake)},
	{Key: kmsg.ApiVersions, Max: 5, bind: func(t *Table) func(*Call) { return t.apiVersions }},
	{Key: kmsg.CreateTopics, Min: 2, Max: 7, Needs: []Need{{createOnCluster, createOnTopic}}, Also: needs(describeConfigsOnTopic), bind: plain(createTopics)},
	{Key: kmsg.DeleteTopics, Min: 1, Max: 6, Needs: []Need{{deleteOnCluster, deleteOnTopic}}, bind: plain(deleteTopics)},
	{Key: kmsg.DeleteRecords, Max: 2, Needs: needs(deleteOnTopic), bind: plain(deleteRecords)},
	{Key: kmsg.InitProducerID, Max: 5, Needs: []Need{{idempotentWriteOnCluster, writeOnTopic}}, Also: needs(writeOnTransactionalID), bind: func(t *Table) func(*Call) { return t.ids.initProducerID }},
	{Key: kmsg.OffsetForLeaderEpoch, Min: 2, Max: 4, Needs: []Need{{clusterActionOnCluster, describeOnTopic}}, bind: plain(offsetForLeaderEpoch)},
	{Key: kmsg.AddPartitionsToTxn, Max: 5, Needs: needs(writeOnTransactionalID, writeOnTopic), Also: needs(clusterActionOnCluster), bind: plain(addPartitionsToTxn)},
	{Key: kmsg.AddOffsetsToTxn, Max: 4, Needs: needs(writeOnTransactionalID, readOnGroup), bind: plain(addOffsetsToTxn)},
	{Key: kmsg.EndTxn, Max: 5, Needs: needs(writeOnTransactionalID), bind: plain(endTxn)},
	{Key: kmsg.WriteTxnMarkers, Min: 1, Max: 2, Needs: []Need{{alterOnCluster, clusterActionOnCluster}}, bind: plain(writeTxnMarkers)},
	{Key: kmsg.TxnOffsetCommit, Max: 6, Needs: needs(writeOnTransactionalID, readOnGroup, readOnTopic), bind: plain(txnOffsetCommit)},
	{Key: kmsg.DescribeACLs, Min: 1, Max: 3, Needs: needs(describeOnCluster), bind: plain(describeACLs)},
	{Key: kmsg.CreateACLs, Min: 1, Max: 3, Needs: needs(alterOnCluster), bind: plain(createACLs)},
	{Key: kmsg.DeleteACLs, Min: 1, Max: 3, Needs: needs(alterOnCluster), bind: plain(deleteACLs)},
	{Key: kmsg.DescribeConfigs, Min: 1, Max: 4, Needs: needs(describeConfigsOnCluster, describeConfigsOnTopic), Also: needs(describeConfigsOnGroup), bind: plain(describeConfigs)},
	{Key: kmsg.AlterConfigs, Max: 2, Needs: needs(alterConfigsOnCluster, alterConfigsOnTopic), Also: needs(alterConfigsOnGroup), bind: plain(alterConfigs)},
	{Key: kmsg.AlterReplicaLogDirs, Min: 1, Max: 2, Needs: needs(alterOnCluster), bind: plain(alterReplicaLogDirs)},
	{Key: kmsg.DescribeLogDirs, Min: 1, Max: 5, Needs: needs(describeOnCluster), bind: plain(describeLogDirs)},
	{Key: kmsg.SASLAuthenticate, Max: 2, bind: plain(saslAuthenticate)},
	{Key: kmsg.CreatePartitions, Max: 3, Needs: needs(alterOnTopic), bind: plain(createPartitions)},
	{Key: kmsg.CreateDelegationToken, Min: 1, Max: 3, Also: needs(createTokensOnUser), bind: plain(createDelegationToken)},
	{Key: kmsg.RenewDelegationToken, Min: 1, Max: 2, bind: plain(renewDelegationToken)},
	{Key: kmsg.ExpireDelegationToken, Min: 1, Max: 2, Also: needs(alterOnCluster), bind: plain(expireDelegationToken)},
	{Key: kmsg.DescribeDelegationToken, Min: 1, Max: 3, Also: []Need{{describeOnToken, describeTokensOnUser}}, bind: plain(describeDelegationToken)},
	{Key: kmsg.DeleteGroups, Max: 3, Needs: needs(deleteOnGroup), bind: plain(deleteGroups)},
	{Key: kmsg.ElectLeaders, Max: 2, Needs: needs(alterOnCluster), bind: plain(electLeaders)},
	{Key: kmsg.IncrementalAlterConfigs, Max: 1, Needs: needs(alterConfigsOnCluster, alterConfigsOnTopic), Also: needs(alterConfigsOnGroup), bind: plain(incrementalAlterConfigs)},
	{Key: kmsg.AlterPartitionAssignments, Max: 1, Needs: needs(alterOnCluster), bind: plain(alterPartitionAssignments)},
	{Key: kmsg.ListPartitionReassignments, Needs: needs(describeOnCluster), bind: plain(listPartitionReassignments)},
	{Key: kmsg.OffsetDelete, Needs: needs(deleteOnGroup, readOnTopic), bind: plain(offsetDelete)},
	{Key: kmsg.DescribeClientQuotas, Max: 1, Needs: needs(describeConfigsOnCluster), bind: plain(describeClientQuotas)},
	{Key: kmsg.AlterClientQuotas, Max: 1, Needs: needs(alterConfigsOnCluster), bind: plain(alterClientQuotas)},
	{Key: kmsg.DescribeUserSCRAMCredentials, Needs: needs(describeOnCluster), bind: plain(describeUserSCRAMCredentials)},
	{Key: kmsg.AlterUserSCRAMCredentials, Needs: needs(alterOnCluster), bind: plain(alterUserSCRAMCredentials)},
	{Key: kmsg.DescribeQuorum, Max: 2, Needs: needs(describeOnCluster), bind: plain(describeQuorum)},
	{Key: kmsg.UpdateFeatures, Max: 2, Needs: needs(alterOnCluster), bind: plain(updateFeatures)},
	{Key: kmsg.DescribeCluster, Max: 2, Also: needs(describeOnCluster), bind: plain(describeCluster)},
	{Key: kmsg.DescribeProducers, Needs: needs(readOnTopic), bind: plain(describeProducers)},
	{Key: kmsg.UnregisterBroker, Needs: needs(alterOnCluster), bind: plain(unregisterBroker)},
	{Key: kmsg.DescribeTransactions, Needs: needs(describeOnTransactionalID), bind: plain(describeTransactions)},
	{Key: kmsg.ListTransactions, Max: 2, Needs: needs(describeOnTransactionalID), bind: plain(listTransactions)},
	{Key: kmsg.ConsumerGroupHeartbeat, Max: 1, Needs: needs(readOnGroup, describeOnTopic), bind: seeing(consumerGroupHeartbeat)},
	{Key: kmsg.ConsumerGroupDescribe, Max: 1, Needs: needs(describeOnGroup), Also: needs(describeOnTopic), bind: plain(consumerGroupDescribe)},
	{Key: kmsg.GetTelemetrySubscriptions, Receiver: true, bind: plain(getTelemetrySubscriptions)},
	{Key: kmsg.PushTelemetry, Receiver: true, bind: plain(pushTelemetry)},
	{Key: kmsg.ListConfigResources, Max: 1, Needs: needs(describeConfigsOnCluster), bind: plain(listConfigResources)},
	{Key: kmsg.DescribeTopicPartitions, Needs: needs(describeOnTopic), bind: plain(describeTopicPartitions)},
	{Key: kmsg.ShareGroupHeartbeat, Min: 1, Max: 1, Needs: needs(readOnGroup, describeOnTopic), bind: seeing(shareGroupHeartbeat)},
	{Key: kmsg.ShareGroupDescribe, Min: 1, Max: 1, Needs: needs(describeOnGroup), Also: needs(describeOnTopic), bind: plain(shareGroupDescribe)},
	{Key: kmsg.ShareFetch, Min: 1, Max: 2, Needs: needs(readOnGroup, readOnTopic), Waits: true, bind: func(t *Table) func(*Call) { return t.sharing.fetch }},
	{Key: kmsg.ShareAcknowledge, Min: 1, Max: 2, Needs: needs(readOnGroup, readOnTopic), bind: func(t *Table) func(*Call) { return t.sharing.acknowledge }},
	{Key: kmsg.AddRaftVoter, Max: 1, Needs: needs(alterOnCluster), bind: plain(addRaftVoter)},
	{Key: kmsg.RemoveRaftVoter, Needs: needs(alterOnCluster), bind: plain(removeRaftVoter)},
	{Key: kmsg.StreamsGroupHeartbeat, Max: 1, Needs: needs(readOnGroup, describeOnTopic), Also: []Need{{createOnCluster, createOnTopic}}, bind: seeing(streamsGroupHeartbeat)},
	{Key: kmsg.StreamsGroupDescribe, Max: 1, Needs: needs(describeOnGroup), Also: needs(describeOnTopic), bind: plain(streamsGroupDescribe)},
	{Key: kmsg.DescribeShareGroupOffsets, Max: 1, Needs: needs(describeOnGroup, describeOnTopic), bind: plain(describeShareGroupOffsets)},
	{Key: kmsg.AlterShareGroupOffsets, Needs: needs(readOnGroup, readOnTopic), bind: plain(alterShareGroupOffsets)},
	{Key: kmsg.DeleteShareGroupOffsets, Needs: needs(deleteOnGroup, readOnTopic), bind: plain(deleteShareGroupOffsets)},
	{Key: kmsg.StreamsGroupTopologyDescriptionUpdate, Needs: needs(readOnGroup), bind: plain(streamsGroupTopologyDescriptionUpdate)},
}
