package handler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestListOffsetsRejectsUnsupportedTimestamps(t *testing.T) {
	c := followerCluster{Cluster: newFakeCluster(t, 3)}
	for timestamp, minVersion := range map[int64]int16{0: 1, -1: 1, -2: 1, -3: 7, -4: 8, -5: 9, -6: 11, -7: 12} {
		for version := int16(1); version <= 11; version++ {
			r := &kmsg.ListOffsetsRequest{Version: version, Topics: []kmsg.ListOffsetsRequestTopic{
				{Topic: "t", Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp}}},
			}}
			code := callHandler[*kmsg.ListOffsetsResponse](t, c, listOffsets, r).Topics[0].Partitions[0].ErrorCode
			if (code == kerr.UnsupportedVersion.Code) != (version < minVersion) {
				t.Errorf("timestamp %d, version %d: got %v", timestamp, version, kerr.ErrorForCode(code))
			}
		}
	}
}

func TestAddPartitionsToTxnV4ReportsUnattemptedPartitions(t *testing.T) {
	r := &kmsg.AddPartitionsToTxnRequest{Version: 4, Transactions: []kmsg.AddPartitionsToTxnRequestTransaction{
		{Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0, 1}}}},
	}}
	response := callHandler[*kmsg.AddPartitionsToTxnResponse](t, newFakeCluster(t, 3), addPartitionsToTxn, r)
	got := response.Transactions[0].Topics[0].Partitions
	if got[0].ErrorCode != kerr.OperationNotAttempted.Code || got[1].ErrorCode != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("got %+v, want OPERATION_NOT_ATTEMPTED and UNKNOWN_TOPIC_OR_PARTITION", got)
	}
}

func TestMetadataV0OmitsOfflineReplicas(t *testing.T) {
	c := newFakeCluster(t, 3)
	c.down = []metadata.NodeID{3}
	call := &Call{Request: &server.Request{}, Cluster: c}
	for version, want := range []string{"9 [1 2] [1 2]", "0 [1 2 3] [1 2 3]"} {
		p := call.describeTopic(c.Image(), kmsg.MetadataRequestTopic{Topic: kmsg.StringPtr("t")},
			&kmsg.MetadataRequest{Version: int16(version)}, nil, false).Partitions[0]
		if got := fmt.Sprint(p.ErrorCode, p.Replicas, p.ISR); got != want {
			t.Errorf("version %d: got error code, replicas and ISR %s, want %s", version, got, want)
		}
	}
}

// deletionDisabledCluster has delete.topic.enable=false.
type deletionDisabledCluster struct{ Cluster }

func (deletionDisabledCluster) Setting(name string) configdef.Value {
	return configdef.StoredValues(configdef.Broker, map[string]string{"delete.topic.enable": "false"})[name]
}

func TestDeleteTopicsDisabledErrorDependsOnVersion(t *testing.T) {
	c := deletionDisabledCluster{&limitedCluster{newFakeCluster(t, 3), 1000}}
	for version, want := range map[int16]*kerr.Error{2: kerr.InvalidRequest, 3: kerr.TopicDeletionDisabled} {
		r := &kmsg.DeleteTopicsRequest{Version: version, TopicNames: []string{"t"}}
		got := callHandler[*kmsg.DeleteTopicsResponse](t, c, deleteTopics, r).Topics[0]
		assertKafkaError(t, fmt.Sprint("version ", version), responseError(got.ErrorCode, got.ErrorMessage), want, "")
	}
}

func TestSCRAMDeletionValidatesUserAndMechanism(t *testing.T) {
	r := &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{
		{Name: "", Mechanism: 1}, {Name: "a", Mechanism: 9}, {Name: "b", Mechanism: 1},
	}}
	got := callHandler[*kmsg.AlterUserSCRAMCredentialsResponse](t, newFakeCluster(t, 3), alterUserSCRAMCredentials, r)
	want := []*kerr.Error{kerr.UnacceptableCredential, kerr.UnsupportedSaslMechanism, kerr.ResourceNotFound}
	for i := range want {
		u := got.Results[i]
		assertKafkaError(t, "user "+u.User, responseError(u.ErrorCode, u.ErrorMessage), want[i], "")
	}
}

func TestShareRenewalDisabledForGroup(t *testing.T) {
	c, id := newFakeCluster(t, 3), "g"
	c.mustSubmit(t, metadata.Command{AlterGroup: &metadata.AlterGroup{
		Group: id, Set: map[string]*string{"share.renew.acknowledge.enable": kmsg.StringPtr("false")},
	}})
	a := &shareAckState{call: &Call{Request: &server.Request{}, Cluster: c}}
	for _, ack := range []sharedelivery.AckType{sharedelivery.Renew, sharedelivery.Accept} {
		a.addAcks(topicIDPartition{}, []ackBatch{{AcknowledgeTypes: []int8{int8(ack)}}})
	}
	if err := a.validate(&id, &id, true); err != nil {
		t.Fatal(err)
	}
	assertKafkaError(t, "renew", a.acks[0].asError(), kerr.InvalidRecordState, "")
	assertKafkaError(t, "accept", a.acks[1].asError(), nil, "")
}

func TestDescribeShareGroupOffsetsOfUnknownGroup(t *testing.T) {
	r := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
		GroupID: "g", Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}},
	}}}
	got := callHandler[*kmsg.DescribeShareGroupOffsetsResponse](t, newFakeCluster(t, 3), func(c *Call) {
		c.groups = &fakeGroups{coord: group.New(group.Config{}, nil)}
		describeShareGroupOffsets(c)
	}, r).Groups[0]
	if got.ErrorCode != 0 || len(got.Topics) != 1 || got.Topics[0].Partitions[0].StartOffset != -1 {
		t.Errorf("got %+v, want one partition with start offset -1", got)
	}
}

func TestMergeAcquiredRanges(t *testing.T) {
	acquired := []sharedelivery.Batch{
		{First: 0, Last: 0, Count: 2}, {First: 1, Last: 2, Count: 1}, {First: 3, Last: 4, Count: 1},
		{First: 5, Last: 5, Count: 1}, {First: 7, Last: 7, Count: 1},
	}
	for _, tc := range []struct {
		request kmsg.ShareFetchRequest
		want    string
	}{
		{kmsg.ShareFetchRequest{BatchSize: 500}, "0-0 1-5 7-7"},
		{kmsg.ShareFetchRequest{BatchSize: 3}, "0-0 1-4 5-5 7-7"},
		{kmsg.ShareFetchRequest{BatchSize: 3, ShareAcquireMode: acquireModeRecordLimit}, "0-0 1-5 7-7"},
	} {
		var got []string
		for _, a := range mergeAcquiredRanges(&tc.request, acquired) {
			got = append(got, fmt.Sprintf("%d-%d", a.FirstOffset, a.LastOffset))
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("batch size %d: got %v, want %s", tc.request.BatchSize, got, tc.want)
		}
	}
}
