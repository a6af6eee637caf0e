package records

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Peek reads what a partition's leader has at an offset, without waiting: some records, and the
// offset after what was looked at. A log has gaps: markers of transactions, and what compaction
// took.
func Peek(ctx context.Context, s *cli.Session, p kadm.PartitionDetail, id kadm.TopicID, offset int64) (records []*kgo.Record, next int64, err error) {
	answer, err := fetch(ctx, s, p, id, offset, 1)
	if err != nil {
		return nil, offset, err
	}
	read, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Topic: p.Topic, Partition: p.Partition, Offset: offset},
		answer, kgo.DefaultDecompressor(), nil)
	return read.Records, next, read.Err
}

// fetch asks a partition's leader for what it has at an offset, without waiting. However few bytes
// are asked for, the first batch comes whole.
func fetch(ctx context.Context, s *cli.Session, p kadm.PartitionDetail, id kadm.TopicID, offset int64, bytes int32) (*kmsg.FetchResponseTopicPartition, error) {
	request := kmsg.NewPtrFetchRequest()
	request.MaxBytes, request.MaxWaitMillis = 1<<20, 0
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = p.Topic, id
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = p.Partition, offset, bytes
	topic.Partitions = append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	answer, err := request.RequestWith(ctx, s.Client.Broker(int(p.Leader)))
	if err != nil {
		return nil, err
	}
	if len(answer.Topics) == 0 || len(answer.Topics[0].Partitions) == 0 {
		return nil, errors.New("its leader has left it out of the answer, as it does for a client beyond its quota: try again later")
	}
	return &answer.Topics[0].Partitions[0], nil
}
