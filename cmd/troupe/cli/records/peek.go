package records

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Peek fetches records at offset from the partition leader without waiting, and returns the next
// offset to fetch. The offset can advance without any records because of transaction markers or
// compaction.
func Peek(
	ctx context.Context, s *cli.Session, p kadm.PartitionDetail, id kadm.TopicID, offset int64,
) (records []*kgo.Record, next int64, err error) {
	resp, err := fetchPartition(ctx, s, p, id, offset, 1)
	if err != nil {
		return nil, offset, err
	}
	read, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		Topic: p.Topic, Partition: p.Partition, Offset: offset,
	},
		resp, kgo.DefaultDecompressor(), nil)
	return read.Records, next, read.Err
}

// fetchPartition sends a Fetch request to the partition leader, which waits for the object store
// but not for new records. The first batch is returned in full even if it exceeds maxBytes.
func fetchPartition(
	ctx context.Context, s *cli.Session, p kadm.PartitionDetail, id kadm.TopicID, offset int64, maxBytes int32,
) (*kmsg.FetchResponseTopicPartition, error) {
	request := kmsg.NewPtrFetchRequest()
	request.MaxBytes, request.MaxWaitMillis = 1<<20, 5000
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = p.Topic, id
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = p.Partition, offset, maxBytes
	topic.Partitions = append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	resp, err := request.RequestWith(ctx, s.Client.Broker(int(p.Leader)))
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, errors.New("the leader omitted the partition from its response, possibly because the client is " +
			"throttled: try again later")
	}
	return &resp.Topics[0].Partitions[0], nil
}
