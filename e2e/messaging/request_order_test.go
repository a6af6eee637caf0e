package messaging

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// All requests concern the same few objects, so that almost any reordering changes a result.
const (
	orderAdminTopic = "managed"
	orderDataTopic  = "records"
	orderGroup      = "readers"
)

var orderTimeoutMillis = int32(polltest.HangTimeout.Milliseconds())

// orderedRequest builds a request from a small random number.
type orderedRequest func(n int32) kmsg.Request

var adminWrites = []orderedRequest{
	func(n int32) kmsg.Request {
		topic := kmsg.CreateTopicsRequestTopic{Topic: orderAdminTopic, NumPartitions: n, ReplicationFactor: -1}
		return &kmsg.CreateTopicsRequest{
			Version: 4, TimeoutMillis: orderTimeoutMillis, Topics: []kmsg.CreateTopicsRequestTopic{topic},
		}
	},
	func(int32) kmsg.Request {
		return &kmsg.DeleteTopicsRequest{Version: 3, TimeoutMillis: orderTimeoutMillis, TopicNames: []string{orderAdminTopic}}
	},
	func(n int32) kmsg.Request {
		topic := kmsg.CreatePartitionsRequestTopic{Topic: orderAdminTopic, Count: n + 1}
		return &kmsg.CreatePartitionsRequest{
			Version: 1, TimeoutMillis: orderTimeoutMillis, Topics: []kmsg.CreatePartitionsRequestTopic{topic},
		}
	},
	func(n int32) kmsg.Request {
		config := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "retention.ms", Value: new(fmt.Sprint(n, "000000"))}
		return &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: orderAdminTopic,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{config},
		}}}
	},
	func(int32) kmsg.Request {
		return &kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: orderAdminTopic,
			ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral, Principal: "User:alice", Host: "*",
			Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		}}}
	},
	func(int32) kmsg.Request {
		return &kmsg.DeleteACLsRequest{Version: 1, Filters: []kmsg.DeleteACLsRequestFilter{{
			ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}}}
	},
}

var adminReads = []orderedRequest{
	func(int32) kmsg.Request {
		return &kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{{Topic: new(orderAdminTopic)}}}
	},
	func(int32) kmsg.Request {
		return &kmsg.DescribeConfigsRequest{Version: 1, Resources: []kmsg.DescribeConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: orderAdminTopic, ConfigNames: []string{"retention.ms"},
		}}}
	},
	func(int32) kmsg.Request {
		return &kmsg.DescribeACLsRequest{
			Version: 1, ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}
	},
}

// produceToBoth appends to both partitions. Like the Java producer, it varies their order.
func produceToBoth(n int32) kmsg.Request {
	return orderedProduce(make([]batch.Record, n), n%2, 1-n%2)
}

var dataWrites = []orderedRequest{
	produceToBoth,
	func(int32) kmsg.Request {
		return &kmsg.DeleteRecordsRequest{Version: 1, TimeoutMillis: orderTimeoutMillis, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: orderDataTopic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}},
		}}
	},
	func(n int32) kmsg.Request { return commitRequest(0, int64(n)) },
	func(int32) kmsg.Request {
		return &kmsg.OffsetDeleteRequest{Group: orderGroup, Topics: []kmsg.OffsetDeleteRequestTopic{
			{Topic: orderDataTopic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}},
		}}
	},
}

var dataReads = []orderedRequest{
	func(int32) kmsg.Request { return listOffsetRequest(-1) },
	func(int32) kmsg.Request { return listOffsetRequest(-2) },
	func(int32) kmsg.Request {
		return &kmsg.OffsetFetchRequest{
			Version: 5, Group: orderGroup, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: orderDataTopic, Partitions: []int32{0}}},
		}
	},
}

// orderedProduce returns a request that appends the records to each of the partitions.
func orderedProduce(records []batch.Record, partitions ...int32) kmsg.Request {
	topic := kmsg.ProduceRequestTopic{Topic: orderDataTopic}
	for _, p := range partitions {
		partition := kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch.Build(records)}
		topic.Partitions = append(topic.Partitions, partition)
	}
	return &kmsg.ProduceRequest{
		Version: 7, Acks: -1, TimeoutMillis: orderTimeoutMillis, Topics: []kmsg.ProduceRequestTopic{topic},
	}
}

// exhaustProducerQuota sets a quota and uses up its burst allowance of ten seconds. The quota then
// throttles each small Produce request for a few milliseconds.
func exhaustProducerQuota(t *testing.T, client *rawTxnClient) {
	const bytesPerSecond = 100_000
	altered := client.roundTrip(&kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
		Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "client-id"}},
		Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: bytesPerSecond}},
	}}}, 0).(*kmsg.AlterClientQuotasResponse)
	if code := altered.Entries[0].ErrorCode; code != 0 {
		t.Fatalf("set the quota: got error code %d, want 0", code)
	}

	burst := orderedProduce([]batch.Record{{Value: make([]byte, 10*bytesPerSecond)}}, 0)
	if code := client.roundTrip(burst, 7).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode; code != 0 {
		t.Fatalf("use the burst allowance: got error code %d, want 0", code)
	}
}

func commitRequest(partition int32, offset int64) kmsg.Request {
	return &kmsg.OffsetCommitRequest{Version: 5, Group: orderGroup, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: orderDataTopic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset}}},
	}}
}

func listOffsetRequest(timestamp int64) kmsg.Request {
	return &kmsg.ListOffsetsRequest{Version: 3, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: orderDataTopic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Timestamp: timestamp}}},
	}}
}

// orderedResult describes the parts of a response that depend only on the earlier requests.
func orderedResult(response kmsg.Response) string {
	switch r := response.(type) {
	case *kmsg.MetadataResponse:
		return fmt.Sprintf("error %d, %d partitions", r.Topics[0].ErrorCode, len(r.Topics[0].Partitions))
	case *kmsg.CreateTopicsResponse:
		return fmt.Sprint("error ", r.Topics[0].ErrorCode)
	case *kmsg.ProduceResponse:
		r.ThrottleMillis = 0
		return fmt.Sprintf("%q", r.AppendTo(nil))
	default:
		return fmt.Sprintf("%q", response.AppendTo(nil))
	}
}

// dialOrderCluster starts a cluster, and connects to its last node. In a larger cluster, that node
// usually forwards administrative requests to the metadata leader.
func dialOrderCluster(t *testing.T, nodes int) *rawTxnClient {
	c := troupetest.Start(t, troupetest.Nodes(nodes), troupetest.Topic(orderDataTopic, 2),
		troupetest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		troupetest.Setting("super.users", "User:ANONYMOUS"))

	// The offset of the second partition keeps the group alive.
	client := dialTxn(t, c.Address(c.CoordinatorOf(orderGroup)))
	code := retryTransient(func() int16 {
		return client.roundTrip(commitRequest(1, 0), 5).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	})
	if code != 0 {
		t.Fatalf("first commit: got error code %d, want 0", code)
	}
	return dialTxn(t, c.Address(nodes))
}

// A client that sends all requests at once gets the same responses and final state as a client
// that awaits each response.
func TestPipelinedRequestsTakeEffectInOrder(t *testing.T) {
	tests := []struct {
		name          string
		nodes         int
		writes, reads []orderedRequest
		hasQuota      bool
	}{
		{name: "one node", nodes: 1, writes: slices.Concat(adminWrites, dataWrites), reads: slices.Concat(adminReads, dataReads)},
		{name: "three nodes", nodes: 3, writes: adminWrites, reads: adminReads},
		{name: "producer quota", nodes: 1, writes: []orderedRequest{produceToBoth}, reads: dataReads, hasQuota: true},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(longtest.Seed(t), 0))

			// Repetitions form pipelines. The last requests read the final state.
			var requests []kmsg.Request
			choices := slices.Concat(test.writes, test.reads)
			for range longtest.Size(100, 300) {
				build := choices[random.IntN(len(choices))]
				for range 1 + random.IntN(3) {
					requests = append(requests, build(1+random.Int32N(3)))
				}
			}
			for _, build := range test.reads {
				requests = append(requests, build(0))
			}

			pipelining, awaiting := dialOrderCluster(t, test.nodes), dialOrderCluster(t, test.nodes)
			if test.hasQuota {
				exhaustProducerQuota(t, awaiting)
				exhaustProducerQuota(t, pipelining)
			}
			pipelining.send(requests...)

			for i, r := range requests {
				want := orderedResult(awaiting.roundTrip(r, r.GetVersion()))
				if got := orderedResult(pipelining.receive(r)); got != want {
					t.Fatalf("request %d (%s): got %s when pipelined, want %s", i, kmsg.NameForKey(r.Key()), got, want)
				}
			}
		})
	}
}
