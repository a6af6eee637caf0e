package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// topic is what is needed of one to read it, or to write to it.
type topic struct {
	id      [16]byte
	leaders map[int32]int32 // by partition; none if the topic is not there
}

// topic asks for one, unless that is known.
func (r *run) topic(ctx context.Context, name string) (topic, error) {
	if t, known := r.topics[name]; known {
		return t, nil
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	answer, err := request.RequestWith(ctx, r.Kafka)
	if err != nil {
		return topic{}, err
	}
	t := topic{leaders: map[int32]int32{}}
	for _, said := range answer.Topics {
		err := kerr.ErrorForCode(said.ErrorCode)
		if err != nil && err != kerr.UnknownTopicOrPartition && err != kerr.InvalidTopicException {
			return t, err // it is not known to be gone
		}
		t.id = said.TopicID
		for _, p := range said.Partitions {
			t.leaders[p.Partition] = p.Leader
		}
	}
	r.topics[name] = t
	return t, nil
}

// window is the batches that were fetched last: what is asked for next is often among them.
type window struct {
	from    Place
	batches []byte
	bytes   int32 // that are asked for; the first batch comes whole
}

// at returns the batch that has an offset, or the first behind it; nil if that is not here.
func (w *window) at(p Place) batch.Batch {
	if p.Topic != w.from.Topic || p.Partition != w.from.Partition || p.Offset < w.from.Offset {
		return nil
	}
	for b, rest, ok := batch.Next(w.batches); ok; b, rest, ok = batch.Next(rest) {
		if p.Offset < b.NextOffset() {
			return b
		}
		w.from.Offset, w.batches = b.NextOffset(), rest
	}
	return nil
}

// again is after how long a fetch is tried again.
const again = 250 * time.Millisecond

// batchAt returns the batch that has an offset, or the first behind it; nil if there is none, also
// if there is no such partition. It follows leaders for as long as a step may take.
func (r *run) batchAt(ctx context.Context, w *window, p Place) (batch.Batch, error) {
	if b := w.at(p); b != nil {
		return b, nil
	}
	ctx, cancel := context.WithTimeout(ctx, r.Patience)
	defer cancel()
	for {
		batches, err := r.fetch(ctx, p, w.bytes)
		if err == nil {
			w.from, w.batches = p, batches
			return w.at(p), nil
		}
		if final(err) || wait(ctx, again) != nil {
			return nil, err
		}
		delete(r.topics, p.Topic)
	}
}

// final reports whether the cluster has refused something, and would again.
func final(err error) bool {
	var said *kerr.Error
	return errors.As(err, &said) && !said.Retriable
}

var errNothing = errors.New("its leader has no room for more records at the moment")

func (r *run) fetch(ctx context.Context, p Place, bytes int32) ([]byte, error) {
	t, err := r.topic(ctx, p.Topic)
	leader, there := t.leaders[p.Partition]
	switch {
	case err != nil || !there:
		return nil, err
	case leader < 0:
		return nil, kerr.LeaderNotAvailable
	}
	request, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	request.MaxBytes, request.MaxWaitMillis = bytes, 2000 // it waits for room, not for records
	partition.Partition, partition.FetchOffset, partition.PartitionMaxBytes = p.Partition, p.Offset, bytes
	request.Topics = []kmsg.FetchRequestTopic{{Topic: p.Topic, TopicID: t.id, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	answer, err := request.RequestWith(ctx, r.Kafka.Broker(int(leader)))
	if err != nil {
		return nil, err
	}
	if len(answer.Topics) == 0 || len(answer.Topics[0].Partitions) == 0 {
		return nil, cmp.Or(kerr.ErrorForCode(answer.ErrorCode), errNothing)
	}
	got := &answer.Topics[0].Partitions[0]
	if got.ErrorCode == 0 && len(got.RecordBatches) == 0 && p.Offset < got.HighWatermark {
		return nil, errNothing
	}
	return got.RecordBatches, kerr.ErrorForCode(got.ErrorCode)
}

// start is the first offset that a partition of letters still has.
func (r *run) start(ctx context.Context, partition int32) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, r.Patience)
	defer cancel()
	all, err := kadm.NewClient(r.Kafka).ListStartOffsets(ctx, r.Letters)
	if o, ok := all.Lookup(r.Letters, partition); ok {
		return o.Offset, o.Err
	}
	return 0, cmp.Or(err, error(kerr.LeaderNotAvailable))
}

// open returns records of a batch from a place on and before an offset, as many as are held at a
// time, and the offset up to which that is all.
func (r *run) open(ctx context.Context, b batch.Batch, from Place, upto int64) (all []*kgo.Record, next int64, err error) {
	if next = min(b.NextOffset(), upto); b.Control() {
		return nil, next, nil
	}
	if r.Opening != nil {
		select {
		case r.Opening <- struct{}{}:
			defer func() { <-r.Opening }()
		case <-ctx.Done():
			return nil, from.Offset, ctx.Err()
		}
	}
	most, bytes := cmp.Or(r.Headers, math.MaxInt-1), 0
	unreadable := b.EachWithMaxHeaders(most+1, func(x batch.Record) bool {
		if x.Offset < from.Offset {
			return true
		}
		if x.Offset >= upto || bytes >= heldBytes {
			next = min(x.Offset, upto)
			return false
		}
		if len(x.Headers) > most {
			next, err = x.Offset, fmt.Errorf("a record has more than %d headers", most)
			return false
		}
		all = append(all, copyOf(x, from))
		bytes += sizeOf(all[len(all)-1])
		return true
	})
	if unreadable != nil {
		return nil, from.Offset, unreadable
	}
	return all, next, err
}

func copyOf(x batch.Record, in Place) *kgo.Record {
	r := &kgo.Record{Topic: in.Topic, Partition: in.Partition, Offset: x.Offset, Key: slices.Clone(x.Key), Value: slices.Clone(x.Value)}
	for _, h := range x.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: slices.Clone(h.Value)})
	}
	return r
}

// heldBytes is about how much is held of letters that were read, and of records that are to be
// sent.
const heldBytes = 2 << 20

// sizeOf is about what a record takes in memory.
func sizeOf(r *kgo.Record) int {
	size := 200 + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		size += 40 + len(h.Key) + len(h.Value)
	}
	return size
}

// original reads the record that a letter is of, nil if it is gone.
func (r *run) original(ctx context.Context, p Place) (*kgo.Record, error) {
	b, err := r.batchAt(ctx, &r.originals, p)
	if errors.Is(err, kerr.OffsetOutOfRange) || err == nil && b == nil {
		return nil, nil
	}
	var found []*kgo.Record
	if err == nil {
		found, _, err = r.open(ctx, b, p, p.Offset+1)
	}
	if err != nil {
		return nil, fmt.Errorf("its record, %s-%d at %d: %w", p.Topic, p.Partition, p.Offset, err)
	}
	if len(found) == 0 {
		return nil, nil
	}
	return found[0], nil
}

// wait ends after some time, or with an interruption.
func wait(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err()
}
