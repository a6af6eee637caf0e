package records

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// Peek fetches records at offset from the partition leader without waiting, and returns the next
// offset to fetch. The offset can advance without any records because of transaction markers or
// compaction.
func Peek(
	ctx context.Context, s *cli.Session, d kadm.TopicDetail, partition int32, offset int64,
) (records []*kgo.Record, next int64, err error) {
	got, err := readRange(ctx, s, d, partition, offset, 1)
	if err != nil {
		return nil, offset, err
	}
	opts := kgo.ProcessFetchPartitionOpts{Topic: d.Topic, Partition: partition, Offset: offset}
	read, next := kgo.ProcessFetchPartition(opts, &got.FetchResponseTopicPartition, kgo.DefaultDecompressor(), nil)
	return read.Records, next, read.Err
}

// readRange reads about maxBytes at offset. An empty result is not an error, because compaction can
// remove the end of a range.
func readRange(
	ctx context.Context, s *cli.Session, d kadm.TopicDetail, partition int32, offset int64, maxBytes int32,
) (adminclient.Read, error) {
	got, err := s.Admin.ReadRange(ctx, adminclient.Range{
		Partition: d.Partitions[partition], TopicID: d.ID, Offset: offset, MaxBytes: maxBytes, MaxWait: 5 * time.Second,
	})
	if errors.Is(err, adminclient.ErrNoRecords) {
		err = nil
	}
	return got, err
}
